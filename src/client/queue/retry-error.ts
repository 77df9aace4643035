/** The error with which a handler of a queue chooses the time of the next attempt. */
import { brandErrorClass } from '../../base/error-brand.ts'
import { RETRY_AFTER_MS_MAX } from '../../protocol/messages/share-acknowledge.ts'
import { checkOptions, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'

/** Options of a `RetryError`. */
export interface RetryErrorOptions {
  /** The delay before the next attempt, in ms, up to 365 days. A negative delay counts as 0. Default: the queue's backoff. */
  readonly afterMs?: number | undefined
  readonly cause?: unknown
}

/**
 * Throw this error from a queue's handler to choose the delay before the next attempt, as for an HTTP `Retry-After`. Like any other
 * error, it uses an attempt. A consumer group's `run` ignores the delay.
 */
export class RetryError extends Error {
  static {
    brandErrorClass(this, 'RetryError')
  }

  override readonly name = 'RetryError'
  /** In whole ms. Undefined for the queue's backoff. */
  readonly afterMs: number | undefined

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT` if `afterMs` is not a number, or is too large. */
  constructor(message?: string, options: RetryErrorOptions = {}) {
    checkOptions('the options of a RetryError', options, { afterMs: true, cause: true })
    super(message, 'cause' in options ? { cause: options.cause } : {})
    const { afterMs } = options
    if (afterMs !== undefined && !(typeof afterMs === 'number' && afterMs <= RETRY_AFTER_MS_MAX)) {
      const text = `Cannot use afterMs: ${show(afterMs)}, expected a delay in ms of up to 365 days`
      throw new ClientError('CLIENT_BAD_ARGUMENT', text, { cause: this })
    }
    this.afterMs = afterMs === undefined ? undefined : Math.max(0, Math.ceil(afterMs))
  }
}
