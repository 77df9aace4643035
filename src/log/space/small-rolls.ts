/**
 * Limits how often the logs of one directory roll a small segment that a trim (DeleteRecords) has emptied. Such a roll costs
 * several syncs and frees little, and Kafka Streams trims every partition to its end twice a minute. The limit allows a burst of
 * `BURST_COUNT` rolls, which covers an operator's occasional trim.
 */
import type { Clock } from '../../env/index.ts'

const BURST_COUNT = 16
const INTERVAL_MS = 10_000
/** After a write has found the disk full, every roll is allowed for this long. */
const FULL_DISK_MS = 60_000

export class SmallRolls {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** The monotonic time at which the rate limit again allows a full burst of `BURST_COUNT` rolls. */
  #refilledAtMs = -Infinity
  #unlimitedUntilMs = -Infinity

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** @returns Whether one more roll is allowed now. */
  take(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#unlimitedUntilMs) return true
    const refilledAtMs = Math.max(nowMs, this.#refilledAtMs) + INTERVAL_MS
    if (refilledAtMs > nowMs + BURST_COUNT * INTERVAL_MS) return false
    this.#refilledAtMs = refilledAtMs
    return true
  }

  /**
   * Lifts the limit for `FULL_DISK_MS` after a write has found the disk full. Without a disk reserve, that is the only sign of a
   * full disk.
   */
  diskWasFull(): void {
    this.#unlimitedUntilMs = this.#clock.monotonicMs() + FULL_DISK_MS
  }
}
