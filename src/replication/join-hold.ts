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

/**
 * The longest time that commits wait for a joining follower. It exceeds the lag of a follower with a round trip of 250 ms and
 * syncs of 400 ms.
 */
const HOLD_MS_MAX = 2500

export class JoinHold {
  /** The longest time that commits wait for a follower, and also the largest lag at which a follower qualifies for that wait. */
  readonly limitMs: number
  /** The follower that commits wait for, or null. */
  brokerId: number | null = null
  readonly #lagMsMax: number
  /** For each broker ID, the monotonic time at which commits start to wait for that follower, if it keeps up until then. */
  readonly #dueMs = new Map<number, number>()
  #pausedUntilMs = -Infinity

  constructor(lagMsMax: number) {
    this.#lagMsMax = lagMsMax
    this.limitMs = Math.min(HOLD_MS_MAX, lagMsMax / 2)
  }

  /**
   * Decides whether to hold back commits. Call it for each fetch of a follower that meets every condition for the ISR except
   * reaching the high watermark.
   * @returns Whether a hold has started; the caller must end it after `limitMs`.
   */
  consider(brokerId: number, lateMs: number, nowMs: number): boolean {
    if (this.brokerId !== null || nowMs < this.#pausedUntilMs || lateMs > this.limitMs) return false
    const dueMs = this.#dueMs.get(brokerId)
    // A single late fetch does not restart the period for which the follower must keep up, because its lag is measured exactly
    // only a few times per `lagMsMax`.
    if (dueMs === undefined || nowMs - dueMs > this.#lagMsMax)
      this.#dueMs.set(brokerId, nowMs + 2 * this.limitMs)
    else if (nowMs >= dueMs) this.brokerId = brokerId
    return this.brokerId !== null
  }

  /**
   * Records that the follower has been proposed for the ISR. @returns Whether the high watermark was being held back for this
   * follower, and is now released.
   */
  joined(brokerId: number): boolean {
    this.#dueMs.delete(brokerId)
    if (this.brokerId !== brokerId) return false
    this.brokerId = null
    return true
  }

  /**
   * Stops holding back the high watermark for a follower that did not reach it in time. No follower is waited for again until the
   * maximum replica lag time has passed.
   */
  expire(nowMs: number): void {
    this.brokerId = null
    this.#dueMs.clear()
    this.#pausedUntilMs = nowMs + this.#lagMsMax
  }
}
