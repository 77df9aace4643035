/**
 * Bounds how long a shutdown waits for brokers. A shutdown has several steps in a row: the final commit of `run`, the consumer's
 * `close`, leaving the group, and the producers' flush. Once one step has timed out, each later step waits only briefly, until a
 * broker responds again. So while no broker responds, all steps together end within one `closeTimeoutMs`.
 */
import type { Cancel, Clock } from '../env/index.ts'

/** The first step of a shutdown leaves a tenth of the timeout for the later steps, but at most this many ms. */
const RESERVE_MS_MAX = 1_000
/** The number of later steps among which the reserved time is divided. */
const LATER_STEPS = 8

export class CloseTimer {
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #responseCount: () => number
  /** The number of broker responses that the client had received when a shutdown step last timed out. */
  #expiredAtCount = -1
  #expiredAtMs = -Infinity

  /** @param responseCount - Responses that the client has received from any broker. */
  constructor(clock: Clock, timeoutMs: number, responseCount: () => number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#responseCount = responseCount
  }

  /** Whether a shutdown step has timed out within the last `closeTimeoutMs`, and no broker has responded since. */
  get isSpent(): boolean {
    const isRecent = this.#clock.monotonicMs() - this.#expiredAtMs < this.#timeoutMs
    return isRecent && this.#expiredAtCount === this.#responseCount()
  }

  /** The time that a shutdown step gets after an earlier step has timed out, in ms. */
  get graceMs(): number {
    return this.#reserveMs / LATER_STEPS
  }

  /**
   * Starts one step's wait for brokers. Cancel it when the step has ended.
   *
   * @param limitMs - The step's own limit, if it has a shorter one.
   */
  start(onExpired: () => void, limitMs = Infinity): Cancel {
    const allowedMs = this.isSpent ? this.graceMs : this.#timeoutMs - this.#reserveMs
    return allowedMs > limitMs ? this.#clock.after(limitMs, onExpired) : this.startWith(allowedMs, onExpired)
  }

  /** Waits for `work` as one step of a shutdown. After a timeout, the work continues in the background. @internal */
  waitFor(work: Promise<unknown>, limitMs = Infinity): Promise<void> {
    return new Promise((resolve, reject) => {
      work.finally(this.start(resolve, limitMs)).then(() => resolve(), reject)
    })
  }

  /** As `start`, for a step that has a timeout of its own in place of the client's. */
  startWith(timeoutMs: number, onExpired: () => void): Cancel {
    return this.#clock.after(timeoutMs, () => {
      this.#expiredAtCount = this.#responseCount()
      this.#expiredAtMs = this.#clock.monotonicMs()
      onExpired()
    })
  }

  get #reserveMs(): number {
    return Math.min(RESERVE_MS_MAX, this.#timeoutMs / 10)
  }
}
