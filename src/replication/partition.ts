/**
 * One replica of a partition on this broker. Each committed metadata image sets its role. This class owns the high
 * watermark and the requests that wait for it.
 *
 *           image: this broker leads        image: another broker leads
 *   leader ◄───────────────────────── idle ────────────────────────────► follower
 *      └── image: it leads in a higher epoch ─► a new LeaderState; waiting requests keep waiting
 *
 * A replica stays idle while its log is being truncated, whatever the image says: a leader epoch starts at the log end
 * offset, which must be stable.
 *
 * The leader's high watermark is the lowest durable end offset in the maximal ISR, as reported in the current leader
 * epoch. It advances only while the committed ISR has at least `min.insync.replicas` members (KIP-966). A follower's
 * high watermark is the leader's, capped at its own durable end offset.
 *
 * A replica in which a read found corruption keeps its role until the cluster no longer depends on it. The broker's
 * registry then replaces the log.
 *
 * Invariants (docs/development/faults.md R7, R8, R12, R13):
 * - `log.logStartOffset <= highWatermark <= log.logEndOffset`. The high watermark never decreases, unless a follower
 *   truncates below it after an accepted loss or damage.
 * - Only offsets below the durable end offset (acks=1) or the high watermark (acks=all) are acknowledged.
 * - An incomplete log does not lead (log-completeness.ts).
 * - Consumers read nothing at or above the high watermark.
 * - A batch is validated and appended with no `await` in between (TX-3).
 *
 * Data plane: an append costs one loop over the followers, and nothing per record.
 */
import { keepBuffer, type BufferLease } from '../base/buffer-pool.ts'
import { assert, broken } from '../base/assert.ts'
import type { Clock, Logger } from '../env/index.ts'
import { LogError } from '../log/log-error.ts'
import type { AppendResult, LogSlice, PartitionLog, TimestampedOffset } from '../log/partition-log.ts'
import { readPastEmpty } from '../log/read/read-past-empty.ts'
import { readStable } from '../log/read/read-stable.ts'
import type { TransactionMarker } from '../log/state/producer-state.ts'
import { hasMissedMarker } from '../log/state/missed-markers.ts'
import type { RemoteLogImage } from '../metadata/remote-logs.ts'
import { type BatchHeader, isControl, readBatchHeader } from '../records/batch-header.ts'
import { buildEndTransactionMarker } from '../records/control-batch.ts'
import { CommitPointSource } from './commit-point-source.ts'
import { FollowerState, endsInsideFirstBatch, findCommittedEnd, type EpochEnd } from './follower-state.ts'
import { LeaderState, type FetchPosition, type FetchVerdict, type ReplicaIdentity } from './leader-state.ts'
import { LogCompleteness } from './log-completeness.ts'
import {
  followerErrorOf,
  type EpochError,
  type FollowerWatcher,
  type ReplicaWatcher,
  type StopReason,
} from './partition-events.ts'
import { IDLE, lagOf, type Role } from './partition-role.ts'
import type { PartitionOptions, PartitionState } from './partition-state.ts'
import { PartitionWaiters } from './partition-waiters.ts'
import type { RateLimiter } from './rate-limiter.ts'
import {
  findAlignment,
  findTiered,
  isInBucketOnly,
  readTiered,
  restartFromLeader,
  startOffsetOf,
} from './remote-part.ts'
import { ackWaiter, type AckFailure, type AckWaiter } from './waiting-acks.ts'
import type { MoveThrottle } from './move-throttle.ts'
import type { MirrorRules } from '../metadata/mirrored-topics.ts'
import { needsMirrorTruncation, truncateForMirror } from './mirror-truncation.ts'
import { CLIENT, findWriteRefusal, MARKER, type Writer, type WriteRefusal } from './writer.ts'

const NO_EPOCH = -1

