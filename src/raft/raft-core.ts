/**
 * The Raft core: a synchronous state machine without I/O. Its inputs are messages, time and the results of effects. As
 * in etcd, its output is the state to persist first and the effects to run afterwards.
 *
 *   step(event, nowMs) … step(event, nowMs) ──> takeReady(): { persist, effects } ──> driver ──> step(result)
 *
 * This file has the rules common to all roles: epochs, voting and role transitions. Each role has its own file. As in
 * KRaft (KIP-595), followers fetch from the leader.
 *
 * Invariants (docs/development/faults.md): an epoch and a vote are durable before any message reveals them; a message
 * from a later epoch ends the current role; a message from an earlier epoch changes nothing, and neither does one from another
 * quorum (founding.ts).
 */
import { assert, broken } from '../base/assert.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import { isBeforeRecovery, type CoreState, type Ready } from './core-state.ts'
import { Candidate, Prospective } from './election.ts'
import { Follower } from './follower.ts'
import { areForeign } from './founding.ts'
import { Leader, type VoterChangeError } from './leader.ts'
import { QuorumError } from './metadata-quorum.ts'
import {
  NO_RECORDS,
  RAFT_ERRORS,
  type BeginQuorumEpochRequest,
  type EndQuorumEpochRequest,
  type FetchRequest,
  type FetchSnapshotRequest,
  type RaftMessage,
  type VoteRequest,
} from './raft-messages.ts'
import type { DiskEvent, Role, Transitions } from './role.ts'
import { foreignLeaderError, staleVoterError } from './stale-voter.ts'
import { Unattached } from './unattached.ts'
import type { Voter } from './voter-set.ts'

/** After the leader has exited, how long the voter with the lowest ID waits before it starts an election, as a fraction of `retryMs`. */
const FIRST_CANDIDATE_DELAY = 0.25

export type RaftEvent =
  | { readonly kind: 'message'; readonly message: RaftMessage }
  | { readonly kind: 'tick' }
  /** This node must stop leading: it is shutting down, or its log rejects appends. */
  | { readonly kind: 'resign' }
  /** A node appears to have exited. That may be wrong, so the event only skips the wait for a timeout. */
  | { readonly kind: 'exited'; readonly nodeId: number }
  | DiskEvent

export class RaftCore {
  readonly state: CoreState
  readonly #to: Transitions
  #role: Role
  /** The directory ID of the sender of the message being handled. Only a leader's own message makes this node its follower. */
  #senderDirectoryId = ZERO_UUID

