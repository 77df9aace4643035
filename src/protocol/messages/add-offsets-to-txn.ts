/**
 * AddOffsetsToTxn (API key 25): adds a group's partition of `__consumer_offsets` to a transaction (KIP-98).
 *
 * v2 PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE
 */
import { int16, int32, int64, message, string } from '../schema/fields.ts'

export const AddOffsetsToTxnRequest = message(
  'AddOffsetsToTxnRequest',
  { versions: '0-4', flexible: '3+' },
  {
    transactionalId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    groupId: string(),
  },
)

export const AddOffsetsToTxnResponse = message(
  'AddOffsetsToTxnResponse',
  { versions: '0-4', flexible: '3+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
  },
)
