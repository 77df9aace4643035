/**
 * The leader's state in one leader epoch: each follower's position, the ISR, and the ISR changes that are due.
 *
 * ISR changes go through the controller, one at a time:
 * - A follower joins when its durable end offset has reached both the high watermark and the epoch start offset, as
 *   reported in this epoch by its registered incarnation (docs/development/faults.md R14, RP-5). It must also have
 *   caught up within the lag time; one that merely reached a stalled high watermark would be removed at once (RP-15).
 *   Brokers that are fenced or in controlled shutdown do not join (KIP-841). Commits wait briefly for a follower that
 *   keeps up and cannot reach the high watermark otherwise (join-hold.ts).
 * - A member leaves when it lags by more than `replicaLagMsMax` (replica-position.ts). It leaves sooner if its disk is full and the other
 *   members satisfy `min.insync.replicas`. While they do, it rejoins only after `replicaLagMsMax` without a full disk.
 * - A member without a connection to this broker leaves when it lags by a session timeout, if the others satisfy
 *   `min.insync.replicas`. If they do not, the controller looks for a better leader (R23).
 * - A member whose disk is far slower than the others leaves, and stays out, while at least two replicas and
 *   `min.insync.replicas` remain without it.
 *
 * Invariants:
 * - Nothing is committed while the last known ELR has members, because an election may rely on them (R20). If the ISR
 *   is large enough, the leader proposes it unchanged, which clears that set.
 * - Nothing is committed after a commit point (commit-point-source.ts) is reported, until an image of a later partition epoch
 *   shows no commit point (R25).
 * - Every position was reported in this leader epoch. The controller bumps the epoch whenever it removes a replica. A
 *   replica that was removed and added again with an empty log therefore does not inherit its old position, and one
 *   that has not seen its removal cannot join with a log that it is about to delete (RP-10).
 * - A controller response that arrives after the epoch has ended is ignored.
 */
import type { Cancel, Clock, Logger } from '../env/index.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { IsrState, type AlterOutcome, type IsrMember, type Proposal } from './isr-state.ts'
import { JoinHold } from './join-hold.ts'
import { LeadershipCheck } from './leadership-check.ts'
import { CopyingFollowers } from './missed-tombstones.ts'
import {
  effectiveMinIsr,
  type IsrChange,
  type LeaderOptions,
  type PartitionState,
} from './partition-state.ts'
import { commonDurableEnd, MARKS_PER_LAG_TIME, NO_POSITION, ReplicaPosition } from './replica-position.ts'

/** Delay before retrying a proposal with an unknown outcome; the controller may be failing over. */
const RETRY_MS = 50
/**
 * How long a follower's disk may be full before it leaves the ISR. Space and file handles often free up by themselves.
 */
const DISK_FULL_MS_MAX = 1000
/**
 * The delay before the next ISR proposal after the controller has rejected one. The metadata update that explains the rejection
 * usually arrives meanwhile.
 */
const REJECTED_BACKOFF_MS = 500

/** A follower: the node ID that its connection authenticated, and its broker epoch. */
export interface ReplicaIdentity {
  readonly nodeId: number
  readonly brokerEpoch: number
}

/** What a fetch request reports about the follower's log. */
export interface FetchPosition {
  readonly leaderEpoch: number
  /** The follower's log end offset. */
  readonly fetchOffset: number
  /** The follower's durable end offset. */
  readonly durableOffset: number
  /** The follower's disk has no space for the next write. */
  readonly isFull: boolean
  /** The leader epoch of the follower's last record, or -1. */
  readonly lastFetchedEpoch: number
  readonly logStartOffset: number
}

export type FetchVerdict =
  | { readonly kind: 'accepted' }
  | { readonly kind: 'refused'; readonly error: FetchError }
  /** The logs have diverged. The follower truncates to `endOffset` or below and fetches again (KIP-595). */
  | { readonly kind: 'diverging'; readonly epoch: number; readonly endOffset: number }

/** Protocol error names. */
export type FetchError =
  | 'NOT_LEADER_OR_FOLLOWER'
  | 'FENCED_LEADER_EPOCH'
  | 'UNKNOWN_LEADER_EPOCH'
  | 'STALE_BROKER_EPOCH'
  | 'OFFSET_OUT_OF_RANGE'
  | 'KAFKA_STORAGE_ERROR'

