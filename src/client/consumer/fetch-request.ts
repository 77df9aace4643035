/** Builds a consumer's Fetch requests, and chooses the broker to fetch each partition from. */
import type { RequestInputOf } from '../../protocol/apis.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { ConsumerConfig } from './consumer-options.ts'
import type { TopicInfo } from '../cluster/topic-info.ts'

/**
 * The last version of Fetch that identifies topics by name; later versions use topic IDs. It is also the first version
 * with `lastFetchedEpoch`.
 */
export const LAST_VERSION_WITH_NAMES = 12
/** The first version of Fetch with the consumer's rack ID. */
const RACKS_SINCE_VERSION = 11

const CONSUMER_REPLICA_ID = -1
const NO_EPOCH = -1

export interface RequestedTopic {
  readonly info: TopicInfo
  readonly partitions: readonly AssignedPartition[]
}

export interface FetchParameters {
  /** The requested topics, with their metadata at the time when the request was planned. */
  readonly topics: readonly RequestedTopic[]
  /** The size limit of the response, in bytes. The broker may exceed it by one batch. */
  readonly maxBytes: number
  /** How long the broker may wait for records, in ms. */
  readonly maxWaitMs: number
  /**
   * Whether the request includes the rack ID. A follower may then serve it, and the leader may redirect it to a closer
   * replica.
   */
  readonly sendsRack: boolean
  /** The start offset of a pipelined fetch of one partition (offset-guess.ts); null for an ordinary fetch. */
  readonly guessedOffset: number | null
}

/** Groups neighbouring partitions by topic, which keeps the order in which the broker serves them. The topics must be in the metadata cache. */
export function topicsOf(
  cluster: Cluster,
  partitions: readonly AssignedPartition[],
): readonly RequestedTopic[] {
  const topics: { info: TopicInfo; partitions: AssignedPartition[] }[] = []
  for (const partition of partitions) {
    const last = topics.at(-1)
    if (last?.info.name === partition.topic) last.partitions.push(partition)
    else topics.push({ info: cluster.findTopic(partition.topic)!, partitions: [partition] })
  }
  return topics
}

export function fetchRequest(
  config: Pick<ConsumerConfig<never, never>, 'isReadCommitted' | 'minBytes' | 'rack'>,
  { topics, maxBytes, maxWaitMs, sendsRack, guessedOffset }: FetchParameters,
  version: number,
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

/**
 * Returns the ID of the broker to fetch a partition from: its preferred read replica, or else its leader, or -1.
 *
 * @param nowMs - The current time, on the monotonic clock.
 */
export function sourceOf(
  cluster: Cluster,
  { topic, partition, source }: AssignedPartition,
  nowMs: number,
): number {
  const known = cluster.findPartition(topic, partition)
  const replicaId = source.replicaId(nowMs)
  // Use the replica only if the partition is still in the metadata. A recreated topic may have fewer partitions.
  if (known !== null && replicaId !== null && cluster.nodes.has(replicaId)) return replicaId
  source.forget()
  return known?.leaderId ?? -1
}
