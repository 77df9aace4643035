/**
 * The leader of an epoch. It appends a leader change record, serves fetches, advances the high watermark, and resigns
 * when it can no longer be sure that it leads.
 *
 * - Followers receive only durable records. The leader's sync thus precedes theirs, so a metadata change takes one sync
 *   longer. In return, a full disk never rolls back a record that another node has.
 * - The high watermark is the offset that a majority has synced, counting the leader's own sync (MQ-2). It advances
 *   only once this leader's first record is included (MQ-3, Raft section 5.4.2).
 * - It resigns after `checkQuorumMs` without fetches from a majority, because another node may lead by then (MQ-4).
 * - It never truncates its log or installs another node's snapshot (M7).
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { isBeforeRecovery, type CoreState } from './core-state.ts'
import { staleVoterError } from './stale-voter.ts'
import { NO_RECORDS, RAFT_ERRORS, type FetchRequest, type FetchSnapshotRequest } from './raft-messages.ts'
import { BaseRole, type DiskEvent, type Transitions } from './role.ts'
import { Tracker, type Replica } from './tracker.ts'
import type { Voter } from './voter-set.ts'

/** The number of consecutive durable writes that a follower may make between two fetches. */
const WRITES_BETWEEN_FETCHES = 3

/** Why the voter set cannot be changed now. */
export type VoterChangeError = 'not-ready' | 'change-pending' | 'too-many-changes' | 'no-change'

export class Leader extends BaseRole {
  readonly kind = 'leader'
  readonly tracker = new Tracker()
  readonly #state: CoreState
  readonly #to: Transitions
  readonly #startMs: number
  #epochStartOffset: number | null = null
  #isChangingVoters = false
  #announceMs: number
  #hasUnawareNodes = true

  constructor(state: CoreState, to: Transitions, granting: readonly Voter[]) {
    super()
    this.#state = state
    this.#to = to
    this.#startMs = state.nowMs
    this.#announceMs = state.nowMs
    const { voters } = state.voters.latest
    state.effect({ kind: 'appendLeaderChange', epoch: state.epoch, voters, granting })
  }

  /** The offset of this leader's first record. Null until it is in the log; nothing else may be appended before. */
  get epochStartOffset(): number | null {
    return this.#epochStartOffset
  }