const ACCEPTED: FetchVerdict = { kind: 'accepted' }
const NOT_A_REPLICA: FetchVerdict = { kind: 'refused', error: 'NOT_LEADER_OR_FOLLOWER' }
const STALE_INCARNATION: FetchVerdict = { kind: 'refused', error: 'STALE_BROKER_EPOCH' }
const OUT_OF_RANGE: FetchVerdict = { kind: 'refused', error: 'OFFSET_OUT_OF_RANGE' }

/** The callbacks through which `LeaderState` reaches its partition. */
export interface LeaderHost {
  highWatermark(): number
  minInsyncReplicas(): number
  /** The committed or maximal ISR has changed, which may unblock or block the high watermark. */
  isrChanged(): void
}

export class LeaderState {
  readonly leaderEpoch: number
  /** The log end offset when the epoch began. */
  readonly epochStartOffset: number
  readonly check = new LeadershipCheck()
  /** @internal */
  readonly copying = new CopyingFollowers()
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #log: PartitionLog
  readonly #options: LeaderOptions
  readonly #host: LeaderHost
  readonly #isr: IsrState
  /** By broker ID; excludes the leader. */
  readonly #positions = new Map<number, ReplicaPosition>()
  #isRecovering: boolean
  /** Whether the newest image has a last known ELR (eligible leader replicas) that an election may rely on. */
  #hasLastKnown: boolean
  #hasCommitPoint: boolean
  /**
   * The partition epoch in which this leader reported a commit point (`commit-point-source.ts`), which the controller may still
   * record. Reset to null when a metadata image shows a later epoch.
   */
  #reportedEpoch: number | null = null
  /**
   * The earliest time at which the leader may again propose to clear the last known ELR or the commit point.
   * The pause is needed because the image that shows the result arrives after the response.
   */
  #clearAtMs = 0
  /**
   * The sequence numbers of the newest leadership check (`leadership-check.ts`) sent to the controller, and of the newest check
   * that the controller has confirmed.
   */
  #askedCheck = 0
  #syncedCheck = 0
  #isSyncing = false
  #isRetired = false
  /**
   * A counter of the data batches appended in this epoch, which also advances on each rollback. State derived from the log
   * compares it to detect changes. @internal
   */
  dataBatchCount = 0
  /** @internal */
  onRetired: (() => void) | null = null
  #pausedUntilMs = 0
  #cancelTimer: Cancel = () => undefined
  /** Holds back commits for a follower that is about to join the ISR. Created on first use. */
  #hold: JoinHold | null = null
  #cancelHold: Cancel = () => undefined

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    log: PartitionLog,
    options: LeaderOptions,
    host: LeaderHost,
    state: PartitionState,
  ) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#log = log
    this.#options = options
    this.#host = host
    this.leaderEpoch = state.leaderEpoch
    log.isFollowing = false
    this.epochStartOffset = log.logEndOffset
    this.#isr = new IsrState(state.isr, state.partitionEpoch)
    this.#isRecovering = state.isRecovering
    this.#hasLastKnown = this.#isLastKnownElrBinding(state)
    this.#hasCommitPoint = state.commitPoint !== undefined
    const nowMs = this.#clock.monotonicMs()
    for (const id of state.replicas) this.#addReplica(id, state.isr.includes(id) ? nowMs : -Infinity)
  }

  /** The committed ISR. */
  get isr(): readonly number[] {
    return this.#isr.committed
  }

  /** Whether the partition has other replicas, including any that are out of sync or being added. @internal */
  get hasFollowers(): boolean {
    return this.#positions.size > 0
  }

  /** The replicas that the high watermark waits for. */
  get maximalIsr(): readonly number[] {
    return this.#isr.maximal
  }

  get partitionEpoch(): number {
    return this.#isr.partitionEpoch
  }

  /**
   * Whether this leader has reported a commit point (`commit-point-source.ts`) to the controller, and no metadata image has shown
   * the outcome yet. @internal
   */
  get isReportingPoint(): boolean {
    return this.#reportedEpoch !== null
  }

  /** Stops advancing the high watermark. Must be called before a commit point is reported in this partition epoch. @internal */
  stopCommitting(partitionEpoch: number): void {
    this.#reportedEpoch = partitionEpoch
  }

  position(brokerId: number): ReplicaPosition | undefined {
    return this.#positions.get(brokerId)
  }

  positions(): IterableIterator<ReplicaPosition> {
    return this.#positions.values()
  }

  isUnderMinIsr(minInsyncReplicas: number): boolean {
    return this.#isr.committed.length < effectiveMinIsr(minInsyncReplicas, this.#positions.size + 1)
  }

  /** The highest offset that the high watermark may advance to; `NO_POSITION` while it must not advance. */
  committableOffset(minInsyncReplicas: number): number {
    if (this.#mayHaveEligible(minInsyncReplicas)) return NO_POSITION
    const heldForId = this.#hold?.brokerId ?? null
    return commonDurableEnd(
      heldForId === null ? this.#isr.maximal : [...this.#isr.maximal, heldForId],
      this.#options.nodeId,
      this.#log.durableEndOffset,
      this.#positions,
    )
  }

  /**
   * Whether fetches from the maximal ISR can prove that no newer leader has committed anything.
   *
   * Below `min.insync.replicas`, a replica outside the maximal ISR can be elected. Such a new leader can commit only
   * with `min.insync.replicas` replicas. If fewer than that are outside the maximal ISR, it needs a replica that still
   * follows this leader. This argument assumes unchanged replicas and settings, so the controller must
   * confirm the check too (`askController`).
   *
   * @internal
   */
  canConfirm(minInsyncReplicas: number): boolean {
    if (!this.#mayHaveEligible(minInsyncReplicas)) return true
    const replicaCount = this.#positions.size + 1
    const outsideCount = replicaCount - this.#isr.maximal.length
    return (
      outsideCount < effectiveMinIsr(minInsyncReplicas, replicaCount) && this.#options.hasLease?.() === true
    )
  }

  /** The sequence number of the newest check that has proved that this broker still leads (`leadership-check.ts`); 0 unless `canConfirm`. */
  confirmedCheck(minInsyncReplicas: number): number {
    if (!this.canConfirm(minInsyncReplicas)) return 0
    const byIsr = this.check.confirmedBy(this.#isr.maximal, this.#options.nodeId)
    return this.#mayHaveEligible(minInsyncReplicas) ? Math.min(byIsr, this.#syncedCheck) : byIsr
  }

  /**
   * Confirms the started leadership checks through the controller, if the ISR alone cannot confirm them. A
   * check is confirmed if this leader epoch is still current after the broker has applied all metadata that
   * was committed when the check started. One request is in flight at a time.
   *
   * @internal
   */
  askController(): void {
    const { syncMetadata } = this.#options
    const { started } = this.check
    if (this.#isSyncing || started === this.#askedCheck || syncMetadata === undefined) return
    const minInsyncReplicas = this.#host.minInsyncReplicas()
    if (!this.#mayHaveEligible(minInsyncReplicas) || !this.canConfirm(minInsyncReplicas)) return
    this.#isSyncing = true
    this.#askedCheck = started
    void syncMetadata().then((isSynced) => {
      this.#isSyncing = false
      if (this.#isRetired) return
      if (isSynced) this.#syncedCheck = started
      // Wake the waiting reads. `isrChanged` also calls `askController` again for checks that started later.
      this.#host.isrChanged()
    })
  }

  /**
   * Finds the effective end of a log whose last records cannot commit. Every record below that offset is
   * safe, and no record beyond it was acknowledged. Null if all records are committed, or if no such offset
   * is known.
   *
   * An earlier leader may have acknowledged any record that this one inherited. The inherited records are
   * safe if every replica has them. The ISR members show that in their fetches. One replica outside the ISR
   * needs no fetch: the previous leader, which wrote the records.
   *
   * @internal
   */
  findStalledEnd(predecessorId: number | null): number | null {
    const highWatermark = this.#host.highWatermark()
    if (highWatermark >= this.#log.logEndOffset) return null
    if (highWatermark >= this.epochStartOffset) return highWatermark
    const { maximal } = this.#isr
    const holders = [...this.#positions.keys()].filter((id) => id !== predecessorId || maximal.includes(id))
    const heldOffset = commonDurableEnd(
      holders,
      this.#options.nodeId,
      this.#log.durableEndOffset,
      this.#positions,
    )
    return heldOffset >= this.epochStartOffset ? this.epochStartOffset : null
  }

  /**
   * The lowest log start offset among the followers that could be elected. It is 0 while a replica outside the ISR
   * could be elected, because that replica's offset is unknown.
   */
  commonLogStart(minInsyncReplicas: number): number {
    if (this.#mayHaveEligible(minInsyncReplicas)) return 0
    let lowest = Infinity
    for (const id of this.#isr.maximal)
      if (id !== this.#options.nodeId)
        lowest = Math.min(lowest, this.#positions.get(id)?.logStartOffset ?? NO_POSITION)
    return lowest
  }

  /** Applies a newer image of the same leader epoch. */
  update(state: PartitionState): void {
    this.#updateReplicas(state.replicas)
    const hadLastKnown = this.#hasLastKnown
    this.#hasLastKnown = this.#isLastKnownElrBinding(state)
    const hasPointChanged = this.#updateCommitPoint(state)
    if (!this.#needsClearance) this.#clearAtMs = 0
    if (this.#isr.update(state.isr, state.partitionEpoch)) this.#isRecovering = state.isRecovering
    else if (hadLastKnown === this.#hasLastKnown && !hasPointChanged) return
    this.#host.isrChanged()
    this.review()
  }

  /**
   * Applies the commit point of a new image. @returns Whether a commit point was recorded or cleared, or this leader's report has
   * become obsolete.
   */
  #updateCommitPoint({ commitPoint, partitionEpoch }: PartitionState): boolean {
    const hadPoint = this.#hasCommitPoint
    this.#hasCommitPoint = commitPoint !== undefined
    if (this.#reportedEpoch === null || partitionEpoch <= this.#reportedEpoch)
      return hadPoint !== this.#hasCommitPoint
    this.#reportedEpoch = null
    // The controller may have rejected an ISR proposal only because recording the commit point changed the partition epoch, so
    // allow the next proposal at once.
    this.#pausedUntilMs = 0
    return true
  }

  /** Whether the controller must clear the last known ELR or the commit point before this leader can commit, even with a large enough ISR. */
  get #needsClearance(): boolean {
    return this.#hasLastKnown || this.#hasCommitPoint
  }

  /** Ends the epoch. */
  retire(): void {
    this.#isRetired = true
    this.#cancelTimer()
    this.#cancelHold()
    this.onRetired?.()
  }

  /** Call before each append; see `ReplicaPosition.leaderAppends`. */
  appending(): void {
    if (this.#positions.size === 0) return
    const nowMs = this.#clock.monotonicMs()
    for (const position of this.#positions.values()) position.leaderAppends(this.#log.logEndOffset, nowMs)
  }

  /** Validates a follower's fetch and, if it is accepted, updates the follower's position. */
  fetched(from: ReplicaIdentity, position: FetchPosition): FetchVerdict {
    const replica = this.#positions.get(from.nodeId)
    if (replica === undefined) return NOT_A_REPLICA
    const registeredEpoch = this.#options.findBroker(from.nodeId)?.epoch ?? -1
    // Reject only older broker epochs. A follower with a newer epoch than the image shows has a valid position, but cannot join
    // the ISR yet.
    if (from.brokerEpoch < replica.brokerEpoch || from.brokerEpoch < registeredEpoch) return STALE_INCARNATION
    const { fetchOffset } = position
    const end = this.#findDivergence(position)
    if (end !== null) return { kind: 'diverging', epoch: end.epoch, endOffset: end.endOffset }
    const { logEndOffset } = this.#log
    if (fetchOffset < this.#log.logStartOffset || fetchOffset > logEndOffset) return OUT_OF_RANGE
    const nowMs = this.#clock.monotonicMs()
    replica.fetched(
      from.brokerEpoch,
      fetchOffset,
      position.durableOffset,
      position.logStartOffset,
      logEndOffset,
      nowMs,
    )
    this.copying.fetched(from.nodeId, position, this.#host.highWatermark())
    replica.toldRoom(position.isFull, nowMs)
    if (position.isFull || !this.#isr.committed.includes(from.nodeId)) this.review()
    if (!this.#isr.maximal.includes(from.nodeId)) this.#holdIfNeeded(replica, nowMs)
    return ACCEPTED
  }

  /** Proposes an ISR change if one is due. */
  review(): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#isRetired || !this.#isr.mayPropose || nowMs < this.#pausedUntilMs) return
    const { committed } = this.#isr
    const caughtUp = committed.filter((id) => !this.#isLagging(id, nowMs))
    const connected = this.#withoutDisconnected(caughtUp, nowMs)
    const staying = this.#withoutSlowDisks(this.#withoutFullDisks(connected, nowMs))
    const joining = [...this.#positions.values()].filter(
      (position) =>
        !committed.includes(position.brokerId) &&
        position.durableEndOffset >= this.#host.highWatermark() &&
        this.#mayJoin(position, nowMs),
    )
    if (staying.length === committed.length && joining.length === 0 && !this.#isRecovering) {
      if (!this.#needsClearance || !this.#meetsMinIsr(committed.length)) return
      if (nowMs < this.#clearAtMs) {
        this.#schedule(this.#clearAtMs - nowMs, () => this.review())
        return
      }
    }
    if (this.#needsClearance) this.#clearAtMs = nowMs + REJECTED_BACKOFF_MS
    const ids = [...staying, ...joining.map(({ brokerId }) => brokerId)]
    const proposal = this.#isr.propose(ids.map((id) => this.#memberOf(id)))
    for (const { brokerId } of joining) if (this.#hold?.joined(brokerId) === true) this.#cancelHold()
    this.#logger.debug('Proposing an ISR change', {
      event: 'replication.isr_proposed',
      partition: `${this.#options.topic}-${this.#options.index}`,
      from: committed.join(),
      to: ids.join(),
      highWatermark: this.#host.highWatermark(),
    })
    this.#send(proposal)
  }

  #holdIfNeeded(position: ReplicaPosition, nowMs: number): void {
    if (position.durableEndOffset >= this.#host.highWatermark() || !this.#mayJoin(position, nowMs)) return
    const hold = (this.#hold ??= new JoinHold(this.#options.replicaLagMsMax))
    if (!hold.consider(position.brokerId, nowMs - position.caughtUpMs, nowMs)) return
    this.#cancelHold = this.#clock.after(hold.limitMs, () => {
      hold.expire(this.#clock.monotonicMs())
      this.#host.isrChanged()
    })
  }

  /**
   * Whether the controller may elect a replica outside the maximal ISR. Only a metadata image can rule that out, not an
   * AlterPartition response: see `IsrState`.
   */
  #mayHaveEligible(minInsyncReplicas: number): boolean {
    if (this.#hasCommitPoint || this.#reportedEpoch !== null) return true
    const count = Math.min(this.#isr.committed.length, this.#isr.appliedCount)
    return this.#hasLastKnown || count < effectiveMinIsr(minInsyncReplicas, this.#positions.size + 1)
  }

  #isLastKnownElrBinding({ lastKnownEligibleLeaders = [] }: PartitionState): boolean {
    return lastKnownEligibleLeaders.length > 0 && this.#log.config.durability !== 'memory'
  }

  #send(proposal: Proposal): void {
    const { topic, topicId, index } = this.#options
    const change: IsrChange = {
      topic,
      topicId,
      index,
      leaderEpoch: this.leaderEpoch,
      partitionEpoch: proposal.partitionEpoch,
      newIsr: proposal.members,
    }
    void this.#options.isr.alterPartition(change).then((outcome) => this.#settle(proposal, outcome))
  }

  #settle(proposal: Proposal, outcome: AlterOutcome): void {
    if (this.#isRetired) return
    const isCurrent = proposal === this.#isr.proposal
    if (this.#isr.settle(proposal, outcome)) {
      this.#schedule(RETRY_MS, () => {
        if (proposal === this.#isr.proposal) this.#send(proposal)
      })
      return
    }
    if (outcome.kind === 'altered') this.#isRecovering = false
    else if (isCurrent) {
      const { topic, index } = this.#options
      this.#logger.info('Cannot change the ISR: the controller rejected the request', {
        event: 'replication.isr_rejected',
        partition: `${topic}-${index}`,
        error: outcome.error,
      })
      this.#pausedUntilMs = this.#clock.monotonicMs() + REJECTED_BACKOFF_MS
      this.#schedule(REJECTED_BACKOFF_MS, () => this.review())
    }
    this.#host.isrChanged()
    this.review()
  }

  #schedule(delayMs: number, task: () => void): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#clock.after(delayMs, task)
  }

  #updateReplicas(replicas: readonly number[]): void {
    for (const id of this.#positions.keys()) if (!replicas.includes(id)) this.#positions.delete(id)
    for (const id of replicas) if (!this.#positions.has(id)) this.#addReplica(id, -Infinity)
  }

  #addReplica(id: number, caughtUpMs: number): void {
    const { nodeId, replicaLagMsMax } = this.#options
    if (id !== nodeId)
      this.#positions.set(id, new ReplicaPosition(id, caughtUpMs, replicaLagMsMax / MARKS_PER_LAG_TIME))
  }

  #isLagging(id: number, nowMs: number): boolean {
    const { replicaLagMsMax } = this.#options
    return this.#positions.get(id)?.isLagging(this.#log.logEndOffset, nowMs, replicaLagMsMax) ?? false
  }

  #withoutDisconnected(members: readonly number[], nowMs: number): readonly number[] {
    const others = members.filter((id) => !this.#isDisconnectedAndLagging(id, nowMs))
    return this.#meetsMinIsr(others.length) ? others : members
  }

  /**
   * Whether a follower has no connection to this broker and is lagging. Removal from the ISR and rejoining
   * must both use this check, because the last position of a removed follower can still be at the high
   * watermark.
   */
  #isDisconnectedAndLagging(id: number, nowMs: number): boolean {
    const { disconnected } = this.#options
    if (disconnected === undefined) return false
    const isLate = this.#positions.get(id)?.isLagging(this.#log.logEndOffset, nowMs, disconnected.lagMsMax)
    return isLate === true && disconnected.has(id)
  }

  /** Returns `members` without those whose disk is full, unless fewer than `min.insync.replicas` would remain. */
  #withoutFullDisks(members: readonly number[], nowMs: number): readonly number[] {
    const isFull = (id: number): boolean => {
      const position = this.#positions.get(id)
      return (
        position !== undefined &&
        this.#wasFull(position, nowMs) &&
        nowMs - position.fullSinceMs > DISK_FULL_MS_MAX
      )
    }
    const others = members.filter((id) => !isFull(id))
    return this.#meetsMinIsr(others.length) ? others : members
  }

  /**
   * Whether the follower has recently reported a full disk. A report expires, because an idle follower
   * neither repeats it nor finds out that it has space again. Removal and rejoining must both use this check,
   * or the ISR would flap.
   */
  #wasFull(position: ReplicaPosition, nowMs: number): boolean {
    return nowMs - position.fullAtMs <= this.#options.replicaLagMsMax
  }

  #withoutSlowDisks(members: readonly number[]): readonly number[] {
    const others = members.filter((id) => !this.#hasSlowDisk(id))
    return others.length >= 2 && this.#meetsMinIsr(others.length) ? others : members
  }

  #hasSlowDisk(id: number): boolean {
    return id !== this.#options.nodeId && this.#options.findBroker(id)?.isDiskSlow === true
  }

  #meetsMinIsr(count: number): boolean {
    return count >= effectiveMinIsr(this.#host.minInsyncReplicas(), this.#positions.size + 1)
  }

  /** Whether the follower meets every condition for joining the ISR other than having reached the high watermark. */
  #mayJoin(position: ReplicaPosition, nowMs: number): boolean {
    const { durableEndOffset, brokerEpoch, brokerId } = position
    if (durableEndOffset === NO_POSITION) return false
    if (durableEndOffset < this.epochStartOffset) return false
    if (position.isLagging(this.#log.logEndOffset, nowMs, this.#options.replicaLagMsMax)) return false
    if (this.#isDisconnectedAndLagging(brokerId, nowMs)) return false
    if (this.#wasFull(position, nowMs) && this.#meetsMinIsr(this.#isr.committed.length)) return false
    if (
      this.#hasSlowDisk(brokerId) &&
      !this.#withoutSlowDisks([...this.#isr.committed, brokerId]).includes(brokerId)
    )
      return false
    const broker = this.#options.findBroker(brokerId)
    if (broker === undefined || broker.isFenced || broker.isInControlledShutdown) return false
    return broker.epoch === brokerEpoch
  }

  #memberOf(brokerId: number): IsrMember {
    const reported = this.#positions.get(brokerId)?.brokerEpoch ?? NO_POSITION
    const brokerEpoch =
      reported === NO_POSITION ? (this.#options.findBroker(brokerId)?.epoch ?? -1) : reported
    return { brokerId, brokerEpoch }
  }

  /** Finds where the follower's log diverged, from the epoch of its last record; null if it did not. */
  #findDivergence({
    lastFetchedEpoch,
    fetchOffset,
  }: FetchPosition): { epoch: number; endOffset: number } | null {
    if (lastFetchedEpoch < 0) return null
    const { latestEpoch, logEndOffset } = this.#log
    // This log has no epoch as new as the follower's, so the follower must drop what it wrote in that epoch.
    const end = this.#log.endOffsetForEpoch(lastFetchedEpoch) ?? {
      epoch: latestEpoch,
      endOffset: logEndOffset,
    }
    return end.epoch < lastFetchedEpoch || end.endOffset < fetchOffset ? end : null
  }
}
