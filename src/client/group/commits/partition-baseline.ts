/**
 * Decides where a group starts in a partition without a committed offset. The `from` option applies only to the
 * partitions that existed when the group began to read. Partitions that were created later are read from their
 * beginning. Otherwise, with `from: 'end'`, the records sent before their first assignment would be skipped.
 *
 * A topic's baseline is its partition count when the group began to read; it is 0 for a topic that was created later.
 * The Kafka protocol reports no creation times, so a member records the counts when it first joins. It shares them with
 * later members in the metadata of its commits, as the text `millrace.partitions=<count>`. If members have recorded
 * different counts, the lowest applies. For example, with a baseline of 4, partitions 0 to 3 start at `from`, and
 * partition 4 starts at its beginning.
 */
import { askAnyBroker } from '../../cluster/any-broker.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import type { StartPosition } from '../../consumer/consumer-options.ts'
import { baselineMetadata, findBaseline } from '../../../records/offset-metadata.ts'
import type { SubscriptionFields } from '../group-options.ts'
import type { CommittedOffset, GroupOffsets, OwnedPartition } from './offsets.ts'

type Topic = Pick<OwnedPartition, 'topic' | 'topicId'>

export class PartitionBaseline {
  readonly #cluster: Cluster
  readonly #offsets: GroupOffsets
  readonly #from: StartPosition
  /**
   * Each topic's baseline (its partition count when the group began to read), by `keyOf`. A topic without an entry did
   * not exist when the member subscribed, and has a baseline of 0.
   */
  readonly #counts = new Map<string, number>()
  /** The subscription whose partitions have not been counted yet, or null. */
  #uncounted: SubscriptionFields | null = null

  constructor(cluster: Cluster, offsets: GroupOffsets, from: StartPosition) {
    this.#cluster = cluster
    this.#offsets = offsets
    this.#from = from
  }

  subscribe(subscription: SubscriptionFields): void {
    if (this.#from !== 'beginning') this.#uncounted = subscription
  }

  /**
   * Counts the partitions of the subscribed topics, once per subscription.
   *
   * @param assigned - The assigned partitions. They are counted even if the Metadata response lacks them, because the
   *   responding broker may lag behind the coordinator.
   * @throws {ClientError} As `askAnyBroker`.
   */
  async learnFromCluster(assigned: readonly OwnedPartition[], signal: AbortSignal): Promise<void> {
    const subscription = this.#uncounted
    if (subscription === null) return
    const { patterns, subscribedTopicNames } = subscription
    const topics = patterns.length > 0 ? null : subscribedTopicNames.map((name) => ({ name }))
    const body = { topics, allowAutoTopicCreation: false }
    const response = await askAnyBroker(this.#cluster, 'Metadata', () => body, { signal })
    const counts = new Map<string, number>()
    for (const { name, topicId, partitions } of response.topics)
      if (name !== null && partitions.length > 0)
        counts.set(keyOf({ topic: name, topicId }), partitions.length)
    for (const one of assigned) {
      const known = Math.max(one.partition + 1, this.#cluster.countPartitions(one.topic))
      counts.set(keyOf(one), Math.max(known, counts.get(keyOf(one)) ?? 0))
    }
    for (const [key, count] of counts) if (!this.#counts.has(key)) this.#counts.set(key, count)
    if (subscription === this.#uncounted) this.#uncounted = null
  }

  /**
   * Reads the baselines (each topic's partition count when the group began to read) that earlier members stored in their commit
   * metadata. If an assigned partition has no committed offset, this also fetches the commits of the topic's other partitions,
   * since any of them may carry the baseline.
   *
   * @throws {ClientError} As `GroupOffsets.committed`.
   */
  async learnFromCommits(
    assigned: readonly OwnedPartition[],
    committed: readonly CommittedOffset[],
    signal: AbortSignal,
  ): Promise<void> {
    if (this.#from === 'beginning') return
    const topics = new Map(assigned.map((one) => [one.topic, one]))
    const incomplete = new Set(committed.flatMap(({ topic, offset }) => (offset === null ? [topic] : [])))
    const requested = new Set(assigned.map(({ topic, partition }) => `${topic}-${partition}`))
    const others = [...topics.values()]
      .filter(({ topic }) => incomplete.has(topic))
      .flatMap((one) => Array.from({ length: this.#countOf(one) }, (_, partition) => ({ ...one, partition })))
      .filter(({ topic, partition }) => !requested.has(`${topic}-${partition}`))
    const more = await this.#offsets.committed(others, { signal }, { waitsForTransactions: false })
    for (const one of topics.values()) this.#counts.set(keyOf(one), this.#countOf(one))
    for (const { topic, metadata } of [...committed, ...more]) {
      const one = topics.get(topic)!
      this.#counts.set(keyOf(one), Math.min(this.#countOf(one), findBaseline(metadata) ?? Infinity))
    }
  }

  startOf(partition: OwnedPartition): StartPosition {
    return partition.partition >= this.#countOf(partition) ? 'beginning' : this.#from
  }

  /**
   * The commit metadata that stores the topic's baseline: its partition count when the group began to read. It is used when the
   * application gives no metadata.
   */
  metadataFor(topic: Topic): string {
    return this.#from === 'beginning' ? '' : baselineMetadata(this.#countOf(topic))
  }

  #countOf(topic: Topic): number {
    return this.#counts.get(keyOf(topic)) ?? 0
  }
}

/**
 * The map key of a topic. It includes the name, because brokers without topic IDs report the same ID for all topics.
 */
function keyOf({ topic, topicId }: Topic): string {
  return `${topicId} ${topic}`
}
