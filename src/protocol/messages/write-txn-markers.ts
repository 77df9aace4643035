/**
 * WriteTxnMarkers (API key 27): appends commit or abort markers. Sent by coordinators, and by tools to abort (KIP-664).
 *
 * v2 transaction version, for a stricter epoch check (KIP-1228)
 */
import { array, bool, int16, int32, int64, int8, message, string, struct } from '../schema/fields.ts'

export const WriteTxnMarkersRequest = message(
  'WriteTxnMarkersRequest',
  { versions: '1-2', flexible: '1+' },
  {
    markers: array(
      struct({
        producerId: int64(),
        producerEpoch: int16(),
        transactionResult: bool(), // true: commit
        topics: array(struct({ name: string(), partitionIndexes: array(int32()) })),
        coordinatorEpoch: int32(),
        transactionVersion: int8({ versions: '2+', ignorable: true, fallback: 0 }),
      }),
    ),
  },
)

export const WriteTxnMarkersResponse = message(
  'WriteTxnMarkersResponse',
  { versions: '1-2', flexible: '1+' },
  {
    markers: array(
      struct({
        producerId: int64(),
        topics: array(
          struct({
            name: string(),
            partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
          }),
        ),
      }),
    ),
  },
)
