/**
 * Finds the mirrored topics whose consumers must not see newer records yet, because they share transactions with a topic that the
 * source has recreated. They stay at the last cut, the set of offsets up to which a consistent mirror shows records
 * (docs/development/faults.md MR5).
 */
import { atSource } from './findings.ts'
import { partitionsOf, type Sides } from './side.ts'

/**
 * Call it after taking the cut (the new set of consistent end offsets), so that the source knows the producer of each transaction
 * below those offsets.
 *
 * @returns The topics that share a transactional producer with a `recreated` topic, directly or indirectly. They can include
 * recreated topics.
 */
export async function findBlockedTopics(
  { source, signal }: Sides,
  recreated: readonly string[],
  others: readonly string[],
): Promise<Set<string>> {
  if (recreated.length === 0) return new Set()
  const topics = await atSource(source.listTopics(signal))
  const producersOf = async (names: readonly string[]): Promise<{ topic: string; producerId: number }[]> => {
    const partitions = names.flatMap((name) => partitionsOf(name, topics.get(name)?.partitionCount ?? 0))
    const producers = await atSource(source.admin.describeProducers(partitions, { signal }))
    return producers.filter((each) => (each.coordinatorEpoch ?? each.transactionStartOffset) !== null)
  }
  const first = await producersOf(recreated)
  const blocked = new Set(first.map(({ topic }) => topic))
  const all = first.length === 0 ? [] : [...first, ...(await producersOf(others))]
  // The loop also visits the topics that it adds.
  for (const name of blocked) {
    const ids = new Set(all.filter(({ topic }) => topic === name).map(({ producerId }) => producerId))
    for (const { topic, producerId } of all) if (ids.has(producerId)) blocked.add(topic)
  }
  return blocked
}
