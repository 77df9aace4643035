/**
 * Splits fetched record batches into chunks of committed records. A chunk is the unit in which the gateway
 * sends, caches and indexes records. Hot path.
 */
import {
  attributesAt,
  isControl,
  isTransactional,
  lastOffsetAt,
  leaderEpochAt,
  producerIdAt,
} from '../../records/batch-header.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { readMarkerAt } from '../../records/control-batch.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { readRecords, RecordIterator } from '../../records/record-reader.ts'
import type { Position } from './event-id.ts'
import { RecordEvent, type TopicIdPartition } from './record-event.ts'

/** The target size of a chunk. A chunk ends with the record that makes it reach this size. */
const CHUNK_BYTES = 32 * 1024

/**
 * All committed records of one partition from `start` up to `end`. They all have the leader epoch
 * `end.epoch`.
 */
export interface RecordChunk {
  readonly start: Position
  readonly end: Position
  readonly events: readonly RecordEvent[]
  readonly size: number
}

/**
 * A token for one version of a partition's log. A `PartitionFeed` creates a new token whenever it finds that
 * the records at its position were deleted or truncated. Records that were read under an older token may no
 * longer be in the log.
 */
export type LogGeneration = symbol

export interface FetchedRecords {
  readonly bytes: Uint8Array
  readonly aborted: readonly { readonly producerId: number; readonly firstOffset: number }[]
}

/**
 * Whether a reader at the given position can continue with this range of records. The position's offset must be in the
 * range.
 *
 * @param isVerified - True if a fetch from the position has just shown that the log was not truncated there. If false,
 *   the position may date from before a truncation, so its leader epoch must also match the range's.
 */
export function containsPosition(
  { start, end }: Pick<RecordChunk, 'start' | 'end'>,
  { offset, epoch }: Position,
  isVerified: boolean,
): boolean {
  if (offset < start.offset || offset >= end.offset) return false
  return isVerified || epoch === (offset === start.offset ? start : end).epoch
}

/**
 * Yields the committed records of a fetch response in chunks, without control batches and aborted
 * transactions. Only one batch is decompressed at a time.
 *
 * @throws {RecordError} If a batch cannot be decoded.
 */
export async function* chunksOf(
  topicPartition: TopicIdPartition,
  from: Position,
  fetched: FetchedRecords,
  codecs: CodecSet,
): AsyncGenerator<RecordChunk> {
  const upcoming = fetched.aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<number>()
  let chunk = { start: from, end: from, events: [] as RecordEvent[], size: 0 }
  const finishChunk = (): RecordChunk => {
    const full = chunk
    chunk = { start: full.end, end: full.end, events: [], size: 0 }
    return full
  }
  for (const batch of splitBatches(fetched.bytes)) {
    const attributes = attributesAt(batch, 0)
    const endOffset = lastOffsetAt(batch, 0) + 1
    const epoch = leaderEpochAt(batch, 0)
    if (epoch !== chunk.end.epoch && chunk.end !== chunk.start) yield finishChunk()
    while ((upcoming.at(-1)?.firstOffset ?? Infinity) < endOffset) aborting.add(upcoming.pop()!.producerId)
    if (readMarkerAt(batch, 0)?.verdict === 'abort') aborting.delete(producerIdAt(batch, 0))
    const isAborted = isTransactional(attributes) && aborting.has(producerIdAt(batch, 0))
    if (!isControl(attributes) && !isAborted) {
      const codec = codecs.findMissing(attributes)
      if (codec !== null) await codecs.load(codec)
      const cursor = readRecords(batch, codecs)
      cursor.skipTo(from.offset)
      for (const record of new RecordIterator(cursor)) {
        const event = new RecordEvent(topicPartition, record)
        chunk.events.push(event)
        chunk.size += event.size
        if (chunk.size < CHUNK_BYTES) continue
        chunk.end = { offset: record.offset + 1, epoch, isExact: true }
        yield finishChunk()
      }
    }
    if (endOffset > chunk.end.offset) chunk.end = { offset: endOffset, epoch, isExact: true }
  }
  if (chunk.end !== chunk.start) yield chunk
}
