/** Estimates an upper bound for the partitions and configs that a controller request would add to the metadata. */
import { creationOf, resourcesOf } from '../../controller/queues.ts'
import {
  GROUP_RESOURCE,
  liveBrokers,
  TOPIC_RESOURCE,
  type ClusterImage,
} from '../../metadata/cluster-image.ts'
import { DELETE_OPERATION } from '../../metadata/config-codes.ts'
import { isExcluded } from '../../metadata/config-runtime.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../metadata/limits.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { addReplicas, configBytes, noMetadata, type MetadataSize } from './metadata-quota.ts'

export type GrowingApi =
  'CommitQueue' | 'CreateTopics' | 'CreatePartitions' | 'AlterConfigs' | 'IncrementalAlterConfigs'

interface Cluster {
  readonly image: ClusterImage
  /** `num.partitions`. */
  readonly defaultCount: number
  /** `default.replication.factor`. */
  readonly defaultFactor: number
}

type Configs = readonly { readonly value: string | null; readonly configOperation?: number }[]

export const metadataGrowth: {
  readonly [K in GrowingApi]: (request: RequestOf<K>, cluster: Cluster) => MetadataSize
} = {
  CreateTopics({ topics }, { image, defaultCount, defaultFactor }) {
    const growth = new PartitionGrowth(image)
    for (const { name, assignments, numPartitions, replicationFactor, configs } of topics) {
      if (image.topicsByName.has(name)) continue
      const count = ifValid(assignments.length || (numPartitions === -1 ? defaultCount : numPartitions))
      growth.add(count, replicationFactor === -1 ? defaultFactor : replicationFactor, assignments)
      growth.size.configBytes += bytesOf(name, configs)
    }
    return growth.finish()
  },
  CreatePartitions({ topics }, { image }) {
    const growth = new PartitionGrowth(image)
    for (const { name, count, assignments } of topics) {
      const partitions = image.topicsByName.get(name)?.partitions
      if (partitions === undefined) continue
      growth.add(ifValid(count) - partitions.length, partitions[0]?.replicas.length ?? 1, assignments ?? [])
    }
    return growth.finish()
  },
  AlterConfigs: configGrowth,
  IncrementalAlterConfigs: configGrowth,
  CommitQueue(request, cluster) {
    const size = metadataGrowth.CreateTopics(creationOf(request), cluster)
    // A deletion only shortens the lists that it rewrites, and no limit may stop it.
    const resources = request.deletedTopicIds.length > 0 ? [] : resourcesOf(request)
    size.configBytes += configGrowth({ resources, validateOnly: false }).configBytes
    return size
  },
}

/** Estimates where the replicas of new partitions go: as assigned, or evenly over the racks and then over each rack's brokers. */
class PartitionGrowth {
  readonly size = noMetadata()
  readonly #image: ClusterImage
  /** The IDs of the live brokers, grouped by rack. Unless every broker has a rack, each broker forms its own group. */
  readonly #racks: readonly (readonly number[])[]
  readonly #liveCount: number
  /** The brokers that are not live. They get the remaining replicas if there are too few live brokers. */
  readonly #offlineIds: readonly number[]
  #replicasPerRack = 0
  #offlineReplicaCount = 0

  constructor(image: ClusterImage) {
    const brokers = liveBrokers(image)
    const hasRacks = brokers.every(({ rack }) => rack !== null)
    const racks = new Map<string | number | null, number[]>()
    for (const { id, rack } of brokers) {
      const key = hasRacks ? rack : id
      racks.set(key, [...(racks.get(key) ?? []), id])
    }
    this.#image = image
    this.#racks = [...racks.values()]
    this.#liveCount = brokers.length
    const liveIds = new Set(brokers.map(({ id }) => id))
    this.#offlineIds = [...image.brokers.keys()].filter((id) => !liveIds.has(id) && !isExcluded(image, id))
  }

  add(
    count: number,
    factor: number,
    assignments: readonly { readonly brokerIds: readonly number[] }[],
  ): void {
    if (count <= 0) return
    this.size.partitionCount += count
    const { brokers } = this.#image
    if (assignments.length === 0) {
      const replicaCount = Math.max(0, Math.min(factor, this.#liveCount + this.#offlineIds.length))
      const liveCount = Math.min(replicaCount, this.#liveCount)
      this.#replicasPerRack += (count * liveCount) / this.#racks.length
      this.#offlineReplicaCount += count * (replicaCount - liveCount)
    }
    for (const { brokerIds } of assignments)
      for (const id of brokerIds) if (brokers.has(id)) addReplicas(this.size, id, 1)
  }

  finish(): MetadataSize {
    for (const ids of this.#racks)
      for (const id of ids) addReplicas(this.size, id, Math.ceil(this.#replicasPerRack / ids.length))
    for (const id of this.#offlineIds)
      addReplicas(this.size, id, Math.ceil(this.#offlineReplicaCount / this.#offlineIds.length))
    return this.size
  }
}

function configGrowth({ resources }: RequestOf<'AlterConfigs' | 'IncrementalAlterConfigs'>): MetadataSize {
  const bytes = sum(resources, ({ resourceType, resourceName, configs }) =>
    resourceType === TOPIC_RESOURCE || resourceType === GROUP_RESOURCE ? bytesOf(resourceName, configs) : 0,
  )
  return { ...noMetadata(), configBytes: bytes }
}

function bytesOf(resourceName: string, configs: Configs): number {
  return sum(configs, ({ value, configOperation }) =>
    configOperation === DELETE_OPERATION ? 0 : configBytes(resourceName, value),
  )
}

/** Returns 0 for an invalid partition count, which the controller rejects with its own error. */
function ifValid(partitionCount: number): number {
  return partitionCount > 0 && partitionCount <= PARTITIONS_PER_TOPIC_MAX ? partitionCount : 0
}

function sum<T>(items: readonly T[], amountOf: (item: T) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0)
}
