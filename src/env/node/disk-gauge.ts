/**
 * Decides whether the disk is fast enough to be called on the main thread.
 *
 * A write into the page cache takes 4 to 16 µs as a synchronous call and 25 to 40 µs more, at 3 to 7 times the CPU,
 * through the threadpool (limits-and-peers.md A1f). But when the kernel throttles a writer, or pages are cold, a
 * synchronous call stalls every connection of the broker.
 *
 *   on the main thread ── calls are slow on average, or one stalls ──> through the threadpool
 *           ▲                                                               │ so many calls later
 *           └────────── fast ────────── one call on the main thread <───────┘
 *                                            └─ slow: twice as many calls later the next
 *
 * Only the main thread can tell how fast the disk is: a call through the threadpool also waits for a processor, which on a
 * busy machine takes longer than the disk does. For the same reason one slow call proves nothing: the process may have been
 * off the processor for those milliseconds.
 */

/** Calls above this size count in proportion: bytes cost time on any disk. */
const UNIT_BYTES = 256 * 1024
/** ms per call (of up to 256 KiB) from which the loop is left free: ten times what new pages cost at their worst. */
const SLOW_MS = 2
/** ms per call below which a disk that was slow has made up for it. */
const FAST_MS = 1
/** Of the last call against all before it. */
const WEIGHT = 1 / 8
/** A longer call counts as this long: it takes three of them in a row to be slow. */
const SAMPLE_MS_MAX = 8
/** A call that takes this long is the disk's doing, and one is enough. */
const STALL_MS = 100

/** Calls through the threadpool until the main thread tries one again: at first, and at the most. */
const AWAY_CALLS_MIN = 8
const AWAY_CALLS_MAX = 1024
/** A call through the threadpool that took longer, in ms, brings that no nearer: not even a busy machine explains it. */
const AWAY_MS_MAX = 20

export class DiskGauge {
  #averageMs = 0
  /** Calls through the threadpool until one is tried on the main thread; 0: calls are made there. */
  #awayCount = 0
  /** How many they will be the next time. */
  #awayCountNext = AWAY_CALLS_MIN

  /** Whether the next call may be made on the main thread. */
  get isFast(): boolean {
    return this.#awayCount === 0
  }

  /** Takes the time of a call on the main thread. */
  recordHere(elapsedMs: number, bytes: number): void {
    this.#averageMs += (Math.min(SAMPLE_MS_MAX, msPerUnit(elapsedMs, bytes)) - this.#averageMs) * WEIGHT
    if (this.#averageMs > SLOW_MS || elapsedMs >= STALL_MS) {
      this.#awayCount = this.#awayCountNext
      this.#awayCountNext = Math.min(AWAY_CALLS_MAX, this.#awayCountNext * 2)
      // The call that is tried then decides alone, and those after it until they have made up for this.
      this.#averageMs = SLOW_MS
    } else if (this.#averageMs < FAST_MS) this.#awayCountNext = AWAY_CALLS_MIN
  }

  /** Takes the time of a call through the threadpool. */
  recordAway(elapsedMs: number, bytes: number): void {
    if (this.#awayCount > 0 && msPerUnit(elapsedMs, bytes) <= AWAY_MS_MAX) this.#awayCount--
  }
}

const msPerUnit = (elapsedMs: number, bytes: number): number => elapsedMs / Math.max(1, bytes / UNIT_BYTES)
