/** What a request to the controller would add to the metadata, at most. */
import { GROUP_RESOURCE, TOPIC_RESOURCE } from '../../metadata/cluster-image.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { DELETE_OPERATION } from '../../metadata/config-codes.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../metadata/limits.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { configBytes } from './metadata-quota.ts'
import type { MetadataSize } from './metadata-quota.ts'

export type GrowingApi = 'CreateTopics' | 'CreatePartitions' | 'AlterConfigs' | 'IncrementalAlterConfigs'

interface Cluster {
  readonly image: ClusterImage
  /** `num.partitions`. */
  readonly defaultCount: number
}

type Configs = readonly { readonly value: string | null; readonly configOperation?: number }[]

export const metadataGrowth: {
  readonly [K in GrowingApi]: (request: RequestOf<K>, cluster: Cluster) => MetadataSize
} = {
  CreateTopics({ topics }, { image, defaultCount }) {
    const added = topics.filter(({ name }) => !image.topicsByName.has(name))
    return {
      partitionCount: sum(added, ({ assignments, numPartitions }) =>
        ifValid(assignments.length || (numPartitions === -1 ? defaultCount : numPartitions)),
      ),
      configBytes: sum(added, ({ name, configs }) => bytesOf(name, configs)),
    }
  },
  CreatePartitions: ({ topics }, { image }) => ({
    partitionCount: sum(topics, ({ name, count }) =>
      Math.max(0, ifValid(count) - (image.topicsByName.get(name)?.partitions.length ?? Infinity)),
    ),
    configBytes: 0,
  }),
  AlterConfigs: configGrowth,
  IncrementalAlterConfigs: configGrowth,
}

function configGrowth({ resources }: RequestOf<'AlterConfigs' | 'IncrementalAlterConfigs'>): MetadataSize {
  const bytes = sum(resources, ({ resourceType, resourceName, configs }) =>
    resourceType === TOPIC_RESOURCE || resourceType === GROUP_RESOURCE ? bytesOf(resourceName, configs) : 0,
  )
  return { partitionCount: 0, configBytes: bytes }
}

function bytesOf(resourceName: string, configs: Configs): number {
  return sum(configs, ({ value, configOperation }) =>
    configOperation === DELETE_OPERATION ? 0 : configBytes(resourceName, value),
  )
}

/** The controller rejects any other count with an error of its own. */
function ifValid(partitionCount: number): number {
  return partitionCount > 0 && partitionCount <= PARTITIONS_PER_TOPIC_MAX ? partitionCount : 0
}

function sum<T>(items: readonly T[], amountOf: (item: T) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0)
}
