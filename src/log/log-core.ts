/**
 * The state that the appends, reads and maintenance of one log share, and the only transitions that change it. Code outside
 * `src/log` uses `PartitionLog`.
 *
 *   open ◄──► truncating          either ──► failed          any ──► closed
 *
 * Invariants:
 * - `logStartOffset <= durableEndOffset <= writer.writtenEndOffset <= logEndOffset`
 * - `recoveryPoint <= writer.syncedEndOffset`, and a producer snapshot exists at it unless it was deferred or the disk was full.
 * - Transitions are synchronous. Operations that await the disk run on `maintenance`, except for saves of derived state.
 *
 * Data plane.
 */
import { BufferPool } from '../base/buffer-pool.ts'
import { assert } from '../base/assert.ts'
import { SerialQueue } from '../base/serial-queue.ts'
import type { FileError } from '../env/index.ts'
import type { BatchHeader } from '../records/batch-header.ts'
import { isDeviceFailure, isResourceExhausted, isUnreadable } from './fs/atomic-file.ts'
import type { LogSpace } from './space/log-space.ts'
import { EpochStore } from './state/epoch-store.ts'
import type { LogConfig } from './log-config.ts'
import { closedError, LogError } from './log-error.ts'
import {
  NO_CHECKPOINTS,
  type LogCheckpoints,
  type LogDependencies,
  type PartitionLogOptions,
} from './log-options.ts'
import type { RecoveredLog } from './recovery/log-recovery.ts'
import { replayProducers } from './recovery/log-replay.ts'
import { LogWriter } from './write/log-writer.ts'
import { encodeProducerSnapshot } from './state/producer-snapshot.ts'
import type { ProducerState } from './state/producer-state.ts'
import { Segment } from './segment/segment.ts'
import { SnapshotStore } from './state/snapshot-store.ts'
import { CachedBatch, TailCache } from './write/tail-cache.ts'
import { SegmentList } from './segment/segment-list.ts'
import { LogOffsets } from './state/log-offsets.ts'
import { TimestampTrust } from './state/timestamp-trust.ts'
import { readMarkerAt } from '../records/control-batch.ts'
import type { AbortedTransactions } from './transactions/aborted-transactions.ts'
import { indexChecksums } from './transactions/transaction-index.ts'

/** The bound on queued retention runs, checkpoints, producer snapshots and truncations. */
const MAINTENANCE_WAITING_MAX = 10_000
/** From this queue depth on, a roll saves no producer snapshot: recovery can rebuild it (docs/development/faults.md D5). */
const SNAPSHOT_QUEUE_DEPTH_MAX = 1_000

/**
 * The minimum size at which the active segment is rolled after some of its records were deleted by a move of the log start
 * offset. A smaller segment is not worth the new files and syncs.
 */
const TRIMMED_ROLL_BYTES_MIN = 2 ** 20

export type LogState =
  | { readonly kind: 'open' }
  /** Appends are rejected. */
  | { readonly kind: 'truncating' }
  | { readonly kind: 'failed'; readonly error: LogError }
  | { readonly kind: 'closed' }

/** Callbacks to the log's owner. See `PartitionLog`. */
export interface LogEvents {
  onDurable: (durableEndOffset: number) => void
  onRolledBack: (fromOffset: number, error: LogError) => void
  onCut: () => void
  onFailed: (error: LogError) => void
}

export class LogCore {
  readonly ports: LogDependencies
  readonly checkpoints: LogCheckpoints
  readonly maintenance = new SerialQueue(MAINTENANCE_WAITING_MAX, true)
  readonly segments: SegmentList
  readonly offsets: LogOffsets
  readonly timestamps: TimestampTrust
  readonly epochs: EpochStore
  readonly aborted: AbortedTransactions
  readonly snapshots: SnapshotStore
  readonly cache: TailCache
  readonly writer: LogWriter
  /** @internal */
  readonly space: LogSpace | undefined
  /** The offset up to which the log has been copied to tiered storage. See `LogExport`. */
  copiedEndOffset = 0
  /** On a follower, the leader's log start offset as reported with the latest fetched batches. @internal */
  leaderStartOffset = 0
  #config: LogConfig
  #state: LogState = { kind: 'open' }
  #producers: ProducerState
  #areTransactionIndexesStale: boolean
  #fencedEpoch = -1
  /** What had run out at the last rollback, for messages. @internal */
  shortage = 'the disk is full'
  /** The monotonic time until which a leader's appends are rejected after a full disk, or 0. */
  #backoffUntilMs = 0
  /** At most one index flush is queued at a time. */
  #isIndexFlushQueued = false
  /**
   * The first segment of a new log, until its file name is durable. Saving the first epoch checkpoint syncs the directory and
   * clears this field.
   */
  #firstSegment: Segment | null
  readonly #events: LogEvents

