/**
 * The clock for time-based retention, which is protected against wall clock jumps.
 *
 * A forward jump must not expire every segment (docs/development/faults.md F-CLK, ST-15, S8). This clock therefore
 * advances with the monotonic clock. It follows the wall clock backwards at once, but follows a forward jump of more
 * than `JUMP_MS` only after that has lasted for `SETTLE_MS`, as it does after a suspend.
 *
 * At startup the clock resumes from the time of the last checkpoint, so downtime counts as a jump. A broker that was
 * down for days resumes time-based retention after an hour, and a wrong clock that is corrected within that hour
 * deletes nothing. A checkpoint written under a wrong clock is trusted by the next startup; in a cluster, a second broker
 * then prevents the deletion (cleanup-guard.ts).
 */
import type { Clock } from '../../env/index.ts'

/** A forward step of the wall clock up to this size counts as drift or a correction, and is followed at once. */
const JUMP_MS = 600_000

/** How long a forward jump must last before it is followed. */
const SETTLE_MS = 3_600_000

export class RetentionClock {
  readonly #clock: Clock
  /** The trusted wall time minus the monotonic time. */
  #offsetMs: number
  /** The monotonic time at which the current forward jump was first seen, or null. */
  #aheadSinceMs: number | null = null

  /** @param lastCheckpointMs - The wall time of the last checkpoint before this startup, or null. */
  constructor(clock: Clock, lastCheckpointMs: number | null = null) {
    this.#clock = clock
    this.#offsetMs = Math.min(clock.wallTimeMs(), lastCheckpointMs ?? Infinity) - clock.monotonicMs()
  }

  /** The current time in ms since the epoch. Call it at least every few minutes: all changes between two calls count as one jump. */
  nowMs(): number {
    const monotonicMs = this.#clock.monotonicMs()
    const offsetMs = this.#clock.wallTimeMs() - monotonicMs
    const isAhead = offsetMs - this.#offsetMs > JUMP_MS
    if (!isAhead) this.#aheadSinceMs = null
    else this.#aheadSinceMs ??= monotonicMs
    if (!isAhead || monotonicMs - this.#aheadSinceMs! >= SETTLE_MS) {
      this.#offsetMs = offsetMs
      this.#aheadSinceMs = null
    }
    return monotonicMs + this.#offsetMs
  }
}
