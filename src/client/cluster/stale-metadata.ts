/**
 * Helpers for callers that must not rely on stale metadata. They refresh it before the client concludes that a
 * partition does not exist, or that a list is complete.
 */
import { abortable, settledBy } from '../abortable-waits.ts'
import { RETRY, retry } from '../retry.ts'
import type { TopicInfo, TopicPartition } from './topic-info.ts'
import type { Cluster } from './cluster.ts'

/**
 * How long brokers must keep reporting a partition as missing before the client believes it, in ms. A broker may lag
 * behind the controller.
 */
const NEW_PARTITION_WAIT_MS = 1_000

interface Limits {
  /** When to stop waiting, on the monotonic clock. */
  readonly deadlineMs: number
  readonly signal?: AbortSignal | undefined
}

/**
 * Refreshes the metadata until it has all of the partitions. Their topics must already be in the metadata cache.
 *
 * @returns False if one of the partitions does not exist.
 * @throws {ClientError} If no broker responds before the deadline; `CLIENT_ABORTED`, `CLIENT_CLOSED`.
 */
export async function awaitPartitions(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
  { deadlineMs, signal }: Limits,
): Promise<boolean> {
  const { clock } = cluster.ports
  const attempted = 'Cannot look up partitions'
  const exist = (): boolean => partitions.every((one) => hasPartition(cluster, one))
  let missingSinceMs = Infinity
  return retry(cluster, { attempted, signal, deadlineMs }, async () => {
    if (exist()) return true
    await abortable(cluster.metadata.update('partition lookup', cluster.metadataLink), attempted, signal)
    const nowMs = clock.monotonicMs()
    missingSinceMs = Math.min(missingSinceMs, nowMs)
    return exist() || (nowMs < Math.min(deadlineMs, missingSinceMs + NEW_PARTITION_WAIT_MS) && RETRY)
  })
}

export function hasPartition(cluster: Cluster, { topic, partition }: TopicPartition): boolean {
  return partition < (cluster.findTopic(topic)?.partitions.length ?? 0)
}

/**
 * Whether the partition's leader epoch or topic ID differs from `before`, the metadata with which a fetch was sent.
 *
 * Callers check this when the fetch's connection is unresponsive. True suggests that the broker at the other end has
 * restarted without closing the connection. The caller can then fetch from the current leader at once, instead of
 * waiting for the timeout.
 */
export function hasNewLeader(cluster: Cluster, before: TopicInfo, partition: number): boolean {
  const now = cluster.findTopic(before.name) ?? before
  return (
    now.topicId !== before.topicId ||
    now.partitions[partition]?.leaderEpoch !== before.partitions[partition]?.leaderEpoch
  )
}

/**
 * Refreshes the metadata once, and ignores a failure. If no broker responds in time, the cache stays unchanged, and the
 * caller's next request reports the outage.
 *
 * @throws {ClientError} `CLIENT_ABORTED`.
 */
export function tryRefresh(cluster: Cluster, { deadlineMs, signal }: Limits): Promise<void> {
  const refreshing = cluster.refresh().catch(() => undefined)
  return settledBy(cluster.ports.clock, deadlineMs, abortable(refreshing, 'Cannot refresh metadata', signal))
}
