/**
 * EndTxn (API key 26): commits or aborts a transaction (KIP-98).
 *
 * v2 PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE · v5 bumps the producer epoch (KIP-890)
 */
import { bool, int16, int32, int64, message, string } from '../schema/fields.ts'

export const EndTxnRequest = message(
  'EndTxnRequest',
  { versions: '0-5', flexible: '3+' },
  {
    transactionalId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    committed: bool(),
  },
)

export const EndTxnResponse = message(
  'EndTxnResponse',
  { versions: '0-5', flexible: '3+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    producerId: int64({ versions: '5+', ignorable: true, fallback: -1 }), // the producer ID for the next transaction
    producerEpoch: int16({ versions: '5+', ignorable: true, fallback: -1 }),
  },
)
