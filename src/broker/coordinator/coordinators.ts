/**
 * Who coordinates what, and the shards of what this broker does: joins the runtime of shards to the partitions of one internal
 * topic that are served here, and to the metadata in effect.
 *
 * A partition of the topic that this broker leads, in the epoch in which it leads it, has a shard; so leadership is
 * followed, not decided here. It changes with each committed image, after the partitions have taken that, or later
 * if a partition waited for the disk.
 */
import type { NoShard, RuntimeOptions, Shard } from '../../coordinator/runtime.ts'
import { CoordinatorRuntime } from '../../coordinator/runtime.ts'
import type { Clock, Logger, Random } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { NO_LEADER } from '../../metadata/partition-fold.ts'
import type { ListingCoverage } from '../../protocol/messages/list-groups.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import { partitionOfKey } from './partition-of-key.ts'
import { ReplicaLog } from './replica-log.ts'

export interface CoordinatorsPorts {
  readonly clock: Clock
  readonly logger: Logger
  readonly random: Random
}

export interface CoordinatorsOptions<R, S extends Shard<R>> extends RuntimeOptions<R, S> {
  readonly image: () => ClusterImage
  readonly partitions: PartitionRegistry
}

export class Coordinators<R, S extends Shard<R>> {
  readonly #options: CoordinatorsOptions<R, S>
  readonly #runtime: CoordinatorRuntime<R, S>
  #isClosed = false

  constructor(ports: CoordinatorsPorts, options: CoordinatorsOptions<R, S>) {
    this.#options = options
    this.#runtime = new CoordinatorRuntime(ports, options)
    options.partitions.watchLateRoles((topic, index) => {
      if (topic === options.topic) this.#follow(index)
    })
  }

  /** The number of shards that this broker leads and that do not serve requests yet. */
  get loadingCount(): number {
    const { image, partitions, topic } = this.#options
    const found = image().topicsByName.get(topic)
    return this.#runtime.loadingCount + (found === undefined ? 0 : partitions.countOpeningLeaders(found))
  }

  /** Follows a change of metadata, in order, once the partitions served here have taken it and it is in effect. */
  apply({ after, createdTopics, changedTopics, deletedTopics }: ImageDelta): void {
    const touched = [...createdTopics, ...deletedTopics, ...changedTopics.map((changed) => changed.after)]
    const { topic } = this.#options
    if (!touched.some(({ name }) => name === topic)) return
    const count = after.topicsByName.get(topic)?.partitions.length ?? 0
    for (let index = 0; index < count; index++) this.#follow(index)
    for (const { log } of [...this.#runtime.led()]) if (log.index >= count) this.#runtime.resign(log.index)
  }

  /** The broker that coordinates what goes by a key, as far as this one knows; null: none for the moment. */
  findCoordinator(key: string): number | null {
    const { image, topic } = this.#options
    const partitions = image().topicsByName.get(topic)?.partitions
    if (partitions === undefined) return null
    return partitions[partitionOfKey(key, partitions.length)]?.leader ?? null
  }

  /** The shard that a key belongs to, or the error for a request about that key. */
  findShard(key: string): S | NoShard {
    const index = this.partitionOf(key)
    return index === null ? 'NOT_COORDINATOR' : this.shardAt(index)
  }

  /** Null until the topic exists. */
  partitionOf(key: string): number | null {
    const topic = this.#options.image().topicsByName.get(this.#options.topic)
    return topic === undefined ? null : partitionOfKey(key, topic.partitions.length)
  }

  /** The shard of a partition. Starts to load it if this broker has become its leader. */
  shardAt(index: number): S | NoShard {
    this.#follow(index)
    return this.#runtime.findShard(index)
  }

  /** All shards that serve requests on this broker. */
  shards(): IterableIterator<S> {
    return this.#runtime.shards()
  }

  /** What a listing of `shards()` covers, if it starts in this turn. */
  get coverage(): ListingCoverage {
    const { image, topic } = this.#options
    const partitions = image().topicsByName.get(topic)?.partitions ?? []
    return {
      coordinatorIds: partitions.map(({ leader }) => leader ?? NO_LEADER),
      listedPartitions: [...partitions.keys()].filter(
        (index) => typeof this.#runtime.findShard(index) !== 'string',
      ),
    }
  }

  /** Ends all shards. Waiting requests get an error that makes their clients look for the coordinator again. */
  close(): void {
    this.#isClosed = true
    this.#runtime.close()
  }

  /** Brings the shard of a partition in step with who leads that here. */
  #follow(index: number): void {
    if (this.#isClosed) return
    const { partitions, topic } = this.#options
    const found = partitions.lookup(topic, index)
    const log = this.#runtime.findLog(index)
    if (typeof found === 'string') {
      if (log !== undefined) this.#runtime.resign(index)
      return
    }
    const isSame =
      log instanceof ReplicaLog && log.partition === found && log.leaderEpoch === found.leaderEpoch
    if (isSame) return
    const batchBytesMax = (): number => partitions.topicConfig(topic).maxMessageBytes
    this.#runtime.lead(new ReplicaLog(found, batchBytesMax))
  }
}
