/**
 * One partition's log: an ordered, durable sequence of record batches.
 *
 *   logStartOffset <= durableEndOffset <= writtenEndOffset <= logEndOffset
 *   └── in segment files ──────────────────────────────┴── queued for writing
 *                                └──────── in the tail cache ────────┘
 *
 * Appends are synchronous: validation, offsets, epochs, producer state, indexes and the tail cache change in one event loop
 * turn, so no state changes between check and append (docs/development/faults.md TX-3). `LogWriter` writes the bytes later.
 *
 * Truncation, rollback, segment deletion and checkpoints run one at a time on the maintenance queue. During a truncation
 * appends are rejected, and reads below the new end continue.
 *
 * Failures:
 * - No disk space or file descriptor: unwritten appends are durably rolled back, then `onRolledBack` reports the first
 *   offset that failed. See `LogTruncation.rollBack`.
 * - Any other write failure, or a sync failure: `onFailed` is called once. No log of the data directory accepts appends
 *   after that (D4).
 *
 * Data plane: one object per batch.
 *
 * @see docs/development/formats.md for the files, docs/development/faults.md for the guarantees.
 */
import type { BufferLease } from '../base/buffer-pool.ts'
import { sleep } from '../base/wait.ts'
import {
  assignOffsets,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  isControl,
  isLogAppendTime,
  leaderEpochAt,
  readBatchHeader,
  type BatchHeader,
} from '../records/batch-header.ts'
import type { AppendResult } from './append-result.ts'
import { LogCompaction } from './cleanup/compaction.ts'
import { continuedFrom, findFetchedFault } from './fetched-check.ts'
import type { LogConfig, LogPorts } from './log-config.ts'
import { closedError, LogError } from './log-error.ts'
import { type LogDependencies, type PartitionLogOptions, createLogShared } from './log-options.ts'
import { LogCore, type LogEvents } from './log-core.ts'
import { LogTruncation, NO_SPACE_PAUSE_MS, type TruncationOptions } from './log-truncation.ts'
import { LogExport } from './log-export.ts'
import { LogLookup } from './read/log-lookup.ts'
import { LogReader } from './read/log-reader.ts'
import { recoverLog, type RecoveredLog, type RecoveryTruncation } from './recovery/log-recovery.ts'
import type { SuspectEpoch } from './state/epoch-store.ts'
import { emptySlice, type LogSlice } from './log-slice.ts'
import { createEmptyLog } from './log-creation.ts'
import { claimDirectory } from './partition-metadata.ts'
import { LogScrub } from './scrub/log-scrub.ts'
import type { LogSpace } from './space/log-space.ts'
import type { ProducerBudget } from './state/producer-budget.ts'
import type { ProducerState } from './state/producer-state.ts'
import { type CachedBatch, TailCacheBudget } from './write/tail-cache.ts'
import type { TimestampedOffset } from './read/timestamp-lookup.ts'
import { applyRetention } from './cleanup/segment-deletion.ts'
import { LogTrim } from './cleanup/log-trim.ts'
import type { Segment } from './segment/segment.ts'
import { canDeferSnapshot, checkpointLog, closeLog, isCheckpointed, releaseLog } from './log-checkpoint.ts'
import { removeIncompleteMarker } from './state/incomplete-marker.ts'
import type { TimestampTrust } from './state/timestamp-trust.ts'
import type { AbortedTransactions } from './transactions/aborted-transactions.ts'
import type { RetentionBounds } from './cleanup/cleanup-guard.ts'

export type { AppendResult, LogError, LogSlice, PartitionLogOptions, RecoveryTruncation, TimestampedOffset }

/** The most bytes that a follower replica keeps in its tail cache (the newest batches, in memory) once it has a reader. */
const FOLLOWER_CACHE_BYTES_MAX = 2 ** 20
/** Limits of a log that is opened without `LogShared`. */
const OWN_OPEN_FILES_MAX = 16
const OWN_CACHE_BYTES_MAX = 2 ** 26

/**
 * The number of attempts at a follower's truncation while there is no disk space or file descriptor. Together the attempts take
 * 30 seconds.
 */
const TRUNCATION_ATTEMPTS_MAX = 120

