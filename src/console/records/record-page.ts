/**
 * Reads one page of records from a start position, merging the partitions by timestamp.
 *
 * Invariant: a page holds a prefix of each partition's matching records, and `next` points just after that prefix, so
 * successive pages show every record once. Timestamps may decrease within a partition, so a record is ordered by the
 * largest timestamp up to it.
 */
import type { Client, ConsumerRecord, TopicPartition } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { countFitting, detached, FETCH_LIMITS, type RecordSelection } from './kept-records.ts'
import { batchMatcherOf } from './search.ts'

export type Start = { readonly offset: number; readonly isOldest?: true } | { readonly timestamp: number }

/** The offsets of a partition that are left to read. */
export interface Position extends TopicPartition {
  readonly from: number
  /** The partition's end offset when the first page was read. */
  readonly endOffset: number
}

export interface PageProgress {
  /**
   * The matching records so far. The page is ordered by time, so an older record from another partition may still push one of
   * them off it.
   */
  readonly records: readonly ConsumerRecord[]
  readonly readCount: number
  /** The fraction of the offsets that have been read, from 0 to 1. */
  readonly share: number
}

export interface RecordPage {
  readonly records: readonly ConsumerRecord[]
  /** Where the next page starts; empty after the last page. */
  readonly next: readonly Position[]
}

interface Candidate {
  readonly record: ConsumerRecord
  readonly rank: number
}

export const PAGE_RECORDS_MAX = 200

/**
 * Finds where each partition starts. An offset outside a partition is clamped to its nearest end. Partitions whose leader does not
 * respond are skipped and counted in `unavailableCount`.
 */
export async function locate(
  client: Client,
  { topic, partitions }: RecordSelection,
  start: Start,
  signal: AbortSignal,
): Promise<{ readonly positions: readonly Position[]; readonly unavailableCount: number }> {
  const ranges = await client.admin().listOffsetRanges(
    partitions.map((partition) => ({ topic, partition })),
    { ...READ, signal },
  )
  const filled = ranges.flatMap(({ partition, startOffset, endOffset }) =>
    startOffset === null || endOffset === null || startOffset === endOffset
      ? []
      : [{ partition, startOffset, endOffset }],
  )
  const offsets =
    'offset' in start
      ? filled.map(() => start)
      : await client.admin().listOffsets(
          filled.map(({ partition }) => ({ topic, partition, at: start })),
          { signal },
        )
  const positions = filled.flatMap(({ partition, startOffset, endOffset }, index): Position[] => {
    const from = Math.max(startOffset, offsets[index]!.offset ?? endOffset)
    return from >= endOffset ? [] : [{ topic, partition, from, endOffset }]
  })
  const unavailableCount = ranges.filter(
    ({ startOffset, endOffset }) => startOffset === null || endOffset === null,
  ).length
  return { positions, unavailableCount }
}

/** @param onProgress - Called after each batch. */
export async function readPage(
  client: Client,
  { topic, search, isolation }: RecordSelection,
  positions: readonly Position[],
  {
    signal,
    onProgress,
  }: { readonly signal: AbortSignal; readonly onProgress: (progress: PageProgress) => void },
): Promise<RecordPage> {
  if (positions.length === 0) return { records: [], next: [] }
  const ranks = new Map<number, number>()
  const nextOffsets = new Map<number, number>()
  const postpone = ({ partition, offset }: ConsumerRecord): unknown =>
    nextOffsets.set(partition, Math.min(offset, nextOffsets.get(partition) ?? offset))
  const starts = new Map(positions.map((position) => [position.partition, position]))
  const reached = new Map(positions.map(({ partition, from }) => [partition, from]))
  const offsetCount = positions.reduce((sum, { from, endOffset }) => sum + Math.max(0, endOffset - from), 0)
  let passedCount = 0
  let readCount = 0
  let kept: Candidate[] = []
  /** The first record that did not fit. No later record can be on this page. */
  let cutoff: Candidate | undefined

  const consumer = client.consumer({ ...FETCH_LIMITS, isolation, untilEnd: true, onOutOfRange: 'beginning' })
  try {
    consumer.assign(positions.map(({ partition, from }) => ({ topic, partition, from })))
    for await (const { partition, records, nextOffset } of consumer.batches({ signal })) {
      readCount += records.length
      passedCount += nextOffset - reached.get(partition)!
      reached.set(partition, nextOffset)
      const matches = await batchMatcherOf(client, search, records, signal)
      const found: Candidate[] = []
      for (const record of records) {
        const candidate = { record, rank: Math.max(record.timestamp, ranks.get(partition) ?? -1) }
        ranks.set(partition, candidate.rank)
        if (found.length > PAGE_RECORDS_MAX || (cutoff !== undefined && compare(candidate, cutoff) > 0)) {
          postpone(record)
          consumer.unassign([{ topic, partition }])
          break
        }
        if (matches(record)) found.push({ ...candidate, record: detached(record) })
      }
      kept = [...kept, ...found].sort(compare)
      const excess = kept.splice(
        countFitting(
          kept.map(({ record }) => record),
          PAGE_RECORDS_MAX,
        ),
      )
      for (const { record } of excess) postpone(record)
      cutoff = excess[0] ?? cutoff
      onProgress({
        records: kept.map(({ record }) => record),
        readCount,
        share: Math.min(1, passedCount / Math.max(1, offsetCount)),
      })
    }
  } finally {
    await consumer.close()
  }
  return {
    records: kept.map(({ record }) => record),
    next: [...nextOffsets].map(([partition, from]) => ({ ...starts.get(partition)!, from })),
  }
}

function compare(a: Candidate, b: Candidate): number {
  return a.rank - b.rank || a.record.offset - b.record.offset || a.record.partition - b.record.partition
}
