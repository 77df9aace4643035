/**
 * Reads one page of records from a start position, merging the partitions by timestamp.
 *
 * Invariant: a page holds a prefix of each partition's matching records, and `next` points just behind that prefix, so
 * successive pages show every record once. Timestamps may decrease within a partition, so a record is ordered by the
 * largest timestamp up to it.
 */
import type { Assignment, Client, ConsumerRecord } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { countFitting, detached, FETCH_LIMITS, matcherOf } from './kept-records.ts'
import type { RecordSelection } from './kept-records.ts'

export type Start = { readonly offset: number } | { readonly timestamp: number }

export interface RecordPage {
  readonly records: readonly ConsumerRecord[]
  /** Where the next page starts; empty after the last page. */
  readonly next: readonly Assignment[]
}

interface Candidate {
  readonly record: ConsumerRecord
  readonly rank: number
}

export const PAGE_RECORDS_MAX = 200

/** An offset outside a partition moves to its nearest end. Partitions whose leader does not respond are counted. */
export async function locate(
  client: Client,
  { topic, partitions }: RecordSelection,
  start: Start,
  signal: AbortSignal,
): Promise<{ readonly positions: readonly Assignment[]; readonly unavailableCount: number }> {
  const ranges = await client.admin().listOffsetRanges(
    partitions.map((partition) => ({ topic, partition })),
    { ...READ, signal },
  )
  const positions = ranges.flatMap(({ partition, startOffset, endOffset }): Assignment[] => {
    if (startOffset === null || endOffset === null) return []
    const offset = Math.max(startOffset, 'offset' in start ? start.offset : 0)
    return offset >= endOffset ? [] : [{ topic, partition, from: 'offset' in start ? offset : start }]
  })
  const unavailableCount = ranges.filter(
    ({ startOffset, endOffset }) => startOffset === null || endOffset === null,
  ).length
  return { positions, unavailableCount }
}

/** @param onRead - Receives the size of each batch. */
export async function readPage(
  client: Client,
  { topic, filter, isolation }: RecordSelection,
  positions: readonly Assignment[],
  { signal, onRead }: { readonly signal: AbortSignal; readonly onRead: (count: number) => void },
): Promise<RecordPage> {
  if (positions.length === 0) return { records: [], next: [] }
  const matches = matcherOf(filter)
  const ranks = new Map<number, number>()
  const nextOffsets = new Map<number, number>()
  const postpone = ({ partition, offset }: ConsumerRecord): unknown =>
    nextOffsets.set(partition, Math.min(offset, nextOffsets.get(partition) ?? offset))
  let kept: Candidate[] = []
  /** The first record that did not fit. Nothing behind it can be on this page. */
  let cutoff: Candidate | undefined

  const consumer = client.consumer({ ...FETCH_LIMITS, isolation, untilEnd: true, onOutOfRange: 'beginning' })
  try {
    consumer.assign(positions)
    for await (const { partition, records } of consumer.batches({ signal })) {
      onRead(records.length)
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
      if (found.length === 0) continue
      kept = [...kept, ...found].sort(compare)
      const excess = kept.splice(
        countFitting(
          kept.map(({ record }) => record),
          PAGE_RECORDS_MAX,
        ),
      )
      for (const { record } of excess) postpone(record)
      cutoff = excess[0] ?? cutoff
    }
  } finally {
    await consumer.close()
  }
  return {
    records: kept.map(({ record }) => record),
    next: [...nextOffsets].map(([partition, from]) => ({ topic, partition, from })),
  }
}

function compare(a: Candidate, b: Candidate): number {
  return a.rank - b.rank || a.record.offset - b.record.offset || a.record.partition - b.record.partition
}
