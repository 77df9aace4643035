/**
 * The partitions this broker serves, kept in step with the cluster image. replica-logs.ts does the disk work.
 *
 * Control plane, except for `lookup` and `topicConfig`, which every produce and fetch calls.
 *
 * Invariants:
 * - `apply` runs for each delta in order and never waits for the disk. The disk work that it returns, and `reopen`, run one at a
 *   time in the same order (metadata-follower.ts), and read the newest image after every `await`.
 * - A partition is served only with a log whose topic id is that of the image: data of a deleted topic never comes
 *   back under a new one of the same name (docs/development/faults.md RP-21).
 * - A log directory is removed only because a committed record deleted its topic or took the replica away
 *   (docs/development/faults.md ST-5).
 */
import { pushAll } from '../../base/arrays.ts'
import { FileError, type Cancel, type Clock, type Logger } from '../../env/index.ts'
import type { LogConfig } from '../../log/log-config.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import {
  isBalancing,
  minIsrWhileBalancing,
  topicsWithEndedMoves,
} from '../../metadata/balanced-partitions.ts'
import {
  BROKER_RESOURCE,
  configsOf,
  EMPTY_IMAGE,
  TOPIC_RESOURCE,
  type ClusterImage,
  type PartitionImage,
  type TopicImage,
} from '../../metadata/cluster-image.ts'
import { brokerLayers, resolveTopicConfig, topicLayers } from '../../metadata/config-resolution.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { partitionOfRemoteLog, remoteLogKey } from '../../metadata/remote-logs.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { KEYS_TOPIC } from '../../metadata/topic-name.ts'
import { Partition } from '../../replication/partition.ts'
import type { StopReason } from '../../replication/partition-events.ts'
import type { DisconnectedFollowers, IsrPort } from '../../replication/partition-state.ts'
import type { RemotePort } from '../../replication/remote-part.ts'
import { reportUnreadableConfigs } from '../config/unreadable-configs.ts'
import { ReplicaLogs, type LogFaults } from './replica-logs.ts'
import { hasSuccessor, isDamaged, isLedWithout, isLossAccepted } from './replica-status.ts'
import { ReplicationThrottles } from './replication-throttles.ts'
import { isCopy, mirrorRulesOf } from '../../metadata/mirrored-topics.ts'
import { defaultMinIsr, hasDefaultMinIsr } from '../../metadata/replication-defaults.ts'

/** The most logs of a deleted topic that are removed concurrently. It is well below the limit of the log manager's queue. */
const REMOVALS_MAX = 1000
/** The most logs of a topic that are opened or created concurrently. More would delay the syncs of other logs. */
const OPENINGS_MAX = 16

/** The interfaces through which replication reaches the controller and other brokers. */
export interface ClusterLinks {
  readonly isr: IsrPort
  /** The `ReplicaFetchers`, which fetch for the partitions that this broker follows. */
  readonly fetchers: {
    assign(partition: Partition, leaderId: number): void
    remove(partition: Partition): void
  }
  /** How long a follower may lag before it is out of sync, in ms: `replica.lag.time.max.ms`. */
  readonly replicaLagMsMax: number
  /** @internal */
  readonly disconnected?: DisconnectedFollowers | undefined
}

export interface PartitionRegistryOptions {
  readonly nodeId: number
  readonly logs: LogManager
  /** The broker's static settings, which include defaults for topics. */
  readonly staticEntries: ConfigEntries
  readonly toLogConfig: (config: TopicConfig) => LogConfig
  /** Called when a partition needs a new leader epoch: see `withSpentEpochs`. */
  readonly onEpochSpent: () => void
  /** Called when the log of a replica has failed, could not be opened or contradicts its leader's: see `replica-reports.ts`. */
  readonly onReplicaFailed?: () => void
  /**
   * Called when there is something to report to the controller: the log end of a leaderless replica, or a leader's commit point
   * (a position that covers every committed record).
   */
  readonly onLeaderless?: () => void
  readonly hasLease?: () => boolean
  readonly syncMetadata?: () => Promise<boolean>
  /** Called in the turn in which a high watermark rises. */
  readonly onHighWatermark?: ((partition: Partition) => void) | undefined
  readonly remote?: () => RemotePort
  /** Called when the committed state of a replica's copy in the bucket has changed. */
  readonly onRemoteLogChanged?: (partition: Partition) => void
  /** Omitted for a standalone broker, which holds the only replica of each partition. */
  readonly cluster?: ClusterLinks
}

