/** A topic as metadata tell of it, and which of two answers is to be believed. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { ResponseOf } from '../../protocol/apis.ts'

export interface PartitionInfo {
  readonly partition: number
  /** Broker id; -1 while there is no leader. */
  readonly leaderId: number
  /** -1 when the broker does not tell. */
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly offlineReplicas: readonly number[]
}

export interface TopicInfo {
  readonly name: string
  /** `ZERO_UUID` when the broker has no ids. */
  readonly topicId: string
  /** The topic that this one is a copy of, with equal offsets. @internal */
  readonly sourceTopicId?: string
  readonly isInternal: boolean
  /** By partition number, without gaps. */
  readonly partitions: readonly PartitionInfo[]
}

/** Null when the answer has no partitions to go by. */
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
 * The newer of each partition: a broker that lags behind tells old leaders, and of a topic that has grown fewer partitions. By
 * their number producers choose where a key goes, so it must not go back and forth.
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
