/** The cached metadata of a topic, and the rule for merging it with a new Metadata response. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { ResponseOf } from '../../protocol/apis.ts'

export interface PartitionInfo {
  readonly partition: number
  /** The leader's broker ID; -1 while there is no leader. */
  readonly leaderId: number
  /** The leader epoch; -1 if the broker does not report it. */
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly offlineReplicas: readonly number[]
}

export interface TopicInfo {
  readonly name: string
  /** The topic ID; `ZERO_UUID` if the broker does not support topic IDs. */
  readonly topicId: string
  /** For a mirrored or restored topic, the ID of the original topic, which has the same offsets. @internal */
  readonly sourceTopicId?: string
  readonly isInternal: boolean
  /** The partitions, indexed by partition number, without gaps. */
  readonly partitions: readonly PartitionInfo[]
}

/**
 * Converts a topic of a Metadata response. Returns null if the topic has an error, no partitions, or gaps in its
 * partition numbers.
 */
export function topicInfo(name: string, topic: ResponseOf<'Metadata'>['topics'][number]): TopicInfo | null {
  if (topic.errorCode !== 0 || topic.partitions.length === 0) return null
  const partitions = topic.partitions
    .map((one) => ({
      partition: one.partitionIndex,
      leaderId: one.leaderId,
      leaderEpoch: one.leaderEpoch,
      replicas: one.replicaNodes,
      isr: one.isrNodes,
      offlineReplicas: one.offlineReplicas,
    }))
    .sort((a, b) => a.partition - b.partition)
  const isDense = partitions.every(({ partition }, index) => partition === index)
  const { topicId, sourceTopicId, isInternal } = topic
  return isDense
    ? { name, topicId, isInternal, partitions, ...(sourceTopicId !== ZERO_UUID && { sourceTopicId }) }
    : null
}

/**
 * Merges reported metadata into the cached metadata. For each partition it keeps the higher leader epoch, and it never
 * drops a partition. A lagging broker reports old leaders, and too few partitions for a topic that has grown. Producers
 * map keys to partitions by the partition count, so that count must never go back.
 */
export function newestOf(known: TopicInfo | null, reported: TopicInfo): TopicInfo {
  if (known === null || known.topicId !== reported.topicId) return reported
  const partitions = reported.partitions.map((one, index) => {
    const before = known.partitions[index]
    return before !== undefined && before.leaderEpoch > one.leaderEpoch ? before : one
  })
  return { ...reported, partitions: [...partitions, ...known.partitions.slice(partitions.length)] }
}

export function hasTopicId(topic: Pick<TopicInfo, 'topicId'>): boolean {
  return topic.topicId !== ZERO_UUID
}

/** Identifies a partition. */
export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}
