/** What a consumer sends to fetch: partitions by topic, in the form that the version of the request has. */
import type { RequestInputOf } from '../../protocol/apis.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { ConsumerConfig } from './consumer-options.ts'
import type { TopicInfo } from '../cluster/topic-info.ts'

/** From the next version on topics go by id; from this one on brokers look at the epochs of what was fetched. */
export const LAST_VERSION_WITH_NAMES = 12
/** Version from which a consumer names its rack. */
const RACKS_SINCE_VERSION = 11

const CONSUMER_REPLICA_ID = -1
const NO_EPOCH = -1

export interface RequestedTopic {
  readonly info: TopicInfo
  readonly partitions: readonly AssignedPartition[]
}

export interface FetchParameters {
  /** Of the request. */
  readonly version: number
  /** Bytes of the answer, soft by a batch. */
  readonly maxBytes: number
  /** How long the broker may wait for records, in ms. */
  readonly maxWaitMs: number
  /** The broker may answer as a follower, or say who is closer. */
  readonly sendsRack: boolean
  /** Replaces the fetch offset of the only partition; null for none. */
  readonly guessedOffset: number | null
}

/** Groups partitions by topic. The cluster must know the topics. */
export function topicsOf(
  cluster: Cluster,
  partitions: readonly AssignedPartition[],
): readonly RequestedTopic[] {
  const topics = new Map<string, { info: TopicInfo; partitions: AssignedPartition[] }>()
  for (const partition of partitions) {
    const known = topics.get(partition.topic)
    if (known !== undefined) known.partitions.push(partition)
    else topics.set(partition.topic, { info: cluster.findTopic(partition.topic)!, partitions: [partition] })
  }
  return [...topics.values()]
}

export function fetchRequest(
  config: Pick<ConsumerConfig<never, never>, 'isReadCommitted' | 'minBytes' | 'rack'>,
  topics: readonly RequestedTopic[],
  { version, maxBytes, maxWaitMs, sendsRack, guessedOffset }: FetchParameters,
): RequestInputOf<'Fetch'> {
  const { minBytes, isReadCommitted, rack } = config
  const sendsEpochs = version >= LAST_VERSION_WITH_NAMES && guessedOffset === null
  return {
    replicaId: CONSUMER_REPLICA_ID,
    maxWaitMs,
    minBytes,
    maxBytes,
    isolationLevel: isReadCommitted ? 1 : 0,
    rackId: sendsRack && rack !== null && version >= RACKS_SINCE_VERSION ? rack : '',
    topics: topics.map(({ info, partitions }) => ({
      topic: info.name,
      topicId: info.topicId,
      partitions: partitions.map((one) => ({
        partition: one.partition,
        currentLeaderEpoch: info.partitions[one.partition]!.leaderEpoch,
        fetchOffset: guessedOffset ?? one.fetchOffset,
        lastFetchedEpoch: sendsEpochs ? one.lastFetchedEpoch : NO_EPOCH,
        partitionMaxBytes: one.fetchBytesMax,
      })),
    })),
  }
}

/** The broker to fetch from, or -1. @param nowMs - On the monotonic clock. */
export function sourceOf(
  cluster: Cluster,
  { topic, partition, source }: AssignedPartition,
  nowMs: number,
): number {
  const known = cluster.findPartition(topic, partition)
  const replicaId = source.replicaId(nowMs)
  // A topic that was made anew may have fewer partitions: then there is nothing to ask a replica for, either.
  if (known !== null && replicaId !== null && cluster.nodes.has(replicaId)) return replicaId
  source.forget()
  return known?.leaderId ?? -1
}
