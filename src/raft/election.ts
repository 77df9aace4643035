/**
 * The two election roles (KIP-996, Raft dissertation section 9.6):
 *
 * - `Prospective` runs a pre-vote in its current epoch, which changes no state. A node that is partitioned from a
 *   leader that the others follow gets no majority, so it does not raise the epoch or disrupt the quorum (MQ-5). It
 *   keeps searching for the leader meanwhile.
 * - `Candidate` has started a new epoch and voted for itself. Its vote counts, and its requests are sent, once that
 *   vote is durable (MQ-1).
 *
 * Until a record lists the voters, each node takes them from its configuration, and majorities of different lists need
 * not intersect. A bootstrapping node therefore needs the pre-vote of every voter in its list, and each must be
 * bootstrapping with the same list. Of lists that share a node, at most one can then form a quorum, and voters that
 * lost their disks cannot form a second quorum without one that kept its disk. The cost is that a new quorum needs all
 * its voters once. After the first `Leader` has written the voter set, a majority suffices.
 */
import type { CoreState } from './core-state.ts'
import { LeaderSearch } from './leader-search.ts'
import type { FetchResponse, VoteResponse } from './raft-messages.ts'
import { IdleRole } from './role.ts'
import type { DiskEvent, Transitions } from './role.ts'
import type { Voter } from './voter-set.ts'

/** Sends vote requests to the other voters and counts the granted votes. */
class Poll {
  readonly #state: CoreState
  readonly #isPreVote: boolean
  readonly #asked = new Map<number, number>()
  readonly #granted = new Map<number, Voter>()

  constructor(state: CoreState, isPreVote: boolean) {
    this.#state = state
    this.#isPreVote = isPreVote
    for (const id of state.peers) {
      const { lastEpoch, endOffset: logEndOffset } = state.log
      const { foundingIds: voterIds } = state
      this.#asked.set(
        id,
        state.send(id, { kind: 'VoteRequest', isPreVote, lastEpoch, logEndOffset, voterIds }),
      )
    }
  }

  grantSelf(): void {
    this.#granted.set(this.#state.self.id, this.#state.self)
  }

  onVoteResponse(answer: VoteResponse): void {
    const voter = { id: answer.fromId, directoryId: answer.fromDirectoryId }
    const isAnswer =
      answer.isPreVote === this.#isPreVote && answer.correlationId === this.#asked.get(answer.fromId)
    if (isAnswer) this.#state.foundsWith(answer.fromId, answer.voterIds)
    if (isAnswer && answer.isGranted && this.#state.voters.latest.has(voter))
      this.#granted.set(voter.id, voter)
  }

  get isWon(): boolean {
    const { latest } = this.#state.voters
    if (this.#isPreVote && this.#state.isFounding) return this.#granted.size === latest.voters.length
    return latest.isMajority(new Set(this.#granted.keys()))
  }

  get granting(): readonly Voter[] {
    return [...this.#granted.values()]
  }
}

export class Prospective extends IdleRole {
  readonly kind = 'prospective'
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #search: LeaderSearch
  #poll: Poll
  #pollEndMs: number

  constructor(state: CoreState, to: Transitions) {
    super()
    this.#state = state
    this.#to = to
    this.#search = new LeaderSearch(state, state.leaderId)
    this.#poll = this.#ask()
    this.#pollEndMs = state.drawDeadline(state.settings.electionTimeoutMs)
  }

  get deadlineMs(): number {
    return Math.min(this.#pollEndMs, this.#search.deadlineMs)
  }

  onTick(): void {
    const state = this.#state
    if (!state.isVoter) {
      this.#to.toUnattached(null)
      return
    }
    if (this.#poll.isWon) {
      this.#to.toCandidate()
      return
    }
    if (state.nowMs >= this.#pollEndMs) {
      this.#poll = this.#ask()
      this.#pollEndMs = state.drawDeadline(state.settings.electionTimeoutMs)
    }
    this.#search.onTick()
  }

  override onVoteResponse(answer: VoteResponse): void {
    this.#poll.onVoteResponse(answer)
    if (this.#poll.isWon) this.#to.toCandidate()
  }

  override onFetchResponse(answer: FetchResponse): void {
    const leaderId = this.#search.onFetchResponse(answer)
    if (leaderId !== null) this.#to.toFollower(leaderId)
  }

  #ask(): Poll {
    const poll = new Poll(this.#state, true)
    poll.grantSelf()
    return poll
  }
}

export class Candidate extends IdleRole {
  readonly kind = 'candidate'
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #poll: Poll
  /** Set once this node's own vote is durable, because the requests are sent only then. */
  deadlineMs = Infinity

  /** `state` must already be in the new epoch, with this node's own vote. */
  constructor(state: CoreState, to: Transitions) {
    super()
    this.#state = state
    this.#to = to
    this.#poll = new Poll(state, false)
  }

  onTick(): void {
    if (this.#state.nowMs >= this.deadlineMs) this.#to.toProspective()
  }

  override onDisk(event: DiskEvent): void {
    // The vote requests advertised a longer log, and the records that are gone may be committed.
    if (event.kind === 'rolledBack') this.#to.toUnattached(null)
    if (event.kind !== 'persisted') return
    const { leaderEpoch, votedId } = event.state
    if (leaderEpoch !== this.#state.epoch || votedId !== this.#state.self.id) return
    const { settings, diskDelayMs } = this.#state
    this.deadlineMs = this.#state.drawDeadline(settings.electionTimeoutMs) + 2 * diskDelayMs
    this.#poll.grantSelf()
    this.#decide()
  }

  override onVoteResponse(answer: VoteResponse): void {
    this.#poll.onVoteResponse(answer)
    this.#decide()
  }

  #decide(): void {
    if (this.#poll.isWon) this.#to.toLeader(this.#poll.granting)
  }
}
