/** Administration of records: which offsets there are, and deletion from the beginning; both by the leaders. Control plane. */
import { checkPartitions, INT64_MAX } from '../check-options.ts'
import { countOrNull, timestampFor } from './admin-answers.ts'
import { groupBy } from '../../base/group-by.ts'
import { ANSWER_GRACE_MS } from './admin-requests.ts'
import type { AdminRequests } from './admin-requests.ts'
import type {
  AdminOptions,
  ListedOffset,
  ListOffsetsOptions,
  ListOffsetsQuery,
  OffsetRange,
  RecordDeletion,
  RemainingRecords,
} from './admin-types.ts'
import type { BrokerLink } from '../cluster/broker-link.ts'
import type { ItemFailure } from '../client-error.ts'
import { brokerError, ClientError, throwFailures, locationOf } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import { EARLIEST, LATEST, lookUpOffsets } from '../offset-lookup.ts'
import type { OffsetAnswer, OffsetQuery } from '../offset-lookup.ts'
import { hasPartition } from '../cluster/stale-metadata.ts'

/** "The high watermark". */
const UNTIL_END = -1

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function checkDeletions(deletions: readonly RecordDeletion[]): void {
  checkPartitions('Cannot delete records', deletions)
  for (const { before } of deletions) if (before !== 'end') wholeNumber('before', before, 0, INT64_MAX) // -1 would delete everything
}

export async function deleteRecords(
  requests: AdminRequests,
  deletions: readonly RecordDeletion[],
  options: AdminOptions,
): Promise<RemainingRecords[]> {
  checkDeletions(deletions)
  const { cluster } = requests
  if (deletions.some(({ topic }) => cluster.countPartitions(topic) > 0)) await requests.refresh(options)
  await requests.discover(deletions, options)
  const timeoutMs = requests.timeoutMs(options)
  const groups = new Map<BrokerLink, RecordDeletion[]>()
  for (const deletion of deletions) {
    if (!hasPartition(cluster, deletion)) {
      const message = `Cannot delete records of ${deletion.topic}-${deletion.partition}: there is no such partition`
      throw new ClientError('UNKNOWN_TOPIC_OR_PARTITION', message, locationOf(deletion))
    }
    const link = cluster.findLeaderLink(deletion.topic, deletion.partition, 'requests')
    if (link === null) {
      // Whoever tries again must not be told the same of a leader that is there by then.
      cluster.refreshSoon()
      throw new ClientError(
        'LEADER_NOT_AVAILABLE',
        `Cannot delete records of ${deletion.topic}-${deletion.partition}: it has no leader`,
        { retriable: true, ...locationOf(deletion) },
      )
    }
    groups.set(link, [...(groups.get(link) ?? []), deletion])
  }
  const remaining: RemainingRecords[] = []
  const failures: ItemFailure[] = []
  await Promise.all(
    [...groups].map(async ([link, some]) => {
      const topics = groupBy(some, ({ topic }) => topic)
      const body = {
        topics: [...topics].map(([name, parts]) => ({
          name,
          partitions: parts.map(({ partition, before }) => ({
            partitionIndex: partition,
            offset: before === 'end' ? UNTIL_END : before,
          })),
        })),
        timeoutMs,
      }
      const answer = await link
        .request('DeleteRecords', body, { signal: options.signal, timeoutMs: timeoutMs + ANSWER_GRACE_MS })
        .catch((error: unknown) => {
          if (error instanceof ClientError && error.retriable) cluster.refreshSoon(link)
          throw error
        })
      for (const { name, partitions } of answer.topics) {
        for (const { partitionIndex, lowWatermark, errorCode } of partitions) {
          const item = `${name}-${partitionIndex}`
          if (errorCode === 0)
            remaining.push({ topic: name, partition: partitionIndex, logStartOffset: lowWatermark })
          else
            failures.push({
              item,
              error: brokerError(`Cannot delete records of ${item}`, errorCode, null, {
                topic: name,
                partition: partitionIndex,
              }),
            })
        }
      }
    }),
  )
  if (failures.some(({ error }) => error.retriable)) cluster.refreshSoon()
  throwFailures('Cannot delete records', failures)
  return deletions.flatMap(({ topic, partition }) =>
    remaining.filter((one) => one.topic === topic && one.partition === partition),
  )
}

export async function listOffsets(
  requests: AdminRequests,
  queries: readonly ListOffsetsQuery[],
  options: ListOffsetsOptions,
): Promise<ListedOffset[]> {
  checkPartitions('Cannot look up offsets', queries)
  const asked = queries.map(({ topic, partition, at }) => ({
    topic,
    partition,
    timestamp: timestampFor(at),
  }))
  const answers = await lookUp(requests, asked, options)
  const failures = answers.flatMap(({ query, error }) =>
    error === null ? [] : [{ item: `${query.topic}-${query.partition}`, error }],
  )
  throwFailures('Cannot look up offsets', failures)
  return answers.map(({ query: { topic, partition }, offset, timestamp, leaderEpoch }) => ({
    topic,
    partition,
    offset: countOrNull(offset),
    timestamp: countOrNull(timestamp),
    leaderEpoch: countOrNull(leaderEpoch),
  }))
}

export async function listOffsetRanges(
  requests: AdminRequests,
  partitions: readonly TopicPartition[],
  options: ListOffsetsOptions,
): Promise<OffsetRange[]> {
  checkPartitions('Cannot look up offsets', partitions)
  const at = (timestamp: number): OffsetQuery[] =>
    partitions.map(({ topic, partition }) => ({ topic, partition, timestamp }))
  // One look-up for both ends: what a silent leader costs, it costs once.
  const answers = await lookUp(requests, [...at(EARLIEST), ...at(LATEST)], options)
  return partitions.map(({ topic, partition }, index) => ({
    topic,
    partition,
    startOffset: countOrNull(answers[index]!.offset),
    endOffset: countOrNull(answers[partitions.length + index]!.offset),
  }))
}

async function lookUp(
  requests: AdminRequests,
  queries: readonly OffsetQuery[],
  options: ListOffsetsOptions,
): Promise<readonly OffsetAnswer[]> {
  const { cluster } = requests
  await requests.discover(queries, options)
  return lookUpOffsets(cluster, queries, {
    isReadCommitted: options.isolation === 'read_committed',
    deadlineMs: cluster.ports.clock.monotonicMs() + requests.timeoutMs(options),
    signal: options.signal,
  })
}
