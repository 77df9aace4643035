/**
 * Finds records by timestamp for ListOffsets: the first at or after a timestamp, and the one with the largest
 * timestamp.
 *
 * A lookup skips segments whose largest timestamp is too low, seeks with the time index, and scans headers up to the
 * first matching batch. It then decodes that batch, which may span minutes. If the batch decompresses to more than
 * `DECOMPRESSED_BYTES_MAX`, its first offset is the result. Control plane.
 *
 * @see KIP-33, KIP-79 (lookup), KIP-734 (largest timestamp).
 */
import {
  attributesAt,
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  maxTimestampAt,
} from '../../records/batch-header.ts'
import { findBatchFault } from '../../records/batch-validator.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { RecordError } from '../../records/record-error.ts'
import { decodeRecords } from '../../records/record-reader.ts'
import { corruptAt } from '../log-error.ts'
import type { Segment } from '../segment/segment.ts'
import type { CachedBatch } from '../write/tail-cache.ts'
import type { Understated } from '../segment/timestamp-audit.ts'

/**
 * The most bytes to decompress from one batch, because decompression blocks the event loop. A 1 MiB batch of text rarely expands
 * this far.
 */
const DECOMPRESSED_BYTES_MAX = 16 * 1024 * 1024

export interface TimestampedOffset {
  readonly offset: number
  /** Ms since the epoch. */
  readonly timestamp: number
  readonly leaderEpoch: number
}

/** The batches to search, written and unwritten, and the offset range. */
export interface LookupScope {
  readonly segments: readonly Segment[]
  readonly unwritten: readonly CachedBatch[]
  /** Batch headers below this offset may understate their records' timestamps (`timestamp-trust.ts`). */
  readonly trustedFromOffset: number
  readonly startOffset: number
  /** Exclusive. */
  readonly endOffset: number
}

/** The first record of the scope with a timestamp of at least `timestampMs`, or null. */
export async function findTimestamp(
  scope: LookupScope,
  timestampMs: number,
): Promise<TimestampedOffset | null> {
  const batch = await findBatch(scope, timestampMs)
  if (batch === null) return null
  const found = await findInBatch(batch, timestampMs, scope.startOffset)
  if (found !== null) return found.offset < scope.endOffset ? found : null
  // This batch's matching records are all below the start offset, as after DeleteRecords, so continue with the next batch.
  return findTimestamp({ ...scope, startOffset: lastOffsetAt(batch, 0) + 1 }, timestampMs)
}

/** The first batch that overlaps the scope and whose header or records reach `timestampMs`. */
async function findBatch(scope: LookupScope, timestampMs: number): Promise<Uint8Array | null> {
  const { startOffset, endOffset } = scope
  for (const segment of scope.segments) {
    if (segment.baseOffset >= endOffset) return null
    await segment.load()
    if (segment.endOffset <= startOffset) continue
    const claimed = await findByHeader(segment, startOffset, timestampMs)
    const before = { ...scope, endOffset: claimed?.baseOffset ?? endOffset }
    const found = (await findUnderstated(before, segment, timestampMs)) ?? claimed
    if (found === null) continue
    if (found.baseOffset >= endOffset) return null
    const batch = await segment.read(found.position, found.size)
    const fault = findBatchFault(batch, 0, batch.length)
    if (fault !== null) throw corruptAt(segment.path, found.position, fault)
    return batch
  }
  for (const { bytes, start, size, baseOffset } of scope.unwritten) {
    if (baseOffset >= endOffset) return null
    if (lastOffsetAt(bytes, start) >= startOffset && maxTimestampAt(bytes, start) >= timestampMs)
      return bytes.subarray(start, start + size)
  }
  return null
}

interface BatchLocation {
  readonly position: number
  readonly size: number
  readonly baseOffset: number
}

async function findByHeader(
  segment: Segment,
  startOffset: number,
  timestampMs: number,
): Promise<BatchLocation | null> {
  if (segment.maxTimestampMs < timestampMs) return null
  let location: BatchLocation | null = null
  await segment.walk(await segment.positionBefore(timestampMs), (bytes, at, position) => {
    if (lastOffsetAt(bytes, at) < startOffset || maxTimestampAt(bytes, at) < timestampMs) return true
    location = { position, size: batchSizeAt(bytes, at), baseOffset: baseOffsetAt(bytes, at) }
    return false
  })
  return location
}

