/**
 * The assignors of the classic group protocol, which the group's leader runs. Each has the same name and wire format as
 * in other Kafka clients, so any member may be the leader. The resulting assignments may differ between clients.
 *
 * Invariant of `cooperative-sticky` (KIP-429): a partition is not assigned to a new member while another member still
 * claims it. The old owner revokes it and rejoins, and the next generation assigns it.
 */
import { oneOf } from '../../check-options.ts'
import type { TopicPartition } from '../../cluster/topic-info.ts'
import type { ClassicSubscription } from './classic-assignment.ts'

export interface GroupMember extends ClassicSubscription {
  readonly memberId: string
  readonly instanceId: string | null
}

/** A member and the partitions assigned to it so far. */
interface MemberAssignment {
  readonly member: GroupMember
  readonly partitions: Set<TopicPartition>
}

/** A topic's partitions, and its subscribers in a stable order. */
interface SubscribedTopic {
  readonly partitions: readonly TopicPartition[]
  readonly subscribers: readonly MemberAssignment[]
}

type Assignor = (topics: readonly SubscribedTopic[], assignments: readonly MemberAssignment[]) => void

export const COOPERATIVE = 'cooperative-sticky'

/**
 * The assignors by name, in order of preference. `RoundRobinAssigner` is kafkajs's name for round robin. A kafkajs
 * member offers no other assignor by default.
 */
const ASSIGNORS: Readonly<Record<string, Assignor>> = {
  range: assignRanges,
  [COOPERATIVE]: assignSticky,
  roundrobin: assignRoundRobin,
  RoundRobinAssigner: assignRoundRobin,
}

/**
 * Returns the assignor names that a member offers in JoinGroup, given the `assignor` option.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function offeredAssignors(option: string | null): string[] {
  const names = Object.keys(ASSIGNORS)
  if (option === null) return names
  return [option === 'uniform' ? COOPERATIVE : oneOf('assignor', option, names)]
}

/**
 * Whether the assignor exists only in the classic protocol, because brokers have no server-side assignor of this name.
 */
export function isClassicOnly(option: string | null): boolean {
  return option !== null && option !== 'range' && Object.hasOwn(ASSIGNORS, option)
}

/**
 * Runs an assignor.
 *
 * @param name - One of the names from `offeredAssignors`.
 * @param partitionCounts - The partition count of each subscribed topic that exists.
 * @returns The partitions of every member, by member ID.
 */
export function assignPartitions(
  name: string,
  members: readonly GroupMember[],
  partitionCounts: ReadonlyMap<string, number>,
): Map<string, TopicPartition[]> {
  // Sort the members: static members first, by instance ID, and then the others, by member ID. A restart changes the
  // member ID but not the instance ID, so static members keep their order.
  const orderOf = ({ instanceId, memberId }: GroupMember): string =>
    instanceId === null ? `1${memberId}` : `0${instanceId}`
  const assignments = [...members]
    .sort((one, other) => (orderOf(one) < orderOf(other) ? -1 : 1))
    .map((member): MemberAssignment => ({ member, partitions: new Set() }))
  const topics = [...partitionCounts.keys()].sort().map((topic) => ({
    partitions: Array.from({ length: partitionCounts.get(topic)! }, (_, partition) => ({ topic, partition })),
    subscribers: assignments.filter(({ member }) => member.topics.has(topic)),
  }))
  ASSIGNORS[name]!(
    topics.filter(({ subscribers }) => subscribers.length > 0),
    assignments,
  )
  return new Map(assignments.map(({ member, partitions }) => [member.memberId, [...partitions]]))
}

function assignRanges(topics: readonly SubscribedTopic[]): void {
  for (const { partitions, subscribers } of topics) {
    let start = 0
    for (const [index, assignment] of subscribers.entries()) {
      const count = Math.ceil((partitions.length - start) / (subscribers.length - index))
      for (const partition of partitions.slice(start, start + count)) assignment.partitions.add(partition)
      start += count
    }
  }
}

function assignRoundRobin(topics: readonly SubscribedTopic[]): void {
  for (const { partitions, subscribers } of topics)
    for (const partition of partitions) leastLoaded(subscribers).partitions.add(partition)
}

function assignSticky(topics: readonly SubscribedTopic[], assignments: readonly MemberAssignment[]): void {
  const claimants = latestClaimants(assignments)
  const slots = topics.flatMap(({ partitions, subscribers }) =>
    partitions.map((partition) => {
      const claimer = claimants.get(keyOf(partition))
      const owner = claimer?.member.topics.has(partition.topic) === true ? claimer : undefined
      owner?.partitions.add(partition)
      return { partition, subscribers, claimer, owner }
    }),
  )
  // Place unowned partitions first, so that balancing moves an owned partition only if it has to.
  slots.sort((one, other) => Number(one.owner !== undefined) - Number(other.owner !== undefined))
  // Give each partition to its least loaded subscriber if it has no owner, or if its owner has at least two partitions
  // more than that subscriber. The loop terminates, because every move between members lowers the sum of the members'
  // squared partition counts.
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false
    for (const slot of slots) {
      const least = leastLoaded(slot.subscribers)
      if (slot.owner !== undefined && slot.owner.partitions.size <= least.partitions.size + 1) continue
      slot.owner?.partitions.delete(slot.partition)
      slot.owner = least
      least.partitions.add(slot.partition)
      hasMoved = true
    }
  }
  for (const { partition, claimer, owner } of slots)
    if (claimer !== undefined && claimer !== owner) owner?.partitions.delete(partition)
}

/**
 * Maps each claimed partition to the member that owns it. If two members claim a partition, the one with the later
 * generation wins.
 */
function latestClaimants(assignments: readonly MemberAssignment[]): Map<string, MemberAssignment> {
  const claimants = new Map<string, MemberAssignment>()
  for (const assignment of assignments) {
    for (const key of assignment.member.owned.map(keyOf)) {
      const rival = claimants.get(key)
      if (rival === undefined || rival.member.generation < assignment.member.generation)
        claimants.set(key, assignment)
    }
  }
  return claimants
}

function leastLoaded(assignments: readonly MemberAssignment[]): MemberAssignment {
  return assignments.reduce((least, assignment) =>
    assignment.partitions.size < least.partitions.size ? assignment : least,
  )
}

export function keyOf({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`
}
