/**
 * Grows internal topics. Their replication factor and `min.insync.replicas` are capped at the cluster's size when they are
 * created. This adds the missing replicas as brokers join, and then raises `min.insync.replicas`.
 */
import { MIN_INSYNC_REPLICAS } from '../base/safe-replication.ts'
import {
  configsOf,
  liveBrokers,
  TOPIC_RESOURCE,
  type BrokerImage,
  type ClusterImage,
  type PartitionImage,
  type TopicImage,
} from '../metadata/cluster-image.ts'
import { balancerConfigOf, isExcluded } from '../metadata/config-runtime.ts'
import { PARTITIONS_PER_MOVE_MAX, REPLICAS_PER_PARTITION_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { INTERNAL_TOPICS, isInternalIn } from '../metadata/topic-name.ts'
import { planReplicas } from '../placement/plan-replicas.ts'
import { electionRules } from './elections.ts'
import { machineOf } from './failure-domains.ts'
import type { ControllerSettings, DecisionContext, Operation } from './operation.ts'
import { changeOf } from './partition-change.ts'
import { hasLostLog, startReassignment } from './reassignments.ts'

interface Growth {
  readonly topic: TopicImage
  readonly brokers: readonly BrokerImage[]
  readonly replicationFactor: number
  readonly partitionIds: readonly number[]
  /** The new `min.insync.replicas`, or null to leave it unchanged. */
  readonly minInsyncReplicas: number | null
}

/** Adds replicas to internal topics. The response names the topics that gain replicas. */
export const growInternalTopics: Operation<null, readonly string[]> = {
  decide(_request, context) {
    const growths = findGrowths(context.image, context.settings)
    const records = growths.flatMap((growth) => recordsOf(growth, context))
    return {
      records,
      response: growths.flatMap(({ topic, partitionIds }) => (partitionIds.length > 0 ? topic.name : [])),
    }
  },
  reject: () => [],
}

export function findGrowths(
  image: ClusterImage,
  { internalTopicGoal, staticEntries }: ControllerSettings,
): Growth[] {
  const topics = [...INTERNAL_TOPICS]
    .filter((name) => isInternalIn(image, name))
    .flatMap((name) => image.topicsByName.get(name) ?? [])
  if (internalTopicGoal === undefined || topics.length === 0) return []
  if (!balancerConfigOf(image, staticEntries).growsInternalTopics) return []
  const brokers = liveBrokers(image).filter(({ id }) => !isExcluded(image, id))
  const isUsable = (id: number): boolean => brokers.some((broker) => broker.id === id)
  return topics.flatMap((topic) => {
    const { replicationFactor: wanted, minInsyncReplicas: minIsr = 1 } = internalTopicGoal(topic.name)
    const replicationFactor = Math.min(wanted, brokers.length, REPLICAS_PER_PARTITION_MAX)
    const isShort = (partition: PartitionImage): boolean =>
      partition.replicas.length < replicationFactor &&
      partition.leader !== null &&
      !hasLostLog(partition) &&
      isSettled(partition) &&
      partition.replicas.every(isUsable)
    const partitionIds = [...topic.partitions.keys()].filter((index) => isShort(topic.partitions[index]!))
    // Raise `min.insync.replicas` only once every ISR is larger than the new value, so that a single broker failure does not
    // block writes.
    const raisesMinIsr =
      Number(configsOf(image, { type: TOPIC_RESOURCE, name: topic.name }).get(MIN_INSYNC_REPLICAS)) <
        minIsr && topic.partitions.every((partition) => isSettled(partition) && partition.isr.length > minIsr)
    if (partitionIds.length === 0 && !raisesMinIsr) return []
    return {
      topic,
      brokers,
      replicationFactor,
      partitionIds: partitionIds.slice(0, PARTITIONS_PER_MOVE_MAX),
      minInsyncReplicas: raisesMinIsr && partitionIds.length === 0 ? minIsr : null,
    }
  })
}

function isSettled({ addingReplicas, removingReplicas }: PartitionImage): boolean {
  return addingReplicas.length + removingReplicas.length === 0
}

function recordsOf(growth: Growth, context: DecisionContext): MetadataRecordInput[] {
  const { topic, brokers, replicationFactor, partitionIds, minInsyncReplicas } = growth
  if (minInsyncReplicas !== null)
    return [
      {
        kind: 'config',
        resourceType: TOPIC_RESOURCE,
        resourceName: topic.name,
        name: MIN_INSYNC_REPLICAS,
        value: String(minInsyncReplicas),
      },
    ]
  const planned = planReplicas(
    brokers.map((broker) => ({ id: broker.id, rack: broker.rack, host: machineOf(broker) })),
    partitionIds.map((index) => ({
      topic: topic.name,
      replicas: topic.partitions[index]!.replicas,
      replicationFactor,
      sizeBytes: 0,
    })),
    'repair',
  )
  const rules = electionRules(context)(topic)
  return partitionIds.map((partitionId, index) => {
    const partition = topic.partitions[partitionId]!
    const change = changeOf(partition, startReassignment(partition, planned[index]!, context.image), rules)
    return { kind: 'partitionChange', topicId: topic.id, partitionId, ...change }
  })
}
