/** What a mirror does when a topic in the mode `on-demand` meets its first transaction (link-mode.ts). Control plane. */
import { ClientError } from '../client/client-error.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { Cursor, FollowedTopic } from './cursor.ts'
import { partitionOf, partitionsOf, type Link, type Sides } from './side.ts'

const LOOKUP_TIMEOUT_MS = 5000
/** How long the source is trusted to remember a producer: half of the default `producer.id.expiration.ms`. */
const REMEMBERED_MS = 43_200_000

/**
 * Makes the topics consistent. Their present ends are their first cut, because no transaction was copied below them. Nothing may
 * write to them during the call.
 *
 * @returns Their current mirror states.
 * @throws {ClientError}
 */
export async function makeConsistent(
  { target, signal }: Sides,
  topics: readonly FollowedTopic[],
): Promise<Link[]> {
  const partitions = topics.flatMap(({ name, partitionCount, generation }) =>
    partitionsOf(name, partitionCount).map((each) => ({ ...each, generation })),
  )
  const ends = await target.getEnds(partitions, signal)
  const links = await target.listLinks(signal)
  const done: Link[] = []
  const changes = topics.flatMap(({ name, partitionCount, generation }) => {
    const [link, own] = [links.get(name), ends.splice(0, partitionCount)]
    if (link?.generation !== generation)
      throw new ClientError('INVALID_UPDATE_VERSION', `Cannot copy ${name}: its mirror state has changed`, {
        retriable: true,
      })
    if (link.isConsistent) {
      done.push(link)
      return []
    }
    const cut = own.map(({ partition, endOffset }) => ({
      ...partitionOf(link, partition),
      cutStableOffset: endOffset,
      cutEndOffset: endOffset,
    }))
    return { ...link, isConsistent: true, partitions: [...cut, ...link.partitions.slice(cut.length)] }
  })
  return [...done, ...(await target.changeLinks(changes, signal))]
}

/**
 * Whether the source may have transactions in these partitions that are not copied yet. A position that was read before the call
 * could then be ahead of its transaction's output.
 *
 * @throws {ClientError}
 */
export async function hasUncopiedTransactions(
  { source, signal }: Sides,
  cursors: readonly Cursor[],
): Promise<boolean> {
  if (cursors.length === 0) return false
  const options = { signal, timeoutMs: LOOKUP_TIMEOUT_MS }
  const ends = await source.readOffsets(cursors, 'end', options)
  const behind = cursors.flatMap(({ topic, partition, copiedEndOffset }, index) => {
    const end = ends[index]
    return typeof end === 'number' && end > (copiedEndOffset ?? 0) ? { topic, partition } : []
  })
  return (await findTransactional({ source, signal }, behind)).size > 0
}

/**
 * The topics that certainly have no transaction in what these partitions have yet to copy. That takes records so recent that the
 * source remembers their producers.
 *
 * @throws {ClientError}
 */
export async function findWithoutTransactions(
  { source, signal }: Pick<Sides, 'source' | 'signal'>,
  cursors: readonly Cursor[],
): Promise<string[]> {
  if (cursors.length === 0) return []
  const sinceMs = Math.max(0, Math.floor(source.clock.wallTimeMs()) - REMEMBERED_MS)
  const recent = await source.readOffsets(cursors, sinceMs, { signal, timeoutMs: LOOKUP_TIMEOUT_MS })
  const doubtful = await findTransactional({ source, signal }, cursors)
  for (const [index, { topic, copiedEndOffset }] of cursors.entries()) {
    const offset = recent[index]
    if (typeof offset !== 'number' || offset < 0 || offset > (copiedEndOffset ?? 0)) doubtful.add(topic)
  }
  return cursors.map(({ topic }) => topic).filter((topic) => !doubtful.has(topic))
}

/** The topics in whose partitions the source remembers a transactional producer. @throws {ClientError} */
async function findTransactional(
  { source, signal }: Pick<Sides, 'source' | 'signal'>,
  partitions: readonly TopicPartition[],
): Promise<Set<string>> {
  const places = partitions.map(({ topic, partition }) => ({ topic, partition }))
  const producers =
    places.length === 0
      ? []
      : await source.admin.describeProducers(places, { signal, timeoutMs: LOOKUP_TIMEOUT_MS })
  return new Set(
    producers.flatMap((each) =>
      (each.coordinatorEpoch ?? each.transactionStartOffset) === null ? [] : each.topic,
    ),
  )
}
