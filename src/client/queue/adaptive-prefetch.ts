/**
 * Decides how many records a worker acquires beyond its `concurrency`, in a queue with `adaptivePrefetch`. Prefetching
 * helps short handlers, because each fetch costs the broker a synced write, which takes far longer than a handler of a
 * millisecond.
 *
 * Invariant: unless the event loop is blocked, a prefetched record waits at most `HOLD_MS` for its handler to start. It
 * is then released, so that other workers can take it.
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
