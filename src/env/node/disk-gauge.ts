/**
 * Decides whether the disk is fast enough to be called on the main thread.
 *
 * A write into the page cache takes 4 to 16 µs as a synchronous call and 25 to 40 µs more, at 3 to 7 times the CPU,
 * through the threadpool. But when the kernel throttles a writer, or pages are cold, a
 * synchronous call stalls every connection of the broker.
 *
 *   on the main thread ── calls are slow on average, or one stalls ──> through the threadpool
 *           ▲                                                               │ after N calls
 *           └────────── fast ────────── one call on the main thread <───────┘
 *                                            └─ slow: back to the threadpool, N doubles
 *
 * Only calls on the main thread measure the disk's speed: a call through the threadpool also waits for a CPU, which on a
 * busy machine takes longer than the disk does. For the same reason one slow call proves nothing: the process may have been
 * descheduled for those milliseconds.
 */

/**
 * The duration of a read or write of more than this many bytes is scaled down to this size, because large transfers take longer
 * on any disk.
 */
const UNIT_BYTES = 256 * 1024
/**
 * The average duration per call (of up to 256 KiB) above which calls move to the threadpool. It is ten times the worst cost of
 * allocating new pages.
 */
const SLOW_MS = 2
/** The average duration per call below which a slow disk counts as having recovered. */
const FAST_MS = 1
/** The weight of the latest call in the moving average. */
const WEIGHT = 1 / 8
/**
 * The most ms that one disk call contributes to the moving average, so that it takes three long calls in a row to make the disk
 * count as slow.
 */
const SAMPLE_MS_MAX = 8
/** A single call that takes this long marks the disk as slow, because scheduling alone cannot explain it. */
const STALL_MS = 100

/** The initial number of threadpool calls before the main thread is tried again. It doubles up to `POOLED_CALLS_MAX`. */
const POOLED_CALLS_MIN = 8
const POOLED_CALLS_MAX = 1024
/**
 * A threadpool call that takes longer than this does not count towards trying the main thread again, because even a busy machine
 * cannot explain it.
 */
const POOLED_MS_MAX = 20

export class DiskGauge {
  #averageMs = 0
  /** The threadpool calls that remain before the main thread is tried again. 0 while calls run on the main thread. */
  #awayCount = 0
  /** How many disk calls will go through the threadpool the next time the disk turns out to be slow. */
  #awayCountNext = POOLED_CALLS_MIN

  /** Whether the next call may be made on the main thread. */
  get isFast(): boolean {
    return this.#awayCount === 0
  }

  /** Records the duration of a call on the main thread. */
  recordHere(elapsedMs: number, bytes: number): void {
    this.#averageMs += (Math.min(SAMPLE_MS_MAX, msPerUnit(elapsedMs, bytes)) - this.#averageMs) * WEIGHT
    if (this.#averageMs > SLOW_MS || elapsedMs >= STALL_MS) {
      this.#awayCount = this.#awayCountNext
      this.#awayCountNext = Math.min(POOLED_CALLS_MAX, this.#awayCountNext * 2)
      // Set the average to the threshold, so that the next single call on the main thread is enough to decide whether the disk is
      // still slow.
      this.#averageMs = SLOW_MS
    } else if (this.#averageMs < FAST_MS) this.#awayCountNext = POOLED_CALLS_MIN
  }

  /** Records the duration of a call through the threadpool. */
  recordAway(elapsedMs: number, bytes: number): void {
    if (this.#awayCount > 0 && msPerUnit(elapsedMs, bytes) <= POOLED_MS_MAX) this.#awayCount--
  }
}

const msPerUnit = (elapsedMs: number, bytes: number): number => elapsedMs / Math.max(1, bytes / UNIT_BYTES)