async function findUnderstated(
  scope: LookupScope,
  { audit }: Segment,
  timestampMs: number,
): Promise<BatchLocation | null> {
  const matches = (found: Understated): boolean =>
    found.timestampMs >= timestampMs &&
    found.lastOffset >= scope.startOffset &&
    found.baseOffset < scope.endOffset
  const spans = await audit.spansBelow(Math.min(scope.trustedFromOffset, scope.endOffset))
  for (const span of spans.filter(matches)) {
    const batch = (await audit.batchesOf(span)).find(matches)
    if (batch !== undefined) return batch
  }
  return null
}

/** The first record of the scope that has the largest timestamp of all, or null if none has one. */
export async function findMaxTimestamp(scope: LookupScope): Promise<TimestampedOffset | null> {
  let largest = -1
  const track = (lastOffset: number, timestampMs: number) => {
    if (lastOffset >= scope.startOffset && lastOffset < scope.endOffset)
      largest = Math.max(largest, timestampMs)
  }
  for (const segment of scope.segments) {
    await segment.load()
    for (const span of await segment.audit.spansBelow(scope.trustedFromOffset)) {
      if (span.lastOffset < scope.startOffset || span.baseOffset >= scope.endOffset) continue
      const isInside = span.baseOffset >= scope.startOffset && span.lastOffset < scope.endOffset
      for (const found of isInside ? [span] : await segment.audit.batchesOf(span))
        track(found.lastOffset, found.timestampMs)
    }
    const isWhole = segment.baseOffset >= scope.startOffset && segment.endOffset <= scope.endOffset
    if (isWhole && segment.writtenBytes === segment.sizeBytes)
      track(segment.endOffset - 1, segment.maxTimestampMs)
    else
      await segment.walk(0, (bytes, at) => (track(lastOffsetAt(bytes, at), maxTimestampAt(bytes, at)), true))
  }
  for (const batch of scope.unwritten) track(batch.endOffset - 1, maxTimestampAt(batch.bytes, batch.start))
  if (largest < 0) return null
  const found = await findTimestamp(scope, largest)
  const batch = found === null ? await findBatch(scope, largest) : null
  if (batch === null) return found
  // The largest timestamp belongs only to deleted records of the first batch. Compare that batch's remaining records with the
  // rest of the log.
  const first = await findInBatch(batch, 0, scope.startOffset, true)
  const later = await findMaxTimestamp({ ...scope, startOffset: lastOffsetAt(batch, 0) + 1 })
  return first === null || (later !== null && later.timestamp > first.timestamp) ? later : first
}

/**
 * The first record from `startOffset` with a timestamp of at least `timestampMs`, or with `findsLatest` the one with
 * the largest timestamp. Null if only records below `startOffset` match.
 */
export async function findInBatch(
  batch: Uint8Array,
  timestampMs: number,
  startOffset: number,
  findsLatest = false,
): Promise<TimestampedOffset | null> {
  const leaderEpoch = leaderEpochAt(batch, 0)
  const codecs = new CodecSet()
  try {
    const missing = codecs.findMissing(attributesAt(batch, 0))
    if (missing !== null) await codecs.load(missing)
    const options = { checksCrc: false, sizeMax: DECOMPRESSED_BYTES_MAX }
    let found: TimestampedOffset | null = null
    for (const { offset, timestamp } of decodeRecords(batch, codecs, options)) {
      if (offset < startOffset || timestamp < timestampMs || timestamp <= (found?.timestamp ?? -1)) continue
      found = { offset, timestamp, leaderEpoch }
      if (!findsLatest) break
    }
    if (found !== null || baseOffsetAt(batch, 0) < startOffset) return found
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
  }
  // Fall back to the start of the batch: its header overstates the timestamp, or its records are malformed or too large.
  const offset = Math.max(startOffset, baseOffsetAt(batch, 0))
  return { offset, timestamp: maxTimestampAt(batch, 0), leaderEpoch }
}
