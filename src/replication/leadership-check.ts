/**
 * Confirms that a leader still leads, without a write and without trusting a clock: the ReadIndex of Raft (section 6.4 of
 * Ongaro's thesis), for an ISR.
 *
 * A caller starts a check and gets its number. Each follower confirms it with a fetch request, in this leader epoch, that it
 * sent after the check started (replica-session.ts). Any successor comes from the maximal ISR, and stops fetching before it
 * leads. So once the whole maximal ISR has confirmed, no successor had committed anything when the check started.
 *
 * Invariant: a confirmation covers every earlier check, so one round trip serves all checks that wait.
 */
export class LeadershipCheck {
  /** The sequence number of the leadership check that was started last. */
  #started = 0
  /** By broker ID: the newest check that the follower confirmed. */
  readonly #confirmedBy = new Map<number, number>()

  get started(): number {
    return this.#started
  }

  start(): number {
    return ++this.#started
  }

  isAwaiting(brokerId: number): boolean {
    return (this.#confirmedBy.get(brokerId) ?? 0) < this.#started
  }

  confirm(brokerId: number, check: number): void {
    this.#confirmedBy.set(brokerId, Math.max(check, this.#confirmedBy.get(brokerId) ?? 0))
  }

  /** The sequence number of the newest leadership check that every follower in `members` has confirmed. */
  confirmedBy(members: readonly number[], leaderId: number): number {
    let lowest = this.#started
    for (const id of members) if (id !== leaderId) lowest = Math.min(lowest, this.#confirmedBy.get(id) ?? 0)
    return lowest
  }
}
