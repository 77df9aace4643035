/**
 * One share group (KIP-932): its members, its topics and the stored state of their partitions. Methods return records; only
 * `replay` changes the group.
 *
 * Invariant: the epoch rises whenever an assignment may change, so a member at the group's epoch has the current assignment.
 */
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type {
  CoordinatorRecord,
  CoordinatorRecordOf,
  CoordinatorValueOf,
} from '../records/coordinator-record.ts'
import { assignShares } from './share-assignor.ts'
import type { AssignedTopic } from './share-assignor.ts'
import { StoredState } from './stored-state.ts'

export type ShareRecord = CoordinatorRecordOf<'ShareGroup' | 'ShareMember' | 'ShareState'>
export type ShareMember = CoordinatorValueOf<'ShareMember'>
export type MemberProfile = Omit<ShareMember, 'epoch' | 'previousEpoch'>

export function isShareRecord(record: CoordinatorRecord): record is ShareRecord {
  return record.kind === 'ShareGroup' || record.kind === 'ShareMember' || record.kind === 'ShareState'
}

/** As in Kafka, the first member gets the epoch after this one. */
const INITIAL_EPOCH = 1

export class ShareGroup {
  readonly kind = 'share'
  readonly protocolType = 'share'
  readonly groupId: string
  #epoch = INITIAL_EPOCH
  #isStored = false
  /** The number of assigned partitions, by topic id. */
  #topics: ReadonlyMap<string, number> = new Map()
  readonly #members = new Map<string, ShareMember>()
  /** By topic id and partition. */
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

  get topics(): ReadonlyMap<string, number> {
    return this.#topics
  }

  get stateName(): string {
    return this.#members.size === 0 ? 'Empty' : 'Stable'
  }

  /** Whether the log has nothing of it. */
  get isBlank(): boolean {
    return !this.#isStored && this.#members.size === 0 && this.#states.size === 0
  }

  *states(): IterableIterator<StoredState> {
    for (const states of this.#states.values()) yield* states.values()
  }

  /** The stored state of a partition, or an empty one. */
  stateOf(topicId: string, partition: number): StoredState {
    const stored = this.#states.get(topicId)?.get(partition)
    return stored ?? new StoredState({ groupId: this.groupId, topicId, partition })
  }

  /** The partitions that are assigned or have state, ascending. */
  partitionsOf(topicId: string): number[] {
    const assigned = Array.from({ length: this.#topics.get(topicId) ?? 0 }, (_, partition) => partition)
    return [...new Set([...assigned, ...(this.#states.get(topicId)?.keys() ?? [])])].sort((a, b) => a - b)
  }

  assignmentOf(memberId: string, image: ClusterImage): AssignedTopic[] {
    if (this.#assignment?.epoch !== this.#epoch) {
      const topics = [...this.#topics].flatMap(([topicId, partitionCount]) => {
        const topicName = image.topicsById.get(topicId)?.name
        return topicName === undefined ? [] : [{ topicId, topicName, partitionCount }]
      })
      this.#assignment = { epoch: this.#epoch, byMember: assignShares(this.#members, topics) }
    }
    return this.#assignment.byMember.get(memberId) ?? []
  }

  /** Adds or updates a member and moves it to the group's epoch. Empty if nothing changes. */
  heartbeatRecords(memberId: string, profile: MemberProfile, image: ClusterImage): ShareRecord[] {
    const member = this.#members.get(memberId)
    const grown = profile.topicNames.flatMap((name): [string, number][] => {
      const topic = image.topicsByName.get(name)
      const isGrown = topic !== undefined && topic.partitions.length > (this.#topics.get(topic.id) ?? 0)
      return isGrown ? [[topic.id, topic.partitions.length]] : []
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
    return isRebalance ? [record, this.#groupRecord(epoch, new Map([...this.#topics, ...grown]))] : [record]
  }

  leaveRecords(memberId: string): ShareRecord[] {
    return [this.#memberRecord(memberId, null), this.#groupRecord(this.#epoch + 1, this.#topics)]
  }

  /** Lets the group, which has no members, have state for these topics. */
  addTopicsRecord(topicIds: readonly string[]): ShareRecord {
    const added = topicIds.map((topicId): [string, number] => [topicId, this.#topics.get(topicId) ?? 0])
    return this.#groupRecord(this.#epoch, new Map([...this.#topics, ...added]))
  }

  /** Removes topics and their state. Each item is one write; the group's record is last, so that a removal can be repeated. */
  removeTopicsWrites(topicIds: ReadonlySet<string>): ShareRecord[][] {
    const states = [...this.states()].filter(({ key }) => topicIds.has(key.topicId))
    const topics = new Map([...this.#topics].filter(([topicId]) => !topicIds.has(topicId)))
    const epoch = this.#members.size === 0 ? this.#epoch : this.#epoch + 1
    return [...states.map((state) => state.tombstones()), [this.#groupRecord(epoch, topics)]]
  }

  /** Removes the group, which has no members. */
  deleteWrites(): ShareRecord[][] {
    const tombstone: ShareRecord = { kind: 'ShareGroup', key: { groupId: this.groupId }, value: null }
    return [...Array.from(this.states(), (state) => state.tombstones()), [tombstone]]
  }

  replay(record: ShareRecord): void {
    if (record.kind === 'ShareState') {
      this.#replayState(record)
    } else if (record.kind === 'ShareGroup') {
      this.#isStored = record.value !== null
      this.#epoch = record.value?.epoch ?? INITIAL_EPOCH
      this.#topics = new Map(record.value?.topics.map((topic) => [topic.topicId, topic.partitionCount]))
    } else if (record.value === null) {
      this.#members.delete(record.key.memberId)
    } else {
      this.#members.set(record.key.memberId, record.value)
    }
  }

  #replayState({ key: { topicId, partition, slot }, value }: CoordinatorRecordOf<'ShareState'>): void {
    const states = this.#states.get(topicId) ?? new Map<number, StoredState>()
    if (value === null) {
      states.delete(partition)
    } else {
      const state = this.stateOf(topicId, partition)
      state.replay(slot, value)
      states.set(partition, state)
    }
    if (states.size === 0) this.#states.delete(topicId)
    else this.#states.set(topicId, states)
  }

  #groupRecord(epoch: number, counts: ReadonlyMap<string, number>): ShareRecord {
    const topics = Array.from(counts, ([topicId, partitionCount]) => ({ topicId, partitionCount }))
    return { kind: 'ShareGroup', key: { groupId: this.groupId }, value: { epoch, topics } }
  }

  #memberRecord(memberId: string, value: ShareMember | null): ShareRecord {
    return { kind: 'ShareMember', key: { groupId: this.groupId, memberId }, value }
  }
}

function isSameList(a: readonly string[] | undefined, b: readonly string[]): boolean {
  return a?.length === b.length && a.every((item, index) => item === b[index])
}
