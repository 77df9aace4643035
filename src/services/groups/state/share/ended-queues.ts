/**
 * Where the deleted queues of one shard ended, in each topic that has stayed. A new queue of the same name starts there, so it runs no
 * finished or cancelled job. Kafka's consumers ignore an end, and no backup or mirror copies it.
 *
 * An end is removed when a queue starts from it, when its topic is deleted, or, oldest first, when the shard has too many.
 */
import type { TopicImage } from '../../../../metadata/cluster-image.ts'
import type { CoordinatorRecordOf } from '../records/coordinator-record.ts'
import type { ShareGroup } from './share-group.ts'
import { NO_OFFSET } from './stored-state.ts'

export type EndRecord = CoordinatorRecordOf<'ShareEnd'>
type PartitionEnd = NonNullable<EndRecord['value']>['partitions'][number]

/** The estimated memory that the ends of one shard may take, in bytes. That is about 1,000 topics with one partition. */
const BYTES_MAX = 512 * 1024
const END_BYTES = 400
const PARTITION_BYTES = 48

export class EndedQueues {
  /** By `keyOf`, oldest first. */
  readonly #ends = new Map<string, EndRecord>()

  replay(record: EndRecord): void {
    this.#ends.delete(keyOf(record.key))
    if (record.value !== null) this.#ends.set(keyOf(record.key), record)
  }

  has(groupId: string, topicId: string): boolean {
    return this.#ends.has(keyOf({ groupId, topicId }))
  }

  topicIdsOf(groupId: string): string[] {
    return [...this.#ends.values()].flatMap(({ key }) => (key.groupId === groupId ? key.topicId : []))
  }

  /** @returns Null if the queue had no position in the partition. */
  find(groupId: string, topicId: string, partition: number): PartitionEnd | null {
    const end = this.#ends.get(keyOf({ groupId, topicId }))?.value!.partitions[partition]
    return end === undefined || end.offset === NO_OFFSET ? null : end
  }

  /**
   * Returns the records that store the ends of a group that is about to be deleted.
   *
   * @param logEnds - Where the logs end. Without one, a partition ends after its last finished or cancelled job.
   */
  recordsOf(
    group: ShareGroup,
    topics: readonly TopicImage[],
    logEnds: readonly { readonly topic: string; readonly partition: number; readonly offset: number }[],
  ): EndRecord[] {
    const { groupId } = group
    const offsets = new Map(logEnds.map(({ topic, partition, offset }) => [`${topic} ${partition}`, offset]))
    const added = topics.map((topic): EndRecord => {
      const partitions = group.statesIn(topic).map((state, partition) => {
        const { nextOffset } = state.head
        const { leaderEpoch, lossEpoch = 0 } = topic.partitions[partition]!
        if (nextOffset === NO_OFFSET)
          return this.find(groupId, topic.id, partition) ?? { offset: NO_OFFSET, leaderEpoch }
        const logEnd = offsets.get(`${topic.name} ${partition}`)
        const passed = Math.max(nextOffset, state.ranges.marks.endOffset)
        // After a loss, new jobs have offsets that the state has passed. The state's epoch lets the next leader find those.
        if (state.predatesLoss(lossEpoch)) return { offset: passed, leaderEpoch: state.logEpoch }
        return { offset: Math.max(logEnd ?? 0, passed), leaderEpoch }
      })
      return { kind: 'ShareEnd', key: { groupId, topicId: topic.id }, value: { partitions } }
    })
    const replaced = new Set(added.map(({ key }) => keyOf(key)))
    const older = [...this.#ends.values()].filter(({ key }) => !replaced.has(keyOf(key)))
    let excessBytes = older.concat(added).reduce((sum, record) => sum + bytesOf(record), -BYTES_MAX)
    const evicted = older.filter((record) => (excessBytes -= bytesOf(record)) + bytesOf(record) > 0)
    return evicted.map(tombstoneOf).concat(added)
  }

  /** The tombstones of the selected ends. */
  removalsOf(isSelected: (key: EndRecord['key']) => boolean): EndRecord[] {
    return [...this.#ends.values()].filter(({ key }) => isSelected(key)).map(tombstoneOf)
  }
}

function keyOf({ groupId, topicId }: EndRecord['key']): string {
  return `${topicId} ${groupId}`
}

function bytesOf({ key, value }: EndRecord): number {
  return END_BYTES + 4 * key.groupId.length + PARTITION_BYTES * value!.partitions.length
}

function tombstoneOf(record: EndRecord): EndRecord {
  return { ...record, value: null }
}