  constructor(state: CoreState) {
    this.state = state
    this.#to = {
      toUnattached: (hint, deadlineMs) => this.#toUnattached(hint, deadlineMs),
      toFollower: (leaderId) => this.#toFollower(leaderId),
      toProspective: () => this.#become(new Prospective(state, this.#to)),
      toCandidate: () => this.#toCandidate(),
      toLeader: (granting) => this.#toLeader(granting),
    }
    // A node that has just started waits briefly for an existing leader, but not so long that it delays a new cluster.
    const firstMs =
      state.nowMs + state.random.below(Math.max(1, Math.floor(state.settings.electionTimeoutMs)))
    // Randomize the end of the startup period in which a pre-vote needs all voters, so that voters which started together do not
    // split the vote.
    state.unanimousUntilMs = firstMs + (state.settings.unanimousStartMs ?? -Infinity)
    this.#role = new Unattached(state, this.#to, null, firstMs)
    if (state.isVoter && state.peers.length === 0) this.#toCandidate()
  }

  get role(): Role {
    return this.#role
  }

  get leader(): Leader | null {
    return this.#role instanceof Leader ? this.#role : null
  }

  /** The monotonic time at which a `tick` is due. */
  get deadlineMs(): number {
    return this.#role.deadlineMs
  }

  takeReady(): Ready | null {
    return this.state.takeReady()
  }

  /** @throws {AssertionError} An invariant is broken: the node must stop. */
  step(event: RaftEvent, nowMs: number): void {
    this.state.nowMs = Math.max(this.state.nowMs, nowMs)
    if (event.kind === 'message') {
      this.#onMessage(event.message)
      return
    }
    if (event.kind === 'tick') {
      this.#role.onTick()
      return
    }
    if (event.kind === 'resign') return this.leader?.resign()
    if (event.kind === 'exited') this.#onExited(event.nodeId)
    else this.#onDisk(event)
  }

  /** @see Leader.changeVoters */
  changeVoters(
    voters: readonly Voter[],
    nowMs: number,
    renewal?: Voter | null,
  ): VoterChangeError | 'not-leader' | null {
    this.state.nowMs = Math.max(this.state.nowMs, nowMs)
    return this.leader?.changeVoters(voters, 1, renewal) ?? (this.leader === null ? 'not-leader' : null)
  }

  #onDisk(event: DiskEvent): void {
    const { state } = this
    switch (event.kind) {
      case 'appended':
        for (const { offset, set } of event.voters) state.voters.add(offset, set)
        state.founding ??= event.founding ?? null
        break
      case 'truncated':
        state.isTruncating = false
        state.voters.truncateTo(state.log.endOffset)
        state.truncateFounding(state.log.endOffset)
        break
      case 'rolledBack':
        state.voters.truncateTo(event.fromOffset)
        state.truncateFounding(event.fromOffset)
        break
      case 'snapshotInstalled':
        state.isTruncating = false
        state.voters.restart(event.id.endOffset, event.voters)
        state.founding = event.founding ?? null
        state.raiseHighWatermark(event.id.endOffset)
        break
      case 'snapshotRejected':
        state.isTruncating = false
        break
      case 'persisted':
      case 'durable':
      case 'appendRejected':
      case 'anchorRead':
      case 'chunkWritten':
        break
    }
    this.#role.onDisk(event)
  }

  #onMessage(message: RaftMessage): void {
    const { state } = this
    if (message.fromId === state.self.id) return
    if (message.kind === 'BeginQuorumEpochRequest') this.#checkNotForeign(message)
    if (this.#yieldsTo(message)) {
      const { foundingId: id, foundingOffset: offset } = message
      state.founding = id === ZERO_UUID ? null : { id, offset }
    }
    if (this.#hasOtherQuorumIdentity(message)) {
      this.#onForeignMessage(message)
      return
    }
    if (this.#isFromAnotherQuorum(message) || !this.#isForThisDirectory(message)) return
    if (state.refusals.get(message.fromId) === 'foreign') state.refusals.delete(message.fromId)
    if (state.staleVoterId === message.fromId) state.staleVoterId = null
    if (message.kind === 'FetchRequest') state.noteFetcher(message.fromId, message.fetchOffset > 0)
    this.#senderDirectoryId = message.fromDirectoryId
    if (message.epoch > state.epoch) {
      state.enterEpoch(message.epoch)
      this.#toUnattached(message.leaderId >= 0 ? message.leaderId : null)
    }
    const isCurrent = message.epoch === state.epoch
    const leaderId = message.leaderId >= 0 && isCurrent ? message.leaderId : null
    if (leaderId !== null) state.reportedLeaderId = leaderId
    if (leaderId !== null && state.leaderId !== null && leaderId !== state.leaderId)
      broken(
        `Two leaders in one epoch: node ${message.fromId} reports ${leaderId} in ${state.epoch}, expected ${state.leaderId}`,
      )
    switch (message.kind) {
      case 'VoteRequest': {
        this.#onVote(message, isCurrent)
        return
      }
      case 'FetchRequest':
        if (!isCurrent || !this.#role.onFetch(message)) this.#rejectFetch(message)
        return
      case 'FetchSnapshotRequest':
        if (!isCurrent || !this.#role.onFetchSnapshot(message)) this.#rejectSnapshot(message)
        return
      case 'BeginQuorumEpochRequest':
        if (isCurrent) state.recordLeaderEndpoints(message.fromId, message.leaderEndpoints)
        if (isCurrent && this.#role.kind !== 'follower') this.#toFollower(message.fromId)
        // Reply with the current epoch to a leader from before a quorum recovery, whose former voters could still form a majority
        // of their own. Any other outdated leader needs no reply: it resigns when its followers leave.
        else if (isBeforeRecovery(message.epoch, state.epoch))
          state.send(
            message.fromId,
            { kind: 'VoteResponse', isPreVote: true, isGranted: false, voterIds: [] },
            message,
          )
        return
      case 'EndQuorumEpochRequest':
        if (isCurrent) this.#onLeaderResigned(message)
        return
      case 'VoteResponse':
        if (isCurrent) this.#role.onVoteResponse(message)
        return
      case 'FetchResponse':
        if (leaderId !== null) state.recordLeaderEndpoints(leaderId, message.leaderEndpoints)
        if (isCurrent) this.#role.onFetchResponse(message)
        return
      case 'FetchSnapshotResponse':
        if (isCurrent) this.#role.onFetchSnapshotResponse(message)
    }
  }

  /**
   * Whether this node abandons its newly bootstrapped cluster and follows the leader from a quorum recovery. Voters with empty
   * logs bootstrap a cluster of their own if that leader reaches them too late. As long as no client has used the new cluster,
   * this node adopts the leader's quorum ID and then its snapshot. The other voters of the new cluster then ignore this node, and
   * each makes the same decision from its own log.
   */
  #yieldsTo({ kind, epoch }: RaftMessage): boolean {
    const { state } = this
    return (
      kind === 'BeginQuorumEpochRequest' &&
      isBeforeRecovery(state.epoch, epoch) &&
      state.hasStartedEmpty &&
      state.log.endOffset > 0 &&
      state.settings.forcesFounding !== true &&
      state.cluster.isUnused?.(state.log.endOffset) === true
    )
  }

  /**
   * Whether the sender belongs to another quorum, judging by the quorum ID in its message (founding.ts). A leader whose epoch is
   * later than this log's last epoch has every committed record. If it belongs to this quorum, it must therefore report the ID
   * that is committed in this log.
   */
  #hasOtherQuorumIdentity(message: RaftMessage): boolean {
    const { state } = this
    if (areForeign(state.claim, message)) return true
    const isNewLeader =
      message.leaderId === message.fromId &&
      message.epoch >= state.epoch &&
      message.epoch > state.log.lastEpoch
    return isNewLeader && state.isFoundingCommitted && message.foundingId !== state.claim.foundingId
  }

  /**
   * Handles a message from another quorum, without changing any stored state. A fetch gets a response, so that its sender detects
   * the mismatch too.
   * @throws {QuorumError} `QUORUM_FOREIGN_LOG`, `QUORUM_LEADER_LOST_LOG` if one of the logs is a sole voter's (stale-voter.ts).
   */
  #onForeignMessage(message: RaftMessage): void {
    const { state } = this
    const { fromId } = message
    if (message.kind === 'FetchRequest') {
      if (message.hasLostRecords && this.leader !== null && state.peers.length === 0)
        throw staleVoterError(fromId)
      this.#rejectFetch(message)
    } else if (message.leaderId === fromId) {
      const { voters } = state.voters.latest
      const voterId = state.soleVoterEnd?.voterId ?? (voters.length === 1 ? voters[0]!.id : null)
      if (voterId === fromId) state.staleVoterId = fromId
      else if (state.soleVoterEnd !== null)
        throw foreignLeaderError(fromId, state.soleVoterEnd.voterId, voterId === state.self.id)
    }
    state.refuse(fromId, 'foreign')
  }

  /**
   * Whether the message may be handled with this node's directory ID. A vote request or a leader's message for another ID relies
   * on state that this node has lost (KIP-853). Fetches are always accepted, because a fetcher may know only the old ID until it
   * has fetched the newer voter set.
   */
  #isForThisDirectory({ kind, toDirectoryId }: RaftMessage): boolean {
    if (kind === 'FetchRequest' || kind === 'FetchSnapshotRequest') return true
    return toDirectoryId === ZERO_UUID || toDirectoryId === this.state.self.directoryId
  }

  /**
   * Whether the sender is a bootstrapping leader although this node already has a voters record. Every later leader of this
   * quorum has that record, so the sender must have lost its disk and restarted alone, and its epochs do not belong to this
   * quorum.
   */
  #isFromAnotherQuorum(message: RaftMessage): boolean {
    return (
      message.kind === 'FetchResponse' && message.voterIds.length > 0 && this.state.voters.latestOffset >= 0
    )
  }

  /** @throws {QuorumError} `QUORUM_FOREIGN_LOG` if this node has restarted alone while its old quorum still runs. */
  #checkNotForeign(message: BeginQuorumEpochRequest): void {
    const { isBootstrapping, peers, self } = this.state
    const leadsAnother = this.leader !== null && !this.#isForThisDirectory(message)
    if (!isBootstrapping || (peers.length > 0 && !leadsAnother)) return
    const problem = `Cannot run as a standalone cluster: node ${message.fromId} leads a cluster in which node ${self.id} is a voter`
    throw new QuorumError('QUORUM_FOREIGN_LOG', problem)
  }

  #onVote(request: VoteRequest, isCurrent: boolean): void {
    const { state } = this
    const isGranted =
      this.#sharesVoters(request) &&
      isCurrent &&
      !state.isIncomplete &&
      (request.logEndOffset > 0 || state.historyHolderIds.length === 0) &&
      this.#isLogUpToDate(request) &&
      (request.isPreVote ? this.#grantsPreVote(request) : this.#tryVote(request))
    const { isPreVote } = request
    const response = { isPreVote, isGranted, voterIds: state.bootstrapVoterIds }
    state.send(request.fromId, { kind: 'VoteResponse', ...response }, request)
  }

  /**
   * Whether the candidate's log is at least as up to date as this one, so that a candidate that lacks a committed record cannot
   * get a majority (Raft section 5.4.1).
   */
  #isLogUpToDate({ lastEpoch, logEndOffset }: VoteRequest): boolean {
    const { log } = this.state
    return lastEpoch > log.lastEpoch || (lastEpoch === log.lastEpoch && logEndOffset >= log.endOffset)
  }

  /**
   * Whether the candidate's voter set is compatible with this node's. A bootstrapping candidate must have the same configured
   * voter list, because majorities of different lists need not intersect. A candidate whose log lists the voters may know a later
   * set, in which either node is new. It must then address this node's directory ID, or be a voter known here.
   */
  #sharesVoters({ fromId, toDirectoryId, voterIds }: VoteRequest): boolean {
    const { state } = this
    if (voterIds.length > 0) return state.matchBootstrapVoters(fromId, voterIds) && state.isVoter
    return toDirectoryId !== ZERO_UUID || (state.isVoter && state.voters.latest.find(fromId) !== null)
  }

  /**
   * No pre-vote is granted while there is a leader, unless the request comes from that leader, which has then resigned.
   */
  #grantsPreVote({ fromId }: VoteRequest): boolean {
    const { kind } = this.#role
    return kind !== 'leader' && (kind !== 'follower' || fromId === this.state.leaderId)
  }

  /** Grants at most one vote per epoch. A repeated request gets the same response. */
  #tryVote({ fromId, fromDirectoryId }: VoteRequest): boolean {
    const { state } = this
    if (state.voted !== null) return state.voted.id === fromId && state.voted.directoryId === fromDirectoryId
    if (state.leaderId !== null) return false
    state.voteFor({ id: fromId, directoryId: fromDirectoryId })
    if (this.#role instanceof Unattached) this.#role.onVoted()
    else this.#toUnattached(null)
    return true
  }

  #onLeaderResigned({ fromId, preferredSuccessors }: EndQuorumEpochRequest): void {
    const { state } = this
    if (this.#role.kind === 'leader' || this.#role.kind === 'candidate') return
    state.leaderId = null
    const rank = preferredSuccessors.indexOf(state.self.id)
    // The leader has resigned, so there is none to disrupt: skip the pre-vote, except when bootstrapping.
    if (
      rank === 0 &&
      state.isVoter &&
      !state.isTruncating &&
      !state.isBootstrapping &&
      fromId !== state.self.id
    ) {
      this.#toCandidate()
      return
    }
    const { electionTimeoutMs, retryMs } = state.settings
    const waitMs = rank < 0 ? electionTimeoutMs : Math.min(rank * retryMs, electionTimeoutMs)
    this.#toUnattached(null, state.randomDeadline(waitMs))
  }

  /**
   * Abandons a leader that has exited. Voters start elections in ID order to avoid a split vote, and the first waits
   * briefly for the others to notice too. They still need a pre-vote, so a leader that a majority can reach stays.
   */
  #onExited(nodeId: number): void {
    const { state } = this
    if (this.#role.kind !== 'follower' || nodeId !== state.leaderId) return
    const { electionTimeoutMs, retryMs } = state.settings
    const rank = state.peers.filter((id) => id !== nodeId && id < state.self.id).length
    const waitMs = Math.min((rank + FIRST_CANDIDATE_DELAY) * retryMs, electionTimeoutMs)
    this.#toUnattached(null, state.nowMs + waitMs)
  }

  #rejectFetch(request: FetchRequest): void {
    const { state } = this
    const noDivergence = {
      divergingEpoch: -1,
      divergingEndOffset: -1,
      snapshotEndOffset: -1,
      snapshotEpoch: -1,
    }
    const errorCode = this.#errorCodeFor(request)
    const logged = state.loggedEndpoints(state.leaderId ?? -1)
    const leaderEndpoints = logged.length > 0 ? logged : state.endpointsOf(state.leaderId ?? -1)
    const { bootstrapVoterIds: voterIds } = state
    const fields = { errorCode, highWatermark: -1, records: NO_RECORDS, voterIds, leaderEndpoints }
    const body = { ...noDivergence, ...fields }
    state.send(request.fromId, { kind: 'FetchResponse', ...body }, request)
  }

  #rejectSnapshot(request: FetchSnapshotRequest): void {
    const { snapshotEndOffset, snapshotEpoch, position } = request
    const errorCode = this.#errorCodeFor(request)
    const body = { errorCode, snapshotEndOffset, snapshotEpoch, position, size: 0, chunk: NO_RECORDS }
    this.state.send(request.fromId, { kind: 'FetchSnapshotResponse', ...body }, request)
  }

  #errorCodeFor({ epoch }: FetchRequest | FetchSnapshotRequest): number {
    return epoch < this.state.epoch ? RAFT_ERRORS.FENCED_EPOCH : RAFT_ERRORS.NOT_LEADER
  }

  #toUnattached(hint: number | null, deadlineMs?: number): void {
    const { state } = this
    state.leaderId = null
    const electionMs = deadlineMs ?? state.randomDeadline(state.settings.electionTimeoutMs)
    this.#become(new Unattached(state, this.#to, hint, electionMs))
  }

  #toFollower(leaderId: number): void {
    const { state } = this
    assert(
      this.#role.kind !== 'leader',
      `A leader cannot become a follower in its own epoch: ${leaderId} in ${state.epoch}`,
    )
    state.leaderId = leaderId
    const { latest, latestOffset } = state.voters
    // Decide whether the leader is already known to belong to this quorum. That is assumed if this log has no voters record: then
    // either nothing is committed, or a sole voter wrote the log, which the follower checks separately.
    const isKnown =
      state.isFoundingCommitted ||
      state.committedOffset === 0 ||
      latestOffset < 0 ||
      latest.has({ id: leaderId, directoryId: this.#senderDirectoryId })
    this.#become(new Follower(state, this.#to, leaderId, isKnown))
  }

  #toCandidate(): void {
    const { state } = this
    assert(!state.isTruncating, 'A candidate must have a complete log')
    state.enterEpoch(state.epoch + 1)
    state.voteFor(state.voters.latest.find(state.self.id)!)
    this.#become(new Candidate(state, this.#to))
  }

  #toLeader(granting: readonly Voter[]): void {
    const { state } = this
    state.leaderId = state.self.id
    state.soleVoterEnd = null
    this.#become(new Leader(state, this.#to, granting))
    this.#role.onTick()
  }

  #become(role: Role): void {
    const { epoch, leaderId } = this.state
    this.#role = role
    if (role.kind === 'follower' || role.kind === 'leader') this.state.unanimousUntilMs = -Infinity
    this.state.effect({ kind: 'role', role: role.kind, epoch, leaderId })
  }
}
