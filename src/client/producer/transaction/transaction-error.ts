/** Classifies the failures of a transaction by what the application can do next. */
import { brandErrorClass } from '../../../base/error-brand.ts'
import { ClientError, locationOf, toError } from '../../client-error.ts'

/**
 * - `abortable`: the transaction is not committed and never will be. After aborting it, the producer can begin another.
 * - `fatal`: the transaction is not committed and never will be, and the producer is unusable. Close it.
 * - `unknown`: the commit may have succeeded, or may still succeed. Sending the records again can duplicate them.
 */
export type TransactionErrorKind = 'abortable' | 'fatal' | 'unknown'

/** Errors that a new transaction may avoid, although repeating the failed request would not help. */
const TRANSIENT: ReadonlySet<string> = new Set([
  'CLIENT_DELIVERY_TIMED_OUT',
  'CLIENT_NOT_A_MEMBER',
  'GROUP_ID_NOT_FOUND',
  'ILLEGAL_GENERATION',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_TXN_STATE',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'REBALANCE_IN_PROGRESS',
  'STALE_MEMBER_EPOCH',
  'TRANSACTION_ABORTABLE',
  'UNKNOWN_MEMBER_ID',
  'UNKNOWN_PRODUCER_ID',
])

/**
 * The error codes that make the producer unusable. INVALID_PRODUCER_EPOCH is not listed: a partition returns it both after a
 * transaction timeout and for a fenced producer, so the response to the abort decides which it was.
 */
const FATAL: ReadonlySet<string> = new Set([
  'CLIENT_CLOSED',
  'INVALID_PRODUCER_ID_MAPPING',
  'PRODUCER_FENCED',
  'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
])

const ADVICE: Readonly<Record<TransactionErrorKind, string>> = {
  abortable: 'the transaction is not committed',
  fatal: 'this producer cannot be used again',
  unknown: 'the transaction may or may not be committed',
}

/**
 * The failure of a transaction. `code` names the cause. `retriable` means that the same work may succeed in a new transaction
 * (`abortable`), or that calling `commit` again may reveal the outcome (`unknown`).
 */
export class TransactionError extends ClientError {
  static {
    brandErrorClass(this, 'TransactionError')
  }

  readonly kind: TransactionErrorKind

  /** @hidden */
  constructor(kind: TransactionErrorKind, cause: ClientError) {
    const isTransient = kind === 'abortable' && TRANSIENT.has(cause.code)
    super(cause.code, `${cause.message}; ${ADVICE[kind]}`, {
      cause,
      retriable: kind !== 'fatal' && (cause.retriable || isTransient),
      ...locationOf(cause),
    })
    this.kind = kind
  }
}

/** Wraps a failure that happened before any commit request could have taken effect. */
export function uncommittedError(thrown: unknown): TransactionError {
  if (thrown instanceof TransactionError) return thrown
  const cause = asClientError(thrown)
  return new TransactionError(FATAL.has(cause.code) ? 'fatal' : 'abortable', cause)
}

export function asClientError(thrown: unknown): ClientError {
  if (thrown instanceof ClientError) return thrown
  return new ClientError('CLIENT_BAD_ARGUMENT', toError(thrown).message, { cause: thrown })
}
