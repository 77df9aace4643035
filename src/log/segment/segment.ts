/**
 * One segment: a `.log` file of record batches and its two indexes.
 *
 * Invariants:
 * - `writtenBytes <= sizeBytes`: `sizeBytes` grows on append, `writtenBytes` when the write completes.
 * - Only the last segment of a log grows. Batches are contiguous; the first starts at or above `baseOffset`.
 * - An index entry is used only after it was checked against the batch that it points to (docs/development/faults.md D5,
 *   ST-4).
 *
 * `addBatch` is synchronous and does no I/O. `LogWriter` writes the bytes; reads use separate handles from the pool.
 */
import type { Clock, File, FileSystem } from '../../env/index.ts'
import { BATCH_HEADER_BYTES, lastOffsetAt, maxTimestampAt, batchSizeAt } from '../../records/batch-header.ts'
import { scanBatches } from './batch-scan.ts'
import type { PooledDirectory } from '../fs/file-pool.ts'
import {
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../fs/file-names.ts'
import { IndexDamagedError, IndexFile } from './index-file.ts'
import { type LogConfig, RELATIVE_OFFSET_MAX, SEGMENT_BYTES_MAX } from '../log-config.ts'
import { corruptAt } from '../log-error.ts'
import {
  addOffsetEntry,
  findOffsetEntry,
  OFFSET_INDEX_ENTRY_BYTES,
  offsetEntryAt,
  truncateOffsetIndex,
} from './offset-index.ts'
import {
  addTimeEntry,
  findTimeEntry,
  lastTimeEntry,
  TIME_INDEX_ENTRY_BYTES,
  truncateTimeIndex,
} from './time-index.ts'
import { crc32c } from '../../bytes/crc32c.ts'
import { TimestampAudit } from './timestamp-audit.ts'

export interface SegmentPorts {
  readonly clock: Clock
  readonly files: FileSystem
  readonly pool: PooledDirectory
  /** The log's directory. */
  readonly directory: string
}

/** The file sizes of an existing segment. */
export interface SegmentSizes {
  readonly log: number
  /** Null for a missing file. */
  readonly offsetIndex: number | null
  readonly timeIndex: number | null
}

const NO_TIMESTAMP = -1

export class Segment {
  readonly baseOffset: number
  /** The path of its `.log`. Changes during a compaction swap: see `segment-swap.ts`. */
  path: string
  readonly offsetIndex: IndexFile
  readonly timeIndex: IndexFile
  /** When it was created, on the monotonic clock. Recovery backdates the active segment: see `segment-age.ts`. */
  openedMs: number
  sizeBytes: number
  writtenBytes: number
  /** The offset after its last batch, or `baseOffset` if it is empty. Valid once `load` has resolved. */
  endOffset: number
  /** The largest batch timestamp. Valid once `load` has resolved, and always in a segment that this process created. */
  maxTimestampMs = NO_TIMESTAMP
  offsetOfMaxTimestamp: number
  /** The writer's handle, while it has one. */
  appendFile: File | null = null
  /** Whether the segment holds written bytes that are not synced. */
  needsSync = false
  /** Whether the empty file's name is already durable, so that the first write needs no directory sync. @internal */
  isNameSynced = false
  /** Whether the file may extend past `writtenBytes`, because a write is in flight or has failed, or a truncation is unfinished. */
  mayBeTorn = false
  /** The CRC of its `.txnindex`, or null if it has none: see `transaction-index.ts`. */
  transactionIndexCrc: number | null = null

  readonly #ports: SegmentPorts
  readonly #indexIntervalBytes: number
  /**
   * The fraction of `segment.jitter.ms` that applies to this segment, from 0 to 1. It is a hash of the path, so it stays the same
   * after a restart.
   */
  readonly #jitterShare: number
  #audit: TimestampAudit | null = null
  #bytesSinceIndexEntry = 0
  #lastIndexedTimestampMs = NO_TIMESTAMP
  #loading: Promise<void> | null

  private constructor(
    ports: SegmentPorts,
    baseOffset: number,
    config: LogConfig,
    nowMs: number,
    sizes: SegmentSizes,
  ) {
    this.#ports = ports
    this.baseOffset = baseOffset
    this.offsetOfMaxTimestamp = baseOffset
    this.endOffset = baseOffset
    this.openedMs = nowMs
    this.#indexIntervalBytes = config.indexIntervalBytes
    const pathOf = (suffix: string) => `${ports.directory}/${offsetFileName(baseOffset, suffix)}`
    this.path = pathOf(LOG_SUFFIX)
    this.#jitterShare = crc32c(new TextEncoder().encode(this.path)) / 2 ** 32
    this.sizeBytes = sizes.log
    this.writtenBytes = sizes.log
    this.offsetIndex = new IndexFile(
      ports.files,
      ports.pool,
      pathOf(OFFSET_INDEX_SUFFIX),
      OFFSET_INDEX_ENTRY_BYTES,
      sizes.offsetIndex,
    )
    this.timeIndex = new IndexFile(
      ports.files,
      ports.pool,
      pathOf(TIME_INDEX_SUFFIX),
      TIME_INDEX_ENTRY_BYTES,
      sizes.timeIndex,
    )
    this.#loading = null
  }

  /** A segment that has no files yet. */
  static fresh(ports: SegmentPorts, baseOffset: number, config: LogConfig, nowMs: number): Segment {
    const segment = new Segment(ports, baseOffset, config, nowMs, {
      log: 0,
      offsetIndex: null,
      timeIndex: null,
    })
    segment.#loading = Promise.resolve()
    return segment
  }

  /** A segment with existing files. Call `load` before using its indexes or timestamps. */
  static existing(
    ports: SegmentPorts,
    baseOffset: number,
    config: LogConfig,
    nowMs: number,
    sizes: SegmentSizes,
  ): Segment {
    return new Segment(ports, baseOffset, config, nowMs, sizes)
  }

  /**
   * Finds the batches whose headers understate their timestamps. `maxTimestampMs` and the time index rely on the headers, and so
   * miss those batches.
   */
  get audit(): TimestampAudit {
    this.#audit ??= new TimestampAudit(this, this.#ports.clock)
    return this.#audit
  }

  get paths(): readonly string[] {
    const paths = [this.path, this.offsetIndex.path, this.timeIndex.path]
    if (this.transactionIndexCrc !== null)
      paths.push(`${this.#ports.directory}/${offsetFileName(this.baseOffset, TRANSACTION_INDEX_SUFFIX)}`)
    return paths
  }

  /** Whether a batch must go to the next segment. */
  isFullFor(batchBytes: number, lastOffset: number, config: LogConfig, nowMs: number): boolean {
    if (lastOffset - this.baseOffset > RELATIVE_OFFSET_MAX) return true
    if (this.sizeBytes === 0) return false
    const ageMsMax = segmentMsMax(config)
    const jitterMs = this.#jitterShare * Math.min(config.segmentJitterMs, ageMsMax)
    return (
      this.sizeBytes + batchBytes > Math.min(config.segmentBytes, SEGMENT_BYTES_MAX) ||
      nowMs - this.openedMs > ageMsMax - jitterMs ||
      this.offsetIndex.sizeBytes + OFFSET_INDEX_ENTRY_BYTES > config.indexBytesMax ||
      this.timeIndex.sizeBytes + 2 * TIME_INDEX_ENTRY_BYTES > config.indexBytesMax
    )
  }

  /** Accounts for an appended batch and indexes it. Data plane. @returns Its position. */
  addBatch(lastOffset: number, batchBytes: number, maxTimestampMs: number): number {
    const position = this.sizeBytes
    this.#indexBatch(lastOffset, position, batchBytes, maxTimestampMs)
    this.sizeBytes = position + batchBytes
    this.endOffset = lastOffset + 1
    return position
  }

  /** Adds the final time index entry. Nothing may be appended afterwards. */
  seal(): void {
    this.#indexTimestamp()
  }

  /**
   * Prepares the indexes and the largest timestamp. If the last index entries match the log, indexing resumes from them;
   * otherwise the indexes are rebuilt. Idempotent, and cheap after the first call.
   *
   * @param trustsTimes - False after a crash, when the time index may have lost entries that the offset index kept, and either may have a hole.
   * @throws {LogError} `LOG_CORRUPT` if the file is not a sequence of valid batches. @throws {FileError}
   */
  load(trustsTimes = true): Promise<void> {
    return this.#loading ?? this.#loadAfter(() => undefined, trustsTimes)
  }

  /**
   * The position of a batch at or before the one that contains `offset`, where a scan for it can start.
   *
   * @param offset - At least the base offset.
   */
  async positionBelow(offset: number): Promise<number> {
    const loaded = this.load()
    await loaded
    try {
      const entry = await findOffsetEntry(this.offsetIndex, offset - this.baseOffset)
      if (entry === null) return 0
      if (await this.#isBatchAt(entry.position, entry.relativeOffset)) return entry.position
    } catch (error) {
      if (!(error instanceof IndexDamagedError)) throw error
    }
    await this.#rebuild(loaded)
    const entry = await findOffsetEntry(this.offsetIndex, offset - this.baseOffset)
    return entry?.position ?? 0
  }

  /** A position before which every batch of the segment is older than `timestampMs`. */
  async positionBefore(timestampMs: number): Promise<number> {
    const loaded = this.load()
    await loaded
    try {
      const entry = await findTimeEntry(this.timeIndex, timestampMs)
      if (entry === null) return 0
      const position = await this.#positionOfTime(entry.relativeOffset, entry.timestampMs)
      if (position !== null) return position
    } catch (error) {
      if (!(error instanceof IndexDamagedError)) throw error
    }
    await this.#rebuild(loaded)
    return 0
  }

  /** Like `positionBelow`, for recovery: it does not load the segment, whose end may be invalid. */
  async probeBelow(offset: number): Promise<number> {
    try {
      const entry = await findOffsetEntry(this.offsetIndex, offset - this.baseOffset)
      if (entry !== null && (await this.#isBatchAt(entry.position, entry.relativeOffset)))
        return entry.position
    } catch (error) {
      if (!(error instanceof IndexDamagedError)) throw error
    }
    return 0
  }

  /** Reads written bytes. @returns Fewer than `length` only if the file is too short. */
  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#ports.pool.withFile(this.path, (file) => file.read(position, length, memory))
  }

  /** Walks its written batches from `startPosition` on. See `scanBatches`. */
  scan(
    startPosition: number,
    verifies: boolean,
    visit: (bytes: Uint8Array, at: number, position: number) => boolean,
  ): Promise<{ readonly position: number; readonly fault: string | null }> {
    const range = { startPosition, endPosition: this.writtenBytes, verifies }
    // A segment has no file before its first write.
    if (startPosition >= range.endPosition) return Promise.resolve({ position: startPosition, fault: null })
    return this.#ports.pool.withFile(this.path, (file) => scanBatches(file, range, visit))
  }

  /** Scans the headers of batches that must be valid. @throws {LogError} `LOG_CORRUPT` at the first fault. */
  async walk(
    startPosition: number,
    visit: (bytes: Uint8Array, at: number, position: number) => boolean,
  ): Promise<number> {
    const { position, fault } = await this.scan(startPosition, false, visit)
    if (fault !== null) throw corruptAt(this.path, position, fault)
    return position
  }

  /** Truncates the segment in memory. The caller must truncate the file if `mayBeTorn` is set afterwards. */
  endAt(position: number): void {
    if (position < this.writtenBytes) this.#audit = null
    this.mayBeTorn ||= this.writtenBytes > position
    this.sizeBytes = position
    this.writtenBytes = Math.min(this.writtenBytes, position)
  }

  /** Truncates the indexes to the segment's size. @param offset - The base offset of the first removed batch. */
  truncateIndexes(offset: number, trustsTimes = true): Promise<void> {
    return this.#loadAfter(async () => {
      try {
        await truncateOffsetIndex(this.offsetIndex, this.sizeBytes)
        await truncateTimeIndex(this.timeIndex, offset - this.baseOffset)
      } catch (error) {
        if (!(error instanceof IndexDamagedError)) throw error
        this.#clearIndexes()
      }
    }, trustsTimes)
  }

  /** Whether all index entries are written. */
  get areIndexesFlushed(): boolean {
    return this.offsetIndex.isFlushed && this.timeIndex.isFlushed
  }

  /** Writes new index entries, and syncs them if `syncs` is set. @throws {FileError} */
  async flushIndexes(syncs: boolean): Promise<void> {
    await this.offsetIndex.flush(syncs)
    await this.timeIndex.flush(syncs)
  }

  /** Applies `change` and reloads the indexes, after any load in progress. Concurrent loads would add the same entries twice. */
  #loadAfter(change: () => Promise<void> | void, trustsTimes: boolean): Promise<void> {
    const before = this.#loading
    const loading = (async () => {
      await before?.catch(() => undefined) // The error goes to the caller of that earlier load.
      await change()
      await this.#load(trustsTimes)
    })()
    this.#loading = loading
    loading.catch(() => {
      if (this.#loading === loading) this.#loading = null
    })
    return loading
  }

  async #load(trustsTimes: boolean): Promise<void> {
    this.endOffset = this.baseOffset
    this.#forgetTimestamps()
    try {
      if (await this.#resume(trustsTimes)) return
    } catch (error) {
      if (!(error instanceof IndexDamagedError)) throw error
    }
    this.#clearIndexes()
    this.#forgetTimestamps()
    await this.#indexFrom(0)
  }

  /** Resumes indexing from the last index entries. @returns False if those entries do not match the log. */
  async #resume(trustsTimes: boolean): Promise<boolean> {
    const count = this.offsetIndex.count
    if (count === 0) return false
    if (!trustsTimes && !((await this.offsetIndex.isAscending()) && (await this.timeIndex.isAscending())))
      return false
    const last = await offsetEntryAt(this.offsetIndex, count - 1)
    if (count > 1) {
      const previous = await offsetEntryAt(this.offsetIndex, count - 2)
      if (previous.position >= last.position || previous.relativeOffset >= last.relativeOffset) return false
    }
    if (!(await this.#isBatchAt(last.position, last.relativeOffset))) return false
    const time = await lastTimeEntry(this.timeIndex)
    if (time === null) return false
    const timePosition = await this.#positionOfTime(time.relativeOffset, time.timestampMs)
    if (timePosition === null) return false
    this.#noteTimestamp(time.timestampMs, this.baseOffset + time.relativeOffset)
    this.#lastIndexedTimestampMs = time.timestampMs
    const startPosition = trustsTimes ? last.position : Math.min(last.position, timePosition)
    await this.#indexFrom(startPosition, last.position)
    return true
  }

  /** Position of the batch that ends with `relativeOffset` and has this largest timestamp, or null. */
  async #positionOfTime(relativeOffset: number, timestampMs: number): Promise<number | null> {
    const entry = await findOffsetEntry(this.offsetIndex, relativeOffset)
    if (entry !== null && !(await this.#isBatchAt(entry.position, entry.relativeOffset))) return null
    let found: number | null = null
    const target = this.baseOffset + relativeOffset
    await this.scan(entry?.position ?? 0, false, (bytes, at, position) => {
      if (lastOffsetAt(bytes, at) === target && maxTimestampAt(bytes, at) === timestampMs) found = position
      return lastOffsetAt(bytes, at) < target
    })
    return found
  }

  /**
   * Indexes the batches from `startPosition` to the end.
   *
   * @param lastIndexed - The position of the last batch that already has an index entry.
   */
  async #indexFrom(startPosition: number, lastIndexed = -1): Promise<void> {
    this.#bytesSinceIndexEntry = 0
    await this.walk(startPosition, (bytes, at, position) => {
      const size = batchSizeAt(bytes, at)
      this.endOffset = lastOffsetAt(bytes, at) + 1
      if (position > lastIndexed)
        this.#indexBatch(lastOffsetAt(bytes, at), position, size, maxTimestampAt(bytes, at))
      else {
        this.#noteTimestamp(maxTimestampAt(bytes, at), lastOffsetAt(bytes, at))
        if (position === lastIndexed) this.#bytesSinceIndexEntry = size
      }
      return true
    })
  }

  /**
   * Rebuilds invalid indexes. @param loaded - The load that produced them. If another reader has started a new load since, that
   * one is awaited instead.
   */
  async #rebuild(loaded: Promise<void>): Promise<void> {
    if (this.#loading !== loaded) return this.load()
    if (this.appendFile !== null || this.writtenBytes < this.sizeBytes) {
      // The segment is receiving appends. Keep the entries in memory; lookups below them scan from the start.
      this.offsetIndex.forgetFile()
      this.timeIndex.forgetFile()
      return
    }
    await this.#loadAfter(() => this.#clearIndexes(), true)
  }

  #clearIndexes(): void {
    this.offsetIndex.truncate(0)
    this.timeIndex.truncate(0)
    this.offsetIndex.forgetFile()
    this.timeIndex.forgetFile()
  }

  #forgetTimestamps(): void {
    this.maxTimestampMs = NO_TIMESTAMP
    this.offsetOfMaxTimestamp = this.baseOffset
    this.#lastIndexedTimestampMs = NO_TIMESTAMP
  }

  async #isBatchAt(position: number, relativeLastOffset: number): Promise<boolean> {
    if (position + BATCH_HEADER_BYTES > this.writtenBytes)
      return position < this.sizeBytes && position >= this.writtenBytes
    const bytes = await this.read(position, BATCH_HEADER_BYTES)
    return (
      bytes.length === BATCH_HEADER_BYTES && lastOffsetAt(bytes, 0) === this.baseOffset + relativeLastOffset
    )
  }

  #indexBatch(lastOffset: number, position: number, batchBytes: number, maxTimestampMs: number): void {
    this.#noteTimestamp(maxTimestampMs, lastOffset)
    if (this.#bytesSinceIndexEntry > this.#indexIntervalBytes) {
      addOffsetEntry(this.offsetIndex, lastOffset - this.baseOffset, position)
      this.#indexTimestamp()
      this.#bytesSinceIndexEntry = 0
    }
    this.#bytesSinceIndexEntry += batchBytes
  }

  #noteTimestamp(timestampMs: number, lastOffset: number): void {
    if (timestampMs <= this.maxTimestampMs) return
    this.maxTimestampMs = timestampMs
    this.offsetOfMaxTimestamp = lastOffset
  }

  #indexTimestamp(): void {
    if (this.maxTimestampMs <= this.#lastIndexedTimestampMs) return
    addTimeEntry(this.timeIndex, this.maxTimestampMs, this.offsetOfMaxTimestamp - this.baseOffset)
    this.#lastIndexedTimestampMs = this.maxTimestampMs
  }
}

/**
 * The age at which a segment rolls. In a compacted log it is capped at `max.compaction.lag.ms`, because the active segment is
 * never compacted.
 */
export function segmentMsMax(config: LogConfig): number {
  return config.isCompacted ? Math.min(config.segmentMs, config.maxCompactionLagMs) : config.segmentMs
}
