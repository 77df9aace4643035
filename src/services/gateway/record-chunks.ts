/** Splits fetched batches into runs of committed records, the unit in which streams get them. Data plane. */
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
import { RecordEvent } from './record-event.ts'
import type { TopicIdPartition } from './record-event.ts'

/** A run ends with the record that takes it to this size. */
const CHUNK_BYTES = 32 * 1024

/** All committed records from `start` to `end`. They have the epoch of `end`. */
export interface RecordChunk {
  readonly start: Position
  readonly end: Position
  readonly events: readonly RecordEvent[]
  readonly size: number
}

/** The identity of a partition's log between two gaps of its feed. What was read under another may have been truncated. */
export type LogGeneration = symbol

export interface FetchedRecords {
  readonly bytes: Uint8Array
  readonly aborted: readonly { readonly producerId: number; readonly firstOffset: number }[]
}

/**
 * Whether the records after a position are in this range.
 *
 * @param isVerified - The log has just confirmed the position. Otherwise its epoch must match, since it may precede a truncation.
 */
export function containsPosition(
  { start, end }: Pick<RecordChunk, 'start' | 'end'>,
  { offset, epoch }: Position,
  isVerified: boolean,
): boolean {
  if (offset < start.offset || offset >= end.offset) return false
  return isVerified || epoch === (offset === start.offset ? start : end).epoch
}

/** Decompresses one batch at a time. @throws {RecordError} */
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
