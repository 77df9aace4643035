/**
 * How many records a worker acquires ahead in a queue with `adaptivePrefetch`. A fetch costs a synced write, which dwarfs a handler of a
 * millisecond. Data plane.
 *
 * Invariant: while the event loop runs, such a record is kept from other workers for at most `HOLD_MS`.
 */
import type { Cancel, Clock } from '../../env/index.ts'

const RECORDS_MAX = 128
/** The count doubles if the handlers finish a fetch within this time, in ms, and halves otherwise. */
const QUICK_MS = 10
const HOLD_MS = 100

export class AdaptivePrefetch {
  readonly #clock: Clock
  readonly #returnWaiting: () => void
  #count = 0
  /** Null while the handlers are idle, or after they proved slow. */
  #round: { readonly startMs: number; readonly cancel: Cancel } | null = null
  /** The queue's setting, from the last fetch. */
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
