/** The failures that are particular to keys, leases and locks. They have a class of their own, because `ClientErrorCode` is closed. */
import { brandErrorClass } from '../../base/error-brand.ts'

/** Why an operation on keys, leases or locks failed. */
export type CoordinationErrorCode =
  /** A write timed out, lost its connection or was aborted. It may have been applied, or may still be. */
  | 'OUTCOME_UNKNOWN'
  /** A key, a value or the whole request exceeds its limit. Nothing changed. */
  | 'TOO_LARGE'
  /** The store, the user's share of it, or the lease is full. Nothing changed. */
  | 'STORE_FULL'
  /** The lease has expired or was revoked. Nothing changed. */
  | 'LEASE_EXPIRED'
  /** The store no longer has the changes after this revision. List the keys, and watch from the list's revision. */
  | 'REVISION_COMPACTED'
  /** Another holder kept the lock for all of `waitMs`. */
  | 'LOCK_BUSY'
  /** The lock was lost while the work ran, so another holder may have run at the same time. Or the token of a write holds no lock. */
  | 'LOCK_LOST'

/** A failure of keys, leases or locks. Connection, authorization and argument errors are `ClientError`s. */
export class CoordinationError extends Error {
  static {
    brandErrorClass(this, 'CoordinationError')
  }

  override readonly name = 'CoordinationError'
  /** Match this; the wording of `message` may change. */
  readonly code: CoordinationErrorCode

  /** @hidden */
  constructor(code: CoordinationErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

export function hasCode(error: unknown, code: CoordinationErrorCode): boolean {
  return error instanceof CoordinationError && error.code === code
}
