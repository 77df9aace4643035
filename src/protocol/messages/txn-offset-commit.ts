/**
 * TxnOffsetCommit (API key 28): commits offsets as part of a transaction (KIP-98).
 *
 * v2 leader epoch · v3 flexible, member fencing (KIP-447) · v4 TRANSACTION_ABORTABLE · v5 implies AddOffsetsToTxn (KIP-890)
 */
import { array, int16, int32, int64, message, string, struct } from '../schema/fields.ts'

export const TxnOffsetCommitRequest = message(
  'TxnOffsetCommitRequest',
  { versions: '0-5', flexible: '3+' },
  {
    transactionalId: string(),
    groupId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    generationId: int32({ versions: '3+', fallback: -1 }), // the generation ID or the member epoch
    memberId: string({ versions: '3+', fallback: '' }),
    groupInstanceId: string({ versions: '3+', nullable: '3+', fallback: null }),
    topics: array(
      struct({
        name: string(),
        partitions: array(
          struct({
            partitionIndex: int32(),
            committedOffset: int64(),
            committedLeaderEpoch: int32({ versions: '2+', ignorable: true, fallback: -1 }),
            committedMetadata: string({ nullable: '0+' }),
          }),
        ),
      }),
    ),
  },
)

export const TxnOffsetCommitResponse = message(
  'TxnOffsetCommitResponse',
  { versions: '0-5', flexible: '3+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    topics: array(
      struct({ name: string(), partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })) }),
    ),
  },
)
