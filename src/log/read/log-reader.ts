/**
 * Reads batches that are no longer in the tail cache, from the segments' files.
 *
 * A batch from a file is checked before it is given away, CRC included: bytes that rotted on disk are never served
 * (docs/development/faults.md D3, ST-2). At 11 GB/s that is a tenth of what the read itself costs.
 *
 * Races (RP-20). A read awaits, and the log may meanwhile be truncated, and other batches written to the same
 * positions; or its segments be deleted. Every such change raises `generation`. A read that finds another one when its
 * bytes have come throws them away and begins anew with the bounds of now. Handles are pinned by the pool while in use.
 *
 * Where a read ended is remembered: a consumer that reads on from there needs no index.
 */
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
 * A read takes what was asked for, within these bounds unless a batch is larger. The least gets from an index entry to its batch in
 * one go; the most is checked on the main thread in half a millisecond.
 */
const READ_BYTES_MIN = 16 * 2 ** 10
const READ_BYTES_MAX = 4 * 2 ** 20

/** Places remembered: more than the consumers and followers that usually lag on one partition. */
const LOCATIONS_MAX = 64

/** Times that a read begins anew before it gives up: each needs a truncation or deletion beside it. */
const ATTEMPTS_MAX = 16

/** What the reader sees of its log; getters, for they change under it. */
export interface ReadableLog {
  readonly segments: SegmentList
  readonly offsets: LogOffsets
  readonly writtenEndOffset: number
}

/** Where a batch begins. */
interface BatchLocation {
  readonly segment: Segment
  readonly position: number
}

export class LogReader {
  readonly #log: ReadableLog
  readonly #onDamage: (error: LogError) => void
  /** Offset to where its batch begins. */
  readonly #locations = new Map<number, BatchLocation>()
  #locationsGeneration = 0

  /** @param onDamage - Told each `LOG_CORRUPT` that a read ends with. */
  constructor(log: ReadableLog, onDamage: (error: LogError) => void) {
    this.#log = log
    this.#onDamage = onDamage
  }

  /**
   * Whole batches from the one that holds `startOffset`, below `endOffset`.
   *
   * @throws {LogError} `LOG_OFFSET_OUT_OF_RANGE` if the log was cut or moved past it meanwhile; `LOG_CORRUPT`.
   */
  async read(
    startOffset: number,
    endOffset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
  ): Promise<LogSlice> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const generation = this.#log.segments.generation
      const limit = Math.min(endOffset, this.#log.writtenEndOffset)
      if (startOffset < this.#log.offsets.start || startOffset > this.#log.writtenEndOffset)
        throw this.#outOfRange(startOffset)
      if (startOffset >= limit) return emptySlice(startOffset)
      try {
        const { slice, location } = await this.#read(startOffset, limit, bytesMax, atLeastOneBatch)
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
    /** Where the batch at `position` must begin; -1 if that is not known. */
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
        )
        baseOffset = step.baseOffset
        if (step.bytes === 0) {
          if (step.isFull) return finish(chunks, bytes, firstOffset, nextOffset, segment, step.position)
          position = step.position
          continue
        }
        if (bytes === 0) firstOffset = step.firstOffset
        chunks.push(step.chunk)
        bytes += step.bytes
        nextOffset = step.endOffset
        position = step.position
        if (step.isFull) return finish(chunks, bytes, firstOffset, nextOffset, segment, position)
      }
      if (nextOffset >= limit) return finish(chunks, bytes, firstOffset, nextOffset, segment, position)
      position = baseOffset = -1
    }
    if (bytes === 0) {
      const { path, writtenBytes } = segments.at(-1)!
      throw corruptAt(path, writtenBytes, `Log ends before offset ${startOffset}: expected ${limit}`)
    }
    return finish(chunks, bytes, firstOffset, nextOffset, null, 0)
  }

  /** Only what a read found that nothing was cut or replaced beside: the next one would believe it. */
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

/** What was read, and where to read on if that is in the same segment. */
function finish(
  chunks: readonly Uint8Array[],
  bytes: number,
  startOffset: number,
  endOffset: number,
  segment: Segment | null,
  position: number,
): { readonly slice: LogSlice; readonly location: BatchLocation | null } {
  if (bytes === 0) return { slice: emptySlice(startOffset), location: null }
  const location = segment !== null && position < segment.writtenBytes ? { segment, position } : null
  return { slice: { chunks, bytes, startOffset, endOffset }, location }
}

interface ReadStep {
  readonly chunk: Uint8Array
  readonly bytes: number
  readonly firstOffset: number
  readonly endOffset: number
  /** Where to read on, and where the batch there must begin. */
  readonly position: number
  readonly baseOffset: number
  /** Nothing more may be taken: the size or the end offset is reached. */
  readonly isFull: boolean
}

/**
 * One read of a file: skips batches below `startOffset`, takes whole ones while they fit. It reads a header more than it may take,
 * which tells that the next batch does not fit, so that a fetch is one read.
 *
 * @param nextOffset - Where the batch at `position` must begin; -1 if that is not known.
 */
async function readStep(
  segment: Segment,
  position: number,
  nextOffset: number,
  startOffset: number,
  limit: number,
  bytesMax: number,
  allowsOversized: boolean,
): Promise<ReadStep> {
  const left = segment.writtenBytes - position
  const read = (bytes: number) => segment.read(position, Math.min(left, bytes + BATCH_HEADER_BYTES))
  let buffer = await read(Math.max(READ_BYTES_MIN, Math.min(bytesMax, READ_BYTES_MAX)))
  let at = 0
  let first = -1
  let endOffset = startOffset
  let epoch = -1
  let isFull = false
  while (at < left) {
    if (at + Math.min(BATCH_HEADER_BYTES, left) > buffer.length) {
      if (at === 0) throw corruptAt(segment.path, position, `File ends early: expected ${left} bytes more`)
      break // the rest of this batch comes with the next step
    }
    const fault = findHeaderFault(buffer, at, left - at)
    if (fault !== null) throw corruptAt(segment.path, position + at, fault)
    const size = batchSizeAt(buffer, at)
    const baseOffset = baseOffsetAt(buffer, at)
    const lastOffset = lastOffsetAt(buffer, at)
    // No CRC covers it, but offsets join up: it is that at which the one before ended, and none is missing before the first.
    if (nextOffset < 0 ? baseOffset > startOffset : baseOffset !== nextOffset) {
      const expected = nextOffset < 0 ? `${startOffset} or less` : nextOffset
      throw corruptAt(segment.path, position + at, `Base offset is ${baseOffset}: expected ${expected}`)
    }
    if (lastOffset < startOffset) {
      nextOffset = lastOffset + 1
      at += size // perhaps past the buffer: the next step begins there
      continue
    }
    if (
      lastOffset >= limit ||
      (size > bytesMax - (first < 0 ? 0 : at - first) && !(allowsOversized && first < 0))
    ) {
      isFull = true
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
    // No CRC covers it, but it never falls along a log: this one has rotted, or the one before.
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
    isFull,
  }
}
