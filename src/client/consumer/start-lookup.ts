/**
 * Finds out where partitions begin, and for `untilEnd` where they end: what is given as an end of the log or a time is asked
 * of the leaders.
 *
 * Invariant: a partition that the application has moved meanwhile keeps its new place.
 */
import type { AssignedPartition } from './assigned-partition.ts'
import { UNKNOWN } from './assigned-partition.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { StartPosition } from './consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { OffsetAnswer, OffsetQuery } from '../offset-lookup.ts'
import { EARLIEST, LATEST } from '../offset-lookup.ts'
import { awaitPartitions, hasPartition } from '../cluster/stale-metadata.ts'
import { millisecondsOf } from '../check-options.ts'

/** Answers queries in their order. */
export type LookUp = (queries: readonly OffsetQuery[]) => Promise<readonly OffsetAnswer[]>

/** Asks for what positions and ends depend on; returns whether something is still unknown and may be had later. */
export async function lookUpStarts(
  cluster: Cluster,
  partitions: readonly AssignedPartition[],
  untilEnd: boolean,
  lookUp: LookUp,
  signal: AbortSignal,
): Promise<boolean> {
  const known = partitions.filter(({ topic, error }) => error === null && cluster.findTopic(topic) !== null)
  if (!known.every((partition) => hasPartition(cluster, partition))) {
    const deadlineMs = cluster.ports.clock.monotonicMs() + cluster.config.requestTimeoutMs
    try {
      await awaitPartitions(cluster, known, { deadlineMs, signal })
    } catch (error) {
      if (error instanceof ClientError && error.retriable) return true
      throw error
    }
  }
  // A partition that the coordinator assigned exists, or will be revoked: the metadata is behind.
  const valid = known.filter(
    (partition) =>
      partition.error === null && (!partition.hasAssignedTopicId || hasPartition(cluster, partition)),
  )
  for (const partition of valid) partition.error = findMissingPartitionError(cluster, partition)
  const unknown = valid.filter(({ position, error }) => position === UNKNOWN && error === null)
  const withoutEnd = untilEnd
    ? valid.filter(({ endOffset, error }) => endOffset === UNKNOWN && error === null)
    : []
  const generations = unknown.map(({ generation }) => generation)
  const queries = unknown.map((partition) => queryFor(partition, partition.start))
  const ends = [...new Set([...unknown, ...withoutEnd])].map((partition) => queryFor(partition, 'end'))
  const needsEnds = untilEnd || unknown.some(({ start }) => typeof start === 'object')
  const [startResults, endResults] = await Promise.all([lookUp(queries), lookUp(needsEnds ? ends : [])])
  const endOf = new Map(
    endResults.map((result) => [`${result.query.topic}-${result.query.partition}`, result]),
  )
  for (const partition of withoutEnd) {
    const end = endOf.get(`${partition.topic}-${partition.partition}`)!
    if (end.error === null) partition.endOffset = end.offset
    else if (!end.error.retriable) partition.error = end.error
  }
  for (const [index, partition] of unknown.entries()) {
    if (partition.generation !== generations[index]) continue
    const { offset, error } = startResults[index]!
    const end = endOf.get(`${partition.topic}-${partition.partition}`)
    if (error === null && offset >= 0) partition.jump(offset)
    else if (error === null && end?.error === null)
      partition.jump(end.offset) // nothing at or after that time
    else if (error !== null && !error.retriable) partition.error = error
  }
  if (valid.length < known.length) return true
  return partitions.some(
    ({ position, endOffset, error }) =>
      error === null && (position === UNKNOWN || (untilEnd && endOffset === UNKNOWN)),
  )
}

function findMissingPartitionError(
  cluster: Cluster,
  { topic, partition }: AssignedPartition,
): ClientError | null {
  const count = cluster.findTopic(topic)?.partitions.length ?? 0
  if (partition < count) return null
  const message = `Cannot read ${topic}-${partition}: the topic has partitions 0 to ${count - 1}`
  return new ClientError('UNKNOWN_TOPIC_OR_PARTITION', message, { topic, partition })
}

function queryFor({ topic, partition }: TopicPartition, start: StartPosition): OffsetQuery {
  const timestamp =
    start === 'beginning'
      ? EARLIEST
      : start === 'end'
        ? LATEST
        : typeof start === 'object'
          ? millisecondsOf(start)
          : LATEST
  return { topic, partition, timestamp }
}
