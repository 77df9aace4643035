/**
 * A node that knows the epoch but no leader: after a start, after voting, or after its leader resigned. It searches for
 * the leader. A voter starts an election at its deadline; an observer searches indefinitely.
 */
import type { CoreState } from './core-state.ts'
import { LeaderSearch } from './leader-search.ts'
import type { FetchResponse } from './raft-messages.ts'
import { BaseRole, type DiskEvent, type Transitions } from './role.ts'

export class Unattached extends BaseRole {
  readonly kind = 'unattached'
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #search: LeaderSearch
  #electionMs: number

  constructor(state: CoreState, to: Transitions, hint: number | null, electionMs: number) {
    super()
    this.#state = state
    this.#to = to
    this.#search = new LeaderSearch(state, hint)
    this.#electionMs = electionMs
  }

  get deadlineMs(): number {
    return Math.min(this.#electionMs, this.#search.deadlineMs)
  }

  onTick(): void {
    const state = this.#state
    if (state.nowMs >= this.#electionMs) {
      if (state.isVoter && !state.isTruncating) {
        this.#to.toProspective()
        return
      }
      this.#electionMs = state.randomDeadline(state.settings.electionTimeoutMs)
    }
    this.#search.onTick()
  }

  /** Restarts the election timeout, so that the candidate has time to win. */
  onVoted(): void {
    this.#electionMs = this.#state.randomDeadline(this.#state.settings.electionTimeoutMs)
  }

  /** Extends the election deadline once the vote is durable, because the vote is sent only then. */
  override onDisk(event: DiskEvent): void {
    if (event.kind !== 'persisted' || event.state.votedId < 0) return
    const { nowMs, settings, diskDelayMs } = this.#state
    this.#electionMs = Math.max(this.#electionMs, nowMs + settings.electionTimeoutMs + diskDelayMs)
  }

  override onFetchResponse(response: FetchResponse): void {
    const leaderId = this.#search.onFetchResponse(response)
    if (leaderId !== null) this.#to.toFollower(leaderId)
  }
}