  constructor(
    ports: LogDependencies,
    options: PartitionLogOptions,
    recovered: RecoveredLog,
    events: LogEvents,
    noSpace: (error: FileError) => void,
  ) {
    this.ports = ports
    this.#events = events
    this.space = options.space
    this.checkpoints = options.checkpoints ?? NO_CHECKPOINTS
    this.#config = options.config
    this.segments = new SegmentList(recovered.segments)
    this.epochs = new EpochStore(
      ports.files,
      ports.directory,
      recovered.epochs,
      recovered.epochFile === 'stale',
      ports.epochSaves,
    )
    this.epochs.suspect = recovered.suspectEpoch ?? null
    this.#firstSegment = recovered.epochFile === 'absent' ? this.segments.active : null
    this.#producers = recovered.transactions.producers
    this.aborted = recovered.transactions.aborted
    this.#areTransactionIndexesStale = recovered.transactions.areIndexesStale
    this.snapshots = new SnapshotStore(ports, recovered.snapshots)
    this.offsets = new LogOffsets({
      start: recovered.logStartOffset,
      end: recovered.logEndOffset,
      recoveryPoint: options.recoveryPoint,
      cleanedEnd: options.cleanedEndOffset ?? 0,
    })
    this.timestamps = new TimestampTrust(this.segments, this.offsets, options.trustedFromOffset)
    this.cache = new TailCache(
      ports.cacheBudget,
      options.config.tailCacheBytes,
      recovered.logEndOffset,
      BufferPool.of(ports.clock),
    )
    const host = {
      written: (endOffset: number) => this.#written(endOffset),
      synced: () => this.updateDurableEnd(),
      noSpace,
      failed: (error: unknown) => void this.fail('Cannot write to', error),
    }
    this.writer = new LogWriter(ports, host, {
      directory: ports.directory,
      topicId: ports.topicId,
      tailBuffer: this.cache.buffer,
      config: options.config,
      endOffset: recovered.logEndOffset,
      space: options.space,
    })
  }

  get directory(): string {
    return this.ports.directory
  }

  get config(): LogConfig {
    return this.#config
  }

  get state(): LogState {
    return this.#state
  }

  /** The current producer state. Do not keep a reference: a truncation replaces the object. */
  get producers(): ProducerState {
    return this.#producers
  }

  /** Whether the transaction indexes need a checkpoint even if nothing was appended since the last one. */
  get areTransactionIndexesStale(): boolean {
    return this.#areTransactionIndexesStale
  }

  /** The highest leader epoch in which appends are rejected (see `LogTruncation.rollBack`). Never decreases. */
  get fencedEpoch(): number {
    return this.#fencedEpoch
  }

  /** The end of the records in the segment files. */
  get writtenEndOffset(): number {
    return Math.min(this.writer.writtenEndOffset, this.offsets.end)
  }

  reconfigure(config: LogConfig): void {
    this.#config = config
    this.#producers.countMax = config.producerCountMax
    this.writer.configure(config)
    this.updateDurableEnd()
  }

  fenceEpoch(epoch: number): void {
    this.#fencedEpoch = Math.max(this.#fencedEpoch, epoch)
  }

  /** Rejects a leader's appends for a while, after the disk was full. */
  startBackoff(durationMs: number): void {
    this.#backoffUntilMs = this.ports.clock.monotonicMs() + durationMs
  }