/** The cluster links of a standalone broker, which has no followers and no ISR changes. */
const ALONE: ClusterLinks = {
  isr: { alterPartition: () => Promise.resolve({ kind: 'stale', error: 'NOT_CONTROLLER' }) },
  fetchers: { assign: () => undefined, remove: () => undefined },
  replicaLagMsMax: Infinity,
}

/**
 * How often followers are checked within `replica.lag.time.max.ms`. A lagging follower is then detected after at most 1.5 times
 * that setting.
 */
const REVIEWS_PER_LAG_TIME = 2

/** A topic's state on this broker. For each partition it holds the replica, or the error to return if there is none to serve. */
interface ServedTopic extends LogFaults {
  readonly name: string
  readonly id: string
  config: TopicConfig
  readonly partitions: (Partition | StopReason)[]
  /** The number of log removals that still wait for the disk, by partition. A partition is not served until its removals have run. */
  readonly removals: Map<number, number>
}

type DiskWork = () => Promise<void>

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
  /** The image of the last delta that was applied. */
  #image: ClusterImage = EMPTY_IMAGE
  #isStopped = false
  readonly #lateWatchers: ((topic: string, index: number) => void)[] = []
  #cancelReview: Cancel = () => undefined
  readonly #topics = new Map<string, ServedTopic>()
  /** The names in `#topics`, by topic ID. Invariant: both maps change in the same event-loop turn. */
  readonly #namesById = new Map<string, string>()

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: PartitionRegistryOptions) {
    this.#ports = ports
    this.#options = options
    this.#cluster = options.cluster ?? ALONE
    this.#logs = new ReplicaLogs(ports.logger, options, () => this.#image)
    this.#throttles = new ReplicationThrottles(ports.clock, options.nodeId)
    if (Number.isFinite(this.#cluster.replicaLagMsMax)) this.#scheduleReview()
  }

  /** Returns the partition if this broker leads it, or else the error for the request. */
  lookup(topic: string, index: number): Partition | StopReason {
    const found = this.lookupReplica(topic, index)
    return typeof found === 'string' || found.isLeader ? found : 'NOT_LEADER_OR_FOLLOWER'
  }

  /** Returns this broker's replica of the partition, whether leader or follower, or else the error for the request. */
  lookupReplica(topic: string, index: number): Partition | StopReason {
    const found = this.#topics.get(topic)?.partitions[index] ?? 'UNKNOWN_TOPIC_OR_PARTITION'
    return typeof found === 'string' ? found : (found.stopped ?? found)
  }

  /** Counts the topic's partitions that this broker must lead but whose logs it is still opening or downloading. @internal */
  countOpeningLeaders({ name, partitions }: TopicImage): number {
    const served = this.#topics.get(name)?.partitions
    return partitions.filter(({ leader }, index) => {
      const found = served?.[index]
      if (leader !== this.#options.nodeId || found === undefined) return false
      if (typeof found === 'string') return found === 'NOT_LEADER_OR_FOLLOWER'
      return !found.isLeader && !found.isIncomplete && found.stopped === null
    }).length
  }

  /** Returns a log's high watermark, which is checkpointed and limits how far retention may delete (docs/development/faults.md R12). */
  highWatermarkOf(log: PartitionLog): number {
    const found = this.#topics.get(log.topic)?.partitions[log.partition]
    if (found !== undefined && typeof found !== 'string' && found.log === log) return found.visibleEndOffset
    return this.#options.logs.checkpointedHighWatermark(log.topic, log.partition)
  }

  /**
   * Returns the name of the topic that this broker serves under an ID. Do not use the image for this: it may return a name under
   * which the broker already serves another topic (docs/development/faults.md RP-21).
   */
  findTopicName(topicId: string): string | undefined {
    return this.#namesById.get(topicId)
  }

  /** @internal */
  servesTopic(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** Returns the effective settings of a topic that this broker serves, such as any topic that `lookup` has just found. */
  topicConfig(topic: string): TopicConfig {
    const served = this.#topics.get(topic)
    // Throw an ordinary error, not an assertion failure: a client can delete the topic while another request waits.
    if (served === undefined)
      throw new RangeError(`Cannot get the configs of ${topic}: it is not served here`)
    return served.config
  }

  /** The `max.compaction.lag.ms` that an operator has configured for a topic, ignoring the key store's built-in default. @internal */
  erasureLagMs(topic: string): number {
    return (topic === KEYS_TOPIC ? this.configuredFor(topic) : this.topicConfig(topic)).maxCompactionLagMs
  }

  /** A topic's own configs over this broker's defaults. The topic need not be served here. @internal */
  configuredFor(topic: string): TopicConfig {
    const entries = configsOf(this.#image, { type: TOPIC_RESOURCE, name: topic })
    const defaults = brokerLayers(this.#image, this.#options.nodeId, this.#options.staticEntries)
    return resolveTopicConfig([{ source: 'dynamic topic', entries }, ...defaults])
  }

  /** Whether this broker should serve a partition and cannot: its log failed, or could not be opened (yet). */
  isOffline(topic: string, index: number): boolean {
    return this.lookup(topic, index) === 'KAFKA_STORAGE_ERROR'
  }

  /** Whether `isOffline` may be true for a partition of the topic. @internal */
  mayHaveOffline(topic: string): boolean {
    const isFailed = (found: Partition | StopReason): boolean =>
      (typeof found === 'string' ? found : found.stopped) === 'KAFKA_STORAGE_ERROR'
    return this.#topics.get(topic)?.partitions.some(isFailed) === true
  }

  /** The partitions whose logs accept no more appends until they get a new leader epoch. */
  *withSpentEpochs(): IterableIterator<Partition> {
    for (const partition of this.partitions()) if (partition.isEpochSpent) yield partition
  }

  /** All partitions served here. */
  *partitions(): IterableIterator<Partition> {
    for (const { partitions } of this.#topics.values()) {
      for (const partition of partitions) if (typeof partition !== 'string') yield partition
    }
  }

  /** Visits the same partitions as `partitions()` without an iterator, for callers that scan them often. */
  forEach(visit: (partition: Partition) => void): void {
    for (const { partitions } of this.#topics.values())
      for (const partition of partitions) if (typeof partition !== 'string') visit(partition)
  }

  /** Replicas that cannot be served here: their log failed, could not be opened, or is incomplete and has no leader to copy from. */
  *offline(): IterableIterator<OfflinePartition> {
    for (const [topic, { partitions, faults }] of this.#topics) {
      for (let index = 0; index < partitions.length; index++) {
        const partition = partitions[index]!
        const reason = typeof partition === 'string' ? faults.get(index)?.message : partition.offlineReason
        if (reason !== undefined) yield { topic, index, reason }
      }
    }
  }

  /**
   * Calls `watcher` when a replica becomes leader or follower only some time after the metadata change that made it so, because
   * it had to wait for the disk.
   */
  watchLateRoles(watcher: (topic: string, index: number) => void): void {
    this.#lateWatchers.push(watcher)
  }

  /**
   * Applies a committed metadata change. An open partition takes its new role synchronously, unless its log must first be
   * truncated or aligned with the bucket. Until its log is open, a new replica responds with `NOT_LEADER_OR_FOLLOWER`.
   *
   * @returns The work that creates and removes logs, if there is any. Its failures concern single partitions and are logged.
   */
  apply(delta: ImageDelta): (() => Promise<void>) | null {
    if (this.#isStopped) return null
    this.#image = delta.after
    this.#throttles.followBalancer(delta.after, this.#options.staticEntries)
    reportUnreadableConfigs(this.#ports.logger, delta)
    const work = delta.deletedTopics.flatMap((topic) => this.#drop(topic))
    const recopied = this.#updateRemoteLogs(delta)
    this.#updateMirrors(delta)
    const reconfigured = [...this.#reconfigured(delta)]
    for (const [name, served] of reconfigured) served.config = this.#resolve(name, delta.after)
    for (const [topic, indexes] of replicasIn(delta))
      pushAll(work, this.#updateReplicas(topic, indexes, delta.before.topicsById.get(topic.id)))
    for (const [, { config, partitions }] of reconfigured) {
      for (const partition of partitions) {
        if (typeof partition === 'string') continue
        const before = partition.log.config
        partition.log.updateConfig(this.#options.toLogConfig(config))
        this.#options.logs.maintenance.loweredRetention.reconfigured(partition.log, before)
        const state = this.#imageOf(partition)
        const minIsr = this.#minIsrOf(partition.topic, config, state)
        partition.updateMinInsyncReplicas(minIsr)
        if (partition.commitPoints.isDue) this.#options.onLeaderless?.()
        this.#throttles.attach(partition, config, state, minIsr)
      }
    }
    for (const partition of recopied) this.#options.onRemoteLogChanged?.(partition)
    this.#throttles.update(brokerLayers(delta.after, this.#options.nodeId, this.#options.staticEntries))
    // Review every ISR, because a broker that has returned may now rejoin those that it has caught up with.
    if (delta.changedBrokers.length > 0) this.#reviewAll()
    if (work.length === 0) return null
    return async () => {
      for (const task of work) await task()
    }
  }

  /**
   * Tries again to open the logs that lacked disk space or a descriptor (docs/development/faults.md ST-8, ST-9), replaces corrupt
   * logs that the cluster no longer depends on (ST-2), and retries unreadable logs that cannot be replaced (ST-10).
   */
  async reopen(): Promise<void> {
    for (const served of [...this.#topics.values()]) {
      const indexes: number[] = []
      for (const [index, error] of [...served.faults]) {
        const topic = this.#assigned(served, index)
        if (topic === null) continue
        if (
          error instanceof FileError ||
          isLossAccepted(this.#image, topic.partitions[index]!, this.#options.nodeId, served.config) ||
          (await this.#logs.replaceDamaged(topic, index, served)) ||
          (await this.#logs.retryUnreadable(served.name, index, served))
        )
          indexes.push(index)
      }
      for (const [index, partition] of served.partitions.entries())
        if (typeof partition !== 'string' && isDamaged(partition)) indexes.push(index)
      await this.#openReplicas(served, indexes)
    }
  }

  /** Ends the service of every partition: waiting requests fail, and new ones are rejected. */
  stop(): void {
    this.#isStopped = true
    this.#cancelReview()
    this.#throttles.close()
    for (const partition of this.partitions()) this.#retire(partition, 'NOT_LEADER_OR_FOLLOWER')
  }

  #updateRemoteLogs({ before, after }: ImageDelta): Partition[] {
    const changed: Partition[] = []
    for (const key of before.remoteLogs.keysChangedIn(after.remoteLogs)) {
      const { topicId, partition: index } = partitionOfRemoteLog(key)
      const partition = this.#topics.get(this.#namesById.get(topicId) ?? '')?.partitions[index]
      if (partition === undefined || typeof partition === 'string') continue
      partition.remoteLog = after.remoteLogs.get(key) ?? null
      changed.push(partition)
    }
    return changed
  }

  #updateMirrors({ before, after }: ImageDelta): void {
    for (const topicId of before.mirrors.keysChangedIn(after.mirrors)) {
      for (const partition of this.#topics.get(this.#namesById.get(topicId) ?? '')?.partitions ?? [])
        if (typeof partition !== 'string')
          partition.mirror = mirrorRulesOf(after.mirrors.get(topicId), partition.index)
    }
  }

  #drop(topic: TopicImage): DiskWork[] {
    const served = this.#topics.get(topic.name)
    if (served?.id !== topic.id) return []
    this.#topics.delete(topic.name)
    this.#namesById.delete(topic.id)
    for (const partition of served.partitions) this.#retire(partition, 'UNKNOWN_TOPIC_OR_PARTITION')
    // Remove the logs in concurrent groups, so that they share their checkpoint writes.
    const remove = (index: number): Promise<void> => this.#logs.removeDeleted(topic, index, served)
    return [() => inGroups([...served.partitions.keys()], REMOVALS_MAX, remove)]
  }

  #retire(partition: Partition | StopReason, reason: StopReason): void {
    if (typeof partition === 'string') return
    this.#cluster.fetchers.remove(partition)
    partition.stop(reason)
  }

  /** Applies the new partition states to the open replicas synchronously, and returns the disk work for the remaining replicas. */
  #updateReplicas(topic: TopicImage, indexes: readonly number[], before: TopicImage | undefined): DiskWork[] {
    const { nodeId } = this.#options
    const { name, id } = topic
    const served: ServedTopic = this.#topics.get(name) ?? {
      name,
      id,
      config: this.#resolve(name, this.#image),
      partitions: [],
      faults: new Map(),
      removals: new Map(),
    }
    this.#topics.set(name, served)
    this.#namesById.set(id, name)
    while (served.partitions.length < topic.partitions.length)
      served.partitions.push('NOT_LEADER_OR_FOLLOWER')
    const opening: number[] = []
    const moved: number[] = []
    /**
     * The partitions that have moved off this broker, and whose local log the leader did not confirm as a prefix of its own in
     * the last leader epoch.
     */
    const unverified = new Set<number>()
    for (const index of indexes) {
      const partition = served.partitions[index]!
      const state = topic.partitions[index]!
      if (state.replicas.includes(nodeId)) {
        if (typeof partition !== 'string' && !this.#retireIfReplaceable(partition, state))
          this.#update(partition, state, served)
        if (typeof partition === 'string' || partition.stopped !== null) opening.push(index)
      } else if (before?.partitions[index]?.replicas.includes(nodeId) === true) {
        if (typeof partition === 'string' || partition.lag === null) unverified.add(index)
        this.#retire(partition, 'NOT_LEADER_OR_FOLLOWER')
        served.partitions[index] = 'NOT_LEADER_OR_FOLLOWER'
        served.faults.delete(index)
        served.removals.set(index, (served.removals.get(index) ?? 0) + 1)
        moved.push(index)
      }
    }
    const remove = async (index: number): Promise<void> => {
      await this.#logs.removeMoved(topic, index, served, before!.partitions[index]!, !unverified.has(index))
      const count = served.removals.get(index)! - 1
      if (count === 0) served.removals.delete(index)
      else served.removals.set(index, count)
    }
    return [
      ...(moved.length === 0 ? [] : [() => inGroups(moved, REMOVALS_MAX, remove)]),
      ...(opening.length === 0 ? [] : [() => this.#openReplicas(served, opening)]),
    ]
  }

  #minIsrOf(topic: string, { minInsyncReplicas }: TopicConfig, state: PartitionImage | undefined): number {
    if (state === undefined) return minInsyncReplicas
    if (hasDefaultMinIsr(this.#image, topic)) return defaultMinIsr(minInsyncReplicas, state)
    return isBalancing(this.#image, state)
      ? minIsrWhileBalancing(minInsyncReplicas, state)
      : minInsyncReplicas
  }

  #update(partition: Partition, state: PartitionImage, { config }: ServedTopic): void {
    const minIsr = this.#minIsrOf(partition.topic, config, state)
    this.#throttles.attach(partition, config, state, minIsr)
    const whenChanged = partition.update(state, minIsr)
    if (whenChanged === undefined) this.#assign(partition)
    else
      void whenChanged.then(() => {
        this.#assign(partition)
        for (const watcher of this.#lateWatchers) watcher(partition.topic, partition.index)
      })
    if (partition.isIncomplete) this.#options.onReplicaFailed?.()
    if (state.leader === null) this.#options.onLeaderless?.()
  }

  /** The topic in the newest image, if the replica belongs here and no removal of its log is waiting. */
  #assigned(served: ServedTopic, index: number): TopicImage | null {
    const topic = this.#image.topicsById.get(served.id)
    if (this.#isStopped || topic === undefined || served.removals.has(index)) return null
    return topic.partitions[index]!.replicas.includes(this.#options.nodeId) ? topic : null
  }

  /**
   * Opens logs in groups. The replicas of a group become leaders or followers in the same event-loop turn, so that they share
   * fetch requests.
   */
  async #openReplicas(served: ServedTopic, indexes: readonly number[]): Promise<void> {
    for (let start = 0; start < indexes.length; start += OPENINGS_MAX) {
      const group = indexes.slice(start, start + OPENINGS_MAX)
      const logs = await Promise.all(group.map((index) => this.#openLog(served, index)))
      for (const [at, log] of logs.entries()) this.#serve(served, group[at]!, log)
    }
  }

  #serve(served: ServedTopic, index: number, log: PartitionLog | 'unchanged' | 'failed'): void {
    const topic = this.#assigned(served, index)
    if (topic === null) served.faults.delete(index)
    else if (log === 'failed' || (log !== 'unchanged' && log.failure !== null)) {
      // The log may have failed while the other logs of its group were being opened.
      if (log !== 'failed') served.faults.set(index, log.failure!)
      served.partitions[index] = 'KAFKA_STORAGE_ERROR'
      this.#options.onReplicaFailed?.()
    } else if (log !== 'unchanged') {
      log.updateConfig(this.#options.toLogConfig(served.config))
      const partition = this.#newPartition(topic, index, log)
      partition.remoteLog = this.#image.remoteLogs.get(remoteLogKey(topic.id, index)) ?? null
      partition.mirror = mirrorRulesOf(this.#image.mirrors.get(topic.id), index)
      served.partitions[index] = partition
      this.#update(partition, topic.partitions[index]!, served)
      for (const watcher of this.#lateWatchers) watcher(topic.name, index)
    }
  }

  async #openLog(served: ServedTopic, index: number): Promise<PartitionLog | 'unchanged' | 'failed'> {
    const topic = this.#assigned(served, index)
    if (topic === null) return 'unchanged'
    const current = served.partitions[index]!
    const state = topic.partitions[index]!
    if (typeof current !== 'string') {
      if (current.stopped === null && !this.#retireIfReplaceable(current, state)) return 'unchanged'
      const { damage, failure } = current.log
      if (
        damage !== null &&
        failure === null &&
        !(await this.#logs.setDamagedAside(topic, index, served, damage))
      )
        return 'failed'
    }
    const { nodeId, toLogConfig } = this.#options
    const log = await this.#logs.contained(topic.name, index, served, async () => {
      if (isLossAccepted(this.#image, state, nodeId, served.config))
        await this.#logs.salvage(topic.name, index)
      return this.#logs.open(topic, index, toLogConfig(served.config))
    })
    return log ?? 'failed'
  }

  /**
   * Stops a replica in which a read found corruption, so that its log can be replaced. It waits until the leader epoch in which
   * the replica last fetched has ended, because that leader could still add it to the ISR based on earlier fetches. The replica
   * must not fetch in the next epoch (docs/development/faults.md RP-10).
   */
  #retireIfReplaceable(partition: Partition, state: PartitionImage): boolean {
    if (!isDamaged(partition) || state.leaderEpoch <= partition.followedEpoch) return false
    if (!isLedWithout(state, this.#options.nodeId)) return false
    this.#retire(partition, 'NOT_LEADER_OR_FOLLOWER')
    return true
  }

  /** Handles corruption that a read has found. Other replicas take over, if there are any. */
  #damaged(topicId: string, topic: string, index: number): void {
    const { nodeId, onReplicaFailed } = this.#options
    const found = this.#topics.get(topic)?.partitions[index]
    if (found === undefined || typeof found === 'string' || found.topicId !== topicId) return
    if (found.stopped !== null) return
    const state = this.#imageOf(found)
    const fields = { topic, partition: index, error: found.log.damage! }
    if (state !== undefined && hasSuccessor(this.#image, state, nodeId))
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
    if (partition.commitPoints.isDue) this.#options.onLeaderless?.()
  }

  #newPartition(topic: TopicImage, index: number, log: PartitionLog): Partition {
    const { logs, nodeId, onEpochSpent, onReplicaFailed, onHighWatermark } = this.#options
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
      disconnected: this.#cluster.disconnected,
      onDispute: onReplicaFailed,
      hasLease: this.#options.hasLease,
      syncMetadata: this.#options.syncMetadata,
      onEpochSpent,
      onHighWatermark,
      remote: this.#options.remote?.(),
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

  /** The topics on this broker whose settings a metadata change affects. */
  *#reconfigured(delta: ImageDelta): IterableIterator<[name: string, served: ServedTopic]> {
    const touchesAll = delta.changedConfigs.some(({ type }) => type === BROKER_RESOURCE)
    if (touchesAll) {
      yield* this.#topics
      return
    }
    const names = delta.changedConfigs.flatMap(({ type, name }) => (type === TOPIC_RESOURCE ? name : []))
    for (const id of delta.before.mirrors.keysChangedIn(delta.after.mirrors)) {
      const [before, after] = [delta.before.mirrors.get(id), delta.after.mirrors.get(id)]
      if (isCopy(before) !== isCopy(after) || before?.keepsAllRecords !== after?.keepsAllRecords)
        names.push(this.#namesById.get(id) ?? '')
    }
    for (const name of new Set([...names, ...topicsWithEndedMoves(delta.before, delta.after)])) {
      const served = this.#topics.get(name)
      if (served !== undefined) yield [name, served]
    }
  }

  #resolve(topic: string, image: ClusterImage): TopicConfig {
    const config = resolveTopicConfig(
      topicLayers(topic, image, this.#options.nodeId, this.#options.staticEntries),
    )
    // Disable retention for a topic that a mirror copies from another cluster. It follows the source topic's log start offset instead.
    const mirror = image.mirrors.get(image.topicsByName.get(topic)?.id ?? '')
    if (!isCopy(mirror)) return config
    const minCompactionLagMs = mirror!.keepsAllRecords ? Infinity : config.minCompactionLagMs
    return { ...config, retentionMs: -1, retentionBytes: -1, minCompactionLagMs }
  }
}

async function inGroups(
  indexes: readonly number[],
  count: number,
  task: (index: number) => Promise<void>,
): Promise<void> {
  for (let start = 0; start < indexes.length; start += count)
    await Promise.all(indexes.slice(start, start + count).map(task))
}

/** The partitions that a delta creates or changes, by topic. */
function replicasIn({ createdTopics, changedTopics }: ImageDelta): [TopicImage, readonly number[]][] {
  return [
    ...createdTopics.map((topic): [TopicImage, number[]] => [topic, [...topic.partitions.keys()]]),
    ...changedTopics.map(({ after, partitions }): [TopicImage, readonly number[]] => [after, partitions]),
  ]
}
