/**
 * One member of a group of the consumer protocol, as the log has it: the data that it supplied about itself,
 * and how far it has come towards its target assignment. Immutable; a change makes a new one.
 *
 * Invariant: a partition is never in both `assigned` and `revoking`.
 */
import type { CoordinatorRecord, CoordinatorValueOf } from '../records/coordinator-record.ts'
import { EMPTY_ASSIGNMENT, type Assignment } from '../assignors/assignor.ts'
import { gatherPartitions, listPartitions } from './assignment-sets.ts'

export const JOIN_EPOCH = 0
export const LEAVE_EPOCH = -1
/** The epoch of a static member that has left temporarily. Its partitions stay reserved. */
export const STATIC_LEAVE_EPOCH = -2

/**
 * The reconciliation state of a member:
 * - `stable`: it has its whole target assignment for its epoch.
 * - `unrevoked`: it must revoke the partitions in `revoking` before it can advance.
 * - `unreleased`: it waits for partitions that other members have not revoked yet.
 * - `unknown`: a newer broker wrote a state that this release does not know.
 */
export type MemberState = 'stable' | 'unrevoked' | 'unreleased' | 'unknown'

/** The codes that Kafka stores for the member states. */
const STATE_CODES: Readonly<Record<MemberState, number>> = {
  stable: 0,
  unrevoked: 1,
  unreleased: 2,
  unknown: 127,
}

type MetadataValue = CoordinatorValueOf<'ConsumerGroupMemberMetadata'>
type CurrentValue = CoordinatorValueOf<'ConsumerGroupCurrentMemberAssignment'>

export interface ConsumerMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  /** The subscribed topic names, sorted and without duplicates. */
  readonly topicNames: readonly string[]
  /** The regular expression that the member subscribes with, or null. */
  readonly pattern: string | null
  /** How long the member may take to revoke partitions, in ms. */
  readonly rebalanceTimeoutMs: number
  /** The member's preferred server-side assignor, or null. */
  readonly assignorName: string | null
  /** The session timeout and protocols of a classic member; null for other members. */
  readonly classicMetadata: MetadataValue['classicMemberMetadata']

  /**
   * The member epoch. It is positive once it is sent to the member, and `STATIC_LEAVE_EPOCH` while a static
   * member is away.
   */
  readonly epoch: number
  /** The previous epoch. The member still has it if the response with the current epoch was lost. */
  readonly previousEpoch: number
  readonly state: MemberState
  /** The partitions that the member may use. */
  readonly assigned: Assignment
  /** The partitions that the member must revoke, and may still be using. */
  readonly revoking: Assignment
  /**
   * The member epoch in which it received each partition of `assigned` and `revoking`, by topic ID and partition. Set by
   * replay only: `currentRecord` gives a partition that is missing here the member's current epoch.
   */
  readonly assignmentEpochs: AssignmentEpochs
}

type AssignmentEpochs = ReadonlyMap<string, ReadonlyMap<number, number>>

const NO_ASSIGNMENT_EPOCHS: AssignmentEpochs = new Map()

export function newMember(memberId: string): ConsumerMember {
  return {
    memberId,
    instanceId: null,
    rackId: null,
    clientId: '',
    clientHost: '',
    topicNames: [],
    pattern: null,
    rebalanceTimeoutMs: -1,
    assignorName: null,
    classicMetadata: null,
    epoch: JOIN_EPOCH,
    previousEpoch: JOIN_EPOCH,
    state: 'stable',
    assigned: EMPTY_ASSIGNMENT,
    revoking: EMPTY_ASSIGNMENT,
    assignmentEpochs: NO_ASSIGNMENT_EPOCHS,
  }
}

export function withMetadata(member: ConsumerMember, value: MetadataValue): ConsumerMember {
  return {
    ...member,
    instanceId: value.instanceId,
    rackId: value.rackId,
    clientId: value.clientId,
    clientHost: value.clientHost,
    topicNames: [...new Set(value.subscribedTopicNames)].sort(),
    pattern: value.subscribedTopicRegex === '' ? null : value.subscribedTopicRegex,
    rebalanceTimeoutMs: value.rebalanceTimeoutMs,
    assignorName: value.serverAssignor,
    classicMetadata: value.classicMemberMetadata,
  }
}