/**
 * The pause before a truncation fails because there is no disk space to preserve the removed records. The
 * follower retries at once, so this pause is its backoff.
 */
const REFUSAL_PAUSE_MS = 2000

/** Batches up to this size are copied into a shared buffer when they are written: see `gather-write.ts`. */
const COPIED_BYTES_MAX = 4096

/** A larger batch is copied if it would keep a buffer of more than this many times its size alive. */
const RETAINED_RATIO_MAX = 16

export class PartitionLog implements LogEvents {
  readonly topic: string
  readonly partition: number
  readonly topicId: string
  /** The truncation that recovery performed when the log was opened, if any. */
  readonly recoveryCut: RecoveryTruncation | null
  /** The interface that the log cleaner uses. */
  readonly compaction: LogCompaction
  /** The interface that the background check for corruption uses. */
  readonly scrub: LogScrub
  /** The interface that tiered storage uses. */
  readonly export: LogExport
  /** @internal */
  readonly trim: LogTrim

  /** Called after `durableEndOffset` has advanced. */
  onDurable: (durableEndOffset: number) => void = () => undefined
  /**
   * Called when the records from `fromOffset` on were rolled back for lack of disk space or file descriptors. They can
   * never reappear. `onDurable` is called first for the earlier records.
   */
  onRolledBack: (fromOffset: number, error: LogError) => void = () => undefined
  /** Called synchronously when a truncation lowers the end offsets, or a full truncation moves the start offset. */
  onCut: () => void = () => undefined
  /** Called once, when the log goes offline. Records that were not durable by then may or may not survive. */
  onFailed: (error: LogError) => void = () => undefined
  /** Called once, synchronously, when a read finds corrupt bytes: see `damage`. */
  onDamaged: () => void = () => undefined

  readonly #core: LogCore
  #isFollowing = false
  #hasReader = false
  #damage: LogError | null = null
  #isIncomplete: boolean
  readonly #truncation: LogTruncation
  readonly #reader: LogReader
  readonly #lookup: LogLookup
  readonly #space: LogSpace | undefined
  readonly #producerBudget: ProducerBudget | undefined

