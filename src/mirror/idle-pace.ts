/** Lets a task whose cost grows with the number of partitions skip rounds while nothing changes. It does no I/O. */

/** From this size on, a task rests for its whole limit. A small mirror skips no round. */
const LARGE_PARTITION_COUNT = 1000

export class IdlePace {
  readonly #restMsMax: number
  #state: string | null = null
  #restingSinceMs = -Infinity

  constructor(restMsMax: number) {
    this.#restMsMax = restMsMax
  }

  /** A change makes two rounds due, because the first may read from a broker that lags. @param state - Null if it is unknown. */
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
