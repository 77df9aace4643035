/**
 * Briefly holds back the high watermark, so that a follower that keeps up but always trails it can join the
 * ISR.
 *
 * Under steady load, the replicas of the ISR advance the high watermark before a more distant follower has
 * reported reaching it. That follower would never rejoin. So once it has been only slightly late for a while,
 * commits wait for it, as they will when it is in the ISR. Waiting for one more replica is always safe.
 *
 *   late ──> timely ── for `2 * limitMs` ──> held ── joins, or `limitMs` passes ──> no hold for the lag time
 */

/** The longest hold. It exceeds the lag of a follower with a round trip of 250 ms and syncs of 400 ms. */
const HOLD_MS_MAX = 2500

export class JoinHold {
  /** The longest hold, and also the largest lag at which a follower counts as timely. */
  readonly limitMs: number
  /** The follower that commits wait for, or null. */
  brokerId: number | null = null
  readonly #lagMsMax: number
  /** By broker ID, the monotonic time from which a follower that stays timely gets a hold. */
  readonly #dueMs = new Map<number, number>()
  #pausedUntilMs = -Infinity

  constructor(lagMsMax: number) {
    this.#lagMsMax = lagMsMax
    this.limitMs = Math.min(HOLD_MS_MAX, lagMsMax / 2)
  }

  /**
   * Call for each fetch of a follower that only the high watermark keeps out of the ISR.
   * @returns Whether a hold has started; the caller must end it after `limitMs`.
   */
  consider(brokerId: number, lateMs: number, nowMs: number): boolean {
    if (this.brokerId !== null || nowMs < this.#pausedUntilMs || lateMs > this.limitMs) return false
    const dueMs = this.#dueMs.get(brokerId)
    // The lag is measured exactly only a few times per `lagMsMax`, so a single late fetch does not restart
    // the wait.
    if (dueMs === undefined || nowMs - dueMs > this.#lagMsMax)
      this.#dueMs.set(brokerId, nowMs + 2 * this.limitMs)
    else if (nowMs >= dueMs) this.brokerId = brokerId
    return this.brokerId !== null
  }

  /** The follower has been proposed for the ISR. @returns Whether that ended a hold. */
  joined(brokerId: number): boolean {
    this.#dueMs.delete(brokerId)
    if (this.brokerId !== brokerId) return false
    this.brokerId = null
    return true
  }

  /** The follower did not reach the high watermark in time. */
  expire(nowMs: number): void {
    this.brokerId = null
    this.#dueMs.clear()
    this.#pausedUntilMs = nowMs + this.#lagMsMax
  }
}