export class Partition {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  /** The broker's rate limiter for each role, if the topic lists this replica as throttled. */
  leaderThrottle: RateLimiter | null = null
  followerThrottle: RateLimiter | null = null
  /** Limits the rate at which the balancer copies the partition to this broker. Null during that copy too if the ISR is below its minimum. */
  moveThrottle: MoveThrottle | null = null
  /** @internal */
  readonly commitPoints: CommitPointSource
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #options: PartitionOptions<Partition>
  readonly #completeness: LogCompleteness
  #role: Role = IDLE
  #leaderEpoch = NO_EPOCH
  #leaderId: number | null = null
  #isr: readonly number[] = []
  /** The newest committed state. */
  #state: PartitionState | null = null
  /** `min.insync.replicas`, taken from the same metadata image that made this replica a leader or follower. */
  #minInsyncReplicas = Infinity
  #highWatermark: number
  /** Set when this broker permanently stops serving the partition; requests then get this error. */
  #stopped: StopReason | null = null
  /** The truncation or log restart in progress; never rejects. */
  #truncation: Promise<void> | null = null
  readonly #waiters: PartitionWaiters
  #oversized: { readonly offset: number; readonly leaderEpoch: number } | null = null
  #remoteLog: RemoteLogImage | null = null
  #mirror: MirrorRules | null = null
  #followedEpoch = NO_EPOCH
  #followedLeaderId: number | null = null
  /**
   * While this broker leads: the broker ID of the previous leader, if that leader wrote the last record that this log held at the
   * start of the epoch. Null if unknown.
   */
  #predecessorId: number | null = null
  /** Whether this replica has been in the ISR since the broker started. @internal */
  hasBeenInSync = false
  /** The log start offset last announced to followers. */
  #announcedLogStart = 0
  #followerWatcher: FollowerWatcher | null = null

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    log: PartitionLog,
    options: PartitionOptions<Partition>,
  ) {
    this.topic = options.topic
    this.topicId = options.topicId
    this.index = options.index
    this.log = log
    this.#ports = ports
    this.#options = options
    this.#waiters = new PartitionWaiters(ports.clock)
    this.commitPoints = new CommitPointSource(this, options.nodeId)
    this.#completeness = new LogCompleteness(ports.logger, log, options.nodeId)
    this.#highWatermark = Math.max(log.logStartOffset, Math.min(options.highWatermark, log.durableEndOffset))
    log.onDurable = (durableEndOffset) => this.#onDurable(durableEndOffset)
    log.onCut = () => {
      this.#clampHighWatermark()
      if (this.#role.kind === 'leader') this.#role.state.dataBatchCount++
    }
    log.onRolledBack = (fromOffset) => this.#rolledBack(fromOffset)
    log.onFailed = () => this.stop('KAFKA_STORAGE_ERROR')
    log.compaction.copiedEndOffset = () => this.leaderState?.copying.endOffset ?? Infinity
    log.onDamaged = () => this.#options.onDamaged?.()
  }

  /** The offset after the last record that this replica knows to be committed. */
  get highWatermark(): number {
    return this.#highWatermark
  }

  /** The first offset that consumers can read. It is below `log.logStartOffset` if older records are in tiered storage. */
  get startOffset(): number {
    return startOffsetOf(this)
  }

  /** The committed metadata of the partition's copy in tiered storage. Set it before calling `update` for the same metadata image. */
  get remoteLog(): RemoteLogImage | null {
    return this.#remoteLog
  }

  set remoteLog(remoteLog: RemoteLogImage | null) {
    this.#remoteLog = remoteLog
    this.log.export.copiedEndOffset = remoteLog?.isTiered === true ? remoteLog.endOffset : 0
  }

  /** The topic's mirror rules, or null if clients may write. Set it before calling `update` for the same image. @internal */
  get mirror(): MirrorRules | null {
    return this.#mirror
  }

  /** @internal */
  set mirror(rules: MirrorRules | null) {
    const before = this.visibleEndOffset
    this.#mirror = rules
    if (this.visibleEndOffset !== before) this.#waiters.wakeConsumers()
  }

  /**
   * The high watermark as clients see it. A mirror in consistent mode hides the records after the last transactionally consistent
   * point that it has copied completely. @internal
   */
  get visibleEndOffset(): number {
    if (this.#mirror === null) return this.#highWatermark
    return Math.min(this.#highWatermark, Math.max(this.#mirror.visibleEndOffset, this.log.logStartOffset))
  }

  /** Whether this replica leads, and has seen each in-sync replica store its whole log. @internal */
  get isFullyReplicated(): boolean {
    return this.leaderState?.committableOffset(this.#minInsyncReplicas) === this.log.logEndOffset
  }

  /** The first offset of the oldest open transaction, or else the high watermark. */
  get lastStableOffset(): number {
    return this.log.lastStableOffset(this.visibleEndOffset)
  }

  get leaderEpoch(): number {
    return this.#leaderEpoch
  }

  /** The leader in the current image. */
  get leaderId(): number | null {
    return this.#leaderId
  }

  get isLeader(): boolean {
    return this.#role.kind === 'leader'
  }

  get isFollower(): boolean {
    return this.#role.kind === 'follower'
  }

  /** The number of committed records that this replica lacks; null if unknown. */
  get lag(): number | null {
    return lagOf(this.#role)
  }

  /** The committed ISR. A leader sees its own changes before the image that contains them. */
  get isr(): readonly number[] {
    return this.#role.kind === 'leader' ? this.#role.state.isr : this.#isr
  }

  /** Null unless this replica leads. */
  get leaderState(): LeaderState | null {
    return this.#role.kind === 'leader' ? this.#role.state : null
  }

  /** Whether too few replicas are in sync for acks=all. */
  get isUnderMinIsr(): boolean {
    return this.#role.kind === 'leader' && this.#role.state.isUnderMinIsr(this.#minInsyncReplicas)
  }

  /**
   * True until a new leader's high watermark reaches its epoch start offset. Until then it may be below the previous
   * leader's, so clients could see the latest offset decrease (KIP-207).
   */
  get isEndUncertain(): boolean {
    return this.#role.kind === 'leader' && this.#highWatermark < this.#role.state.epochStartOffset
  }

  /** Whether this leader needs a new leader epoch before it can append, as after rolling back batches that a follower may have. */
  get isEpochSpent(): boolean {
    return this.#stopped === null && this.isLeader && this.log.leaderEpochMin > this.#leaderEpoch
  }

  /** The last leader epoch in which this replica was a follower, or -1. */
  get followedEpoch(): number {
    return this.#followedEpoch
  }

  /** The protocol error for every request once the partition has stopped, else null. */
  get stopped(): StopReason | null {
    return this.#stopped
  }

  /** Whether recovery lost synced records that have not been refetched, and whose loss has not been accepted. */
  get isIncomplete(): boolean {
    return this.#completeness.isIncomplete
  }

  /** Why this replica is offline, if it is. */
  get offlineReason(): string | undefined {
    if (this.log.failure !== null) return this.log.failure.message
    if (!this.isIncomplete || (this.#leaderId !== null && this.#leaderId !== this.#options.nodeId))
      return undefined
    return 'its log has lost synced records, and no other replica leads. Start the other replicas, or accept the loss with "millrace topic elect --unclean"'
  }

  /** Whether no truncation or write is in progress, so that the log end offset is stable. */
  get isQuiescent(): boolean {
    return this.#truncation === null && this.log.durableEndOffset === this.log.logEndOffset
  }

  /** The number of appended batches that await acknowledgement. */
  get waitingCount(): number {
    return this.#waiters.batchCount
  }

  /**
   * Applies the state of a committed image, in metadata log order. Ignores an older leader epoch.
   * @param minInsyncReplicas - From the same image. An ISR combined with another image's minimum could commit records
   *   that the controller considers uncommitted (docs/development/faults.md R2).
   * @returns A promise if the log is being truncated; the role changes when it resolves.
   */
  update(state: PartitionState, minInsyncReplicas: number): Promise<void> | undefined {
    if (this.#stopped !== null || state.leaderEpoch < this.#leaderEpoch) return undefined
    this.#minInsyncReplicas = minInsyncReplicas
    this.#isr = state.isr
    this.#state = state
    this.hasBeenInSync ||= state.isr.includes(this.#options.nodeId)
    this.#completeness.update(state)
    this.commitPoints.update(state)
    if (state.leaderEpoch === this.#leaderEpoch && this.#role.kind !== 'idle') {
      if (this.#role.kind === 'leader') this.#role.state.update(state)
      return undefined
    }
    this.#leaveRole(state)
    this.#leaderEpoch = state.leaderEpoch
    this.#leaderId = state.leader
    return this.#enterRoleWhenReady(state)
  }

  #enterRoleWhenReady(state: PartitionState): Promise<void> | undefined {
    if (this.#truncation === null && needsMirrorTruncation(this.log, this.#mirror))
      void this.#runTruncation(() => truncateForMirror(this.#ports, this.log, this.#mirror!))
    if (this.#truncation === null && state.leader === this.#options.nodeId) this.#alignWithBucket(state)
    if (this.#truncation === null) {
      this.#enterRole(state)
      return undefined
    }
    // Later images may arrive during the truncation. Only the newest state may set the role, because
    // `#minInsyncReplicas` comes from the same image.
    return this.#truncation.then(() => {
      const isDue = this.#stopped === null && this.#role.kind === 'idle' && state === this.#state
      return isDue ? this.#enterRoleWhenReady(state) : undefined
    })
  }

  #alignWithBucket({ leaderEpoch, isRecovering }: PartitionState): void {
    const isWanted = (): boolean => this.#stopped === null && this.#leaderEpoch === leaderEpoch
    const align = findAlignment(this, this.#options.remote, isRecovering, isWanted)
    if (align !== null) void this.#runTruncation(() => align().finally(() => this.#clampHighWatermark()))
  }

  /** The minimum ISR that applies to this partition, which can be below its topic's. */
  get minInsyncReplicas(): number {
    return this.#minInsyncReplicas
  }

  /** Applies `min.insync.replicas` from an image in which the partition's state is unchanged. */
  updateMinInsyncReplicas(minInsyncReplicas: number): void {
    this.#minInsyncReplicas = minInsyncReplicas
    this.#isrChanged()
    if (this.#state?.commitPoint !== undefined) this.leaderState?.review()
  }

  /** Stops serving the partition: fails all waiting requests and rejects new ones. */
  stop(reason: StopReason): void {
    if (this.#stopped !== null) return
    this.#stopped = reason
    this.#resign()
    this.#waiters.failAll(reason)
    this.#waiters.wakeConsumers()
    if (reason === 'KAFKA_STORAGE_ERROR') this.#options.onFailed?.()
  }

  /**
   * Validates the leader epoch in a client's or follower's request (KIP-320).
   * @param epoch - -1 skips the check.
   */
  checkEpoch(epoch: number): EpochError | null {
    if (epoch === NO_EPOCH || epoch === this.#leaderEpoch) return null
    return epoch < this.#leaderEpoch ? 'FENCED_LEADER_EPOCH' : 'UNKNOWN_LEADER_EPOCH'
  }

  /**
   * Finds the end offset of a leader epoch for a client. In a mirrored topic, the leader epochs of the source cluster end
   * where the copied records end (MR9). @internal
   */
  findEpochEnd(epoch: number): EpochEnd | null {
    const { log } = this
    const firstOwnEpoch = this.#state?.origin?.firstOwnEpoch ?? 0
    const isCopy = this.#mirror?.isCopy === true
    const isOfSource = epoch < firstOwnEpoch || (isCopy && epoch > this.#leaderEpoch)
    if (epoch < 0 || !isOfSource) return log.endOffsetForEpoch(epoch)
    const copied = isCopy ? null : log.endOffsetForEpoch(firstOwnEpoch - 1)
    return { epoch, endOffset: copied?.endOffset ?? log.logEndOffset }
  }

  // The methods below apply while this replica is the leader.

  /** Returns why the topic's mirror state forbids appends and deletions by this writer, or null if it allows them. @internal */
  findRefusal(writer: Writer): WriteRefusal | null {
    return findWriteRefusal(this.#mirror, writer)
  }

  /** Appends a client's validated batch synchronously. The log takes ownership of the bytes. */
  appendAsLeader(batch: Uint8Array, header: BatchHeader, checksProducer = true): AppendResult {
    return this.appendAs(CLIENT, batch, header, checksProducer)
  }

  /**
   * Appends a batch as the leader. Every leader append goes through this method. A writer that the mirror
   * state rejects gets a retriable error here, and the error of `findRefusal` on its retry. @internal
   */
  appendAs(writer: Writer, batch: Uint8Array, header: BatchHeader, checksProducer: boolean): AppendResult {
    const refusal = this.findRefusal(writer)
    if (refusal !== null) {
      const message = `Cannot append to ${this.topic}-${this.index}: ${refusal.message}`
      return { kind: 'rejected', error: 'NOT_LEADER_OR_FOLLOWER', message }
    }
    if (this.#role.kind !== 'leader') {
      const message = `Cannot append to ${this.topic}-${this.index}: this broker is not the leader`
      return { kind: 'rejected', error: 'NOT_LEADER_OR_FOLLOWER', message }
    }
    const { state } = this.#role
    state.appending()
    const result = this.log.appendAsLeader(batch, header, this.#leaderEpoch, checksProducer)
    if (result.kind === 'appended' && !isControl(header.attributes)) state.dataBatchCount++
    if (result.kind === 'appended') this.#waiters.appended()
    else if (this.isr.length > 1 && this.log.yieldForSpace(this.#leaderEpoch)) this.#options.onEpochSpent?.()
    return result
  }

  /**
   * Whether a transaction marker is skipped because the topic is mirrored and the producer has no open
   * transaction. In a mirrored topic, the next offset is reserved for the record that the other cluster has there, so a needless
   * marker must not take that offset. @internal
   */
  omitsMarker(producerId: number): boolean {
    return this.#mirror !== null && (this.log.producers().find(producerId)?.transactionFirstOffset ?? -1) < 0
  }

  /** Appends a transaction marker synchronously, unless it is fenced. */
  appendMarker(marker: TransactionMarker): AppendResult {
    // Check for fencing only on the leader, because the transaction coordinator treats a fencing error as final.
    const check = this.isLeader ? this.log.producers().checkMarker(marker) : null
    if (check?.kind === 'refused') return { kind: 'rejected', error: check.error, message: check.message }
    const batch = buildEndTransactionMarker({
      ...marker,
      verdict: marker.isCommit ? 'commit' : 'abort',
      timestampMs: Math.floor(this.#ports.clock.wallTimeMs()),
    })
    return this.appendAs(MARKER, batch, readBatchHeader(batch), true)
  }

  /**
   * Calls `settle` once: when all records below `endOffset` satisfy `acks`, or with the reason why they will not. The
   * call is synchronous if the outcome is already known.
   * @param deadlineMs - The monotonic time at which the outcome becomes `REQUEST_TIMED_OUT`.
   */
  whenAcked(
    endOffset: number,
    acks: 1 | -1,
    deadlineMs: number,
    settle: (failure: AckFailure | null) => void,
  ): void {
    this.addAckWaiter(ackWaiter(endOffset, deadlineMs, settle), acks)
  }

  /** As `whenAcked`, but allocates nothing. */
  addAckWaiter(waiter: AckWaiter, acks: 1 | -1): void {
    const error = this.#stopped ?? (this.isLeader ? null : 'NOT_LEADER_OR_FOLLOWER')
    if (error !== null) {
      waiter.settle(error)
      return
    }
    const safeOffset = acks === 1 ? this.log.durableEndOffset : this.#highWatermark
    if (waiter.endOffset <= safeOffset) {
      waiter.settle(null)
      return
    }
    if (acks === -1 && this.isUnderMinIsr) {
      waiter.settle('NOT_ENOUGH_REPLICAS_AFTER_APPEND')
      return
    }
    const queue = acks === 1 ? this.#waiters.durable : this.#waiters.commit
    queue.add(waiter)
  }

  /**
   * Applies the position in a follower's fetch, which may advance the high watermark and change the ISR.
   * @returns Whether the follower may read from its fetch offset.
   */
  onReplicaFetch(from: ReplicaIdentity, position: FetchPosition): FetchVerdict {
    const { kind } = this.#role
    if (this.#stopped !== null) return { kind: 'refused', error: followerErrorOf(this.#stopped) }
    if (position.leaderEpoch !== this.#leaderEpoch) {
      const isOld = position.leaderEpoch < this.#leaderEpoch
      return { kind: 'refused', error: isOld ? 'FENCED_LEADER_EPOCH' : 'UNKNOWN_LEADER_EPOCH' }
    }
    if (kind !== 'leader') return { kind: 'refused', error: 'NOT_LEADER_OR_FOLLOWER' }
    const verdict = this.#role.state.fetched(from, position)
    if (verdict.kind !== 'accepted') return verdict
    this.#advanceLeaderHighWatermark()
    const { deletion } = this.#waiters
    if (deletion.count > 0) deletion.reached(this.#role.state.commonLogStart(this.#minInsyncReplicas))
    return verdict
  }

  /**
   * Starts to verify with the followers that this broker still leads (leadership-check.ts). Returns the check's sequence number,
   * which is valid only in this leader epoch.
   */
  checkLeadership(): number {
    if (this.#role.kind !== 'leader') return Infinity
    const check = this.#role.state.check.start()
    this.#waiters.checkStarted()
    this.#role.state.askController()
    return check
  }

  /**
   * The sequence number of the newest confirmed leadership check (`leadership-check.ts`). The partition's watchers are called
   * when it may have risen.
   */
  get confirmedCheck(): number {
    return this.#role.kind === 'leader' ? this.#role.state.confirmedCheck(this.#minInsyncReplicas) : 0
  }

  /** @internal Whether the followers' fetches can currently prove that this broker still leads (leadership-check.ts). */
  get canConfirm(): boolean {
    return this.#role.kind === 'leader' && this.#role.state.canConfirm(this.#minInsyncReplicas)
  }

  /**
   * @internal The effective end offset of a leader's log whose last records cannot commit because the ISR is too small, or null.
   * See `LeaderState.findStalledEnd`.
   */
  get stalledEndOffset(): number | null {
    if (this.#role.kind !== 'leader' || !this.isUnderMinIsr) return null
    return this.#role.state.findStalledEnd(this.#predecessorId)
  }

  /** Records a follower's confirmation of a leadership check: the follower was still in this leader epoch after the check started. */
  confirmLeadership(nodeId: number, check: number): void {
    if (this.#role.kind !== 'leader') return
    this.#role.state.check.confirm(nodeId, check)
    this.#waiters.wakeConsumers()
  }

  /** Reads whole batches up to the log end offset. @throws {LogError} As `PartitionLog.read`. */
  readForReplica(
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice | Promise<LogSlice> {
    return this.log.read(offset, Infinity, bytesMax, atLeastOneBatch, lease)
  }

  /** Whether the batch at `offset` is known to be too large for a follower. @internal */
  isOversizedAt(offset: number): boolean {
    return this.#oversized?.offset === offset && this.#oversized.leaderEpoch === this.#leaderEpoch
  }

  /** Remembers a batch that is too large to replicate, so that the followers' retries do not read it again. @internal */
  noteOversized(offset: number, sizeBytes: number): void {
    if (this.isOversizedAt(offset)) return
    this.#oversized = { offset, leaderEpoch: this.#leaderEpoch }
    this.#ports.logger.error(
      'Cannot replicate a partition: a stored batch is larger than a message between brokers',
      {
        event: 'replication.batch_too_large',
        partition: `${this.topic}-${this.index}`,
        offset,
        sizeBytes,
      },
    )
  }

  /**
   * Deletes the records below `offset` and waits until every electable replica has done so too (KIP-107).
   * @param offset - At most the high watermark.
   * @returns Null, or why the deletion is unconfirmed.
   * @throws {LogError} As `PartitionLog.deleteRecordsBefore`.
   */
  deleteRecordsBefore(offset: number, deadlineMs: number): Promise<AckFailure | null> {
    return this.deleteRecordsAs(CLIENT, offset, deadlineMs)
  }

  /** As `deleteRecordsBefore`, but for any writer. It rejects the same writers as `appendAs`. @internal */
  async deleteRecordsAs(writer: Writer, offset: number, deadlineMs: number): Promise<AckFailure | null> {
    if (this.findRefusal(writer) !== null) return 'NOT_LEADER_OR_FOLLOWER'
    await this.log.trim.deleteForClient(offset)
    // Leadership may have changed during the await.
    if (this.#role.kind !== 'leader') return this.#stopped ?? 'NOT_LEADER_OR_FOLLOWER'
    this.#announceLogStart()
    if (this.#role.state.commonLogStart(this.#minInsyncReplicas) >= offset) return null
    return new Promise((settle) => this.#waiters.deletion.add(ackWaiter(offset, deadlineMs, settle)))
  }

  /** Call periodically: ISR membership also depends on time and on broker state, not only on fetches. */
  reviewIsr(): void {
    if (this.#stopped === null) this.#completeness.save()
    if (this.#role.kind !== 'leader') return
    this.#role.state.review()
    this.#announceLogStart()
  }

  watchAsReplica(watcher: ReplicaWatcher): void {
    this.#waiters.addReplica(watcher)
  }

  unwatchAsReplica(watcher: ReplicaWatcher): void {
    this.#waiters.removeReplica(watcher)
  }

  // The members below apply while this replica is a follower.

  set followerWatcher(watcher: FollowerWatcher | null) {
    this.#followerWatcher = watcher
  }

  /** The position to report to the leader; null unless this replica follows and no truncation is in progress. */
  fetchPosition(): FetchPosition | null {
    return this.#role.kind === 'follower' && this.#truncation === null ? this.#role.state.position : null
  }

  /**
   * Applies a fetch response in which the current leader accepted `fetchPosition`.
   * @param batches - Empty, or contiguous with the log end offset. The log takes ownership.
   * @returns A promise if the log must restart first; it resolves when fetching can resume.
   * @throws {LogError} `LOG_BAD_BATCH`, `LOG_BUSY`, `LOG_FAILED`, `LOG_CLOSED`; nothing was appended.
   */
  appendAsFollower(
    batches: Uint8Array,
    leaderHighWatermark: number,
    leaderLogStartOffset: number,
  ): Promise<void> | undefined {
    const { state } = this.#getFollowerRole()
    if (hasMissedMarker(this.log.producers(), batches))
      return this.#runTruncation(() => state.refetch('marker'))
    if (state.missedTombstones.isIn(batches, leaderHighWatermark))
      return this.#runTruncation(() => state.refetch('tombstone'))
    this.log.expectLogStart(leaderLogStartOffset)
    const needsRestart = endsInsideFirstBatch(this.log, batches)
    if (needsRestart) keepBuffer(batches)
    else if (batches.length > 0) state.append(batches)
    if (state.updateLeaderOffsets(leaderHighWatermark, leaderLogStartOffset))
      this.#advanceFollowerHighWatermark(state)
    return needsRestart ? this.#runTruncation(() => state.restartWith(batches)) : undefined
  }

  /** The end of the committed records, which any leader must have. Null if this replica has none to protect from truncation. @internal */
  get committedEnd(): EpochEnd | null {
    if (this.log.config.durability === 'memory') return null
    return findCommittedEnd(this.log, this.#highWatermark, this.#state?.lossEpoch)
  }

  /** Whether this follower is refusing to drop committed records that its leader lacks. @internal */
  get isDisputing(): boolean {
    return this.#role.kind === 'follower' && this.#role.state.isDisputing
  }

  /** Whether `truncateByEpoch` is allowed. If not, the refusal is reported to the controller. @internal */
  mayTruncate(leaderEnd: EpochEnd): boolean {
    const isOverruled = this.#isr.length >= 2 && !this.#isr.includes(this.#options.nodeId)
    const isAllowed = this.#getFollowerRole().state.mayTruncate(leaderEnd, this.committedEnd, isOverruled)
    if (!isAllowed) this.#options.onDispute?.()
    return isAllowed
  }

  /** Truncates the log to where it diverged from the leader's. Resolves when fetching can resume; logs failures. */
  truncateByEpoch(leaderEnd: EpochEnd): Promise<void> {
    const { state } = this.#getFollowerRole()
    return this.#runTruncation(() =>
      state.truncate(leaderEnd, this.#highWatermark, this.#state?.recoveryEpoch),
    )
  }

  /** Empties the log and continues at the leader's log start offset. Resolves and logs as `truncateByEpoch`. */
  restartAt(leaderLogStartOffset: number): Promise<void> {
    const { state } = this.#getFollowerRole()
    const { remote } = this.#options
    if (remote !== undefined && this.#isTiered)
      return this.#runTruncation(() => restartFromLeader(this, remote))
    return this.#runTruncation(() => state.restartAt(leaderLogStartOffset))
  }

  // Consumer reads.

  /**
   * Reads whole batches below the high watermark, for isolation level `read_uncommitted`.
   * @param offset - From `startOffset` to `log.logEndOffset`; the first batch may begin below it.
   * @param atLeastOneBatch - Return the first batch even if it is larger than `bytesMax`.
   * @throws {LogError} `LOG_OFFSET_OUT_OF_RANGE`. @throws {ObjectStoreError}
   */
  readToHighWatermark(
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice | Promise<LogSlice> {
    if (!this.#isTiered)
      return readPastEmpty(this.log, offset, this.visibleEndOffset, bytesMax, atLeastOneBatch, lease)
    const readLocal = (from: number): LogSlice | Promise<LogSlice> =>
      this.log.read(from, this.visibleEndOffset, bytesMax, atLeastOneBatch, lease)
    return readTiered(this, this.#options.remote!, readLocal, offset, bytesMax, atLeastOneBatch)
  }

  /** Reads up to the last stable offset and lists aborted transactions, for isolation level `read_committed`. */
  readStable(
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice | Promise<LogSlice> {
    if (!this.#isTiered) return readStable(this, offset, bytesMax, atLeastOneBatch, lease)
    const readLocal = (from: number): LogSlice | Promise<LogSlice> =>
      readStable(this, from, bytesMax, atLeastOneBatch, lease)
    return readTiered(this, this.#options.remote!, readLocal, offset, bytesMax, atLeastOneBatch)
  }

  /** Starts to load what a read at `offset` needs from tiered storage. @returns Null if the read need not wait. @throws {ObjectStoreError} */
  loadRemote(offset: number): Promise<void> | null {
    return isInBucketOnly(this, offset) ? this.#options.remote!.load(this, offset) : null
  }

  /** Finds a record by timestamp in both tiered storage and the local log: see `findTiered`. */
  findTimestamp(timestampMs: number | null, endOffset: number): Promise<TimestampedOffset | null> {
    return findTiered(this, this.#options.remote, timestampMs, endOffset)
  }

  get #isTiered(): boolean {
    return this.#remoteLog?.isTiered === true
  }

  watch(watcher: () => void): void {
    this.#waiters.addConsumer(watcher)
  }

  unwatch(watcher: () => void): void {
    this.#waiters.removeConsumer(watcher)
  }

  /** Ends the current role. Produce requests keep waiting if this broker remains the leader. */
  #leaveRole(next: PartitionState): void {
    this.#resign()
    if (next.leader !== this.#options.nodeId) this.#waiters.failAll('NOT_LEADER_OR_FOLLOWER')
  }

  #resign(): void {
    if (this.#role.kind === 'leader') this.#role.state.retire()
    this.#role = IDLE
    this.#waiters.removeAllReplicas()
  }

  #enterRole(state: PartitionState): void {
    if (state.leader === this.#options.nodeId) {
      if (this.isIncomplete) return
      this.#predecessorId = this.log.latestEpoch === this.#followedEpoch ? this.#followedLeaderId : null
      this.log.startEpoch(state.leaderEpoch, this.log.logEndOffset)
      const host = {
        highWatermark: () => this.#highWatermark,
        minInsyncReplicas: () => this.#minInsyncReplicas,
        isrChanged: () => this.#isrChanged(),
      }
      const leader = new LeaderState(this.#ports, this.log, this.#options, host, state)
      this.#role = { kind: 'leader', state: leader }
      this.commitPoints.startEpoch(leader)
      this.#isrChanged()
      leader.review()
      if (this.isEpochSpent) this.#options.onEpochSpent?.()
    } else if (state.leader !== null) {
      this.#followedEpoch = state.leaderEpoch
      this.#followedLeaderId = state.leader
      this.#role = { kind: 'follower', state: new FollowerState(this.#ports, this.log, state.leaderEpoch) }
    }
    this.#waiters.wakeConsumers()
  }

  #getFollowerRole(): { readonly kind: 'follower'; readonly state: FollowerState } {
    const role = this.#role
    if (role.kind !== 'follower') broken(`Expected ${this.topic}-${this.index} to follow: it is ${role.kind}`)
    if (this.#truncation !== null)
      broken(`Expected ${this.topic}-${this.index} to have no truncation in progress`)
    return role
  }

  #runTruncation(operation: () => Promise<void>): Promise<void> {
    this.#truncation = operation().then(
      () => this.#truncationEnded(),
      (error: unknown) => {
        // A `LogError` means that the log has failed or closed, which is handled elsewhere. Any other error is a bug.
        this.#ports.logger.error('Cannot truncate the log of a follower', {
          event: 'replication.truncation_failed',
          error: error as Error,
        })
        this.#truncationEnded()
        if (!(error instanceof LogError)) this.stop('KAFKA_STORAGE_ERROR')
      },
    )
    return this.#truncation
  }

  #truncationEnded(): void {
    this.#truncation = null
  }

  #clampHighWatermark(): void {
    const { logStartOffset, durableEndOffset } = this.log
    // Clamp the high watermark to the truncated log. It changes only after an unclean election, or if the leader deleted records
    // that this replica never had.
    this.#highWatermark = Math.max(logStartOffset, Math.min(this.#highWatermark, durableEndOffset))
  }

  #onDurable(durableEndOffset: number): void {
    if (this.#stopped !== null) return
    this.#waiters.durable.reached(durableEndOffset)
    if (this.#role.kind === 'leader') this.#advanceLeaderHighWatermark()
    else if (this.#role.kind === 'follower') {
      this.#advanceFollowerHighWatermark(this.#role.state)
      this.#followerWatcher?.moved()
    }
  }

  #advanceLeaderHighWatermark(): void {
    if (this.#role.kind !== 'leader') return
    const offset = this.#role.state.committableOffset(this.#minInsyncReplicas)
    this.log.keepCachedFrom(Math.max(offset, this.#highWatermark))
    if (offset <= this.#highWatermark) return
    this.#raiseHighWatermark(offset)
    this.log.producers().transactions.release(offset)
    this.#waiters.committed(offset)
  }

  #advanceFollowerHighWatermark(state: FollowerState): void {
    this.log.keepCachedFrom(Infinity)
    const offset = state.committedOffset
    const hasRisen = offset > this.#highWatermark
    if (hasRisen) this.#raiseHighWatermark(offset)
    this.log.producers().transactions.release(this.#highWatermark)
    const { logStartOffset } = this.log
    // Advance the log start offset before waking consumers: the leader could not validate records below its own log start, so
    // they must not be served.
    state.followLogStart(this.#highWatermark, () => this.#followerWatcher?.moved())
    if (hasRisen || this.log.logStartOffset !== logStartOffset) this.#waiters.wakeConsumers()
  }

  /** The only place where the high watermark advances (docs/development/faults.md R7, R12). */
  #raiseHighWatermark(offset: number): void {
    assert(offset > this.#highWatermark, 'The high watermark must not decrease')
    assert(offset <= this.log.durableEndOffset, 'The high watermark must not pass the durable end offset')
    assert(offset >= this.log.logStartOffset, 'The high watermark must not be below the log start offset')
    assert(!this.isUnderMinIsr, 'The high watermark must not advance below min.insync.replicas')
    this.#highWatermark = offset
    this.#options.onHighWatermark?.(this)
  }

  #isrChanged(): void {
    this.#advanceLeaderHighWatermark()
    // Fail acks=all requests now instead of at their timeout. Their records may still commit
    // (docs/development/faults.md RP-7).
    if (this.isUnderMinIsr) this.#waiters.commit.failAll('NOT_ENOUGH_REPLICAS_AFTER_APPEND')
    if (this.#role.kind !== 'leader') return
    this.#waiters.deletion.reached(this.#role.state.commonLogStart(this.#minInsyncReplicas))
    this.#role.state.askController()
    // Wake the waiting reads, because a leadership check may have been waiting only for a replica that has now left the ISR.
    if (this.#role.state.check.started > 0) this.#waiters.wakeConsumers()
  }

  #announceLogStart(): void {
    if (this.log.logStartOffset === this.#announcedLogStart) return
    this.#announcedLogStart = this.log.logStartOffset
    this.#waiters.offsetsMoved()
    this.#waiters.wakeConsumers()
  }

  #rolledBack(fromOffset: number): void {
    this.#waiters.failFrom(fromOffset, 'KAFKA_STORAGE_ERROR')
    if (this.#role.kind === 'follower') this.#role.state.rolledBack(this.#followerWatcher)
    if (this.isEpochSpent) this.#options.onEpochSpent?.()
  }
}
