/**
 * OffsetForLeaderEpoch (API key 23): returns the end offset of a leader epoch, so that followers and consumers can find where
 * their log diverges from the leader's (KIP-101, KIP-279).
 *
 * v2 current leader epoch for fencing (KIP-320) · v3 replica id (KIP-320) · v4 flexible (KIP-482)
 */
import { array, int16, int32, int64, message, string, struct, type Infer } from '../schema/fields.ts'

export const OffsetForLeaderEpochRequest = message(
  'OffsetForLeaderEpochRequest',
  { versions: '2-4', flexible: '4+' },
  {
    replicaId: int32({ versions: '3+', ignorable: true, fallback: -2 }), // -1: a consumer; -2: a caller that may see the uncommitted end of the log
    topics: array(
      struct({
        topic: string(),
        partitions: array(
          struct({
            partition: int32(),
            currentLeaderEpoch: int32({ ignorable: true, fallback: -1 }), // -1 skips fencing
            leaderEpoch: int32(),
          }),
        ),
      }),
    ),
  },
)
export type OffsetForLeaderEpochRequest = Infer<typeof OffsetForLeaderEpochRequest>

export const OffsetForLeaderEpochResponse = message(
  'OffsetForLeaderEpochResponse',
  { versions: '2-4', flexible: '4+' },
  {
    throttleTimeMs: int32({ ignorable: true, fallback: 0 }),
    topics: array(
      struct({
        topic: string(),
        partitions: array(
          struct({
            errorCode: int16(),
            partition: int32(),
            leaderEpoch: int32({ ignorable: true, fallback: -1 }), // the largest epoch at or below the requested one
            endOffset: int64({ fallback: -1 }),
          }),
        ),
      }),
    ),
  },
)
export type OffsetForLeaderEpochResponse = Infer<typeof OffsetForLeaderEpochResponse>
