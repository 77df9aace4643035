/**
 * DescribeProducers (API key 61): the producer state of partitions (KIP-664).
 */
import { array, int16, int32, int64, message, string, struct } from '../schema/fields.ts'

export const DescribeProducersRequest = message(
  'DescribeProducersRequest',
  { versions: '0', flexible: '0+' },
  {
    topics: array(struct({ name: string(), partitionIndexes: array(int32()) })),
  },
)

export const DescribeProducersResponse = message(
  'DescribeProducersResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            errorCode: int16(),
            errorMessage: string({ nullable: '0+', fallback: null }),
            activeProducers: array(
              struct({
                producerId: int64(),
                producerEpoch: int32(),
                lastSequence: int32({ fallback: -1 }),
                lastTimestamp: int64({ fallback: -1 }),
                coordinatorEpoch: int32(),
                currentTxnStartOffset: int64({ fallback: -1 }),
              }),
            ),
          }),
        ),
      }),
    ),
  },
)
