/** Lets a task whose cost grows with the number of partitions skip rounds while nothing changes. It does no I/O. */

/**
 * With at least this many partitions, a mirror task that finds no change pauses for its full maximum time. In smaller mirrors it
 * pauses proportionally less.
 */
const LARGE_PARTITION_COUNT = 1000

export class IdleThrottle {
  readonly #restMsMax: number
  #state: string | null = null
  #restingSinceMs = -Infinity

  constructor(restMsMax: number) {
    this.#restMsMax = restMsMax
  }

  /**
   * Whether the task must run now. After a change it runs twice, because the first run may read stale data from a lagging broker.
   *
   * @param state - The state that the task depends on; null if unknown.
   */
  isDue(state: string | null, partitionCount: number, nowMs: number): boolean {
    const isSame = state !== null && state === this.#state
    const restMs = this.#restMsMax * Math.min(1, partitionCount / LARGE_PARTITION_COUNT)
    if (isSame && nowMs - this.#restingSinceMs < restMs) return false
    this.#state = state
    this.#restingSinceMs = isSame ? nowMs : -Infinity
    return true
  }

  /** Makes the next rounds due. */
  wake(): void {
    this.#state = null
  }
}
