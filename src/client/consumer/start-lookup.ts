/**
 * Resolves start positions ('beginning', 'end' or a timestamp) to offsets with ListOffsets. For `untilEnd`, it also
 * looks up the end offsets.
 *
 * Invariant: if the application seeks during a lookup, the partition keeps the position of the seek.
 */
import { UNKNOWN, type AssignedPartition } from './assigned-partition.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { StartPosition } from './consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import { EARLIEST, LATEST, type OffsetAnswer, type OffsetQuery } from '../offset-lookup.ts'
import { awaitPartitions, hasPartition } from '../cluster/stale-metadata.ts'
import { millisecondsOf } from '../check-options.ts'

/** Looks up offsets, and returns the results in the order of the queries. By default it uses the consumer's isolation level. */
export type LookUp = (
  queries: readonly OffsetQuery[],
  isReadCommitted?: boolean,
) => Promise<readonly OffsetAnswer[]>

/**
 * Looks up the unknown start and end offsets, and stores them in the partitions. Returns true if some are still unknown
 * and the lookup should be retried.
 */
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
  // If a group has assigned a partition that the metadata lacks, skip the partition in this attempt and set no error.
  // Either the metadata is stale, or the coordinator will revoke the partition.
  const valid = known.filter(
    (partition) =>
      partition.error === null && (!partition.hasAssignedTopicId || hasPartition(cluster, partition)),
  )
  for (const partition of valid) partition.error = findMissingPartitionError(cluster, partition)
  const unknown = valid.filter(({ position, error }) => position === UNKNOWN && error === null)
  const withoutEnd = untilEnd
    ? valid.filter(({ endOffset, error }) => endOffset === UNKNOWN && error === null)
    : []
  const generations = new Map(unknown.map((partition) => [partition, partition.generation]))
  const timed = unknown.filter(({ start }) => typeof start === 'object')
  const others = unknown.filter(({ start }) => typeof start !== 'object')
  const startsOf = (some: AssignedPartition[]): OffsetQuery[] => some.map((one) => queryFor(one, one.start))
  const endsOf = (some: AssignedPartition[]): OffsetQuery[] => some.map((one) => queryFor(one, 'end'))
  // Look up a time in the whole log. An open transaction would otherwise move the start to older records.
  const [timedStarts, timedEnds, otherStarts, ends] = await Promise.all([
    lookUp(startsOf(timed), false),
    lookUp(endsOf(timed), false),
    lookUp(startsOf(others)),
    lookUp(endsOf(withoutEnd)),
  ])
  const startResults = [...timedStarts, ...otherStarts]
  for (const [index, partition] of withoutEnd.entries()) {
    const end = ends[index]!
    if (end.error === null) partition.endOffset = end.offset
    else if (!end.error.retriable) partition.error = end.error
  }
  for (const [index, partition] of [...timed, ...others].entries()) {
    if (partition.generation !== generations.get(partition)) continue
    const { offset, error } = startResults[index]!
    const end = timedEnds[index]
    if (error === null && offset >= 0) partition.jump(offset)
    else if (error === null && end?.error === null)
      // No record has this timestamp or a later one, so start at the end of the log.
      partition.jump(end.offset)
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
  if (typeof start === 'object') return { topic, partition, timestamp: millisecondsOf(start) }
  return { topic, partition, timestamp: start === 'beginning' ? EARLIEST : LATEST }
}