  /** Whether appends are still rejected after a full disk. Reads the clock only during a backoff. */
  isInBackoff(): boolean {
    if (this.#backoffUntilMs === 0) return false
    if (this.ports.clock.monotonicMs() < this.#backoffUntilMs) return true
    this.#backoffUntilMs = 0
    return false
  }

  /** Changes the state from `open` to `truncating`. Does nothing in other states. */
  suspendAppends(): void {
    if (this.#state.kind === 'open') this.#state = { kind: 'truncating' }
  }

  /** Changes the state from `truncating` to `open`. Does nothing in other states. */
  resumeAppends(): void {
    if (this.#state.kind !== 'truncating') return
    assert(this.offsets.start <= this.offsets.end, 'The log start offset must not exceed the log end offset')
    assert(
      this.writer.writtenEndOffset === this.offsets.end,
      'After a truncation, the files must end at the log end offset',
    )
    this.#state = { kind: 'open' }
  }

  /** Installs the producer state that was replayed after a truncation. */
  replaceProducers(producers: ProducerState): void {
    assert(!this.isOpen(), 'The producer state must not be replaced while the log accepts appends')
    this.#producers = producers
  }

  markTransactionIndexesSaved(): void {
    this.#areTransactionIndexesStale = false
  }

  /** Changes any state to `closed`, which is final. */
  markClosed(): void {
    assert(!this.writer.isOpen(), 'A log must stop its writer before it closes')
    this.#state = { kind: 'closed' }
  }

  /**
   * Notifies the log's owner. Call it in the same event loop turn as the truncation, so that the owner reacts before any reader
   * sees the new offsets.
   */
  notifyTruncated(): void {
    this.#events.onCut()
  }

  notifyRolledBack(fromOffset: number, error: LogError): void {
    this.#events.onRolledBack(fromOffset, error)
  }

  /**
   * Starts a leader epoch. Followers are assumed to have all earlier batches, even those not yet written to disk here, because
   * they may have received them from the previous leader.
   */
  startEpoch(epoch: number, startOffset: number): void {
    this.offsets.expose(startOffset)
    if (!this.epochs.assign(epoch, startOffset)) return
    if (this.#state.kind === 'open') this.#saveEpochs()
  }

  /**
   * Saves the epoch checkpoint and makes the next write wait for it. A device failure is reported here, because there may be no
   * next write to report it (D4).
   */
  #saveEpochs(): void {
    const saved = this.epochs.save().then(() => {
      if (this.#firstSegment !== null) this.#firstSegment.isNameSynced = true
      this.#firstSegment = null
    })
    this.writer.writeAfter(saved)
    saved.catch((error: unknown) => {
      if (isDeviceFailure(error)) this.fail('Cannot save the leader epochs of', error)
    })
  }

  /** The only path by which a batch enters the log. Synchronous; the caller has validated the batch. */
  append(
    bytes: Uint8Array,
    start: number,
    size: number,
    baseOffset: number,
    lastOffset: number,
    header: BatchHeader,
    leaderEpoch: number,
    isCopied: boolean,
  ): void {
    const nowMs = this.ports.clock.monotonicMs()
    const marker = readMarkerAt(bytes, start)
    if (leaderEpoch > this.epochs.cache.latestEpoch) this.epochs.assign(leaderEpoch, baseOffset)
    if (this.epochs.isDirty) this.#saveEpochs()
    let segment = this.segments.active
    if (segment.isFullFor(size, lastOffset, this.#config, nowMs) || this.isActiveSegmentTrimmed())
      segment = this.roll(baseOffset, nowMs)
    segment.addBatch(lastOffset, size, header.maxTimestamp)
    const aborted = this.#producers.update(header, baseOffset, nowMs, marker)
    if (aborted !== null) this.aborted.add(aborted)
    const batch = new CachedBatch(bytes, start, size, baseOffset, lastOffset + 1, segment, isCopied)
    this.cache.add(batch, nowMs)
    this.offsets.advanceEnd(lastOffset + 1)
    this.writer.enqueue(batch)
  }

  /**
   * Whether the log start offset has moved into the active segment, so that the next batch must start a new segment. Without that
   * roll, a busy partition could never free its deleted records. Rolls of small segments are rate-limited: see `SmallRolls`.
   * @internal
   */
  isActiveSegmentTrimmed(): boolean {
    const { baseOffset, sizeBytes } = this.segments.active
    const { start, end } = this.offsets
    if (start <= baseOffset && this.leaderStartOffset <= baseOffset) return false
    // Never roll an empty segment, or the metadata log, which has neither cleanup policy. Compact-only topics do roll: a replica
    // that was down may learn of a DeleteRecords request after `delete` was removed from the policy.
    if (sizeBytes === 0 || !(this.#config.deletesOldSegments || this.#config.isCompacted)) return false
    if (start === end || this.leaderStartOffset === end)
      return sizeBytes >= TRIMMED_ROLL_BYTES_MIN || (this.space?.admitsSmallRoll(baseOffset) ?? true)
    return start > baseOffset && sizeBytes >= TRIMMED_ROLL_BYTES_MIN
  }

  /** Rolls a new segment in memory and queues a producer snapshot at its base offset. The writer creates the file. */
  roll(baseOffset: number, nowMs: number): Segment {
    const segment = Segment.fresh(this.ports, baseOffset, this.#config, nowMs)
    this.segments.roll(segment)
    // Rolls that outpace the disk must not fill the queue with snapshots.
    if (this.maintenance.depth >= SNAPSHOT_QUEUE_DEPTH_MAX) return segment
    const snapshot = this.snapshotAt(baseOffset)
    const { truncationCount } = this.segments
    this.maintainInBackground('Cannot save the producer state of', async () => {
      if (truncationCount === this.segments.truncationCount) await this.snapshots.write(baseOffset, snapshot)
    })
    return segment
  }

  #written(endOffset: number): void {
    this.cache.written(endOffset)
    this.updateDurableEnd()
    const active = this.segments.active
    if (this.#isIndexFlushQueued || !active.offsetIndex.needsFlush) return
    this.#isIndexFlushQueued = true
    this.maintainInBackground('Cannot write the index of', async () => {
      this.#isIndexFlushQueued = false
      await this.flushIndexes(active, false)
    })
  }

  /**
   * Advances the durable end offset to that of the writer, capped at the log end offset. The writer is ahead while a truncation
   * is in progress.
   */
  updateDurableEnd(): void {
    this.advanceDurableEnd(Math.min(this.writer.durableEndOffset, this.offsets.end))
  }

  advanceDurableEnd(endOffset: number): void {
    if (this.#state.kind === 'failed' || !this.offsets.advanceDurableEnd(endOffset)) return
    this.#events.onDurable(endOffset)
  }

  /**
   * Encodes a producer snapshot. @param producers - The state after all batches below `offset`. The default requires that the log
   * ends at `offset`.
   */
  snapshotAt(offset: number, producers = this.#producers): Uint8Array {
    const { topicId, partition } = this.ports
    const checksums = indexChecksums(this.aborted, this.segments.all, offset)
    return encodeProducerSnapshot(producers, { topicId, partition, offset }, checksums)
  }

  /**
   * Forgets the aborted transactions whose marker offsets match `isRemoved`. Call it when segments were truncated, replaced or
   * deleted. The next checkpoint updates the transaction indexes.
   */
  removeAborted(isRemoved: (markerOffset: number) => boolean): void {
    if (this.aborted.count === 0) return
    this.aborted.remove(isRemoved)
    this.#areTransactionIndexesStale = true
  }

  /** @returns False if the log is not open, or there is no disk space or file descriptor. */
  async flushIndexes(segment: Segment, syncs: boolean): Promise<boolean> {
    if (this.#state.kind !== 'open') return false
    if (!this.segments.all.includes(segment)) return true
    try {
      await segment.flushIndexes(syncs)
      return true
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      const fields = { path: segment.path, error }
      this.ports.logger.warn('Cannot write segment indexes; keeping them in memory until the next attempt', {
        event: 'log.index_write_failed',
        ...fields,
      })
      return false
    }
  }

  replayProducers(endOffset: number): Promise<ProducerState> {
    const { producerCountMax } = this.#config
    return replayProducers(this.ports, this.segments.all, this.snapshots.offsets, endOffset, producerCountMax)
  }

  /** Queues a task without a caller that awaits it. Any error takes the log offline. */
  maintainInBackground(message: string, task: () => Promise<void>): void {
    this.maintenance.run(task).catch((error: unknown) => this.fail(message, error))
  }

  /** Runs a task after all that were queued before it. A device failure takes the log offline (D4). */
  maintain<T>(message: string, task: () => Promise<T>): Promise<T> {
    return this.maintenance.run(async () => {
      try {
        return await task()
      } catch (error) {
        throw isDeviceFailure(error) ? this.fail(message, error) : error
      }
    })
  }

  fail(message: string, cause: unknown): LogError {
    if (this.#state.kind === 'failed') return this.#state.error
    const error = new LogError('LOG_FAILED', `${message} ${this.directory}: ${String(cause)}`, { cause })
    if (this.#state.kind === 'closed') return error
    this.ports.logger.error('Cannot use a log; it rejects appends until the next startup', {
      event: 'log.failed',
      error,
    })
    this.markFailed(error)
    // An unreadable block also takes the data directory offline, because only startup recovery can arrange to refetch the block
    // (docs/development/faults.md ST-10).
    if (isDeviceFailure(cause) || isUnreadable(cause)) this.checkpoints.deviceFailed(cause)
    return error
  }

  /** Changes the state from `open` or `truncating` to `failed`. Nothing more is appended or acknowledged. */
  markFailed(error: LogError): void {
    if (this.#state.kind === 'failed' || this.#state.kind === 'closed') return
    this.#state = { kind: 'failed', error }
    this.writer.stop()
    this.#events.onFailed(error)
  }

  /** A method rather than a getter, so that TypeScript does not keep a narrowed result across an `await`. */
  isOpen(): boolean {
    return this.#state.kind === 'open'
  }

  assertUsable(): void {
    if (this.#state.kind === 'failed') throw this.#state.error
    if (this.#state.kind === 'closed') throw closedError(this.directory)
  }
}
