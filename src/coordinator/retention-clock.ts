/**
 * The clock by which committed offsets and transactional IDs expire. State that expires because the wall clock jumps is lost
 * permanently (faults.md F-CLK, CG-5), so a jump in either direction may only keep state longer.
 *
 * A loaded shard has two clocks: the wall clock, and the wall time at the load plus the monotonic time since. New state is
 * stamped with the later of the two, and expiry is checked against the earlier.
 *
 * At the load, nothing shows whether this clock or the one that stamped the state is right: a restart ten days later looks the
 * same as a restart with the clock ten days ahead. Loaded state is certainly old only after a whole retention period of monotonic
 * time. Within that period, nothing expires on the first day. State that already seemed expired at the load, although the
 * previous leader had kept it, stays for the whole period. The exception is state that seems several periods old, because a shard
 * that moves often must still drop state.
 */
import type { Clock } from '../env/index.ts'

/** How long nothing expires after a coordinator shard is loaded, in ms. It gives an operator time to correct a wrong clock. */
const CORRECTION_MS = 86_400_000
/**
 * Offsets or transactional IDs that already seemed expired when the shard was loaded are kept, in case the clock is wrong, unless
 * they expired more than this many retention periods earlier.
 */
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

  /** The timestamp for state that is written now, in whole ms since the Unix epoch. */
  stampMs(): number {
    return Math.max(this.#clock.wallTimeMs(), this.#steadyMs())
  }

  /** The current time for deciding whether state has expired, in whole ms since the Unix epoch. */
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