  get deadlineMs(): number {
    const isAlone = this.#state.peers.length === 0
    let deadlineMs = isAlone ? Infinity : this.#resignMs()
    if (!isAlone || this.#hasUnawareNodes) deadlineMs = Math.min(deadlineMs, this.#announceMs)
    for (const { waiting } of this.tracker.replicas())
      deadlineMs = Math.min(deadlineMs, waiting?.untilMs ?? Infinity)
    return deadlineMs
  }

  onTick(): void {
    const state = this.#state
    if (state.nowMs >= this.#resignMs()) {
      this.resign()
      return
    }
    if (state.nowMs >= this.#announceMs) this.#announce()
    this.#completeDelayed()
  }

  override onDisk(event: DiskEvent): void {
    const state = this.#state
    if (event.kind === 'rolledBack') {
      // The disk is full, so this node can commit nothing and another should lead. No follower has seen the rolled back records,
      // because they were not durable.
      const isFirstGone = event.fromOffset <= (this.#epochStartOffset ?? -1)
      if (isFirstGone || state.peers.length > 0) {
        this.resign()
        return
      }
    }
    if (event.kind === 'appendRejected') {
      this.#isChangingVoters = false
      return
    }
    if (event.kind === 'rolledBack' || event.kind === 'appended') this.#isChangingVoters = false
    if (event.kind === 'appended') this.#epochStartOffset ??= state.log.endOffset - 1
    this.#onProgress()
  }

  /**
   * @throws {QuorumError} `QUORUM_LEADER_LOST_LOG` if this node is the only voter and its disk is an old copy or empty.
   */
  override onFetch(request: FetchRequest): boolean {
    if (request.hasLostRecords && this.#state.peers.length === 0) throw staleVoterError(request.fromId)
    const replica = this.tracker.get(request.fromId, request.fromDirectoryId)
    replica.lastFetchMs = this.#state.nowMs
    // Ignore a fetch that was sent before the one that is already waiting for this replica. The network may have reordered them.
    if (replica.waiting !== null && isOlder(request, replica.waiting.request)) return true
    replica.waiting = null
    if (request.endpoints.length > 0) replica.endpoints = request.endpoints
    replica.refusesLeader = request.refusesLeader
    if (!this.#canContinue(request)) {
      this.#sendDivergence(request)
      return true
    }
    replica.endOffset = Math.max(replica.endOffset, request.fetchOffset)
    // Under a steady stream of changes a follower never reaches the log end, so reaching the end of the last response also counts
    // as caught up.
    if (replica.sent !== undefined && request.fetchOffset >= replica.sent.endOffset)
      replica.lastCaughtUpMs = Math.max(replica.lastCaughtUpMs, replica.sent.atMs)
    replica.highWatermark = request.highWatermark
    const waitMs = Math.max(0, Math.min(request.maxWaitMs, this.#state.settings.fetchWaitMs))
    replica.waiting = { request, untilMs: this.#state.nowMs + waitMs }
    this.#onProgress()
    return true
  }

  override onFetchSnapshot(request: FetchSnapshotRequest): boolean {
    const state = this.#state
    this.tracker.get(request.fromId, request.fromDirectoryId).lastFetchMs = state.nowMs
    const { snapshotEndOffset, snapshotEpoch, position, correlationId } = request
    const body = { snapshotEndOffset, snapshotEpoch, position, size: 0, chunk: NO_RECORDS }
    const message = state.addressed(
      request.fromId,
      { kind: 'FetchSnapshotResponse', errorCode: RAFT_ERRORS.NONE, ...body },
      correlationId,
      request,
    )
    const maxBytes = Math.max(1, Math.min(request.maxBytes, state.settings.fetchBytesMax))
    state.effect({ kind: 'sendSnapshotChunk', to: request.fromId, message, maxBytes })
    return true
  }

  /** Steps down and notifies the voters, listing the one with the longest log first. */
  resign(): void {
    const state = this.#state
    const preferredSuccessors = this.tracker.successors(state.voters.latest, state.self)
    for (const id of state.peers) state.send(id, { kind: 'EndQuorumEpochRequest', preferredSuccessors })
    // Change the role only after sending, because the messages must name this node as the leader.
    this.#to.toUnattached(null)
  }

  /**
   * Appends a new voter set if that is safe now (Raft dissertation section 4.1, and its correction of 2015). The record
   * includes each voter's reported endpoints, and its directory ID if that was unknown.
   * @param intent - The voter to add next (`VoterSet.renewal`). By default the current one is kept until that node has become a voter.
   */
  changeVoters(
    requested: readonly Voter[],
    differenceMax: number,
    intent: Voter | null = this.#state.voters.latest.renewal,
  ): VoterChangeError | null {
    const state = this.#state
    const { latest, latestOffset } = state.voters
    // Wait until a record of this epoch is committed. Until then, a voter change by an earlier leader may be uncommitted and
    // could still be truncated.
    if (this.#epochStartOffset === null || state.highWatermark <= this.#epochStartOffset) return 'not-ready'
    if (this.#isChangingVoters || latestOffset >= state.highWatermark) return 'change-pending'
    const voters = requested.map((voter) => this.#withReportedState(voter))
    const renewal = voters.some(({ id }) => id === intent?.id) ? null : intent
    const isSame =
      renewal === latest.renewal &&
      latest.voters.length === voters.length &&
      voters.every((voter) => isSameEntry(latest.find(voter.id), voter))
    if (isSame) return 'no-change'
    // Count the voters whose directory ID changes. Each counts as a different voter, unless its old directory ID was unknown.
    const moved = voters.filter((voter) => latest.find(voter.id) !== null && !latest.has(voter)).length
    const added = voters.filter(({ id }) => latest.find(id) === null).length
    const removed = latest.voters.filter(({ id }) => !voters.some((voter) => voter.id === id)).length
    if (added + removed + 2 * moved > differenceMax) return 'too-many-changes'
    this.#isChangingVoters = true
    state.effect({
      kind: 'appendVoters',
      epoch: state.epoch,
      voters,
      ...(renewal === null ? {} : { renewal }),
    })
    return null
  }

  /** Called when the log, a follower's position or the voter set has changed. */
  #onProgress(): void {
    this.#raiseHighWatermark()
    this.#completeDelayed()
    if (this.#hasLeftQuorum()) {
      this.resign()
      return
    }
    this.#refreshVoters()
    this.#appendQuorumIdentity()
  }

  /**
   * Appends a record with the quorum's random ID (founding.ts) if the log has none. This never runs during a voter change,
   * because both report their result with an `appended` event and could not be told apart.
   */
  #appendQuorumIdentity(): void {
    const state = this.#state
    if (state.founding !== null || this.#isChangingVoters) return
    if (state.highWatermark <= (this.#epochStartOffset ?? Infinity) || !state.cluster.allowsFoundingId())
      return
    this.#isChangingVoters = true
    const { voters } = state.voters.latest
    state.effect({ kind: 'appendFounding', epoch: state.epoch, voters, foundingId: state.random.uuid() })
  }

  #raiseHighWatermark(): void {
    const state = this.#state
    const { log, self, voters } = state
    const offset = this.tracker.majorityEndOffset(voters.latest, self, log.durableEndOffset)
    if (this.#epochStartOffset === null || offset <= this.#epochStartOffset) return
    state.raiseHighWatermark(Math.min(offset, log.durableEndOffset))
  }

  /** Whether this leader's own removal is committed. */
  #hasLeftQuorum(): boolean {
    const { voters, highWatermark, isVoter } = this.#state
    return !isVoter && voters.latestOffset < highWatermark
  }

  /** Rewrites the voter set when a voter's endpoints have changed or its directory ID has become known. */
  #refreshVoters(): void {
    const { voters } = this.#state.voters.latest
    if (voters.length > 1) this.changeVoters(voters, 0)
  }

  /**
   * Fills in the voter's directory ID, if unknown, and its current endpoints. A voter that reports none, as older
   * releases do, keeps its endpoints.
   */
  #withReportedState(voter: Voter): Voter {
    const seen = voter.id === this.#state.self.id ? this.#state.self : this.tracker.find(voter)
    const directoryId = voter.directoryId === ZERO_UUID ? seen?.directoryId : voter.directoryId
    const { endpoints = [] } = seen ?? {}
    return {
      ...voter,
      directoryId: directoryId ?? ZERO_UUID,
      ...(endpoints.length === 0 ? {} : { endpoints }),
    }
  }

  /** Completes the delayed fetches that have something to return or have expired. */
  #completeDelayed(): void {
    for (const replica of this.tracker.replicas()) {
      if (replica.waiting !== null && this.#isDue(replica)) this.#complete(replica)
    }
  }

  #isDue(replica: Replica): boolean {
    const { request, untilMs } = replica.waiting!
    const { log, nowMs, highWatermark } = this.#state
    const hasRecords = request.fetchOffset < log.durableEndOffset
    return hasRecords || replica.highWatermark < highWatermark || nowMs >= untilMs
  }

  #complete(replica: Replica): void {
    const state = this.#state
    const { request } = replica.waiting!
    const { durableEndOffset } = state.log
    replica.waiting = null
    replica.highWatermark = state.highWatermark
    if (request.fetchOffset >= durableEndOffset) replica.lastCaughtUpMs = state.nowMs
    const message = this.#response(request, {})
    const maxBytes = Math.min(request.maxBytes, state.settings.fetchBytesMax)
    if (request.fetchOffset >= durableEndOffset || maxBytes <= 0) {
      state.effect({ kind: 'send', to: replica.id, message })
      return
    }
    replica.sent = { endOffset: durableEndOffset, atMs: state.nowMs }
    const range = { startOffset: request.fetchOffset, endOffset: durableEndOffset, maxBytes }
    state.effect({ kind: 'sendRecords', to: replica.id, message, ...range })
  }

  /** Whether the fetcher's log is a prefix of this one, and the records after it have not been deleted. */
  #canContinue({ fetchOffset, lastFetchedEpoch }: FetchRequest): boolean {
    const { log } = this.#state
    if (this.#needsSnapshot(fetchOffset, lastFetchedEpoch)) return false
    if (fetchOffset === 0) return true
    if (this.#isSnapshotEnd(fetchOffset, lastFetchedEpoch)) return true
    const end = log.endOffsetForEpoch(lastFetchedEpoch)
    return end.epoch === lastFetchedEpoch && fetchOffset <= end.endOffset
  }

  #needsSnapshot(fetchOffset: number, lastFetchedEpoch: number): boolean {
    const { log } = this.#state
    if (log.startOffset === 0 || this.#isSnapshotEnd(fetchOffset, lastFetchedEpoch)) return false
    // A fetch exactly at the log start offset needs a snapshot too, because the log no longer knows the epoch of the preceding record.
    return fetchOffset <= log.startOffset || lastFetchedEpoch < log.firstEpoch
  }

  #isSnapshotEnd(fetchOffset: number, lastFetchedEpoch: number): boolean {
    const { startOffset, snapshots } = this.#state.log
    return (
      fetchOffset >= startOffset &&
      snapshots.some(({ endOffset, epoch }) => endOffset === fetchOffset && epoch === lastFetchedEpoch)
    )
  }

  #sendDivergence(request: FetchRequest): void {
    const { log } = this.#state
    const snapshot = log.snapshots[0]
    let divergence: Partial<FetchDivergence>
    if (this.#needsSnapshot(request.fetchOffset, request.lastFetchedEpoch) && snapshot !== undefined) {
      divergence = { snapshotEndOffset: snapshot.endOffset, snapshotEpoch: snapshot.epoch }
    } else {
      const end = log.endOffsetForEpoch(request.lastFetchedEpoch)
      divergence = { divergingEpoch: end.epoch, divergingEndOffset: end.endOffset }
    }
    this.#state.effect({ kind: 'send', to: request.fromId, message: this.#response(request, divergence) })
  }

  #response(request: FetchRequest, divergence: Partial<FetchDivergence>) {
    const noDivergence = {
      divergingEpoch: -1,
      divergingEndOffset: -1,
      snapshotEndOffset: -1,
      snapshotEpoch: -1,
    }
    const { highWatermark, bootstrapVoterIds: voterIds } = this.#state
    const fields = {
      errorCode: RAFT_ERRORS.NONE,
      highWatermark,
      records: NO_RECORDS,
      voterIds,
      leaderEndpoints: [],
    }
    const body = { ...noDivergence, ...divergence, ...fields }
    return this.#state.addressed(
      request.fromId,
      { kind: 'FetchResponse', ...body },
      request.correlationId,
      request,
    )
  }

  /** Sends BeginQuorumEpoch to the voters that are not fetching, and to the nodes that would not find this leader by themselves. */
  #announce(): void {
    const state = this.#state
    const { fetchTimeoutMs } = state.settings
    this.#announceMs = state.nowMs + fetchTimeoutMs / 2
    for (const voter of state.voters.latest.voters) {
      if (voter.id === state.self.id) continue
      const lastFetchMs = this.tracker.find(voter)?.lastFetchMs ?? -Infinity
      if (state.nowMs - lastFetchMs >= fetchTimeoutMs / 2)
        state.send(voter.id, { kind: 'BeginQuorumEpochRequest', leaderEndpoints: [] })
    }
    const isRecovered = isBeforeRecovery(0, state.epoch)
    const unawareIds = new Set(state.cluster.unawareNodeIds(isRecovered))
    this.#hasUnawareNodes = unawareIds.size > 0
    for (const id of [state.self.id, ...state.peers]) unawareIds.delete(id)
    for (const { id, lastFetchMs } of this.tracker.replicas())
      if (state.nowMs - lastFetchMs < fetchTimeoutMs / 2) unawareIds.delete(id)
    // After a quorum recovery, announce this leader more often. The lost voters return with empty logs, and bootstrap a new
    // quorum unless they learn of this leader within their `foundingDelayMs`.
    if (isRecovered && state.peers.length === 0 && unawareIds.size > 0)
      this.#announceMs = state.nowMs + state.settings.retryMs
    for (const id of unawareIds)
      state.send(id, { kind: 'BeginQuorumEpochRequest', leaderEndpoints: state.ownEndpoints })
  }

  #resignMs(): number {
    const { voters, self, nowMs, settings } = this.#state
    const contactMs = Math.max(this.#startMs, this.tracker.majorityContactMs(voters.latest, self, nowMs))
    // Allow extra time for disk writes, because a follower sends no fetch while it saves its epoch and syncs its log.
    return contactMs + settings.checkQuorumMs + WRITES_BETWEEN_FETCHES * this.#state.diskDelayMs
  }
}

interface FetchDivergence {
  readonly divergingEpoch: number
  readonly divergingEndOffset: number
  readonly snapshotEndOffset: number
  readonly snapshotEpoch: number
}

/** Whether `known` and `voter` would be encoded identically in a voters record. */
function isSameEntry(known: Voter | null, voter: Voter): boolean {
  const { endpoints: before = [] } = known ?? {}
  const { endpoints: now = [] } = voter
  return (
    known?.directoryId === voter.directoryId &&
    before.length === now.length &&
    before.every(({ name, host, port }, index) => {
      const other = now[index]!
      return name === other.name && host === other.host && port === other.port
    })
  )
}

/** Whether request `a` was sent before `b`, judging by their correlation IDs, which increase and wrap around. */
function isOlder(a: FetchRequest, b: FetchRequest): boolean {
  return (
    ((b.correlationId - a.correlationId) & 0x7fffffff) < 0x40000000 && a.correlationId !== b.correlationId
  )
}
