/**
 * The leader's record of a follower's position in one leader epoch, and the high watermark that the positions allow.
 *
 * Invariants:
 * - A position comes from a fetch in *this* leader epoch. Earlier reports do not count, even those to the same broker,
 *   because the follower may have truncated since (docs/development/faults.md R7, RP-10).
 * - `durableEndOffset <= endOffset`.
 * - A follower's lag is the age of the oldest record that it has not synced, plus at most `markIntervalMs`. The number of
 *   requests in flight does not matter (R27).
 *
 * Data plane: one object per follower, updated in place.
 */

/** The offset value for a follower that has not fetched in this leader epoch yet. */
export const NO_POSITION = -1

/**
 * The number of marks (samples of the leader's log end offset) that are kept per lag time. Older marks could
 * only show that the follower lags too much.
 */
export const MARKS_PER_LAG_TIME = 32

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
  /**
   * The last monotonic time at which the leader's log had only records that the follower has synced by now.
   * The follower's lag is measured from this time.
   */
  caughtUpMs: number
  /** The monotonic time since which the follower has reported a full disk; Infinity if it does not. */
  fullSinceMs = Infinity
  /** The monotonic time of the last report of a full disk. */
  fullAtMs = -Infinity
  #hasReportedDisk = false
  /**
   * Samples of the leader's log, oldest first. Each is a pair: a log end offset that the follower has not
   * reached, and a time at which the log ended there.
   */
  readonly #marks: number[] = []
  readonly #markIntervalMs: number

  /**
   * @param caughtUpMs - The start of the epoch for an ISR member, which gets the full lag time to fetch; otherwise
   *   `-Infinity`.
   * @param markIntervalMs - The lag time divided by `MARKS_PER_LAG_TIME`.
   */
  constructor(brokerId: number, caughtUpMs: number, markIntervalMs = 0) {
    this.#markIntervalMs = markIntervalMs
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
    const marks = this.#marks
    while (marks.length > 0 && marks[0]! <= this.durableEndOffset) {
      marks.shift()
      this.caughtUpMs = Math.max(this.caughtUpMs, marks.shift()!)
    }
    this.leaderAppends(leaderEndOffset, nowMs)
  }

  /** Records whether the follower's fetch reported a full disk. */
  toldRoom(isFull: boolean, nowMs: number): void {
    // A disk that is full at the first fetch was already full before this epoch, typically while that replica
    // was the leader. It gets no grace period, because that replica must not be elected again.
    this.fullSinceMs = isFull
      ? Math.min(this.fullSinceMs, this.#hasReportedDisk ? nowMs : -Infinity)
      : Infinity
    this.#hasReportedDisk = true
    if (isFull) this.fullAtMs = nowMs
  }

  /**
   * Samples the leader's log end offset before an append. A follower that has the whole log counts as caught up until now, so
   * that the first record after an idle period does not make it look lagging.
   */
  leaderAppends(leaderEndOffset: number, nowMs: number): void {
    if (this.durableEndOffset >= leaderEndOffset) {
      this.caughtUpMs = nowMs
      return
    }
    const marks = this.#marks
    const last = marks.length - 2
    if (last >= 0 && marks[last] === leaderEndOffset) marks[last + 1] = nowMs
    else if (last < 0 || nowMs - marks[last + 1]! >= this.#markIntervalMs) marks.push(leaderEndOffset, nowMs)
    if (marks.length > 2 * (MARKS_PER_LAG_TIME + 2)) marks.splice(0, 2)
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
