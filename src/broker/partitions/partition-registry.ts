/**
 * The partitions this broker serves, kept in step with the cluster image. replica-logs.ts does the disk work.
 *
 * Control plane, but for `lookup` and `topicConfig`, which every produce and fetch calls.
 *
 * Invariants:
 * - `prepare` and then `apply` run for one delta at a time, in the order of the metadata log (metadata-follower.ts sees to it).
 * - A partition is served only with a log whose topic id is that of the image: data of a deleted topic never comes
 *   back under a new one of the same name (docs/faults.md RP-21).
 * - A log directory dies only because a committed record deleted its topic or took the replica away (docs/faults.md ST-5).
 */
import { assert } from '../../base/assert.ts'
import { FileError } from '../../env/index.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import type { LogConfig } from '../../log/log-config.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import { BROKER_RESOURCE, EMPTY_IMAGE, TOPIC_RESOURCE } from '../../metadata/cluster-image.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../metadata/cluster-image.ts'
import { brokerLayers, resolveTopicConfig, topicLayers } from '../../metadata/config-resolution.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { Partition } from '../../replication/partition.ts'
import type { StopReason } from '../../replication/partition-events.ts'
import type { IsrPort } from '../../replication/partition-state.ts'
import { reportUnreadableConfigs } from '../config/unreadable-configs.ts'
import { ReplicaLogs } from './replica-logs.ts'
import type { LogFaults } from './replica-logs.ts'
import { hasOtherInSync, isCountedOn, isDamaged, isLedWithout } from './replica-status.ts'
import { ReplicationThrottles } from './replication-throttles.ts'

/** Logs of a deleted topic that are removed at once; well below the bound of the log manager's queue. */
const REMOVALS_MAX = 1000
/** Logs of a topic that are opened or created at once. More would delay the syncs of other logs. */
const OPENINGS_MAX = 16

/** What replication needs of the rest of the cluster. */
export interface ClusterLinks {
  readonly isr: IsrPort
  /** `ReplicaFetchers`: fetches for the partitions that follow. */
  readonly fetchers: {
    assign(partition: Partition, leaderId: number): void
    remove(partition: Partition): void
  }
  /** Ms for which a follower may lack something before it is out of sync: `replica.lag.time.max.ms`. */
  readonly replicaLagMsMax: number
}

export interface PartitionRegistryOptions {
  readonly nodeId: number
  readonly logs: LogManager
  /** The broker's own static settings: defaults of topics are among them. */
  readonly staticEntries: ConfigEntries
  readonly toLogConfig: (config: TopicConfig) => LogConfig
  /** Called when a partition needs a new leader epoch: see `withSpentEpochs`. */
  readonly onEpochSpent: () => void
  /** Called when the log of a replica has failed or could not be opened: see `failed`. */
  readonly onReplicaFailed?: () => void
  /** Absent: this broker is alone, and has no replica but its own. */
  readonly cluster?: ClusterLinks
}

/** For a broker that is alone: nobody lags, nobody joins. */
const ALONE: ClusterLinks = {
  isr: { alterPartition: () => Promise.resolve({ kind: 'overtaken', error: 'NOT_CONTROLLER' }) },
  fetchers: { assign: () => undefined, remove: () => undefined },
  replicaLagMsMax: Infinity,
}

/** How often in a lag time followers are looked at: one that lags is found out after 1.5 of them at the latest. */
const REVIEWS_PER_LAG_TIME = 2

/** A topic as served here: an entry a partition, an error where there is none to serve. */
interface ServedTopic extends LogFaults {
  readonly id: string
  config: TopicConfig
  readonly partitions: (Partition | StopReason)[]
}

/** A replica that the cluster counts on and this broker cannot use. */
export interface FailedReplica {
  readonly topicId: string
  readonly partitionId: number
  /** As of the image in effect. */
  readonly leaderEpoch: number
}

/** A replica that this broker cannot serve. */
export interface OfflinePartition {
  readonly topic: string
  readonly index: number
  readonly reason: string
}

