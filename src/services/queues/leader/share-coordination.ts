/**
 * Share groups on this broker as a partition leader: its share sessions, and the share partitions that it has loaded from their
 * coordinators. A share partition is loaded by the first request that needs it.
 */
import { GROUP_KEY_TYPE } from '../../../broker/coordinator/coordinator-kind.ts'
import type { NodeParts } from '../../../broker/service.ts'
import type { GroupCoordination } from '../../groups/group-coordination.ts'
import { DESCRIBE_QUEUE, OPEN_STATE } from '../coordinator/coordinator-calls.ts'
import type { ShareFailure } from '../delivery/acknowledgements.ts'
import { NO_OFFSET } from '../../groups/state/share/stored-state.ts'
import type { Clock, Logger, Random } from '../../../env/index.ts'
import { configsOf, GROUP_RESOURCE } from '../../../metadata/cluster-image.ts'
import { groupLayers } from '../../../metadata/config-groups.ts'
import { resolveConfigs } from '../../../metadata/config-resolution.ts'
import { shareConfigShape, type ShareConfig } from '../../../metadata/config-share.ts'
import { DEFAULT_PRIORITY, priorityTopic } from '../../../queue-model/queue-topics.ts'
import type { ConfigEntries } from '../../../metadata/config-table.ts'
import { errorByCode, type ErrorName } from '../../../protocol/errors.ts'
import { CodecSet } from '../../../records/compression/codec-set.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Requester } from '../../../broker/authorization/authorizer.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import type { DeadLetterPorts } from '../partition/dead-letters.ts'
import { isTransient } from '../partition/state-writer.ts'
import { ShareLinks } from './share-links.ts'
import { BROKER_STACK_BYTES_MAX } from '../partition/failure-stacks.ts'
import { SharePartition, visibleEndOffset } from '../partition/share-partition.ts'
import { ShareSessions } from './share-sessions.ts'
import { DUE_TIMES_BYTES_MAX } from '../delivery/due-times.ts'
import { CACHED_BATCH_BYTES_MAX, type BatchCache } from '../partition/batch-cache.ts'
import { JobWatches } from '../partition/job-watches.ts'
import { ForeignRedrives } from '../partition/foreign-redrives.ts'

/**
 * The most leader epochs sent to the coordinator on load. A log truncation is detected if a worker returns within this many
 * non-empty epochs.
 */
const EPOCHS_MAX = 1000
/**
 * The memory budget for job names is a sixteenth of the heap, but at most this many bytes. A new leader loads its existing names
 * even if they exceed the budget.
 */
const NAME_BYTES_MAX = 256 * 2 ** 20
const NAME_HEAP_FRACTION = 1 / 16
/** The most packed retries in the share partitions that a broker leads, at about 16 bytes each. */
const BROKER_RETRIES_MAX = 8_000_000

export interface ShareCoordinationParts extends Pick<
  NodeParts,
  'config' | 'image' | 'partitions' | 'calls' | 'authorizer' | 'onDefect'
> {
  readonly groups: GroupCoordination
}

/**
 * A loaded share partition, or the failure to load it. After COORDINATOR_NOT_AVAILABLE, a retry may succeed. `cause` is the
 * coordinator's error.
 */
export type Loaded = SharePartition | (ShareFailure & { readonly cause?: ErrorName })

