/**
 * Finds out which records belong to aborted transactions. Brokers report that only in a `read_committed` fetch, so the
 * offsets are read again at that level.
 */
import type { Client, ConsumerRecord } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { peek, type PeekOptions } from './peek.ts'

/**
 * The transaction outcome of a record. `unstable` means that it is at or after the start of an open transaction. `settled` means
 * that it is neither aborted nor unstable, and includes records that were deleted meanwhile.
 */
export type Outcome = 'settled' | 'aborted' | 'unstable'

type Place = Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'>

export function placeKey({ partition, offset }: Place): string {
  return `${partition} ${offset}`
}

/**
 * @param records - Records of a single topic.
 * @returns The outcomes by `placeKey`. Records whose leader does not respond are omitted.
 */
export async function findOutcomes(
  client: Client,
  records: readonly Place[],
  signal: AbortSignal,
): Promise<Map<string, Outcome>> {
  const partitions = [
    ...new Map(records.map(({ topic, partition }) => [partition, { topic, partition }])).values(),
  ]
  const ranges = await client
    .admin()
    .listOffsetRanges(partitions, { ...READ, isolation: 'read_committed', signal })
  const stableOffsets = new Map(ranges.map(({ partition, endOffset }) => [partition, endOffset]))
  const known = records.filter(({ partition }) => stableOffsets.get(partition) !== null)
  const stable = known.filter(({ partition, offset }) => offset < stableOffsets.get(partition)!)
  const hidden = await findAbsent(client, stable, { isolation: 'read_committed', signal })
  // A record that a `read_committed` fetch does not return may be aborted, or may have been removed by compaction or retention.
  // Fetch those records with `read_uncommitted` to find out which.
  const deleted = await findAbsent(client, hidden, { isolation: 'read_uncommitted', signal })
  const outcomes = new Map<string, Outcome>()
  for (const record of known) outcomes.set(placeKey(record), 'unstable')
  for (const record of stable) outcomes.set(placeKey(record), 'settled')
  for (const record of hidden) outcomes.set(placeKey(record), 'aborted')
  for (const record of deleted) outcomes.set(placeKey(record), 'settled')
  return outcomes
}

async function findAbsent(client: Client, places: readonly Place[], options: PeekOptions): Promise<Place[]> {
  const ascending = places.toSorted((a, b) => a.offset - b.offset)
  const absent = new Map(ascending.map((place) => [placeKey(place), place]))
  const starts = new Map(
    ascending
      .toReversed()
      .map(({ topic, partition, offset }) => [partition, { topic, partition, from: offset }]),
  )
  await peek(client, [...starts.values()], options, ({ partition, records, nextOffset }) => {
    for (const record of records) absent.delete(placeKey(record))
    return (
      ascending.find((place) => place.partition === partition && place.offset >= nextOffset)?.offset ?? null
    )
  })
  return [...absent.values()]
}
