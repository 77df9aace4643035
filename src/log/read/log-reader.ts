/**
 * Reads batches that are no longer in the tail cache from the segment files.
 *
 * Every batch is validated, including its CRC, so corrupt bytes are never served (docs/development/faults.md D3, ST-2).
 *
 * During a read, segments may be deleted, or truncated and written again at the same positions (RP-20). Each such
 * change increments `generation`. A read that sees a new generation discards its bytes and retries with the current
 * offsets. The file pool pins handles while they are in use.
 *
 * The end location of each read is cached, so a sequential consumer needs no index lookup. The size of the batch there
 * is cached too: a fetch whose response is nearly full then skips its remaining partitions without reading them.
 */
import type { BufferLease } from '../../base/buffer-pool.ts'
import {
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
} from '../../records/batch-header.ts'
import { findBatchFault, findHeaderFault } from '../../records/batch-validator.ts'
import { BATCH_BYTES_MAX } from '../segment/batch-scan.ts'
import { corruptAt, isDamage, LogError } from '../log-error.ts'
import { emptySlice, type LogSlice } from '../log-slice.ts'
import { segmentIndexOf } from '../recovery/log-replay.ts'
import type { Segment } from '../segment/segment.ts'
import type { SegmentList } from '../segment/segment-list.ts'
import type { LogOffsets } from '../state/log-offsets.ts'

/**
 * Bounds on one file read, unless a batch is larger. The minimum covers the distance from an index entry to its batch.
 * The maximum limits how long validation blocks the event loop.
 */
const READ_BYTES_MIN = 16 * 2 ** 10
const READ_BYTES_MAX = 4 * 2 ** 20

/** The number of cached read positions. It exceeds the number of consumers and followers that usually lag on one partition. */
const LOCATIONS_MAX = 64

/** The most attempts at one read. Each retry is caused by another concurrent truncation or deletion. */
const ATTEMPTS_MAX = 16

/** A live view of the log: the values change during a read. */
export interface ReadableLog {
  readonly segments: SegmentList
  readonly offsets: LogOffsets
  readonly writtenEndOffset: number
}

/** Where a batch begins. */
interface BatchLocation {
  readonly segment: Segment
  readonly position: number
  /** The batch's size in bytes, or 0 if its header was not read. */
  readonly size: number
}

export class LogReader {
  readonly #log: ReadableLog
  readonly #onDamage: (error: LogError) => void
  /** The batches at which recent reads ended, by base offset. */
  readonly #locations = new Map<number, BatchLocation>()
  #locationsGeneration = 0

  /** @param onDamage - Called with each `LOG_CORRUPT` that ends a read. */
  constructor(log: ReadableLog, onDamage: (error: LogError) => void) {
    this.#log = log
    this.#onDamage = onDamage
  }

