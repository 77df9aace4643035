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
 * its voters once. After the first `Leader` has written the voter set, a majority suffices. Empty voters also wait while
 * any node that fetches from them holds metadata.
 *
 * A node that has just started also needs every pre-vote, until it has seen a leader. When all voters start together, the newest
 * log then wins, even if the voters with older logs (for example one restored from an old copy and one that had stopped early)
 * would form a majority.
 */
import type { CoreState } from './core-state.ts'
import { LeaderSearch } from './leader-search.ts'
import type { FetchResponse, VoteResponse } from './raft-messages.ts'
import { BaseRole, type DiskEvent, type Transitions } from './role.ts'
import type { Voter } from './voter-set.ts'

/** Sends vote requests to the other voters and counts the granted votes. */
class VoteRound {
  readonly #state: CoreState
  readonly #isPreVote: boolean
  readonly #correlationIds = new Map<number, number>()
  readonly #granted = new Map<number, Voter>()

  constructor(state: CoreState, isPreVote: boolean) {
    this.#state = state
    this.#isPreVote = isPreVote
    for (const id of state.peers) {
      const { lastEpoch, endOffset: logEndOffset } = state.log
      const { bootstrapVoterIds: voterIds } = state
      this.#correlationIds.set(
        id,
        state.send(id, { kind: 'VoteRequest', isPreVote, lastEpoch, logEndOffset, voterIds }),
      )
    }
  }

  grantSelf(): void {
    this.#granted.set(this.#state.self.id, this.#state.self)
  }

  onVoteResponse(response: VoteResponse): void {
    const voter = { id: response.fromId, directoryId: response.fromDirectoryId }
    const isExpected =
      response.isPreVote === this.#isPreVote &&
      response.correlationId === this.#correlationIds.get(response.fromId)
    if (isExpected) this.#state.matchBootstrapVoters(response.fromId, response.voterIds)
    if (isExpected && response.isGranted && this.#state.voters.latest.has(voter))
      this.#granted.set(voter.id, voter)
  }

  get isWon(): boolean {
    const { latest } = this.#state.voters
    if (this.#isPreVote && !this.#state.mayStand) return false
    if (this.#isPreVote && this.#state.isBootstrapping) return this.#granted.size === latest.voters.length
    if (this.#isPreVote && this.#state.nowMs < this.#state.unanimousUntilMs)
      return latest.voters.every(({ id }) => this.#granted.has(id))
    return latest.isMajority(new Set(this.#granted.keys()))
  }

  get granting(): readonly Voter[] {
    return [...this.#granted.values()]
  }
}

export class Prospective extends BaseRole {
  readonly kind = 'prospective'
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #search: LeaderSearch
  #round: VoteRound
  #roundEndMs: number

  constructor(state: CoreState, to: Transitions) {
    super()
    this.#state = state
    this.#to = to
    this.#search = new LeaderSearch(state, state.leaderId)
    this.#round = this.#startPreVote()
    this.#roundEndMs = state.randomDeadline(state.settings.electionTimeoutMs)
  }

  get deadlineMs(): number {
    const { nowMs, unanimousUntilMs } = this.#state
    return Math.min(
      this.#roundEndMs,
      this.#search.deadlineMs,
      nowMs < unanimousUntilMs ? unanimousUntilMs : Infinity,
    )
  }

  onTick(): void {
    const state = this.#state
    if (!state.isVoter) {
      this.#to.toUnattached(null)
      return
    }
    if (this.#round.isWon) {
      this.#to.toCandidate()
      return
    }
    if (state.nowMs >= this.#roundEndMs) {
      this.#round = this.#startPreVote()
      this.#roundEndMs = state.randomDeadline(state.settings.electionTimeoutMs)
    }
    this.#search.onTick()
  }

  override onVoteResponse(response: VoteResponse): void {
    this.#round.onVoteResponse(response)
    if (this.#round.isWon) this.#to.toCandidate()
  }

  override onFetchResponse(response: FetchResponse): void {
    const leaderId = this.#search.onFetchResponse(response)
    if (leaderId !== null) this.#to.toFollower(leaderId)
  }

  #startPreVote(): VoteRound {
    const round = new VoteRound(this.#state, true)
    round.grantSelf()
    return round
  }
}

export class Candidate extends BaseRole {
  readonly kind = 'candidate'
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #round: VoteRound
  /** The election deadline. It is set once this node's own vote is durable, because the vote requests are sent only then. */
  deadlineMs = Infinity

  /** `state` must already be in the new epoch, with this node's own vote. */
  constructor(state: CoreState, to: Transitions) {
    super()
    this.#state = state
    this.#to = to
    this.#round = new VoteRound(state, false)
  }

  onTick(): void {
    if (this.#state.nowMs >= this.deadlineMs) this.#to.toProspective()
  }

  override onDisk(event: DiskEvent): void {
    // Abandon the election after a rollback: the vote requests advertised a longer log, and the removed records may be committed.
    if (event.kind === 'rolledBack') this.#to.toUnattached(null)
    if (event.kind !== 'persisted') return
    const { leaderEpoch, votedId } = event.state
    if (leaderEpoch !== this.#state.epoch || votedId !== this.#state.self.id) return
    const { settings, diskDelayMs } = this.#state
    this.deadlineMs = this.#state.randomDeadline(settings.electionTimeoutMs) + 2 * diskDelayMs
    this.#round.grantSelf()
    this.#decide()
  }

  override onVoteResponse(response: VoteResponse): void {
    this.#round.onVoteResponse(response)
    this.#decide()
  }

  #decide(): void {
    if (this.#round.isWon) this.#to.toLeader(this.#round.granting)
  }
}
