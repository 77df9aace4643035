/**
 * One compaction pass over one log. It has two phases, and pauses after each read:
 *
 *   map      put the latest offset of each dirty key into an `OffsetMap`, until the map is full or the dirty range ends;
 *            add the expired tombstones of the clean range
 *   rewrite  rewrite all segments up to that offset, oldest first, and swap in each group of adjacent segments
 *
 * If the map fills up, each further pass would rewrite the clean range again, at quadratic cost. The pass therefore maps
 * all keys through a scratch file instead (`spilled-keys.ts`). Only if the disk lacks space for that does it stop where
 * the map was full.
 *
 * Removed (docs/development/faults.md ST-17, T6):
 * - A record whose key has a higher offset in the map. The map holds only committed data: nothing from an aborted
 *   transaction, from an unreadable batch, or at or above the plan's end offset.
 * - A tombstone past its delete horizon, if it is the latest record of its key in the map of this pass. Every older
 *   record of the key is then removed in the same group or in an earlier one, whose swap is durable. No earlier pass is
 *   trusted, so a wrong cleaner checkpoint costs disk space but never resurrects a deleted key. The tombstone's batch is flagged,
 *   so that a follower that never fetched the tombstone can detect the removal (`missed-tombstones.ts`).
 * - The records of aborted transactions.
 * - A transaction marker, `delete.retention.ms` after the last batch of its transaction is removed: see `#cleanMarker`.
 *
 * Retained:
 * - Other control batches, and records without a key, which nothing can supersede.
 * - An unreadable batch and all later tombstones, because it may hold older records of their keys.
 * - The headers of an active producer's last batches, so that the compacted log replays to the same producer state
 *   (P2).
 *
 * The pass that first retains a tombstone sets its delete horizon (KIP-534).
 */
import {
  attributesAt,
  baseOffsetAt,
  baseTimestampAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  hasDeleteHorizon,
  isControl,
  lastOffsetAt,
  leaderEpochAt,
  readBatchHeader,
  recordCountAt,
} from '../../records/batch-header.ts'
import { emptiedBatch, filterBatch, isFiller, replacesMarker } from '../../records/batch-filter.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import type { CodecName } from '../../records/compression/codec.ts'
import { RecordError } from '../../records/record-error.ts'
import { RecordSpans } from '../../records/record-span.ts'
import type { SipKey } from '../../bytes/siphash.ts'
import type { File } from '../../env/index.ts'
import { isDeviceFailure, isResourceExhausted } from '../fs/atomic-file.ts'
import { CLEANED_SUFFIX, OFFSET_INDEX_SUFFIX, offsetFileName } from '../fs/file-names.ts'
import { CleanedSegmentWriter } from './cleaned-segment.ts'
import { type CompactionPlan, groupSegments } from './compaction-plan.ts'
import { type LogConfig, RELATIVE_OFFSET_MAX, SEGMENT_BYTES_MAX } from '../log-config.ts'
import type { LogCore } from '../log-core.ts'
import { corruptAt } from '../log-error.ts'
import { OffsetMap } from './offset-map.ts'
import { SpillFile } from './spill-stack.ts'
import { SPILL_BYTES_PER_RECORD, SpilledKeys } from './spilled-keys.ts'
import type { ProducerState } from '../state/producer-state.ts'
import type { Segment } from '../segment/segment.ts'
import { replaceSegments } from './segment-swap.ts'
import { isMarker } from '../../records/control-batch.ts'
import { CleanedTransactions } from './cleaned-transactions.ts'
import { NO_EPOCH } from '../state/leader-epoch-cache.ts'
import { UNRESTRICTED } from './cleanup-guard.ts'

/** The name of the scratch file. It ends in `.cleaned` because startup removes all such files, as do Kafka and older releases. */
const SPILL_NAME = offsetFileName(0, OFFSET_INDEX_SUFFIX) + CLEANED_SUFFIX
/** The share of the free disk space that the scratch file may take. */
const SPILL_SPACE_SHARE = 0.5
/** Buffered blocks are flushed to the scratch file at this size, because a compressed batch can yield more key bytes than were read. */
const SPILL_PENDING_BYTES_MAX = 2 ** 20

/**
 * If `delete.retention.ms` exceeds this value (100 years), no delete horizon is set, so tombstones stay until the setting is
 * lowered. Record timestamps are stored as deltas to the horizon, and Go clients hold a delta in a type that ends at 292 years.
 */
