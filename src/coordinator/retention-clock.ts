/**
 * The time by which committed offsets and transactional ids expire. What a step of the wall clock has expired is lost permanently
 * (faults.md F-CLK, CG-5), so a step in either direction may only keep state longer.
 *
 * While the shard is loaded there are two clocks: the wall clock, and its value at the load plus the monotonic time since. State
 * is stamped by the later of the two and judged by the earlier.
 *
 * At the load nothing shows whether this clock, or the one that stamped the state, is right: a restart ten days later and one
 * with the clock ten days ahead look the same. Loaded state is certainly old only after a whole retention period of monotonic
 * time. Until then, nothing expires on the first day. State that seemed expired at the load, although the previous leader had kept
 * it, stays for the whole period, unless it seems several periods old: a shard that moves often must still drop state.
 */
import type { Clock } from '../env/index.ts'

/** Time for an operator to correct a clock, in ms. */
const CORRECTION_MS = 86_400_000
/** Retention periods that are added for state that seemed expired at the load. */
const MARGIN_PERIODS = 3

export class RetentionClock {
  readonly #clock: Clock
  readonly #startWallMs: number
  readonly #startMonotonicMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startWallMs = clock.wallTimeMs()
    this.#startMonotonicMs = clock.monotonicMs()
  }

  /** For what is written now: ms since the Unix epoch, a whole number. */
  stampMs(): number {
    return Math.max(this.#clock.wallTimeMs(), this.#steadyMs())
  }

  /** For judging what was written: ms since the Unix epoch, a whole number. */
  judgeMs(): number {
    return Math.min(this.#clock.wallTimeMs(), this.#steadyMs())
  }

  /** Whether state that seems to have expired at `expiryMs` is kept, because the clock may be wrong. */
  spares(expiryMs: number, retentionMs: number): boolean {
    const loadedForMs = this.#steadyMs() - this.#startWallMs
    if (loadedForMs >= retentionMs) return false
    if (loadedForMs < CORRECTION_MS) return true
    return expiryMs <= this.#startWallMs && this.judgeMs() < expiryMs + MARGIN_PERIODS * retentionMs
  }

  /** The clock, with `stampMs` as its wall time. */
  stampingClock(): Clock {
    const clock = this.#clock
    return {
      wallTimeMs: () => this.stampMs(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, task) => clock.after(delayMs, task),
      endOfTurn: (task) => clock.endOfTurn(task),
    }
  }

  #steadyMs(): number {
    return this.#startWallMs + Math.floor(this.#clock.monotonicMs() - this.#startMonotonicMs)
  }
}
