/**
 * One share group (KIP-932): its members, its topics and the stored state of their partitions. Methods return records; only
 * `replay` changes the group.
 *
 * Invariants:
 * - The epoch rises whenever an assignment may change, so a member at the group's epoch has the current assignment.
 * - A partition that appears after the group has subscribed to its topic starts at offset 0, whatever `share.auto.offset.reset` is.
 */
import type { ClusterImage, TopicImage } from '../../../../metadata/cluster-image.ts'
import type {
  CoordinatorRecord,
  CoordinatorRecordOf,
  CoordinatorValueOf,
} from '../records/coordinator-record.ts'
import { assignShares, type AssignedTopic } from './share-assignor.ts'
import { deletesState, NO_OFFSET, StoredState, type StateRecord } from './stored-state.ts'

export type ShareRecord = CoordinatorRecordOf<'ShareGroup' | 'ShareMember' | 'ShareState' | 'ShareRetries'>
export type ShareMember = CoordinatorValueOf<'ShareMember'>
export type MemberProfile = Omit<ShareMember, 'epoch' | 'previousEpoch'>

type GroupTopic = CoordinatorValueOf<'ShareGroup'>['topics'][number]

export function isShareRecord(record: CoordinatorRecord): record is ShareRecord {
  return (
    record.kind === 'ShareGroup' ||
    record.kind === 'ShareMember' ||
    record.kind === 'ShareState' ||
    record.kind === 'ShareRetries'
  )
}

/** As in Kafka, the first member gets the epoch after this one. */
const INITIAL_EPOCH = 1

export class ShareGroup {
  readonly kind = 'share'
  readonly protocolType = 'share'
  readonly groupId: string
  #epoch = INITIAL_EPOCH
  #isStored = false
  /** The topics that the group may have state for, by topic ID. */
  #topics: ReadonlyMap<string, GroupTopic> = new Map()
  /** While the group is empty, the subscription of the last member that left. */
  #lastTopicNames: readonly string[] = []
  readonly #members = new Map<string, ShareMember>()
  /** The stored delivery states, by topic ID and partition. */
  readonly #states = new Map<string, Map<number, StoredState>>()
  #assignment: { readonly epoch: number; readonly byMember: Map<string, AssignedTopic[]> } | null = null

  constructor(groupId: string) {
    this.groupId = groupId
  }

  get epoch(): number {
    return this.#epoch
  }

  get members(): ReadonlyMap<string, ShareMember> {
    return this.#members
  }

  get topics(): ReadonlyMap<string, GroupTopic> {
    return this.#topics
  }

  get stateName(): string {
    return this.#members.size === 0 ? 'Empty' : 'Stable'
  }

  /** Whether the log has no record of the group. */
  get isBlank(): boolean {
    return !this.#isStored && this.#members.size === 0 && this.#states.size === 0
  }

