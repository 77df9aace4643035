/**
 * The failures that are particular to keys, leases and locks. They have their own class, because no codes may be added to
 * `ClientErrorCode`.
 */
import { brandErrorClass } from '../../base/error-brand.ts'

/**
 * Why an operation on keys, leases or locks failed. The manual explains each code in `docs/reference/errors.md`.
 */
export type CoordinationErrorCode =
  /**
   * A write timed out, lost its connection or was aborted. It may have been applied, or may still be.
   *
   * What to do: Read the key, or repeat the write with a condition.
   */
  | 'OUTCOME_UNKNOWN'
  /**
   * A key, a value or the whole request exceeds its limit. Nothing changed.
   *
   * What to do: Shorten the key or the value, or split the request. Keep large data in a topic.
   */
  | 'TOO_LARGE'
  /**
   * The store, the user's share of it, or the lease is full. Nothing changed.
   *
   * What to do: Delete keys or revoke leases that you no longer need. The message names the limit.
   */
  | 'STORE_FULL'
  /**
   * The lease has expired or was revoked. Nothing changed.
   *
   * What to do: Create a new lease, and write its keys again. If leases expire during short outages, give them a longer
   * TTL.
   */
  | 'LEASE_EXPIRED'
  /**
   * The store no longer has the changes after this revision, or the client has moved to another cluster.
   *
   * What to do: List the keys, and watch from the list's revision.
   */
  | 'REVISION_COMPACTED'
  /**
   * Another holder kept the lock for all of `waitMs`. The work did not run.
   *
   * What to do: Try again later, or raise `waitMs`.
   */
  | 'LOCK_BUSY'
  /**
   * The lock was lost while the work ran, so another holder may have run at the same time. The code also rejects a
   * write whose token holds no lock.
   *
   * What to do: Stop the work, and acquire the lock again. Pass the lock's token with each write, so that the writes of
   * a former holder are rejected.
   */
  | 'LOCK_LOST'

/** A failure of keys, leases or locks. Connection, authorization and argument errors are `ClientError`s. */
export class CoordinationError extends Error {
  static {
    brandErrorClass(this, 'CoordinationError')
  }

  override readonly name = 'CoordinationError'
  /** The error code. Match on this, because the wording of `message` may change. */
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