  /**
   * Whole batches from the one that holds `startOffset`, below `endOffset`.
   *
   * @param lease - Provides memory for the result. The log keeps no reference to it.
   * @throws {LogError} `LOG_OFFSET_OUT_OF_RANGE`, also after a concurrent truncation or deletion; `LOG_CORRUPT`.
   */
  async read(
    startOffset: number,
    endOffset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): Promise<LogSlice> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const generation = this.#log.segments.generation
      const limit = Math.min(endOffset, this.#log.writtenEndOffset)
      if (startOffset < this.#log.offsets.start || startOffset > this.#log.writtenEndOffset)
        throw this.#outOfRange(startOffset)
      if (startOffset >= limit) return emptySlice(startOffset)
      if (!atLeastOneBatch && (this.#findLocation(startOffset)?.size ?? 0) > bytesMax)
        return emptySlice(startOffset)
      try {
        const { slice, location } = await this.#read(startOffset, limit, bytesMax, atLeastOneBatch, lease)
        if (generation !== this.#log.segments.generation) continue
        if (location !== null) this.#cacheLocation(slice.endOffset, location)
        return slice
      } catch (error) {
        if (generation !== this.#log.segments.generation) continue
        if (isDamage(error)) this.#onDamage(error)
        throw error
      }
    }
    throw new LogError(
      'LOG_BUSY',
      `Cannot read offset ${startOffset}: the segments changed during each of ${ATTEMPTS_MAX} attempts`,
    )
  }

  async #read(
    startOffset: number,
    limit: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): Promise<{ readonly slice: LogSlice; readonly location: BatchLocation | null }> {
    const chunks: Uint8Array[] = []
    let bytes = 0
    let firstOffset = startOffset
    let nextOffset = startOffset
    const location = this.#findLocation(startOffset)
    const segments = this.#log.segments.all
    let index =
      location === undefined ? segmentIndexOf(segments, startOffset) : segments.indexOf(location.segment)
    let position = location?.position ?? -1
    /** The expected base offset of the batch at `position`; -1 if unknown. */
    let baseOffset = location === undefined ? -1 : startOffset
    for (; index < segments.length && nextOffset < limit; index++) {
      const segment = segments[index]!
      if (position < 0)
        position = segment.baseOffset >= nextOffset ? 0 : await segment.positionBelow(nextOffset)
      while (position < segment.writtenBytes && nextOffset < limit) {
        const allowsOversized = atLeastOneBatch && bytes === 0
        const step = await readStep(
          segment,
          position,
          baseOffset,
          nextOffset,
          limit,
          bytesMax - bytes,
          allowsOversized,
          lease,
        )
        baseOffset = step.baseOffset
        position = step.position
        if (step.bytes > 0) {
          if (bytes === 0) firstOffset = step.firstOffset
          chunks.push(step.chunk)
          bytes += step.bytes
          nextOffset = step.endOffset
        }
        if (step.excludedSize === 0) continue
        // Cache the location of the batch that was left out of the result, but only if that batch begins at `nextOffset`. It
        // begins earlier if `startOffset` lies inside it.
        const next = baseOffset === nextOffset ? { segment, position, size: step.excludedSize } : null
        return finish(chunks, bytes, firstOffset, nextOffset, next)
      }
      if (nextOffset >= limit) {
        const next = position < segment.writtenBytes ? { segment, position, size: 0 } : null
        return finish(chunks, bytes, firstOffset, nextOffset, next)
      }
      position = baseOffset = -1
    }
    if (bytes === 0) {
      const { path, writtenBytes } = segments.at(-1)!
      throw corruptAt(path, writtenBytes, `Log ends before offset ${startOffset}: expected ${limit}`)
    }
    return finish(chunks, bytes, firstOffset, nextOffset, null)
  }

  /**
   * Caches the location of the batch that starts at `endOffset`. Later reads trust the location, so call this only if no segment
   * was truncated, replaced or deleted during the read.
   */
  #cacheLocation(endOffset: number, location: BatchLocation): void {
    this.#locations.delete(endOffset)
    this.#locations.set(endOffset, location)
    if (this.#locations.size > LOCATIONS_MAX) this.#locations.delete(this.#locations.keys().next().value!)
  }

  #findLocation(offset: number): BatchLocation | undefined {
    if (this.#locationsGeneration !== this.#log.segments.generation) {
      this.#locationsGeneration = this.#log.segments.generation
      this.#locations.clear()
    }
    return this.#locations.get(offset)
  }

  #outOfRange(offset: number): LogError {
    const { offsets, writtenEndOffset } = this.#log
    return new LogError(
      'LOG_OFFSET_OUT_OF_RANGE',
      `Cannot read offset ${offset}: the offset range is ${offsets.start} to ${writtenEndOffset}`,
    )
  }
}

/** Builds the result of a read. @param location - Where the batch at `endOffset` begins, if known. */
function finish(
  chunks: readonly Uint8Array[],
  bytes: number,
  startOffset: number,
  endOffset: number,
  location: BatchLocation | null,
): { readonly slice: LogSlice; readonly location: BatchLocation | null } {
  if (bytes === 0) return { slice: emptySlice(startOffset), location }
  return { slice: { chunks, bytes, startOffset, endOffset }, location }
}

interface ReadStep {
  readonly chunk: Uint8Array
  readonly bytes: number
  readonly firstOffset: number
  readonly endOffset: number
  /** The position of the next batch, and its expected base offset. */
  readonly position: number
  readonly baseOffset: number
  /** The size of the next batch if it exceeds the size limit or the end offset, which ends the read; otherwise 0. */
  readonly excludedSize: number
}

/**
 * One file read: skips the batches below `startOffset` and returns whole batches while they fit. It reads one extra
 * header to learn that the next batch does not fit, so a fetch usually needs a single read.
 *
 * @param nextOffset - The expected base offset of the batch at `position`; -1 if unknown.
 */
async function readStep(
  segment: Segment,
  position: number,
  nextOffset: number,
  startOffset: number,
  limit: number,
  bytesMax: number,
  allowsOversized: boolean,
  lease: BufferLease | undefined,
): Promise<ReadStep> {
  const left = segment.writtenBytes - position
  const read = (bytes: number): Promise<Uint8Array> => {
    const length = Math.min(left, bytes + BATCH_HEADER_BYTES)
    return segment.read(position, length, lease?.take(length))
  }
  let buffer = await read(Math.max(READ_BYTES_MIN, Math.min(bytesMax, READ_BYTES_MAX)))
  let at = 0
  let first = -1
  let endOffset = startOffset
  let epoch = -1
  let excludedSize = 0
  while (at < left) {
    if (at + Math.min(BATCH_HEADER_BYTES, left) > buffer.length) {
      if (at === 0) throw corruptAt(segment.path, position, `File ends early: expected ${left} bytes more`)
      break // The next step reads this batch.
    }
    const fault = findHeaderFault(buffer, at, left - at)
    if (fault !== null) throw corruptAt(segment.path, position + at, fault)
    const size = batchSizeAt(buffer, at)
    const baseOffset = baseOffsetAt(buffer, at)
    const lastOffset = lastOffsetAt(buffer, at)
    // The CRC does not cover the base offset, so check that offsets are contiguous and that none is skipped.
    if (nextOffset < 0 ? baseOffset > startOffset : baseOffset !== nextOffset) {
      const expected = nextOffset < 0 ? `${startOffset} or less` : nextOffset
      throw corruptAt(segment.path, position + at, `Base offset is ${baseOffset}: expected ${expected}`)
    }
    if (baseOffset < segment.baseOffset) {
      const expected = `${segment.baseOffset} or more`
      throw corruptAt(segment.path, position + at, `Base offset is ${baseOffset}: expected ${expected}`)
    }
    if (lastOffset < startOffset) {
      nextOffset = lastOffset + 1
      at += size // The next batch may begin past the end of the buffer. The next file read then starts there.
      continue
    }
    if (
      baseOffset >= limit ||
      (size > bytesMax - (first < 0 ? 0 : at - first) && !(allowsOversized && first < 0))
    ) {
      excludedSize = size
      nextOffset = baseOffset
      break
    }
    if (at + size > buffer.length) {
      if (first >= 0 || at > 0) break
      if (size > BATCH_BYTES_MAX) throw corruptAt(segment.path, position, `Batch size is ${size} bytes`)
      buffer = await read(size)
      if (buffer.length < size)
        throw corruptAt(segment.path, position, `File ends early: expected ${size} bytes`)
    }
    const batchFault = findBatchFault(buffer, at, buffer.length - at)
    if (batchFault !== null) throw corruptAt(segment.path, position + at, batchFault)
    // Compare the last offset with the limit only after the CRC check. Otherwise a corrupt last offset would end every read here
    // without an error.
    if (lastOffset >= limit) {
      excludedSize = size
      nextOffset = baseOffset
      break
    }
    // The CRC does not cover the leader epoch. If it decreases, this batch or the previous one is corrupt.
    const leaderEpoch = leaderEpochAt(buffer, at)
    if (leaderEpoch < epoch)
      throw corruptAt(
        segment.path,
        position + at,
        `Leader epoch is ${leaderEpoch}: expected ${epoch} or more`,
      )
    epoch = leaderEpoch
    if (first < 0) first = at
    at += size
    endOffset = nextOffset = lastOffset + 1
  }
  const chunk = buffer.subarray(first < 0 ? at : first, at)
  return {
    chunk,
    bytes: chunk.length,
    firstOffset: first < 0 ? startOffset : baseOffsetAt(buffer, first),
    endOffset,
    position: position + at,
    baseOffset: nextOffset,
    excludedSize,
  }
}