  *states(): IterableIterator<StoredState> {
    for (const states of this.#states.values()) yield* states.values()
  }

  /** The stored state of a partition, or an empty one. */
  stateOf(topicId: string, partition: number): StoredState {
    const stored = this.#states.get(topicId)?.get(partition)
    if (stored !== undefined) return stored
    const topic = this.#topics.get(topicId)
    const isNew =
      topic !== undefined && partition >= firstNewPartition(topic) && partition < topic.partitionCount
    return new StoredState({ groupId: this.groupId, topicId, partition }, isNew ? 0 : NO_OFFSET)
  }

  /** The partitions that are assigned or have state, ascending. */
  partitionsOf(topicId: string): number[] {
    const assigned = Array.from(
      { length: this.#topics.get(topicId)?.partitionCount ?? 0 },
      (_, partition) => partition,
    )
    return [...new Set([...assigned, ...(this.#states.get(topicId)?.keys() ?? [])])].sort((a, b) => a - b)
  }

  /** The topics that the group has subscribed to, including those that were created since its last heartbeat. */
  subscribedTopics({
    topicsById,
    topicsByName,
  }: Pick<ClusterImage, 'topicsById' | 'topicsByName'>): TopicImage[] {
    const names = [
      ...this.#lastTopicNames,
      ...[...this.#members.values()].flatMap(({ topicNames }) => topicNames),
    ]
    const topics = [
      ...Array.from(this.#topics.keys(), (id) => topicsById.get(id)),
      ...names.map((name) => topicsByName.get(name)),
    ]
    return [...new Set(topics)].filter((topic) => topic !== undefined)
  }

  /** Returns, for each partition of the topic, the delivery state from which delivery would continue if a member joined now. */
  statesIn(topic: TopicImage): StoredState[] {
    const firstNew = firstNewPartition(this.#entryOf(topic, topic.partitions.length))
    return topic.partitions.map(
      (_, partition) =>
        this.#states.get(topic.id)?.get(partition) ??
        new StoredState(
          { groupId: this.groupId, topicId: topic.id, partition },
          partition >= firstNew ? 0 : NO_OFFSET,
        ),
    )
  }

  assignmentOf(memberId: string, image: ClusterImage): AssignedTopic[] {
    if (this.#assignment?.epoch !== this.#epoch) {
      const topics = [...this.#topics].flatMap(([topicId, { partitionCount }]) => {
        const topicName = image.topicsById.get(topicId)?.name
        return topicName === undefined ? [] : [{ topicId, topicName, partitionCount }]
      })
      this.#assignment = { epoch: this.#epoch, byMember: assignShares(this.#members, topics) }
    }
    return this.#assignment.byMember.get(memberId) ?? []
  }

  /** Returns the records that add or update a member and move it to the group epoch. Empty if nothing changes. */
  heartbeatRecords(memberId: string, profile: MemberProfile, image: ClusterImage): ShareRecord[] {
    const member = this.#members.get(memberId)
    const grown = profile.topicNames.flatMap((name): GroupTopic[] => {
      const topic = image.topicsByName.get(name)
      const isGrown =
        topic !== undefined && topic.partitions.length > (this.#topics.get(topic.id)?.partitionCount ?? 0)
      return isGrown ? [this.#entryOf(topic, topic.partitions.length)] : []
    })
    const isRebalance = grown.length > 0 || !isSameList(member?.topicNames, profile.topicNames)
    const epoch = isRebalance ? this.#epoch + 1 : this.#epoch
    const isUnchanged =
      member?.epoch === epoch &&
      member.rackId === profile.rackId &&
      member.clientId === profile.clientId &&
      member.clientHost === profile.clientHost
    if (isUnchanged) return []
    const previousEpoch = member?.epoch === epoch ? member.previousEpoch : (member?.epoch ?? 0)
    const record = this.#memberRecord(memberId, { ...profile, epoch, previousEpoch })
    return isRebalance ? [record, this.#groupRecord(epoch, this.#topicsWith(grown), [])] : [record]
  }

  leaveRecords(memberId: string): ShareRecord[] {
    const names = this.#members.size === 1 ? this.#members.get(memberId)?.topicNames : undefined
    return [
      this.#memberRecord(memberId, null),
      this.#groupRecord(this.#epoch + 1, this.#topicsWith([]), names ?? []),
    ]
  }

  /** Returns the record that adds these topics to the group, so that it can store state for them. */
  addTopicsRecord(topics: readonly TopicImage[]): ShareRecord {
    const added = topics.map((topic) => this.#topics.get(topic.id) ?? this.#entryOf(topic, 0))
    return this.#groupRecord(this.#epoch, this.#topicsWith(added), this.#lastTopicNames)
  }

  /**
   * Returns the writes that remove topics and their state. Each item is one atomic write; the group's record is last, so that a
   * removal can be repeated.
   *
   * @param forgotten - Names that no longer count as subscribed.
   */
  removeTopicsWrites(topicIds: ReadonlySet<string>, forgotten?: ReadonlySet<string>): ShareRecord[][] {
    const states = [...this.states()].filter(({ key }) => topicIds.has(key.topicId))
    const topics = [...this.#topics.values()].filter(({ topicId }) => !topicIds.has(topicId))
    const names = this.#lastTopicNames.filter((name) => forgotten?.has(name) !== true)
    const epoch = this.#members.size === 0 ? this.#epoch : this.#epoch + 1
    return [...states.map((state) => state.tombstones()), [this.#groupRecord(epoch, topics, names)]]
  }

  /** Returns the writes that delete the group, which must be empty. */
  deleteWrites(): ShareRecord[][] {
    const tombstone: ShareRecord = { kind: 'ShareGroup', key: { groupId: this.groupId }, value: null }
    return [...Array.from(this.states(), (state) => state.tombstones()), [tombstone]]
  }

  replay(record: ShareRecord): void {
    if (record.kind === 'ShareState' || record.kind === 'ShareRetries') {
      this.#replayState(record)
    } else if (record.kind === 'ShareGroup') {
      this.#isStored = record.value !== null
      this.#epoch = record.value?.epoch ?? INITIAL_EPOCH
      this.#topics = new Map(record.value?.topics.map((topic) => [topic.topicId, topic]))
      this.#lastTopicNames = record.value?.lastTopicNames ?? []
    } else if (record.value === null) {
      this.#members.delete(record.key.memberId)
    } else {
      this.#members.set(record.key.memberId, record.value)
    }
  }

  #replayState(record: StateRecord): void {
    const { topicId, partition } = record.key
    const states = this.#states.get(topicId) ?? new Map<number, StoredState>()
    if (deletesState(record)) {
      states.delete(partition)
    } else if (record.value !== null || states.has(partition)) {
      const state = this.stateOf(topicId, partition)
      state.apply(record)
      states.set(partition, state)
    }
    if (states.size === 0) this.#states.delete(topicId)
    else this.#states.set(topicId, states)
  }

  #entryOf({ id, name, partitions }: TopicImage, partitionCount: number): GroupTopic {
    const known = this.#topics.get(id)
    if (known !== undefined)
      return {
        topicId: id,
        partitionCount,
        initialCount: Math.min(firstNewPartition(known), partitions.length),
      }
    // If the group already subscribes to this name but does not know the topic, the topic was created after the subscription.
    const isAwaited =
      this.#lastTopicNames.includes(name) ||
      [...this.#members.values()].some(({ topicNames }) => topicNames.includes(name))
    return { topicId: id, partitionCount, initialCount: isAwaited ? 0 : partitions.length }
  }

  #topicsWith(changed: readonly GroupTopic[]): GroupTopic[] {
    return [
      ...new Map([...this.#topics, ...changed.map((topic) => [topic.topicId, topic] as const)]).values(),
    ]
  }

  #groupRecord(epoch: number, topics: GroupTopic[], lastTopicNames: readonly string[]): ShareRecord {
    const value = { epoch, topics, lastTopicNames: [...lastTopicNames] }
    return { kind: 'ShareGroup', key: { groupId: this.groupId }, value }
  }

  #memberRecord(memberId: string, value: ShareMember | null): ShareRecord {
    return { kind: 'ShareMember', key: { groupId: this.groupId, memberId }, value }
  }
}

/**
 * The first partition that was added after the group subscribed. Records of the previous release lack `initialCount`, so
 * `partitionCount` stands in for it.
 */
function firstNewPartition({ initialCount, partitionCount }: GroupTopic): number {
  if (initialCount >= 0) return initialCount
  return partitionCount > 0 ? partitionCount : Infinity
}

function isSameList(a: readonly string[] | undefined, b: readonly string[]): boolean {
  return a?.length === b.length && a.every((item, index) => item === b[index])
}
