/**
 * Sizes the batches of `batches()` so that the application's work on one blocks the event loop for less than a second. The client
 * cannot yield within a batch, and 2,000 records at 5 ms each would hold up heartbeats and signals for 10 s.
 *
 * Only blocking counts, measured as the longest gap between timer ticks: a bulk write that awaits I/O keeps its large batches.
 */
import type { Cancel, Clock } from '../../env/index.ts'

/** Records in the first batch, as in the Java client's `max.poll.records`. */
const FIRST_LIMIT = 500
const TICK_MS = 100
/** Batches grow below the first gap, and shrink above the last one to a size that takes the middle one. In ms. */
const GROW_BELOW_MS = 200
const TARGET_MS = 400
const SHRINK_ABOVE_MS = 1_000

export class BatchLimit {
  /** The most records that the next batch may have. */
  recordsMax = FIRST_LIMIT
  readonly #clock: Clock
  /** Records in the batch that the application has; 0 for none. */
  #count = 0
  #tickedAtMs = 0
  #longestGapMs = 0
  #cancelTick: Cancel | null = null
  /** The batch that caused a reduction, until a smaller one has shown its effect. */
  #before: { readonly count: number; readonly gapMs: number } | null = null
  #isFixedCost = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A batch goes to the application. */
  begin(count: number): void {
    if (this.#isFixedCost) return
    this.#count = count
    this.#tickedAtMs = this.#clock.monotonicMs()
    this.#longestGapMs = 0
    this.#cancelTick ??= this.#clock.after(TICK_MS, this.#tick)
  }

  /** The application asks for the next batch, or has left its loop. */
  end(): void {
    if (this.#count === 0) return
    this.#noteGap()
    const [count, gapMs, before] = [this.#count, this.#longestGapMs, this.#before]
    this.#count = 0
    this.#before = null
    if (before !== null && count < before.count / 2 && Math.abs(gapMs / before.gapMs - 1) < 0.25) {
      // The work costs the same for any number of records, so smaller batches would only lower the throughput.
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
