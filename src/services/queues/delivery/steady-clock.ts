/**
 * The clock of one leader's retries. It starts at the wall time, and then runs with the monotonic clock. So a step of the wall clock
 * moves no backoff, and the stored times, which are on the wall clock, need no conversion when a leader loads them.
 */
import type { Clock } from '../../../env/index.ts'

/** The two clocks tick at different moments, so a change of their difference by up to this much is no step, in ms. */
const JITTER_MS = 2

export class SteadyClock {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallTimeMs'>
  readonly #leadMs: number
  #skewMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallTimeMs'>) {
    this.#clock = clock
    this.#leadMs = clock.wallTimeMs() - clock.monotonicMs()
  }

  nowMs(): number {
    return this.#clock.monotonicMs() + this.#leadMs
  }

  /** @returns At least 1, because a due time of 0 means none. */
  toWall(steadyMs: number): number {
    return Math.max(1, steadyMs + this.#findSkewMs())
  }

  /** @returns At least 1. */
  fromWall(wallMs: number): number {
    return Math.max(1, Math.ceil(wallMs) - this.#findSkewMs())
  }

  #findSkewMs(): number {
    const skewMs = Math.round(this.#clock.wallTimeMs() - this.nowMs())
    if (Math.abs(skewMs - this.#skewMs) > JITTER_MS) this.#skewMs = skewMs
    return this.#skewMs
  }
}
