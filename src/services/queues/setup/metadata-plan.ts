/** The topics and configs that one change of a queue writes, and what it has read from the image to decide that. Control plane. */
import { digestOf } from '../../../controller/queues.ts'
import {
  configsOf,
  resourceKey,
  TOPIC_RESOURCE,
  type ClusterImage,
  type ConfigResource,
  type TopicImage,
} from '../../../metadata/cluster-image.ts'
import type { ConfigEntries } from '../../../metadata/config-table.ts'
import type { RequestOf } from '../../../protocol/apis.ts'

/** Null removes a config. */
export type ConfigChanges = ReadonlyMap<string, string | null>

export interface PlannedTopic {
  readonly name: string
  readonly numPartitions: number
  readonly replicationFactor: number
  readonly configs: ConfigEntries
}

export interface PlannedChange {
  readonly resource: ConfigResource
  readonly configs: ConfigChanges
  /** An `optional` change is left out if it is denied or invalid. An `implied` one needs no right of its own. */
  readonly need: 'required' | 'optional' | 'implied'
}

export class MetadataPlan {
  readonly image: ClusterImage
  readonly created: PlannedTopic[] = []
  readonly changes: PlannedChange[] = []
  readonly deleted: TopicImage[] = []
  /** The existing topics whose configs the created ones copy. */
  readonly copied: string[] = []
  readonly #seen = new Map<string, ConfigResource>()

  constructor(image: ClusterImage) {
    this.image = image
  }

  get seen(): RequestOf<'CommitQueue'>['seen'] {
    return Array.from(this.#seen.values(), (resource) => ({
      resourceType: resource.type,
      resourceName: resource.name,
      digest: digestOf(this.image, resource),
    }))
  }

  configsOf(resource: ConfigResource): ConfigEntries {
    this.#seen.set(resourceKey(resource), resource)
    return configsOf(this.image, resource)
  }

  findTopic(name: string): TopicImage | null {
    this.configsOf(topicResource(name))
    return this.image.topicsByName.get(name) ?? null
  }

  /** Plans those of the changes that differ from the stored configs. @returns The configs that result. */
  change(
    resource: ConfigResource,
    changes: ConfigChanges,
    need: PlannedChange['need'] = 'required',
  ): ConfigEntries {
    const before = this.configsOf(resource)
    const configs = new Map([...changes].filter(([name, value]) => (before.get(name) ?? null) !== value))
    if (configs.size > 0) this.changes.push({ resource, configs, need })
    return withChanges(before, configs)
  }
}

export function topicResource(name: string): ConfigResource {
  return { type: TOPIC_RESOURCE, name }
}

export function withChanges(entries: ConfigEntries, changes: ConfigChanges): ConfigEntries {
  return new Map(
    [...new Map([...entries, ...changes])].filter((entry): entry is [string, string] => entry[1] !== null),
  )
}
