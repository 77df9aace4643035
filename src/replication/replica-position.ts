/**
 * The leader's record of a follower's position in one leader epoch, and the high watermark that the positions allow.
 *
 * Invariants:
 * - A position comes from a fetch in *this* leader epoch. Earlier reports do not count, even those to the same broker,
 *   because the follower may have truncated since (docs/development/faults.md R7, RP-10).
 * - `durableEndOffset <= endOffset`.
 *
 * Data plane: one object per follower, updated in place.
 */

/** No fetch in this leader epoch yet. */
export const NO_POSITION = -1

export class ReplicaPosition {
  readonly brokerId: number
  /** The broker epoch in the last fetch, or -1. */
  brokerEpoch = -1
  /** The follower's log end offset, or -1. */
  endOffset = NO_POSITION
  /** The follower's durable end offset, as the topic's `durability` defines it, or -1. */
  durableEndOffset = NO_POSITION
  /** The follower's log start offset, or -1. */
  logStartOffset = NO_POSITION
  /** The last monotonic time at which the follower had the leader's whole log durably. */
  caughtUpMs: number
  /** The monotonic time since which the follower has reported a full disk; Infinity if it does not. */
  fullSinceMs = Infinity
  /** The monotonic time of the last report of a full disk. */
  fullAtMs = -Infinity
  #hasReportedDisk = false
  #lastFetchMs = -Infinity
  /** The leader's log end offset at the last fetch. */
  #leaderEndOffset = Infinity

  /**
   * @param caughtUpMs - The start of the epoch for an ISR member, which gets the full lag time to fetch; otherwise
   *   `-Infinity`.
   */
  constructor(brokerId: number, caughtUpMs: number) {
    this.brokerId = brokerId
    this.caughtUpMs = caughtUpMs
  }

  /** @param leaderEndOffset - The leader's current log end offset. */
  fetched(
    brokerEpoch: number,
    endOffset: number,
    durableEndOffset: number,
    logStartOffset: number,
    leaderEndOffset: number,
    nowMs: number,
  ): void {
    this.brokerEpoch = brokerEpoch
    this.endOffset = endOffset
    this.durableEndOffset = Math.min(durableEndOffset, endOffset)
    this.logStartOffset = logStartOffset
    if (this.durableEndOffset >= leaderEndOffset) this.caughtUpMs = nowMs
    // Under steady load a follower never reaches the log end, so reaching that of its previous fetch counts too.
    else if (this.durableEndOffset >= this.#leaderEndOffset)
      this.caughtUpMs = Math.max(this.caughtUpMs, this.#lastFetchMs)
    this.#leaderEndOffset = leaderEndOffset
    this.#lastFetchMs = nowMs
  }

  /** Records the `isFull` flag of the same fetch. */
  toldRoom(isFull: boolean, nowMs: number): void {
    // A disk that is full at the first fetch was full before this epoch, typically as the leader's. That replica must
    // not be elected again.
    this.fullSinceMs = isFull
      ? Math.min(this.fullSinceMs, this.#hasReportedDisk ? nowMs : -Infinity)
      : Infinity
    this.#hasReportedDisk = true
    if (isFull) this.fullAtMs = nowMs
  }

  /**
   * A follower that has the whole log was caught up until this append. Without this, the first record after an idle
   * period would make every follower look lagging.
   */
  leaderAppends(leaderEndOffset: number, nowMs: number): void {
    if (this.durableEndOffset >= leaderEndOffset) this.caughtUpMs = nowMs
  }

  isLagging(leaderEndOffset: number, nowMs: number, lagMsMax: number): boolean {
    return this.durableEndOffset < leaderEndOffset && nowMs - this.caughtUpMs > lagMsMax
  }
}

/**
 * The lowest durable end offset of `members`, which is the high watermark if the ISR is large enough. `NO_POSITION`
 * until every member has fetched.
 * @param members - The maximal ISR, including the leader.
 */
export function commonDurableEnd(
  members: readonly number[],
  ownId: number,
  ownDurableEndOffset: number,
  positions: ReadonlyMap<number, ReplicaPosition>,
): number {
  let lowest = ownDurableEndOffset
  for (const id of members) {
    if (id === ownId) continue
    const durableEndOffset = positions.get(id)?.durableEndOffset ?? NO_POSITION
    if (durableEndOffset < lowest) lowest = durableEndOffset
  }
  return lowest
}
