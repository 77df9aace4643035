/**
 * Limits the number of records in each batch of `Consumer.batches()`. The goal is that processing one batch blocks the
 * event loop for less than a second. The client cannot interrupt that processing: 2,000 records at 5 ms each would
 * delay heartbeats and process signals by 10 s.
 *
 * A timer is set to tick every `TICK_MS` while the application processes a batch. The longest gap between two ticks
 * counts as the blocking time. Awaiting I/O does not delay the timer, so an application that awaits a slow bulk write
 * still gets large batches.
 */
import type { Cancel, Clock } from '../../env/index.ts'

/** The record limit of the first batch. It equals the default of the Java client's `max.poll.records`. */
const FIRST_LIMIT = 500
const TICK_MS = 100
/**
 * Thresholds for how long a batch blocked the event loop, in ms. Below `GROW_BELOW_MS` the limit grows. Above
 * `SHRINK_ABOVE_MS` it shrinks to a size that should take `TARGET_MS`.
 */
const GROW_BELOW_MS = 200
const TARGET_MS = 400
const SHRINK_ABOVE_MS = 1_000

export class BatchLimit {
  /** The maximum number of records in the next batch. */
  recordsMax = FIRST_LIMIT
  readonly #clock: Clock
  /** The number of records in the batch that the application is processing; 0 if there is none. */
  #count = 0
  #tickedAtMs = 0
  #longestGapMs = 0
  #cancelTick: Cancel | null = null
  /**
   * The record count and blocking time of the previous batch, if that batch made `recordsMax` shrink. Otherwise null.
   * `end` compares the next batch with these values, to see whether fewer records block for less time.
   */
  #before: { readonly count: number; readonly gapMs: number } | null = null
  #isFixedCost = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Starts measuring, when a batch of `count` records is delivered to the application. */
  begin(count: number): void {
    if (this.#isFixedCost) return
    this.#count = count
    this.#tickedAtMs = this.#clock.monotonicMs()
    this.#longestGapMs = 0
    this.#cancelTick ??= this.#clock.after(TICK_MS, this.#tick)
  }

  /** Stops measuring and adjusts the limit, when the application requests the next batch or leaves its loop. */
  end(): void {
    if (this.#count === 0) return
    this.#noteGap()
    const [count, gapMs, before] = [this.#count, this.#longestGapMs, this.#before]
    this.#count = 0
    this.#before = null
    if (before !== null && count < before.count / 2 && Math.abs(gapMs / before.gapMs - 1) < 0.25) {
      // A much smaller batch blocked just as long, so the cost does not depend on the record count. Remove the limit,
      // which would only lower the throughput.
      this.#isFixedCost = true
      this.recordsMax = Infinity
    } else if (gapMs > SHRINK_ABOVE_MS) {
      this.#before = { count, gapMs }
      this.recordsMax = Math.ceil((count * TARGET_MS) / gapMs)
    } else if (gapMs < GROW_BELOW_MS && count === this.recordsMax) this.recordsMax *= 4
  }

  close(): void {
    this.#cancelTick?.()
  }

  readonly #tick = (): void => {
    this.#noteGap()
    this.#cancelTick = this.#count === 0 ? null : this.#clock.after(TICK_MS, this.#tick)
  }

  #noteGap(): void {
    const nowMs = this.#clock.monotonicMs()
    this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#tickedAtMs)
    this.#tickedAtMs = nowMs
  }
}