export class PartitionRegistry {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #options: PartitionRegistryOptions
  readonly #cluster: ClusterLinks
  readonly #logs: ReplicaLogs
  readonly #throttles: ReplicationThrottles
  /** Of the delta that is being prepared or applied, or was last. */
  #image: ClusterImage = EMPTY_IMAGE
  #cancelReview: Cancel = () => undefined
  readonly #topics = new Map<string, ServedTopic>()
  /** Invariant: the names of `#topics` by their ids, changed in the same turn. */
  readonly #namesById = new Map<string, string>()

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: PartitionRegistryOptions) {
    this.#ports = ports
    this.#options = options
    this.#cluster = options.cluster ?? ALONE
    this.#logs = new ReplicaLogs(ports.logger, options)
    this.#throttles = new ReplicationThrottles(ports.clock, options.nodeId)
    if (Number.isFinite(this.#cluster.replicaLagMsMax)) this.#scheduleReview()
  }

  /** The partition as its leader serves it, or why it is not to be had here. */
  lookup(topic: string, index: number): Partition | StopReason {
    const found = this.lookupReplica(topic, index)
    return typeof found === 'string' || found.isLeader ? found : 'NOT_LEADER_OR_FOLLOWER'
  }

  /** The partition as this broker has it, as leader or as follower, or why it is not to be had here. */
  lookupReplica(topic: string, index: number): Partition | StopReason {
    const found = this.#topics.get(topic)?.partitions[index] ?? 'UNKNOWN_TOPIC_OR_PARTITION'
    return typeof found === 'string' ? found : (found.stopped ?? found)
  }

  /** The high watermark of a log: for its checkpoint, and the bound of retention (docs/faults.md R12). */
  highWatermarkOf(log: PartitionLog): number {
    const found = this.#topics.get(log.topic)?.partitions[log.partition]
    if (found !== undefined && typeof found !== 'string' && found.log === log) return found.highWatermark
    return this.#options.logs.checkpointedHighWatermark(log.topic, log.partition)
  }

  /**
   * The name of the topic that is served here under an id. The image would not do: it may name a topic whose name is
   * served for another one already (docs/faults.md RP-21).
   */
  findTopicName(topicId: string): string | undefined {
    return this.#namesById.get(topicId)
  }

  /** The settings in force for a topic that is served here; a topic found by `lookup` always is. */
  topicConfig(topic: string): TopicConfig {
    const served = this.#topics.get(topic)
    assert(served !== undefined, `Expected topic ${topic} to be served here`)
    return served.config
  }

  /** Whether this broker should serve a partition and cannot: its log failed, or could not be opened (yet). */
  isOffline(topic: string, index: number): boolean {
    return this.lookup(topic, index) === 'KAFKA_STORAGE_ERROR'
  }

  /** Partitions whose log takes appends only in a new leader epoch. */
  *withSpentEpochs(): IterableIterator<Partition> {
    for (const partition of this.partitions()) if (partition.isEpochSpent) yield partition
  }

  /** All partitions served here. */
  *partitions(): IterableIterator<Partition> {
    for (const { partitions } of this.#topics.values()) {
      for (const partition of partitions) if (typeof partition !== 'string') yield partition
    }
  }

  /** The same, for who looks at all of them again and again. */
  forEach(visit: (partition: Partition) => void): void {
    for (const { partitions } of this.#topics.values())
      for (const partition of partitions) if (typeof partition !== 'string') visit(partition)
  }

  /**
   * Replicas here that can be used no more, or not yet, while the image has them lead, in sync or eligible: the controller must
   * hear of it, or it would go on counting on them.
   */
  *failed(): IterableIterator<FailedReplica> {
    const { nodeId } = this.#options
    for (const partition of this.partitions()) {
      const image = isDamaged(partition) ? this.#imageOf(partition) : undefined
      // Without another in sync there is nobody to take over: what is not damaged is served on.
      if (image === undefined || !hasOtherInSync(image, nodeId)) continue
      const { topicId, index } = partition
      const { leaderEpoch } = image
      if (isCountedOn(image, nodeId) || leaderEpoch <= partition.followedEpoch)
        yield { topicId, partitionId: index, leaderEpoch }
    }
    for (const { topic: name, index } of this.offline()) {
      const topic = this.#image.topicsByName.get(name)
      const partition = topic?.partitions[index]
      if (topic === undefined || topic.id !== this.#topics.get(name)?.id || partition === undefined) continue
      const { leaderEpoch, leader } = partition
      if (leader === nodeId || isCountedOn(partition, nodeId))
        yield { topicId: topic.id, partitionId: index, leaderEpoch }
    }
  }

  /** Replicas that cannot be served here, since their log failed or could not be opened. */
  *offline(): IterableIterator<OfflinePartition> {
    for (const [topic, { partitions, faults }] of this.#topics) {
      for (const [index, partition] of partitions.entries()) {
        const reason =
          typeof partition === 'string' ? faults.get(index)?.message : partition.log.failure?.message
        if (reason !== undefined) yield { topic, index, reason }
      }
    }
  }

  /**
   * Makes ready for a committed change, which takes as long as the disk does: logs of replicas that are new here are opened,
   * those of deleted topics removed. Failures concern single partitions and are logged, not thrown.
   */
  async prepare(delta: ImageDelta): Promise<void> {
    this.#image = delta.after
    reportUnreadableConfigs(this.#ports.logger, delta)
    for (const topic of delta.deletedTopics) await this.#drop(topic)
    for (const [name, served] of this.#reconfigured(delta)) served.config = this.#resolve(name, delta.after)
    for (const [topic, indexes] of replicasIn(delta)) await this.#openReplicas(topic, delta.after, indexes)
  }

  /**
   * Puts a change into effect that was prepared: partitions lead, follow and count their replicas anew in the turn of the call.
   * Whoever is answered in it may ask for metadata next, so these must show the change already.
   *
   * @returns Resolves when what had to wait for the disk is in effect, too.
   */
  async apply(delta: ImageDelta): Promise<void> {
    const changing = replicasIn(delta).map(([topic, indexes]) => this.#updateReplicas(topic, indexes))
    for (const [, { config, partitions }] of this.#reconfigured(delta)) {
      for (const partition of partitions) {
        if (typeof partition === 'string') continue
        partition.log.updateConfig(this.#options.toLogConfig(config))
        partition.updateMinInsyncReplicas(config.minInsyncReplicas)
        this.#throttles.attach(partition, config)
      }
    }
    this.#throttles.update(brokerLayers(delta.after, this.#options.nodeId, this.#options.staticEntries))
    await Promise.all(changing)
    // A broker that came back may join in-sync sets that it has caught up with.
    if (delta.changedBrokers.length > 0) this.#reviewAll()
  }

  /**
   * Tries again to open the logs that the disk had no room for, or the process no handle (docs/faults.md ST-8, ST-9), and
   * begins those anew that are damaged and counted on no more (ST-2). Unreadable logs that cannot be replaced are retried (ST-10).
   * Runs between two deltas, as `apply` does.
   */
  async reopen(image: ClusterImage): Promise<void> {
    for (const [name, served] of this.#topics) {
      const topic = image.topicsByName.get(name)
      if (topic?.id !== served.id) continue
      const indexes: number[] = []
      for (const [index, error] of [...served.faults])
        if (
          error instanceof FileError ||
          (await this.#logs.replaceDamaged(topic, index, served)) ||
          (await this.#logs.retryUnreadable(name, index, served))
        )
          indexes.push(index)
      for (const [index, partition] of served.partitions.entries())
        if (typeof partition !== 'string' && isDamaged(partition)) indexes.push(index)
      if (indexes.length === 0) continue
      await this.#openReplicas(topic, image, indexes)
      await this.#updateReplicas(topic, indexes)
    }
  }

  /** Ends the service of every partition: waiting requests are told, new ones refused. */
  stop(): void {
    this.#cancelReview()
    this.#throttles.close()
    for (const partition of this.partitions()) this.#cluster.fetchers.remove(partition)
    for (const partition of this.partitions()) partition.stop('NOT_LEADER_OR_FOLLOWER')
  }

  async #drop(topic: TopicImage): Promise<void> {
    const served = this.#topics.get(topic.name)
    if (served?.id !== topic.id) return
    this.#topics.delete(topic.name)
    this.#namesById.delete(topic.id)
    const removals: Promise<void>[] = []
    for (const [index, partition] of served.partitions.entries()) {
      if (typeof partition !== 'string') {
        this.#cluster.fetchers.remove(partition)
        partition.stop('UNKNOWN_TOPIC_OR_PARTITION')
      }
      removals.push(this.#logs.removeDeleted(topic, index, served))
      // Concurrent removals share their checkpoint writes.
      if (removals.length === REMOVALS_MAX) await Promise.all(removals.splice(0))
    }
    await Promise.all(removals)
  }

  /** Opens the replicas that are new here; those that can be used already stay as they are. */
  async #openReplicas(topic: TopicImage, image: ClusterImage, indexes: readonly number[]): Promise<void> {
    const served = this.#topics.get(topic.name) ?? {
      id: topic.id,
      config: this.#resolve(topic.name, image),
      partitions: [],
      faults: new Map(),
    }
    this.#topics.set(topic.name, served)
    this.#namesById.set(topic.id, topic.name)
    const open = async (index: number): Promise<Partition | StopReason> =>
      topic.partitions[index]!.replicas.includes(this.#options.nodeId)
        ? this.#openReplica(topic, index, served)
        : (served.partitions[index] ?? 'NOT_LEADER_OR_FOLLOWER')
    for (let start = 0; start < indexes.length; start += OPENINGS_MAX) {
      const some = indexes.slice(start, start + OPENINGS_MAX)
      const opened = await Promise.all(some.map(open))
      // In one turn, so that the array never has holes.
      for (const [at, index] of some.entries()) served.partitions[index] = opened[at]!
      if (opened.includes('KAFKA_STORAGE_ERROR')) this.#options.onReplicaFailed?.()
    }
  }

  /** The partition with its log open, whoever leads it; or why it is not served here. */
  async #openReplica(topic: TopicImage, index: number, served: ServedTopic): Promise<Partition | StopReason> {
    const current = served.partitions[index]
    if (current !== undefined && typeof current !== 'string' && current.stopped === null) {
      if (!isDamaged(current) || !this.#mayReplace(current, topic.partitions[index]!)) return current
      this.#cluster.fetchers.remove(current)
      current.stop('NOT_LEADER_OR_FOLLOWER')
      if (!(await this.#logs.setDamagedAside(topic, index, served, current.log.damage!)))
        return 'KAFKA_STORAGE_ERROR'
    }
    const partition = await this.#logs.contained(topic.name, index, served, () =>
      this.#open(topic, index, served),
    )
    return partition ?? 'KAFKA_STORAGE_ERROR'
  }

  /** Gives open replicas their new state, in this turn; resolves when what waits for the disk is done, too. */
  async #updateReplicas(topic: TopicImage, indexes: readonly number[]): Promise<void> {
    const served = this.#topics.get(topic.name)!
    const changing: Promise<void>[] = []
    const moved: Partition[] = []
    for (const index of indexes) {
      const partition = served.partitions[index]!
      const state = topic.partitions[index]!
      if (!state.replicas.includes(this.#options.nodeId)) {
        served.partitions[index] = 'NOT_LEADER_OR_FOLLOWER'
        served.faults.delete(index)
        if (typeof partition === 'string') continue
        this.#cluster.fetchers.remove(partition)
        partition.stop('NOT_LEADER_OR_FOLLOWER')
        moved.push(partition)
      } else if (typeof partition !== 'string') {
        this.#throttles.attach(partition, served.config)
        const whenChanged = partition.update(state, served.config.minInsyncReplicas)
        if (whenChanged === undefined) this.#assign(partition)
        else changing.push(whenChanged.then(() => this.#assign(partition)))
      }
    }
    for (const partition of moved) await this.#logs.removeLog(partition, served)
    await Promise.all(changing)
  }

  /**
   * As `ReplicaLogs.replaceDamaged`, for a log in which a read met damage. What a leader was told of it holds for the epoch in which it was
   * told: it could yet have the replica taken into the in-sync set by it (docs/faults.md RP-10).
   */
  #mayReplace(partition: Partition, image: PartitionImage): boolean {
    return isLedWithout(image, this.#options.nodeId) && image.leaderEpoch > partition.followedEpoch
  }

  /** A read met damage: others are to lead and to count, where there are any. */
  #damaged(topicId: string, topic: string, index: number): void {
    const { nodeId, onReplicaFailed } = this.#options
    const found = this.#topics.get(topic)?.partitions[index]
    if (found === undefined || typeof found === 'string' || found.topicId !== topicId) return
    if (found.stopped !== null) return
    const image = this.#imageOf(found)
    const fields = { topic, partition: index, error: found.log.damage! }
    if (image !== undefined && hasOtherInSync(image, nodeId))
      this.#ports.logger.error(
        'Cannot read a log: it is corrupt; replacing it with a copy from another replica',
        { event: 'partition.corrupt_replaced', ...fields },
      )
    else
      this.#ports.logger.error(
        'Cannot replace a corrupt log: no other replica is in sync; serving the readable part',
        { event: 'partition.corrupt_served', ...fields },
      )
    onReplicaFailed?.()
  }

  #imageOf({ topicId, index }: Partition): PartitionImage | undefined {
    return this.#image.topicsById.get(topicId)?.partitions[index]
  }

  #assign(partition: Partition): void {
    const { fetchers } = this.#cluster
    if (partition.isFollower && partition.leaderId !== null) fetchers.assign(partition, partition.leaderId)
    else fetchers.remove(partition)
  }

  async #open(topic: TopicImage, index: number, served: ServedTopic): Promise<Partition> {
    const { logs, toLogConfig, nodeId, onEpochSpent, onReplicaFailed } = this.#options
    const log = await this.#logs.open(topic, index, toLogConfig(served.config))
    const { name, id } = topic
    return new Partition(this.#ports, log, {
      topic: name,
      topicId: id,
      index,
      nodeId,
      highWatermark: logs.checkpointedHighWatermark(name, index),
      isr: this.#cluster.isr,
      findBroker: (brokerId) => this.#image.brokers.get(brokerId),
      replicaLagMsMax: this.#cluster.replicaLagMsMax,
      onEpochSpent,
      ...(onReplicaFailed === undefined ? {} : { onFailed: onReplicaFailed }),
      onDamaged: () => this.#damaged(id, name, index),
    })
  }

  #scheduleReview(): void {
    const delayMs = this.#cluster.replicaLagMsMax / REVIEWS_PER_LAG_TIME
    this.#cancelReview = this.#ports.clock.after(delayMs, () => {
      this.#reviewAll()
      this.#scheduleReview()
    })
  }

  #reviewAll(): void {
    for (const partition of this.partitions()) partition.reviewIsr()
  }

  /** The topics served here whose settings a change touches. */
  *#reconfigured(delta: ImageDelta): IterableIterator<[name: string, served: ServedTopic]> {
    const touchesAll = delta.changedConfigs.some(({ type }) => type === BROKER_RESOURCE)
    if (touchesAll) {
      yield* this.#topics
      return
    }
    for (const { type, name } of delta.changedConfigs) {
      const served = type === TOPIC_RESOURCE ? this.#topics.get(name) : undefined
      if (served !== undefined) yield [name, served]
    }
  }

  #resolve(topic: string, image: ClusterImage): TopicConfig {
    return resolveTopicConfig(topicLayers(topic, image, this.#options.nodeId, this.#options.staticEntries))
  }
}

/** The partitions that are new or differ, by topic. */
function replicasIn({ createdTopics, changedTopics }: ImageDelta): [TopicImage, readonly number[]][] {
  return [
    ...createdTopics.map((topic): [TopicImage, number[]] => [topic, [...topic.partitions.keys()]]),
    ...changedTopics.map(({ after, partitions }): [TopicImage, readonly number[]] => [after, partitions]),
  ]
}
