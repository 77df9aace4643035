/**
 * Decides how many records a worker acquires beyond its `concurrency`, in a queue with `adaptivePrefetch`. Each fetch
 * makes the broker sync a write to disk, which takes far longer than a 1 ms handler. With prefetching, many such
 * handlers share the cost of one fetch.
 *
 * Invariant: a prefetched record is released to other workers if its handler has not started within `HOLD_MS`. Only a
 * blocked event loop can delay that release.
 */
import type { Cancel, Clock } from '../../env/index.ts'

const RECORDS_MAX = 128
/**
 * If the handlers finish the records of a fetch within this many ms, the prefetch count grows from n to 2n + 1, up to
 * `RECORDS_MAX`. Otherwise it halves.
 */
const QUICK_MS = 10
const HOLD_MS = 100

export class AdaptivePrefetch {
  readonly #clock: Clock
  readonly #returnWaiting: () => void
  #count = 0
  /**
   * The running measurement of how long the handlers take. A measurement starts when records are acquired. It ends when
   * all handlers are idle, or after `HOLD_MS` at the latest. Null between measurements.
   */
  #round: { readonly startMs: number; readonly cancel: Cancel } | null = null
  /** The queue's `adaptivePrefetch` setting, as the last ShareFetch response reported it. */
  isEnabled = false

  constructor(clock: Clock, returnWaiting: () => void) {
    this.#clock = clock
    this.#returnWaiting = returnWaiting
  }

  get count(): number {
    return this.isEnabled ? this.#count : 0
  }

  noteAcquired(): void {
    if (!this.isEnabled || this.#round !== null) return
    const cancel = this.#clock.after(HOLD_MS, () => {
      this.#round = null
      this.#count = 0
      this.#returnWaiting()
    })
    this.#round = { startMs: this.#clock.monotonicMs(), cancel }
  }

  noteIdle(): void {
    if (this.#round === null) return
    const isQuick = this.#clock.monotonicMs() - this.#round.startMs <= QUICK_MS
    this.#count = isQuick ? Math.min(RECORDS_MAX, 2 * this.#count + 1) : this.#count >> 1
    this.#round.cancel()
    this.#round = null
  }
}