  private constructor(ports: LogDependencies, options: PartitionLogOptions, recovered: RecoveredLog) {
    this.topic = options.topic
    this.partition = options.partition
    this.topicId = options.topicId
    this.recoveryCut = recovered.cut
    this.#isIncomplete = recovered.isIncomplete
    this.#space = options.space
    this.#producerBudget = options.producerBudget
    this.#core = new LogCore(ports, options, recovered, this, (error) => this.#truncation.rollBack(error))
    this.#truncation = new LogTruncation(this.#core)
    const damaged = (error: LogError): void => this.#markDamaged(error)
    this.#reader = new LogReader(this.#core, damaged)
    this.#lookup = new LogLookup(this.#core, damaged)
    this.compaction = new LogCompaction(this.#core, damaged)
    this.export = new LogExport(this.#core)
    this.trim = new LogTrim(this.#core)
    this.scrub = new LogScrub(this.#core, {
      compaction: this.compaction,
      markDamaged: damaged,
      clearDamage: () => (this.#damage = null),
    })
  }

  /**
   * Opens or creates a log, recovering it first if it was not closed cleanly.
   *
   * @throws {LogError} `LOG_CORRUPT` (nothing was changed), `LOG_WRONG_TOPIC`. @throws {FileError}
   */
  static async open(ports: LogPorts, options: PartitionLogOptions): Promise<PartitionLog> {
    const ownBudget = new TailCacheBudget(OWN_CACHE_BYTES_MAX)
    const shared = options.shared ?? createLogShared(ports.files, OWN_OPEN_FILES_MAX, ownBudget)
    const { clock, files, logger } = ports
    const { directory, topicId, partition } = options
    const pool = shared.pool.within(directory)
    const all = { clock, files, logger, ...shared, pool, directory, topicId, partition }
    if (options.syncParent !== undefined)
      return new PartitionLog(all, options, await createEmptyLog(all, options.config, options.syncParent))
    if (options.isTopicIdChecked !== true) await claimDirectory(files, directory, topicId)
    try {
      const recovered = await recoverLog(all, options)
      const log = new PartitionLog(all, options, recovered)
      if (recovered.epochFile === 'stale' && log.suspectEpoch === null) await log.#core.epochs.save()
      return log
    } catch (error) {
      // Close the pooled handles, so that they cannot serve a later log that reuses these paths.
      await pool.close()
      throw error
    }
  }

  /** The first offset on disk that can be read. */
  get logStartOffset(): number {
    return this.#core.offsets.start
  }

  /** Offset that the next record gets. */
  get logEndOffset(): number {
    return this.#core.offsets.end
  }

  /** Records below this offset are as durable as the configuration requires, and may be acknowledged. */
  get durableEndOffset(): number {
    return this.#core.offsets.durableEnd
  }

  /** Records below this offset are synced, and recovery does not check them. Saved in the recovery point checkpoint. */
  get recoveryPoint(): number {
    return this.#core.offsets.recoveryPoint
  }

  /** The bytes that are appended but not yet durable. Above a limit, the broker stops reading from producers. */
  get pendingBytes(): number {
    const { unwrittenBytes, unsyncedBytes } = this.#core.writer
    return this.#core.config.durability === 'disk' ? unwrittenBytes + unsyncedBytes : unwrittenBytes
  }

  /**
   * Set if, at startup, only the log's last batch contradicts the leader epoch checkpoint. The log then uses
   * the batch's epoch. Cleared when the log changes. @internal
   */
  get suspectEpoch(): SuspectEpoch | null {
    return this.#core.epochs.suspect
  }

  get latestEpoch(): number {
    return this.#core.epochs.cache.latestEpoch
  }

  /**
   * The lowest leader epoch that `appendAsLeader` accepts. It exceeds the current epoch after a rollback of batches that a
   * follower may have fetched; the leader must then obtain a new epoch or resign.
   */
  get leaderEpochMin(): number {
    return Math.max(this.#core.epochs.cache.latestEpoch, this.#core.fencedEpoch + 1)
  }

  /** The end offset of the completed writes. Any bytes in the files beyond it belong to a write that is in flight or has failed. */
  get writtenEndOffset(): number {
    return this.#core.writtenEndOffset
  }

  get sizeBytes(): number {
    return this.#core.segments.all.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  }

  get segmentCount(): number {
    return this.#core.segments.all.length
  }

  get producerCount(): number {
    return this.#core.producers.count
  }

  get timestamps(): TimestampTrust {
    return this.#core.timestamps
  }

  get config(): LogConfig {
    return this.#core.config
  }

  /** Absolute path of the log's directory. */
  get directory(): string {
    return this.#core.ports.directory
  }

  /** The error that took the log offline, or null. */
  get failure(): LogError | null {
    return this.#core.state.kind === 'failed' ? this.#core.state.error : null
  }

  /** What had run out at the last rollback: disk space or file descriptors. It is the cause in a message. @internal */
  get shortage(): string {
    return this.#core.shortage
  }

  /**
   * `LOG_CORRUPT` once a read has found corrupt bytes, which are never served (D3). Appends continue, but another replica
   * should lead.
   */
  get damage(): LogError | null {
    return this.#damage
  }

  /**
   * Whether recovery has lost, or may have lost, synced records, leaving a valid prefix of the log. The flag survives restarts
   * until `markComplete`. A torn tail does not set it.
   */
  get isIncomplete(): boolean {
    return this.#isIncomplete
  }

  /**
   * Syncs what was appended before the call, then durably clears `isIncomplete`. Needs no disk space.
   *
   * @throws {LogError} `LOG_FAILED`, `LOG_CLOSED`; `LOG_BUSY` if those records were rolled back or a truncation is unfinished.
   * @throws {FileError} If no descriptor is available.
   */
  async markComplete(): Promise<void> {
    const core = this.#core
    const endOffset = core.offsets.end
    await core.maintain('Cannot update', async () => {
      if (!this.#isIncomplete) return
      core.assertUsable()
      await core.writer.flushTo(Math.min(endOffset, core.offsets.end))
      core.assertUsable()
      if (!core.isOpen() || core.writer.syncedEndOffset < endOffset)
        throw new LogError('LOG_BUSY', `Cannot mark ${this.directory} complete: it is being truncated`)
      await removeIncompleteMarker(core.ports.files, this.directory)
      this.#isIncomplete = false
    })
  }

  /** Whether the last batch was rejected for lack of disk space, and the disk still has no free space beyond its reserve. */
  get isOutOfSpace(): boolean {
    return this.#space?.isExhausted === true
  }

  /** The producer state, for DescribeProducers. */
  producers(): ProducerState {
    return this.#core.producers
  }

  get aborted(): Pick<AbortedTransactions, 'count' | 'generation' | 'overlapping'> {
    return this.#core.aborted
  }

  /**
   * The end of what `read_committed` consumers may read. It is raised to the log start offset, because retention can delete the
   * start of an open transaction.
   */
  lastStableOffset(highWatermark: number): number {
    const stableOffset = this.#core.producers.transactions.stableOffset(highWatermark)
    return Math.min(highWatermark, Math.max(stableOffset, this.logStartOffset))
  }

  /** The batches in the tail cache, oldest first, valid only during this event loop turn. They must equal the stored ones (D9). */
  cachedBatches(): Iterable<CachedBatch> {
    return this.#core.cache.batchesFrom(this.logStartOffset)
  }

  /** Leader epochs with their start offsets, oldest first. */
  epochEntries(): readonly { readonly epoch: number; readonly startOffset: number }[] {
    return this.#core.epochs.cache.entries
  }

  /**
   * Appends one batch that the leader has validated, synchronously.
   *
   * @param batch - The log takes ownership: offsets are assigned in place, and readers share these bytes.
   * @param header - The header of `batch`.
   * @param checksProducer - False for the copy of a batch that another log has accepted.
   */
  appendAsLeader(
    batch: Uint8Array,
    header: BatchHeader,
    leaderEpoch: number,
    checksProducer = true,
  ): AppendResult {
    const rejection = this.#findRejection(leaderEpoch)
    if (rejection !== null) return rejection
    const check = checksProducer ? this.#core.producers.check(header) : null
    if (check?.kind === 'refused') return { kind: 'rejected', error: check.error, message: check.message }
    if (check?.kind === 'duplicate') {
      const { baseOffset, lastOffset, timestampMs } = check
      return { kind: 'duplicate', baseOffset, lastOffset, appendTimeMs: timestampMs }
    }
    const limit = isControl(header.attributes) ? null : this.#findExceededLimit(header, batch.length)
    if (limit !== null) return storageError(limit)
    const baseOffset = this.#core.offsets.end
    const lastOffset = baseOffset + header.lastOffsetDelta
    if (lastOffset >= Number.MAX_SAFE_INTEGER) return storageError('the log has no offsets left')
    assignOffsets(batch, 0, baseOffset, leaderEpoch)
    const isCopied = shouldCopy(batch.length, batch)
    this.#core.append(batch, 0, batch.length, baseOffset, lastOffset, header, leaderEpoch, isCopied)
    const appendTimeMs = isLogAppendTime(header.attributes) ? header.maxTimestamp : -1
    return { kind: 'appended', baseOffset, lastOffset, appendTimeMs }
  }

  /**
   * Call after a rejected append if another replica could lead. If the append was rejected to protect the
   * disk reserve, this ends the leader epoch, subject to a backoff. The controller then prefers another
   * in-sync replica.
   *
   * @returns Whether `leaderEpochMin` has risen.
   */
  yieldForSpace(leaderEpoch: number): boolean {
    if (this.#space?.takeHandover() !== true) return false
    this.#core.fenceEpoch(leaderEpoch)
    return true
  }

  /**
   * Appends batches fetched from the leader, synchronously: all of them or, if it throws, none.
   *
   * @param fetched - Whole, contiguous batches that start at `logEndOffset`. The log takes ownership of the buffer.
   * @throws {LogError} `LOG_BAD_BATCH`, `LOG_BUSY`, `LOG_FAILED`, `LOG_CLOSED`.
   */
  appendAsFollower(fetched: Uint8Array): void {
    this.#core.assertUsable()
    const batches = continuedFrom(fetched, this.#core.offsets.end)
    if (this.#core.state.kind !== 'open')
      throw new LogError('LOG_BUSY', `Cannot append to ${this.directory}: it is being truncated`)
    // Drop an epoch in which this replica led without appending: the leader's batches continue an older one.
    if (firstEpochOf(batches) < this.#core.epochs.cache.latestEpoch)
      this.#core.epochs.truncateFromEnd(this.#core.offsets.end, false)
    const fault = findFetchedFault(batches, this.#core.offsets.end, this.#core.epochs.cache.latestEpoch)
    if (fault !== null)
      throw new LogError(
        'LOG_BAD_BATCH',
        `Cannot append to ${this.directory}: invalid batch from the leader: ${fault}`,
      )
    const isCopied = this.#cachesBatches() && shouldCopy(batches.length, batches)
    for (let at = 0; at < batches.length;) {
      const size = batchSizeAt(batches, at)
      const header = readBatchHeader(batches, at)
      const lastOffset = header.baseOffset + header.lastOffsetDelta
      this.#core.append(
        batches,
        at,
        size,
        header.baseOffset,
        lastOffset,
        header,
        header.leaderEpoch,
        isCopied,
      )
      at += size
    }
  }

  /**
   * Reads whole batches, from the one that contains `startOffset` to the last one that ends below `endOffset`.
   *
   * @param endOffset - The high watermark for consumers, any offset for followers; clamped to the log end offset.
   * @param atLeastOneBatch - Return the first batch even if it is larger than `bytesMax`.
   * @returns Synchronously if the tail cache has the batches. Empty if there is none below `endOffset`.
   * @throws {LogError} `LOG_OFFSET_OUT_OF_RANGE`, `LOG_CORRUPT`, `LOG_CLOSED`. @throws {FileError}
   */
  read(
    startOffset: number,
    endOffset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice | Promise<LogSlice> {
    if (this.#core.state.kind === 'closed') throw closedError(this.directory)
    const readableEnd =
      this.#core.state.kind === 'failed' ? this.#core.offsets.durableEnd : this.#core.offsets.end
    if (startOffset < this.#core.offsets.start || startOffset > this.#core.offsets.end) {
      throw new LogError(
        'LOG_OFFSET_OUT_OF_RANGE',
        `Cannot read offset ${startOffset}: the offset range is ${this.#core.offsets.start} to ${this.#core.offsets.end}`,
      )
    }
    if (!this.#cachesBatches()) {
      this.#hasReader = true
      this.#resizeCache()
    }
    const limit = Math.min(endOffset, readableEnd)
    if (startOffset >= limit) return emptySlice(startOffset)
    if (startOffset < this.#core.cache.startOffset) {
      return this.#reader.read(startOffset, limit, bytesMax, atLeastOneBatch, lease)
    }
    const slice = this.#core.cache.read(startOffset, limit, bytesMax, atLeastOneBatch, lease)
    this.#core.offsets.expose(slice.endOffset)
    return slice
  }

  /**
   * The first record at or after a time.
   *
   * @param endOffset - Only records below it count: the high watermark.
   * @returns Null if there is none.
   */
  offsetForTimestamp(timestampMs: number, endOffset: number): Promise<TimestampedOffset | null> {
    return this.#lookup.offsetForTimestamp(timestampMs, endOffset)
  }

  /** The first record that has the largest timestamp (KIP-734), or null in an empty log. */
  offsetOfMaxTimestamp(endOffset = Infinity): Promise<TimestampedOffset | null> {
    return this.#lookup.offsetOfMaxTimestamp(endOffset)
  }

  /**
   * Records that leader epoch `epoch` starts at `startOffset`. The entry is durable before the epoch's first batch is
   * written.
   */
  startEpoch(epoch: number, startOffset: number): void {
    this.#core.startEpoch(epoch, startOffset)
  }

  /** The end of the largest epoch at or below `epoch` (KIP-279); null when `epoch` is newer than all known here. */
  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | null {
    return this.#core.epochs.cache.endOffsetForEpoch(epoch, this.#core.offsets.end)
  }

  /**
   * Truncates the log, its producer state and its epochs to `offset`, or to the start of the batch that contains it. The
   * truncation is durable when this resolves. On a full disk it retries for half a minute.
   *
   * @throws {LogError} `LOG_FAILED`, `LOG_CLOSED`; with `preserve`, `LOG_NO_SPACE`.
   */
  truncateTo(offset: number, { preserve = false }: TruncationOptions = {}): Promise<void> {
    return this.#truncateWithRetries((attempt, isLast) =>
      this.#truncation.truncate(offset, attempt, isLast, preserve),
    )
  }

  /**
   * Like `truncateTo`, but removes all records and continues at `offset`. For a follower whose log ends below the leader's
   * log start offset. Leader epochs are kept.
   */
  truncateFullyAndStartAt(
    offset: number,
    { preserve = false, snapshot }: TruncationOptions = {},
  ): Promise<void> {
    return this.#truncateWithRetries((attempt, isLast) =>
      this.#truncation.restart(offset, isLast, preserve && attempt === 1, snapshot),
    )
  }

  async #truncateWithRetries(
    truncate: (attempt: number, isLast: boolean) => Promise<boolean>,
  ): Promise<void> {
    const { clock } = this.#core.ports
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === TRUNCATION_ATTEMPTS_MAX
      try {
        if (await this.#core.maintenance.run(() => truncate(attempt, isLast))) return
      } catch (error) {
        if (error instanceof LogError && error.code === 'LOG_NO_SPACE') await sleep(clock, REFUSAL_PAUSE_MS)
        throw error
      }
      await sleep(clock, NO_SPACE_PAUSE_MS)
    }
  }

  /**
   * Advances the log start offset. Records below it become unreadable at once, and durably when this resolves. A segment is
   * deleted once all its records are below it, also the active one.
   *
   * @param offset - At most the high watermark.
   */
  async deleteRecordsBefore(offset: number): Promise<void> {
    await this.trim.deleteBefore(offset)
  }

  /**
   * Records the leader's log start offset. Call it before `appendAsFollower`, so that new batches do not go
   * into a segment whose records the leader has all deleted. @internal
   */
  expectLogStart(leaderStartOffset: number): void {
    this.#core.leaderStartOffset = leaderStartOffset
  }

  /** The oldest segment. `openedMs` and `maxTimestampMs` are reliable only while it is also the active segment. @internal */
  get firstSegment(): Readonly<Pick<Segment, 'sizeBytes' | 'openedMs' | 'maxTimestampMs'>> {
    return this.#core.segments.first
  }

  /**
   * Deletes the segments that exceed the retention time or size, never past `highWatermark`.
   *
   * @param nowMs - Wall clock, as trusted by the caller (S8). @returns Segments deleted.
   */
  async applyRetention(
    nowMs: number,
    highWatermark: number,
    clusterBounds?: RetentionBounds,
  ): Promise<number> {
    return applyRetention(this.#core, nowMs, highWatermark, clusterBounds)
  }

  /** Expires producers that have not appended for `producerIdExpirationMs`. @returns Their number. */
  expireProducers(): number {
    return this.#core.producers.expire(
      this.#core.ports.clock.monotonicMs(),
      this.#core.config.producerIdExpirationMs,
    )
  }

  /** Whether this replica is a follower. Followers have few readers, which the page cache can serve, so they cache little. */
  set isFollowing(isFollowing: boolean) {
    if (isFollowing && !this.#isFollowing) this.#hasReader = false
    this.#isFollowing = isFollowing
    this.#resizeCache()
  }

  /** Whether the log was read since this replica last became a follower. @internal */
  get hasReader(): boolean {
    return this.#hasReader
  }

  #markDamaged(error: LogError): void {
    if (this.#damage !== null || this.#core.state.kind === 'closed') return
    this.#damage = error
    this.onDamaged()
  }

  /**
   * Whether batches stay in the tail cache. A follower caches only once it has a reader. Most followers have no reader, so
   * copying and holding every batch would be wasted.
   */
  #cachesBatches(): boolean {
    return !this.#isFollowing || this.#hasReader
  }

  #resizeCache(): void {
    const tailCacheBytes = this.#cachesBatches() ? this.#core.config.tailCacheBytes : 0
    this.#core.cache.bytesMax = this.#isFollowing
      ? Math.min(tailCacheBytes, FOLLOWER_CACHE_BYTES_MAX)
      : tailCacheBytes
  }

  /** Asks the tail cache to keep the batches from `offset` on, even beyond this log's share of the cache. Infinity cancels the request. */
  keepCachedFrom(offset: number): void {
    this.#core.cache.keptFromOffset = offset
  }

  /** Applies a new configuration. `durability` must not change to or from `memory`: the files stay on their file system. */
  updateConfig(config: LogConfig): void {
    this.#core.reconfigure(config)
    this.#resizeCache()
  }

  /** Whether the log is in a burst of writes, during which periodic checkpoints are deferred (`flush-policy.ts`). */
  get isInBurst(): boolean {
    return this.#core.writer.isInBurst
  }

  /**
   * Syncs all earlier appends, saves a producer snapshot and advances `recoveryPoint`. Does nothing during a truncation, or
   * without disk space or file descriptors.
   *
   * @throws {LogError} `LOG_FAILED`.
   */
  async checkpoint(): Promise<void> {
    await this.#core.maintain('Cannot save the producer state of', () => checkpointLog(this.#core))
  }

  /** As `checkpoint`, without the snapshot if `canDeferSnapshot`. @internal */
  async advanceRecoveryPoint(): Promise<void> {
    await this.#core.maintain('Cannot advance the recovery point of', () => checkpointLog(this.#core, true))
  }

  /**
   * Whether a checkpoint may skip the producer snapshot, because recovery could rebuild the state from an older snapshot with one
   * small read. @internal
   */
  get canDeferSnapshot(): boolean {
    return canDeferSnapshot(this.#core)
  }

  /** Whether `checkpoint` has nothing to do. @internal */
  get isCheckpointed(): boolean {
    return isCheckpointed(this.#core)
  }

  /** Takes the log offline because its data directory has failed (D4). Durable records remain readable. */
  fail(error: LogError): void {
    this.#core.markFailed(error)
  }

  /** Writes and syncs everything, and closes all files. @throws {LogError} `LOG_FAILED`. */
  async close(): Promise<void> {
    await this.compaction.abort()
    await this.#core.maintain('Cannot close', () => closeLog(this.#core))
  }

  /** Closes without saving anything, for a log that is to be deleted. */
  async abandon(): Promise<void> {
    this.#core.suspendAppends()
    this.#core.writer.stop()
    await this.compaction.abort()
    await this.#core.maintenance.run(() => releaseLog(this.#core))
  }

  /** Describes the disk space or producer limit that the batch would exceed, or returns null if the batch fits. */
  #findExceededLimit({ producerId, baseSequence }: BatchHeader, size: number): string | null {
    if (this.#space?.admits(size) === false) return 'the disk is full'
    const { producers } = this.#core
    if (producerId < 0 || baseSequence < 0 || producers.find(producerId) !== undefined) return null
    const isAdmitted = this.#producerBudget?.admit(producers, this.directory) ?? true
    return isAdmitted ? null : 'too many idempotent producers have written recently'
  }

  #findRejection(leaderEpoch: number): AppendResult | null {
    if (
      this.#core.state.kind === 'open' &&
      leaderEpoch >= this.#core.epochs.cache.latestEpoch &&
      leaderEpoch > this.#core.fencedEpoch
    ) {
      return this.#core.isInBackoff() ? storageError(this.shortage) : null
    }
    if (this.#core.state.kind === 'failed') return storageError(this.#core.state.error.message)
    if (this.#core.state.kind !== 'open')
      return storageError(`the log is ${this.#core.state.kind === 'closed' ? 'closed' : 'being truncated'}`)
    const message = `Cannot append in leader epoch ${leaderEpoch}: expected ${this.leaderEpochMin} or more`
    return { kind: 'rejected', error: 'NOT_LEADER_OR_FOLLOWER', message }
  }
}

/** Whether a batch is small, or would keep a much larger buffer alive: see `tail-cache.ts`. */
function shouldCopy(size: number, bytes: Uint8Array): boolean {
  return size <= COPIED_BYTES_MAX || size * RETAINED_RATIO_MAX < bytes.buffer.byteLength
}

function firstEpochOf(batches: Uint8Array): number {
  return batches.length < BATCH_HEADER_BYTES ? Infinity : leaderEpochAt(batches, 0)
}

function storageError(reason: string): AppendResult {
  return { kind: 'rejected', error: 'KAFKA_STORAGE_ERROR', message: `Cannot append a batch: ${reason}` }
}