const DELETE_RETENTION_MS_MAX = 100 * 365 * 86_400_000

/** The resources that the cleaner provides to a pass. */
export interface CompactionContext {
  readonly codecs: CodecSet
  /** The memory limit of the offset map. */
  readonly mapBytesMax: number
  /** The key of the offset map's hash function, chosen at random for each pass. */
  readonly hashKey: SipKey
  /** Yields to the event loop and applies the I/O throttle. @param bytes - Read since the previous call. */
  readonly pause: (bytes: number) => Promise<void>
}

export interface CompactionResult {
  /** Records below this offset are compacted. Lower than the plan's end offset if not all keys fit into the map. */
  readonly cleanedEndOffset: number
  readonly bytesBefore: number
  readonly bytesAfter: number
  /** The number of unreadable batches, which are retained. */
  readonly opaqueCount: number
}

/** The log was truncated or closed, or the cleaner is stopping. The pass changes nothing more. */
export class CompactionAborted extends Error {
  override readonly name = 'CompactionAborted'
}

interface CleanCounts {
  readonly recordCount: number
  /** The records in batches whose delete horizon has passed. */
  readonly expiredCount: number
}

export class CompactionPass {
  readonly #core: LogCore
  readonly #plan: CompactionPlan
  readonly #context: CompactionContext
  readonly #nowMs: number
  readonly #isAborted: () => boolean
  readonly #transactions: CleanedTransactions
  #map: OffsetMap
  /** The offset map holds every dirty key below this offset. */
  #mapEndOffset: number
  /** The keys in the scratch file, used instead of the offset map if the map was too small. */
  #spilled: SpilledKeys | null = null
  #spillFile: File | null = null
  #producers: ProducerState | null = null
  #unreadableCount = 0
  /** Whether an expired tombstone was removed from the batch that is being cleaned. */
  #hasRemovedTombstone = false

  /** @param nowMs - From the `RetentionClock`. @param isAborted - Polled after each step. */
  constructor(
    core: LogCore,
    plan: CompactionPlan,
    context: CompactionContext,
    nowMs: number,
    isAborted: () => boolean,
  ) {
    this.#core = core
    this.#plan = plan
    this.#context = context
    this.#nowMs = nowMs
    this.#isAborted = isAborted
    this.#transactions = new CleanedTransactions(core.aborted.overlapping(0, plan.endOffset))
    this.#map = new OffsetMap(context.mapBytesMax, 0, context.hashKey)
    this.#mapEndOffset = plan.endOffset
  }

  /**
   * Runs the pass. After any error the log is still valid, and may be partly compacted.
   *
   * @throws {CompactionAborted} @throws {LogError} `LOG_CORRUPT`, `LOG_NOT_CLEANABLE`, `LOG_FAILED`.
   * @throws {FileError} If the disk is full or a read fails.
   */
  async run(): Promise<CompactionResult> {
    try {
      const counts = await this.#countCleanRecords()
      await this.#buildOffsetMap(counts.expiredCount)
      if (this.#mapEndOffset < this.#plan.endOffset) await this.#trySpill(counts)
      return await this.#rewriteSegments()
    } finally {
      // Best effort: the next spill or the next startup removes a leftover file.
      await this.#discardSpill().catch(() => undefined)
    }
  }

  async #rewriteSegments(): Promise<CompactionResult> {
    this.#producers = await this.#core.replayProducers(this.#mapEndOffset)
    this.#throwIfAborted()
    const { config } = this.#core
    const segments = this.#plan.segments.filter(({ baseOffset }) => baseOffset < this.#mapEndOffset)
    const endOffset = this.#plan.segments[segments.length]?.baseOffset ?? this.#plan.endOffset
    const limits = {
      bytesMax: Math.min(config.segmentBytes, SEGMENT_BYTES_MAX),
      offsetsMax: RELATIVE_OFFSET_MAX,
      indexBytesMax: config.indexBytesMax,
      periodMs: expiryPeriodMs(config),
    }
    if (limits.periodMs < Infinity) for (const segment of segments) await segment.load()
    let bytesBefore = 0
    let bytesAfter = 0
    for (const group of groupSegments(segments, endOffset, limits)) {
      const bytes = group.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
      bytesBefore += bytes
      bytesAfter += await this.#rewrite(group, bytes)
    }
    this.#core.offsets.cleanedTo(this.#mapEndOffset)
    return {
      cleanedEndOffset: this.#mapEndOffset,
      bytesBefore,
      bytesAfter,
      opaqueCount: this.#unreadableCount,
    }
  }