export function withCurrent(member: ConsumerMember, value: CurrentValue): ConsumerMember {
  const states = Object.keys(STATE_CODES) as MemberState[]
  return {
    ...member,
    epoch: value.memberEpoch,
    previousEpoch: value.previousMemberEpoch,
    state: states.find((state) => STATE_CODES[state] === value.state) ?? 'unknown',
    assigned: gatherPartitions(value.assignedPartitions),
    revoking: gatherPartitions(value.partitionsPendingRevocation),
    assignmentEpochs: assignmentEpochsOf(value),
  }
}

/**
 * Reads the epoch in which each partition was assigned. If a topic has no stored epochs, the record's member epoch is used: the
 * topic was assigned in that epoch, or an older broker wrote the record.
 */
function assignmentEpochsOf(value: CurrentValue): AssignmentEpochs {
  const fallback = Math.max(value.memberEpoch, JOIN_EPOCH)
  const byTopic = new Map<string, Map<number, number>>()
  for (const topic of [...value.assignedPartitions, ...value.partitionsPendingRevocation]) {
    const epochs = byTopic.get(topic.topicId) ?? new Map<number, number>()
    byTopic.set(topic.topicId, epochs)
    for (const [index, partition] of topic.partitions.entries()) {
      epochs.set(partition, topic.assignmentEpochs?.[index] ?? fallback)
    }
  }
  return byTopic
}

/**
 * Returns the member in a state that occurs only during its removal: the tombstone of its current assignment has been replayed,
 * but the tombstone of its metadata has not.
 */
export function withoutCurrent(member: ConsumerMember): ConsumerMember {
  return {
    ...member,
    epoch: LEAVE_EPOCH,
    previousEpoch: LEAVE_EPOCH,
    state: 'stable',
    assigned: EMPTY_ASSIGNMENT,
    revoking: EMPTY_ASSIGNMENT,
    assignmentEpochs: NO_ASSIGNMENT_EPOCHS,
  }
}

export function metadataRecord(groupId: string, member: ConsumerMember): CoordinatorRecord {
  return {
    kind: 'ConsumerGroupMemberMetadata',
    key: { groupId, memberId: member.memberId },
    value: {
      instanceId: member.instanceId,
      rackId: member.rackId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      subscribedTopicNames: member.topicNames,
      subscribedTopicRegex: member.pattern,
      rebalanceTimeoutMs: member.rebalanceTimeoutMs,
      serverAssignor: member.assignorName,
      classicMemberMetadata: member.classicMetadata,
    },
  }
}

export function currentRecord(groupId: string, member: ConsumerMember): CoordinatorRecord {
  const list = (assignment: Assignment) =>
    listPartitions(assignment).map(({ topicId, partitions }) => {
      const known = member.assignmentEpochs.get(topicId)
      const epochs = partitions.map((partition) => known?.get(partition) ?? member.epoch)
      const isImplied = epochs.every((epoch) => epoch === member.epoch)
      return { topicId, partitions, assignmentEpochs: isImplied ? null : epochs }
    })
  return {
    kind: 'ConsumerGroupCurrentMemberAssignment',
    key: { groupId, memberId: member.memberId },
    value: {
      memberEpoch: member.epoch,
      previousMemberEpoch: member.previousEpoch,
      state: STATE_CODES[member.state],
      assignedPartitions: list(member.assigned),
      partitionsPendingRevocation: list(member.revoking),
    },
  }
}

export function targetRecord(groupId: string, memberId: string, target: Assignment): CoordinatorRecord {
  return {
    kind: 'ConsumerGroupTargetAssignmentMember',
    key: { groupId, memberId },
    value: { topicPartitions: listPartitions(target) },
  }
}

/**
 * The tombstones that remove a member: first its current assignment, which frees its partitions, then its target assignment, then
 * its metadata.
 */
export function memberTombstones(groupId: string, memberId: string): CoordinatorRecord[] {
  const key = { groupId, memberId }
  return [
    { kind: 'ConsumerGroupCurrentMemberAssignment', key, value: null },
    { kind: 'ConsumerGroupTargetAssignmentMember', key, value: null },
    { kind: 'ConsumerGroupMemberMetadata', key, value: null },
  ]
}