export class ShareCoordination {
  readonly links: ShareLinks
  readonly sessions: ShareSessions
  readonly watches: JobWatches
  readonly #budgets = {
    batches: { freeBytes: CACHED_BATCH_BYTES_MAX, caches: new Set<BatchCache>() },
    times: { freeBytes: DUE_TIMES_BYTES_MAX },
    names: { freeBytes: 0 },
    retries: { freeCount: BROKER_RETRIES_MAX },
    stacks: { freeBytes: BROKER_STACK_BYTES_MAX },
  }
  readonly #ports: DeadLetterPorts
  readonly #parts: ShareCoordinationParts
  /** The loaded share partitions, by group ID and partition. A promise stands for a load in progress. */
  readonly #loaded = new Map<string, Map<Partition, SharePartition | Promise<Loaded>>>()
  readonly #configs = new WeakMap<ConfigEntries, ShareConfig>()
  #isClosed = false

  constructor(
    { clock, logger, random }: { readonly clock: Clock; readonly logger: Logger; readonly random: Random },
    parts: ShareCoordinationParts,
    heapLimitBytes = Infinity,
  ) {
    this.#budgets.names.freeBytes = Math.min(NAME_BYTES_MAX, heapLimitBytes * NAME_HEAP_FRACTION)
    const { authorizer, image, onDefect } = parts
    this.#parts = parts
    this.watches = new JobWatches(clock, heapLimitBytes)
    this.links = new ShareLinks(parts.calls, image)
    const codecs = new CodecSet({ canWrite: false })
    this.#ports = { clock, logger, random, authorizer, image, onDefect, links: this.links, codecs }
    this.sessions = new ShareSessions({
      clock,
      sessionsMax: parts.config.shareSessionsMax,
      lockDurationMs: (groupId) => this.configOf(groupId).lockDurationMs,
      releaseLocks: ({ groupId, memberId, mayHaveMissed = false }, reconnectMs) => {
        for (const each of this.partitionsOf(groupId)) each.releaseAll(memberId, reconnectMs, mayHaveMissed)
      },
    })
  }

  /** The group's settings as they are now. */
  configOf(groupId: string): ShareConfig {
    const entries = configsOf(this.#parts.image(), { type: GROUP_RESOURCE, name: groupId })
    let config = this.#configs.get(entries)
    if (config === undefined) {
      config = resolveConfigs(shareConfigShape, groupLayers(entries, this.#parts.config.given))
      this.#configs.set(entries, config)
    }
    return config
  }

  /** Like `configOf`, but looks the group up once for each image, because a fetch reads the settings dozens of times. */
  #configReader(groupId: string): () => ShareConfig {
    let [image, config] = [this.#parts.image(), this.configOf(groupId)]
    return () => {
      if (image !== this.#parts.image()) [image, config] = [this.#parts.image(), this.configOf(groupId)]
      return config
    }
  }

  /** The priorities of a queue that can hold jobs, because their topics exist. */
  prioritiesOf(groupId: string): string[] {
    const { topicsByName } = this.#parts.image()
    return this.configOf(groupId).priorities.filter(
      (priority) => priority === DEFAULT_PRIORITY || topicsByName.has(priorityTopic(groupId, priority)),
    )
  }

  /**
   * The IDs of the topics that a share group reads.
   * @returns Null if the group's coordinator is unavailable.
   */
  async topicIdsOf(groupId: string): Promise<string[] | null> {
    const { groups, calls } = this.#parts
    // Prefer a locally loaded shard. It knows the topics even while it cannot commit, when the call below would fail.
    const shard = groups.findShard(groupId)
    if (typeof shard !== 'string') return [...(shard.shareGroups.find(groupId)?.topics.keys() ?? [])]
    const request = { groups: [{ groupId, topics: null }] }
    const outcome = await calls.toCoordinator(GROUP_KEY_TYPE, groupId, DESCRIBE_QUEUE, request)
    const group = typeof outcome === 'string' ? undefined : outcome.groups[0]
    return group?.errorCode === 0 ? group.topics.map(({ topicId }) => topicId) : null
  }

  /**
   * Returns the share partition, loading it from the coordinator if necessary. Returns synchronously if it is already loaded.
   *
   * @param partition - Must be led by this broker.
   */
  load(groupId: string, partition: Partition, consumer: Requester | null): Loaded | Promise<Loaded> {
    const known = this.#loaded.get(groupId)?.get(partition)
    if (known instanceof Promise) return known
    if (known?.isOpen === true) {
      known.use(consumer)
      return known
    }
    known?.close()
    const loading = this.#open(groupId, partition, consumer).then((loaded) => {
      const isOpen = loaded instanceof SharePartition && loaded.isOpen
      if (loaded instanceof SharePartition && (!isOpen || this.#isClosed)) loaded.close()
      this.#set(groupId, partition, isOpen && !this.#isClosed ? loaded : null)
      return loaded
    })
    this.#set(groupId, partition, loading)
    return loading
  }

  /** The share partition, or null unless it is loaded and open. */
  find(groupId: string, partition: Partition): SharePartition | null {
    const known = this.#loaded.get(groupId)?.get(partition)
    return known instanceof SharePartition && known.isOpen ? known : null
  }

  /** The groups that have share partitions on this broker. */
  groupIds(): string[] {
    return [...this.#loaded.keys()]
  }

  /** The number of the group's share partitions that are loaded or loading. */
  loadedCount(groupId: string): number {
    return this.#loaded.get(groupId)?.size ?? 0
  }

  /** The estimated memory of the group's delivery state on this broker. */
  stateBytes(groupId: string): number {
    return this.partitionsOf(groupId).reduce((sum, { stateBytes }) => sum + stateBytes, 0)
  }

  /** The group's share partitions that are loaded. */
  partitionsOf(groupId: string): SharePartition[] {
    return [...(this.#loaded.get(groupId)?.values() ?? [])].filter((each) => each instanceof SharePartition)
  }

  close(): void {
    this.#isClosed = true
    this.sessions.close()
    for (const partitions of [...this.#loaded.values()])
      for (const each of [...partitions.values()]) if (each instanceof SharePartition) each.close()
    this.watches.close()
  }

  async #open(groupId: string, partition: Partition, consumer: Requester | null): Promise<Loaded> {
    const { topicId, index, leaderEpoch } = partition
    const ownerId = this.#ports.random.uuid()
    const epochs = partition.log.epochEntries().slice(-EPOCHS_MAX)
    const lossEpoch = this.#parts.image().topicsById.get(topicId)?.partitions[index]?.lossEpoch ?? 0
    const stored = await this.#parts.calls.toCoordinator(GROUP_KEY_TYPE, groupId, OPEN_STATE, {
      groupId,
      topicId,
      partition: index,
      ownerId,
      leaderEpoch,
      epochs,
      lossEpoch,
    })
    if (typeof stored === 'string') return loadFailure('COORDINATOR_NOT_AVAILABLE')
    const error = errorByCode(stored.errorCode).name
    if (error !== 'NONE') return loadFailure(error)
    const {
      nextOffset: storedOffset,
      deadLetteredCount,
      deadLetterError,
      counts,
      ranges,
      spans,
      marks,
    } = stored
    const nextOffset =
      storedOffset === NO_OFFSET ? await this.#initialOffset(groupId, partition) : storedOffset
    if (typeof nextOffset === 'string') return { error: nextOffset, message: null }
    const isLed = partition.stopped === null && partition.isLeader && partition.leaderEpoch === leaderEpoch
    if (!isLed || this.#isClosed) return { error: 'NOT_LEADER_OR_FOLLOWER', message: null }
    const opened: SharePartition = new SharePartition(this.#ports, {
      groupId,
      partition,
      leaderEpoch,
      ownerId,
      config: this.#configReader(groupId),
      nextOffset,
      ranges,
      spans,
      marks,
      deadLetteredCount,
      retries: stored.retries,
      consumer,
      deadLetterError,
      counts,
      cancellations: stored.cancellations,
      watches: this.watches,
      budgets: this.#budgets,
      batchBytesMax: (topic) => this.#parts.partitions.configuredFor(topic).maxMessageBytes,
      honorsNames: () =>
        this.#parts.partitions.topicConfig(partition.topic).retentionShareGroups.includes(groupId),
      redrives: new ForeignRedrives(
        groupId,
        partition.topic,
        () => this.#parts.partitions.topicConfig(partition.topic).retentionShareGroups,
      ),
      onClosed: () => {
        if (this.#loaded.get(groupId)?.get(partition) === opened) this.#set(groupId, partition, null)
      },
    })
    // Store the initial position first. Otherwise, after a failover, the next leader would resolve `latest` again and skip the
    // records that arrived meanwhile.
    if (storedOffset === NO_OFFSET) await opened.commit()
    return opened
  }

  async #initialOffset(groupId: string, partition: Partition): Promise<number | ErrorName> {
    const { clock, logger } = this.#ports
    const config = this.configOf(groupId)
    const endOffset = visibleEndOffset(partition, config)
    if (config.offsetReset === 'earliest') return partition.startOffset
    // Wait for a new leader's high watermark to settle. It may be far behind, and the group would receive old records.
    if (partition.isEndUncertain) return 'COORDINATOR_NOT_AVAILABLE'
    if (config.offsetReset === 'latest') return endOffset
    try {
      const timestampMs = Math.max(0, clock.wallTimeMs() - config.offsetReset)
      return (await partition.findTimestamp(timestampMs, endOffset))?.offset ?? endOffset
    } catch (error) {
      const failure = storageErrorOf(logger, error)
      return failure === 'OFFSET_OUT_OF_RANGE' ? 'COORDINATOR_NOT_AVAILABLE' : failure
    }
  }

  #set(groupId: string, partition: Partition, entry: SharePartition | Promise<Loaded> | null): void {
    const partitions = this.#loaded.get(groupId) ?? new Map<Partition, SharePartition | Promise<Loaded>>()
    if (entry === null) partitions.delete(partition)
    else partitions.set(partition, entry)
    if (partitions.size === 0) this.#loaded.delete(groupId)
    else this.#loaded.set(groupId, partitions)
  }
}

function loadFailure(error: ErrorName): Loaded {
  if (isTransient(error)) return { error: 'COORDINATOR_NOT_AVAILABLE', message: null }
  if (error === 'FENCED_LEADER_EPOCH') return { error: 'NOT_LEADER_OR_FOLLOWER', message: null }
  const cause =
    error === 'GROUP_ID_NOT_FOUND' ? 'no share group with this ID has subscribed to the topic' : error
  // Return the same error as Kafka. The Java client retries UNKNOWN_SERVER_ERROR, and throws on most other errors.
  return { error: 'UNKNOWN_SERVER_ERROR', message: `Cannot load the share partition: ${cause}`, cause: error }
}
