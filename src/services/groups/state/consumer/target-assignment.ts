/**
 * Computes a group's target assignment from its members' subscriptions, the cluster's topics, and the assignor that most members
 * request. The functions are pure.
 */
import type { ClusterImage } from '../../../../metadata/cluster-image.ts'
import type { ImageDelta } from '../../../../metadata/image-delta.ts'
import { EMPTY_ASSIGNMENT, assignors, type Assignment, type AssignorMember } from '../assignors/assignor.ts'
import type { ConsumerMember } from './consumer-member.ts'
import type { ResolvedPatterns } from './group-state.ts'

export interface TargetInput {
  readonly members: ReadonlyMap<string, ConsumerMember>
  readonly patterns: ResolvedPatterns
  /** Each member's previous target assignment. */
  readonly targets: ReadonlyMap<string, Assignment>
  readonly image: ClusterImage
  readonly assignorName: string
}

/** The next target assignment, with an entry for every member. */
export function computeTargets(input: TargetInput): Map<string, Assignment> {
  const { topicsByName } = input.image
  const partitionCounts = new Map<string, number>()
  const members: AssignorMember[] = []
  // Most members have the same subscription, so reuse the topic lookup for consecutive members that do.
  let last: ConsumerMember | null = null
  let topicIds: readonly string[] = []
  for (const member of input.members.values()) {
    if (last === null || !subscribesAlike(member, last)) {
      const topics = [...namesOf(member, input.patterns)].flatMap((name) => topicsByName.get(name) ?? [])
      for (const { id, partitions } of topics) partitionCounts.set(id, partitions.length)
      topicIds = topics.map(({ id }) => id)
      last = member
    }
    members.push({
      memberId: member.memberId,
      instanceId: member.instanceId,
      topicIds,
      current: input.targets.get(member.memberId) ?? EMPTY_ASSIGNMENT,
    })
  }
  return assignors.get(input.assignorName)!({ members, partitionCounts })
}

/** Whether two members subscribe to the same topic names and the same regular expression. */
export function subscribesAlike(a: ConsumerMember, b: ConsumerMember): boolean {
  return a.pattern === b.pattern && hasSameNames(a.topicNames, b.topicNames)
}

/** Whether two sorted lists are equal. */
export function hasSameNames(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((name, index) => name === b[index])
}

/** The names a member subscribes to, by name or by an expression that is resolved. */
export function namesOf(member: ConsumerMember, patterns: ResolvedPatterns): ReadonlySet<string> {
  const matched = member.pattern === null ? [] : (patterns.get(member.pattern) ?? [])
  return new Set([...member.topicNames, ...matched])
}

/**
 * The assignor that most members request. On a tie, or if no member requests one, it is the first that the
 * broker offers.
 */
export function chooseAssignor(members: Iterable<ConsumerMember>, onOffer: readonly string[]): string {
  const votes = new Map<string, number>()
  for (const { assignorName } of members) {
    if (assignorName !== null) votes.set(assignorName, (votes.get(assignorName) ?? 0) + 1)
  }
  let chosen = onOffer[0]!
  for (const name of onOffer) if ((votes.get(name) ?? 0) > (votes.get(chosen) ?? 0)) chosen = name
  return chosen
}

/**
 * Hashes the IDs and partition counts of the named topics (KIP-1101). The hash changes when a topic is created, deleted,
 * recreated or given more partitions, with a collision chance of about 1 in 10^15. It is a safe integer, does not depend on the
 * order of names, and is 0 if none of the topics exists.
 */
export function hashTopics(names: Iterable<string>, image: ClusterImage): number {
  let high = 0
  let low = 0
  for (const name of names) {
    const topic = image.topicsByName.get(name)
    if (topic === undefined) continue
    const text = `${topic.id} ${topic.partitions.length}`
    high = (high + hash(text, HASH_SEED_HIGH)) >>> 0
    low = (low + hash(text, HASH_SEED_LOW)) >>> 0
  }
  return (high >>> (2 * 32 - SAFE_BITS)) * 2 ** 32 + low
}

/** The number of bits up to which a JavaScript number holds integers exactly. */
const SAFE_BITS = 53
/** Two different seeds, so that the two halves of the hash are practically independent. */
const HASH_SEED_HIGH = 0x9e3779b9
const HASH_SEED_LOW = 0x85ebca6b

/** FNV-1a over UTF-16 code units, followed by the MurmurHash3 finalizer. */
function hash(text: string, seed: number): number {
  let value = seed
  for (let index = 0; index < text.length; index++) {
    value = Math.imul(value ^ text.charCodeAt(index), 0x01000193)
  }
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35)
  return (value ^ (value >>> 16)) >>> 0
}

/** The topics that were created, deleted or given more partitions. These changes may require a rebalance. */
export function findTopicChanges(delta: ImageDelta): Set<string> {
  const names = new Set<string>()
  for (const { name } of delta.createdTopics) names.add(name)
  for (const { name } of delta.deletedTopics) names.add(name)
  for (const { before, after } of delta.changedTopics) {
    if (before.partitions.length !== after.partitions.length) names.add(after.name)
  }
  return names
}