  /** The segments that start below the first dirty offset. */
  get #cleanSegments(): readonly Segment[] {
    return this.#plan.segments.filter(({ baseOffset }) => baseOffset < this.#plan.firstDirtyOffset)
  }

  async #countCleanRecords(): Promise<CleanCounts> {
    let recordCount = 0
    let expiredCount = 0
    for (const segment of this.#cleanSegments) {
      await segment.walk(0, (bytes, at) => {
        recordCount += recordCountAt(bytes, at)
        if (this.#isExpired(bytes, at)) expiredCount += recordCountAt(bytes, at)
        return true
      })
      await this.#step(0)
    }
    return { recordCount, expiredCount }
  }

  async #buildOffsetMap(expiredCount: number): Promise<void> {
    const { segments, firstDirtyOffset, endOffset } = this.#plan
    const { mapBytesMax, hashKey } = this.#context
    this.#mapEndOffset = endOffset
    this.#map = new OffsetMap(mapBytesMax, endOffset - firstDirtyOffset + expiredCount, hashKey)
    for (const [index, segment] of segments.entries()) {
      const end = segments[index + 1]?.baseOffset ?? endOffset
      if (end <= firstDirtyOffset) continue
      await this.#walk(segment, (batch) => this.#mapDirtyBatch(batch))
      if (this.#mapEndOffset < endOffset) break
    }
    // Also map the expired tombstones of the already compacted segments, unless there are none or the offset map is full.
    if (expiredCount === 0 || this.#mapEndOffset < endOffset) return
    for (const segment of this.#cleanSegments) {
      await this.#walk(segment, (batch) => {
        if (lastOffsetAt(batch, 0) < firstDirtyOffset && this.#isExpired(batch, 0))
          this.#mapExpiredTombstones(batch)
        return true
      })
    }
  }

  /** @returns False if the map is full. `#mapEndOffset` is then the first unmapped offset. */
  #mapDirtyBatch(batch: Uint8Array): boolean {
    if (lastOffsetAt(batch, 0) < this.#plan.firstDirtyOffset || !this.#isCommittedData(batch)) return true
    for (const { key, offset } of this.#keysOf(batch)) {
      if (offset < this.#plan.firstDirtyOffset || this.#map.put(key, offset)) continue
      this.#mapEndOffset = offset
      return false
    }
    return true
  }

  /** Adds the batch's tombstones to the offset map. Tombstones that do not fit stay in the log until the next pass. */
  #mapExpiredTombstones(batch: Uint8Array): void {
    if (!this.#isCommittedData(batch)) return
    for (const { key, offset, isTombstone } of this.#keysOf(batch))
      if (isTombstone) this.#map.put(key, offset)
  }

  /** Maps all keys through a scratch file. If the disk lacks space for the file, the pass uses only the keys that fit into the offset map. */
  async #trySpill({ recordCount, expiredCount }: CleanCounts): Promise<void> {
    const { files, directory, logger } = this.#core.ports
    const { firstDirtyOffset, endOffset } = this.#plan
    const { usableBytes } = await files.space(directory)
    const spillBytes = (recordCount + endOffset - firstDirtyOffset) * SPILL_BYTES_PER_RECORD
    if (spillBytes <= usableBytes * SPILL_SPACE_SHARE) {
      try {
        this.#spilled = await this.#spill(expiredCount)
        return
      } catch (error) {
        if (!isResourceExhausted(error)) throw error
        await this.#discardSpill()
        await this.#buildOffsetMap(expiredCount)
      }
    }
    logger.warn(
      'Cannot compact a log in one pass: its keys fit neither into memory nor onto the disk; free disk space or raise log.cleaner.dedupe.buffer.size',
      { event: 'log.compaction_spill_skipped', directory, usableBytes },
    )
  }

  /** Writes the keys to the scratch file and advances `#mapEndOffset`, normally to the plan's end offset. */
  async #spill(expiredCount: number): Promise<SpilledKeys> {
    const { files, directory } = this.#core.ports
    const { segments, firstDirtyOffset, endOffset } = this.#plan
    const path = `${directory}/${SPILL_NAME}`
    this.#spillFile = await this.#guardWrite(async () => {
      await files.remove(path)
      return files.open(path, 'create')
    })
    const file = new SpillFile(this.#spillFile, path)
    const flush = (): Promise<void> => this.#guardWrite(() => file.flush())
    // Bound the number of keys: the map filled up at this offset, and each later record adds at most one key.
    const fullOffset = this.#mapEndOffset
    let keyCount = this.#map.capacity
    const keyCountMax = keyCount + endOffset - fullOffset + expiredCount
    const spilled = new SpilledKeys(file, this.#map, keyCountMax, this.#context.hashKey)
    this.#mapEndOffset = endOffset
    const add = async (batch: Uint8Array): Promise<boolean> => {
      if (!this.#isCommittedData(batch)) return true
      const isExpired = this.#isExpired(batch, 0)
      for (const { key, offset, isTombstone } of this.#keysOf(batch)) {
        if (offset >= fullOffset && ++keyCount > spilled.capacity) {
          this.#mapEndOffset = offset
          return false
        }
        spilled.add(key, offset, isTombstone && isExpired)
      }
      if (file.pendingBytes >= SPILL_PENDING_BYTES_MAX) await flush()
      return true
    }
    for (const segment of segments)
      if (segment.baseOffset < this.#mapEndOffset) await this.#walk(segment, add)
    await spilled.resolve(firstDirtyOffset, async (bytes) => {
      await flush()
      await this.#step(bytes)
    })
    return spilled
  }

  async #discardSpill(): Promise<void> {
    const file = this.#spillFile
    if (file === null) return
    this.#spillFile = null
    const { files, directory } = this.#core.ports
    await file.close()
    if (this.#core.state.kind !== 'failed')
      await this.#guardWrite(() => files.remove(`${directory}/${SPILL_NAME}`))
  }

  /** The keys of a batch; none if any of its records is unreadable. */
  #keysOf(
    batch: Uint8Array,
  ): { readonly key: Uint8Array; readonly offset: number; readonly isTombstone: boolean }[] {
    const found = []
    try {
      const spans = new RecordSpans(batch, this.#context.codecs)
      while (spans.next()) {
        const { key, offset, isTombstone } = spans
        if (key !== null) found.push({ key, offset, isTombstone })
      }
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      return []
    }
    return found
  }

  #isCommittedData(batch: Uint8Array): boolean {
    return !isControl(attributesAt(batch, 0)) && !this.#transactions.isAborted(batch)
  }

  /** The delete horizon that this pass sets, or null for none. */
  #horizonMs(): number | null {
    const { horizonMsMin } = this.#plan.clusterBounds ?? UNRESTRICTED
    const deleteRetentionMs = Math.max(
      this.#core.config.deleteRetentionMs,
      Math.floor(horizonMsMin - this.#nowMs),
    )
    return deleteRetentionMs <= DELETE_RETENTION_MS_MAX ? Math.floor(this.#nowMs) + deleteRetentionMs : null
  }

  #isExpired(bytes: Uint8Array, at: number): boolean {
    if (baseTimestampAt(bytes, at) > (this.#plan.clusterBounds ?? UNRESTRICTED).confirmedNowMs) return false
    return hasDeleteHorizon(attributesAt(bytes, at)) && baseTimestampAt(bytes, at) <= this.#nowMs
  }

  /** Rewrites a group of segments as one compacted segment. @returns The size of that segment. */
  async #rewrite(group: readonly Segment[], bytesBefore: number): Promise<number> {
    const { ports, config } = this.#core
    const { files } = ports
    const writer = await this.#guardWrite(() =>
      CleanedSegmentWriter.open(ports, group[0]!.baseOffset, config, ports.clock.monotonicMs()),
    )
    try {
      for (const segment of group) {
        await this.#walk(
          segment,
          async (batch) => {
            await this.#spilled?.load(baseOffsetAt(batch, 0), lastOffsetAt(batch, 0))
            this.#cleanBatch(batch, writer)
            return true
          },
          () => this.#guardWrite(() => writer.flush()),
        )
      }
      if (!writer.hasChanged && group.length === 1) {
        await this.#guardWrite(() => writer.discard(files))
        return bytesBefore
      }
      const cleaned = await this.#guardWrite(() => writer.finish())
      await this.#core.maintain('Cannot compact', async () => {
        this.#throwIfAborted()
        if (!group.every((segment) => this.#core.segments.all.includes(segment)))
          throw new CompactionAborted()
        await replaceSegments(this.#core, group, cleaned, writer.emptyTransactions)
      })
      return cleaned.sizeBytes
    } catch (error) {
      // Best effort: the next pass or the next startup removes a leftover file.
      await writer.discard(files, this.#core.state.kind === 'failed').catch(() => undefined)
      throw error
    }
  }

  #cleanBatch(batch: Uint8Array, writer: CleanedSegmentWriter): void {
    const header = readBatchHeader(batch)
    this.#hasRemovedTombstone = false
    if (isMarker(header.attributes)) this.#cleanMarker(batch, writer)
    else if (isControl(header.attributes)) writer.add(batch)
    else if (isFiller(header)) writer.drop(batch, replacesMarker(header))
    else if (header.recordCount === 0) this.#keepHeader(batch, writer)
    else {
      const filtered = this.#filter(batch)
      if (filtered.kind !== 'empty') this.#transactions.keep(batch)
      if (filtered.kind === 'whole') writer.add(batch)
      else if (filtered.kind === 'empty') this.#keepHeader(batch, writer)
      else {
        writer.hasChanged = true
        writer.add(filtered.batch)
      }
    }
  }

  /**
   * Retains or removes a transaction marker. An expired marker is still retained in two cases: it carries the current epoch of an
   * active producer, or another transaction is open at its offset. In the second case a follower could not detect that the marker
   * was removed (rule P3, `missed-markers.ts`).
   */
  #cleanMarker(batch: Uint8Array, writer: CleanedSegmentWriter): void {
    const { producerId, baseOffset } = readBatchHeader(batch)
    const hasBatches = this.#transactions.end(producerId)
    if (hasBatches || baseOffset >= this.#mapEndOffset) {
      writer.add(batch)
      return
    }
    if (this.#transactions.isAborted(batch)) writer.emptyTransactions.add(baseOffset)
    const isAlive = this.#core.producers.find(producerId) !== undefined
    const carriesEpoch = isAlive && this.#producers!.find(producerId)?.lastOffset === baseOffset
    if (this.#isExpired(batch, 0) && !carriesEpoch && !this.#transactions.hasOpen) {
      writer.hasChanged = true
      writer.drop(batch, true)
      return
    }
    const stamped = filterBatch(batch, this.#context.codecs, () => true, this.#horizonMs())
    if (stamped.kind === 'rewritten') writer.hasChanged = true
    writer.add(stamped.kind === 'rewritten' ? stamped.batch : batch)
  }

  #filter(batch: Uint8Array): ReturnType<typeof filterBatch> {
    const isCommitted = this.#isCommittedData(batch)
    const isExpired = this.#isExpired(batch, 0) && this.#plan.keepsTombstones !== true
    const isAwaited = lastOffsetAt(batch, 0) >= (this.#plan.tombstoneEndOffset ?? Infinity)
    const mayDropTombstones = isCommitted && this.#unreadableCount === 0 && isExpired && !isAwaited
    const isMapped = lastOffsetAt(batch, 0) < this.#mapEndOffset
    if (!isCommitted) return { kind: isMapped ? 'empty' : 'whole' }
    const horizonMs = isMapped ? this.#horizonMs() : null
    try {
      return filterBatch(
        batch,
        this.#context.codecs,
        ({ key, offset, isTombstone }) => {
          if (key === null || offset >= this.#mapEndOffset) return true
          const verdict = this.#spilled?.verdict(offset) ?? this.#map.verdict(key, offset)
          const isRemovedTombstone = isTombstone && mayDropTombstones && verdict === 'latest'
          this.#hasRemovedTombstone ||= isRemovedTombstone
          return verdict !== 'superseded' && !isRemovedTombstone
        },
        horizonMs,
        () => this.#hasRemovedTombstone,
      )
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      this.#unreadableCount++
      return { kind: 'whole' }
    }
  }

  /** Retains the header of an emptied batch if an active producer's state depends on it. */
  #keepHeader(batch: Uint8Array, writer: CleanedSegmentWriter): void {
    const header = readBatchHeader(batch)
    const lastOffset = lastOffsetAt(batch, 0)
    const entry = this.#producers!.find(header.producerId)
    const isAlive = this.#core.producers.find(header.producerId) !== undefined
    if (entry === undefined || !isAlive || !entry.remembers(lastOffset)) {
      writer.hasChanged = true
      writer.drop(batch, false, this.#hasRemovedTombstone)
    } else {
      this.#transactions.keep(batch)
      if (header.recordCount > 0) writer.hasChanged = true
      writer.add(header.recordCount > 0 ? emptiedBatch(header, this.#hasRemovedTombstone) : batch)
    }
  }

  /** Visits each batch of a segment until `visit` returns false. `visit` may keep the batch's buffer. `flush` runs after each step. */
  async #walk(
    segment: Segment,
    visit: (batch: Uint8Array) => boolean | Promise<boolean>,
    flush: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    const { codecs } = this.#context
    const endPosition = segment.writtenBytes
    let position = 0
    let nextOffset = segment.baseOffset
    let continues = true
    while (position < endPosition && continues) {
      const startPosition = position
      const batches: Uint8Array[] = []
      const scan = await segment.scan(startPosition, true, (bytes, at, where) => {
        const fault = this.#findChainFault(bytes, at, nextOffset)
        if (fault !== null) throw corruptAt(segment.path, where, fault)
        nextOffset = lastOffsetAt(bytes, at) + 1
        const end = at + batchSizeAt(bytes, at)
        batches.push(bytes.slice(at, end))
        position += end - at
        // Stop this round of reading at the last whole batch in the buffer, so that no bytes are read and then discarded.
        return end + BATCH_HEADER_BYTES <= bytes.length && end + batchSizeAt(bytes, end) <= bytes.length
      })
      this.#throwIfAborted()
      if (scan.fault !== null) throw corruptAt(segment.path, scan.position, scan.fault)
      for (const batch of batches) {
        const missing = findMissing(codecs, batch, 0)
        if (missing !== null) await codecs.load(missing)
        continues = await visit(batch)
        if (!continues) break
      }
      await flush()
      await this.#step(position - startPosition)
    }
  }

  /**
   * Checks a batch's base offset and leader epoch, which the CRC does not cover. A corrupt offset would supersede newer records,
   * or end up in a filler (the empty batch that replaces removed ones), where it would have a valid CRC.
   */
  #findChainFault(bytes: Uint8Array, at: number, expectedOffset: number): string | null {
    const baseOffset = baseOffsetAt(bytes, at)
    if (baseOffset !== expectedOffset) return `Base offset is ${baseOffset}: expected ${expectedOffset}`
    const epoch = leaderEpochAt(bytes, at)
    const saved =
      baseOffset < this.#core.offsets.start ? NO_EPOCH : this.#core.epochs.cache.epochAt(baseOffset)
    return saved === NO_EPOCH || saved === epoch ? null : `Leader epoch is ${epoch}: expected ${saved}`
  }

  async #step(bytes: number): Promise<void> {
    await this.#context.pause(bytes)
    this.#throwIfAborted()
  }

  #throwIfAborted(): void {
    const wasTruncated = this.#core.segments.truncationCount !== this.#plan.cutCount
    if (wasTruncated || this.#isAborted() || this.#core.state.kind !== 'open') throw new CompactionAborted()
  }

  /** Runs a write, and fails the log on a device error: the device's state is then unknown, whichever file was written (D4). */
  async #guardWrite<T>(task: () => Promise<T>): Promise<T> {
    try {
      return await task()
    } catch (error) {
      throw isDeviceFailure(error) ? this.#core.fail('Cannot compact', error) : error
    }
  }
}

/**
 * The length of a merge period: segments are merged only if their largest timestamps fall into the same period, so that merging
 * barely delays their expiry. Infinity if time-based retention is off.
 */
function expiryPeriodMs({ deletesOldSegments, retentionMs, segmentMs }: LogConfig): number {
  return deletesOldSegments && retentionMs >= 0 ? Math.max(1, Math.min(segmentMs, retentionMs)) : Infinity
}

function findMissing(codecs: CodecSet, bytes: Uint8Array, at: number): CodecName | null {
  try {
    return codecs.findMissing(attributesAt(bytes, at))
  } catch (error) {
    if (error instanceof RecordError) return null // The batch has an unknown compression codec. The error is reported later, when the batch is decoded.
    throw error
  }
}
