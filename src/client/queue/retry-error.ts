/** The error with which a handler of a queue chooses the time of the next attempt. */
import { brandErrorClass } from '../../base/error-brand.ts'
import { RETRY_AFTER_MS_MAX } from '../../protocol/messages/share-acknowledge.ts'
import { checkOptions, flag, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'

/** Options of a `RetryError`. */
export interface RetryErrorOptions {
  /** The delay before the next attempt, in ms, up to 365 days. A negative delay counts as 0. Default: the queue's backoff. */
  readonly afterMs?: number | undefined
  /**
   * With false, the job is postponed: this attempt does not count, even if it is the last, and the error is neither logged nor passed to
   * `onError`. Without `afterMs`, the job then waits at least a second. Kafka counts the attempt, and the worker reports it as
   * failed. Default true.
   */
  readonly usesAttempt?: boolean | undefined
  readonly cause?: unknown
}

/**
 * Throw this error from a queue's handler to choose the delay before the next attempt, as for an HTTP `Retry-After`. Like any other
 * error, it uses an attempt, unless `usesAttempt` is false. A consumer group's `run` ignores both options.
 */
export class RetryError extends Error {
  static {
    brandErrorClass(this, 'RetryError')
  }

  override readonly name = 'RetryError'
  /** In whole ms. Undefined for the queue's backoff. */
  readonly afterMs: number | undefined
  readonly usesAttempt?: boolean

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT` if `afterMs` is not a number or is too large, or `usesAttempt` is not a boolean. */
  constructor(message?: string, options: RetryErrorOptions = {}) {
    checkOptions('the options of a RetryError', options, { afterMs: true, usesAttempt: true, cause: true })
    super(message, 'cause' in options ? { cause: options.cause } : {})
    const { afterMs } = options
    if (afterMs !== undefined && !(typeof afterMs === 'number' && afterMs <= RETRY_AFTER_MS_MAX)) {
      const text = `Cannot use afterMs: ${show(afterMs)}, expected a delay in ms of up to 365 days`
      throw new ClientError('CLIENT_BAD_ARGUMENT', text, { cause: this })
    }
    this.afterMs = afterMs === undefined ? undefined : Math.max(0, Math.ceil(afterMs))
    this.usesAttempt = flag('usesAttempt', options.usesAttempt ?? true)
  }
}

/** Whether a handler's error postpones its job, or ends a wait that the worker has aborted in order to postpone it. */
export function isPostponement(thrown: unknown): boolean {
  const error = thrown instanceof ClientError && thrown.code === 'CLIENT_ABORTED' ? thrown.cause : thrown
  return error instanceof RetryError && error.usesAttempt === false
}
