/**
 * Detects keys that a producer wrote to a different partition than the default partitioner (of Java's client, Millrace's client
 * and the gateway) would choose. Deduplication by ID and per-key order hold only within a partition, so a producer with another
 * partitioner breaks both. Data plane: one hash for each checked key.
 *
 * The resulting health notes exist only in the memory of the leader that saw the key. They are neither stored nor replicated.
 */
import type { Clock } from '../../env/index.ts'
import { configsOf, GROUP_RESOURCE, type ClusterImage } from '../../metadata/cluster-image.ts'
import { restrictsKeys } from '../../queue-model/queue-configs.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { PLACEMENT_REFUSED, type MisplacedKey, type Placement } from '../../records/append-conditions.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import type { ConditionFailure } from './conditional-append.ts'
import type { AppendNote } from './deduplication-port.ts'

/** How long a health note lasts after the last misplaced key: long enough to cover a producer that runs daily. */
const NOTE_MS = 25 * 3_600_000
/** The most partitions to remember. Beyond this, the partition whose last misplaced key is the oldest is forgotten. */
const NOTED_PARTITIONS_MAX = 1000
const REMEDY =
  "Use Java's partitioner in every producer: in librdkafka and its bindings, set partitioner=murmur2_random"

interface KeyPlacementParts {
  readonly clock: Clock
  readonly image: () => ClusterImage
  readonly partitions: PartitionRegistry
}

interface Sighting {
  readonly topic: string
  readonly topicId: string
  /** When the leader saw a key that belongs in another partition, on the monotonic clock. */
  readonly atMs: number
}

export class KeyPlacement {
  readonly #parts: KeyPlacementParts
  /** The last misplaced key's sighting for each `topic-partition`, oldest first. */
  readonly #sightings = new Map<string, Sighting>()

  constructor(parts: KeyPlacementParts) {
    this.#parts = parts
  }

  /** Returns the parameters for checking the partition of each key, or undefined if no feature of the topic depends on it. */
  of({ topicId, index }: Partition, config: TopicConfig): Placement | undefined {
    if (config.keyPlacement === 'ignore') return undefined
    const coversAllKeys = config.keyPlacement === 'refuse' || this.#hasKeyedQueue(config)
    if (!coversAllKeys && config.deduplicationWindowMs === 0) return undefined
    const partitionCount = this.#parts.image().topicsById.get(topicId)?.partitions.length ?? 0
    return partitionCount > Math.max(1, index)
      ? { partition: index, partitionCount, coversAllKeys }
      : undefined
  }

  findFailure({ index, partition }: MisplacedKey, config: TopicConfig): ConditionFailure | null {
    if (config.keyPlacement !== 'refuse') return null
    const message = `Cannot append the batch: the key of record ${index} belongs in partition ${partition}, and ${PLACEMENT_REFUSED}. If partitions were just added, send it again. ${REMEDY}. If all producers agree on another placement, set key.placement=ignore`
    return { error: 'INVALID_RECORD', message }
  }

  /** Records, for the health report, that a key was appended to a partition other than the default partitioner's choice. */
  note({ topic, topicId, index }: Partition): void {
    const name = `${topic}-${index}`
    this.#sightings.delete(name)
    this.#sightings.set(name, { topic, topicId, atMs: this.#parts.clock.monotonicMs() })
    if (this.#sightings.size > NOTED_PARTITIONS_MAX)
      this.#sightings.delete(this.#sightings.keys().next().value!)
  }

  describe(): AppendNote[] {
    const { clock, image, partitions } = this.#parts
    return [...this.#sightings].flatMap(([name, { topic, topicId, atMs }]) => {
      const isCurrent = clock.monotonicMs() - atMs < NOTE_MS && image().topicsById.has(topicId)
      if (!isCurrent || partitions.topicConfig(topic).keyPlacement !== 'warn') return []
      return {
        key: `placement ${topic}`,
        message: `Topic ${topic} gets keys in other partitions than Java's and Millrace's clients choose, so duplicates can be written and jobs of one key can overlap`,
        advice: `${REMEDY}. The topic config key.placement=refuse enforces that; if all producers agree on another placement, set key.placement=ignore`,
        partitions: [name],
        isRefusing: false,
      }
    })
  }

  #hasKeyedQueue({ retentionShareGroups }: TopicConfig): boolean {
    return retentionShareGroups.some((name) =>
      restrictsKeys(configsOf(this.#parts.image(), { type: GROUP_RESOURCE, name })),
    )
  }
}
