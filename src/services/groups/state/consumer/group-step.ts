/**
 * Decides how a change to one member affects its group (KIP-848), for members of either protocol. The result is the records to
 * write and the member's new state. Nothing here changes state: the caller writes, replays and responds.
 *
 * A step updates, in order:
 * 1. the member's metadata, if the member is new, has changed, or replaces a static member;
 * 2. the regular expressions and subscribed topics, if they may have changed, and then the group epoch;
 * 3. the target assignment, if it is behind the group epoch;
 * 4. the member's current assignment, which moves towards its target.
 */
import { pushAll } from '../../../../base/arrays.ts'
import type { ClusterImage } from '../../../../metadata/cluster-image.ts'
import type { CoordinatorRecord } from '../records/coordinator-record.ts'
import type { GroupContext } from '../group-context.ts'
import { EMPTY_ASSIGNMENT } from '../assignors/assignor.ts'
import { isSameAssignment, type TopicPartitions } from './assignment-sets.ts'
import {
  currentRecord,
  memberTombstones,
  metadataRecord,
  targetRecord,
  type ConsumerMember,
} from './consumer-member.ts'
import { namesRead, type GroupState, type ResolvedPatterns } from './group-state.ts'
import type { PatternResolver } from './pattern-resolver.ts'
import { reconcile } from './reconciler.ts'
import { chooseAssignor, computeTargets, hashTopics, namesOf, subscribesAlike } from './target-assignment.ts'
import type { PatternVisibility } from './pattern-visibility.ts'

/** Kafka reserves epoch 1 for a group that has no assignment yet. */
const FIRST_MEMBER_EPOCH = 2

/** The group-wide inputs of `decideStep`, which are the same whichever member's request is being handled. */
export interface StepEnvironment {
  readonly context: GroupContext
  readonly groupId: string
  readonly state: GroupState
  readonly patterns: PatternResolver
  readonly visibility: PatternVisibility
  /** Whether topics may have changed since the group's epoch was last decided. */
  readonly isRefreshDue: boolean
  /** Whether computing a new target assignment must be deferred, so that assignments do not monopolize the CPU. */
  readonly mustDeferTarget: boolean
}

export interface StepInput extends StepEnvironment {
  /**
   * The member's state before the request is applied. For a new member, or the replacement of a static member, the fields that
   * requests supply are not filled in yet.
   */
  readonly base: ConsumerMember
  /** The static member that this member replaces, or null. */
  readonly replaced: ConsumerMember | null
  /** The member with the request's data applied; `base` itself if nothing changed. */
  readonly updated: ConsumerMember
  /** The partitions that the member reports as owned; null if the request omits them. */
  readonly owned: readonly TopicPartitions[] | null
  /** Whether the response can give the member its next assignment. If not, only the group's state advances. */
  readonly isListening: boolean
}

export interface StepDecision {
  readonly records: readonly CoordinatorRecord[]
  readonly before: ConsumerMember
  readonly after: ConsumerMember
  /** The ID of the static member that was replaced, or null. */
  readonly replacedId: string | null
  /** Whether the topic changes signalled by `isRefreshDue` have been fully processed. */
  readonly isRefreshed: boolean
  /** Whether the member is new to the group, and does not replace a static member. */
  readonly isNew: boolean
  readonly raisesEpoch: boolean
  /** Why the epoch is raised, for the log; null if it is not. */
  readonly rebalanceReason: string | null
  /** How long computing the target assignment took, in ms; null if none was computed. */
  readonly targetMs: number | null
}

export function decideStep(input: StepInput): StepDecision {
  const { groupId, state, base, replaced, updated } = input
  const isNew = replaced === null && !state.members.has(base.memberId)
  const records: CoordinatorRecord[] = []
  if (replaced !== null) pushAll(records, memberTombstones(groupId, replaced.memberId))
  const metadata = metadataRecord(groupId, updated)
  if (isNew || replaced !== null || !isSameMetadata(base, updated)) records.push(metadata)
  let { targets } = state
  let { members }: { members: ReadonlyMap<string, ConsumerMember> } = state
  if (isNew || updated !== base || replaced !== null) {
    const changed = new Map(state.members)
    if (replaced !== null) changed.delete(replaced.memberId)
    members = changed.set(updated.memberId, updated)
  }
  if (replaced !== null) {
    const target = state.targets.get(replaced.memberId) ?? EMPTY_ASSIGNMENT
    targets = new Map(state.targets).set(updated.memberId, target)
    records.push(targetRecord(groupId, updated.memberId, target))
  }

  const image = input.context.image()
  const { consumerAssignors } = input.context.config
  const hasSubscriptionChanged = isNew || !subscribesAlike(base, updated)
  const hasAssignorChanged =
    members !== state.members &&
    chooseAssignor(members.values(), consumerAssignors) !==
      chooseAssignor(state.members.values(), consumerAssignors)
  let epoch = state.epoch
  let patterns: ResolvedPatterns = state.patterns
  let rebalanceReason: string | null = null
  let isRefreshed = !input.isRefreshDue
  if (input.isRefreshDue || hasSubscriptionChanged || hasAssignorChanged) {
    const resolved = resolvePatterns(input, members)
    pushAll(records, resolved.records)
    patterns = resolved.patterns
    isRefreshed = resolved.isComplete
    const hash = hashTopics(namesRead(members.values(), patterns), image)
    // A new regular expression raises the epoch only once it has been resolved.
    const isReadyToRead = updated.pattern === null || patterns.has(updated.pattern)
    const mustRaise =
      isNew || (hasSubscriptionChanged && isReadyToRead) || hasAssignorChanged || resolved.hasChanged
    if (mustRaise || hash !== state.metadataHash) {
      epoch = Math.max(epoch + 1, FIRST_MEMBER_EPOCH)
      if (isNew) rebalanceReason = `member ${updated.memberId} joined`
      else if (hasSubscriptionChanged) rebalanceReason = `member ${updated.memberId} changed its subscription`
      else if (hasAssignorChanged) rebalanceReason = 'the members prefer another assignor'
      else if (resolved.hasChanged) rebalanceReason = 'a subscribed pattern matches other topics'
      else rebalanceReason = 'a subscribed topic was created, deleted or given more partitions'
      pushAll(records, epochRecords(groupId, state, epoch, hash))
    }
  }

  let targetEpoch = state.assignmentEpoch
  let targetMs: number | null = null
  if (epoch > targetEpoch && (targetEpoch === 0 || !input.mustDeferTarget)) {
    const { clock } = input.context
    const startMs = clock.monotonicMs()
    const assignorName = chooseAssignor(members.values(), consumerAssignors)
    const next = computeTargets({ members, patterns, targets, image, assignorName })
    for (const [memberId, target] of next) {
      const present = targets.get(memberId)
      if (present !== undefined && isSameAssignment(present, target)) continue
      records.push(targetRecord(groupId, memberId, target))
    }
    targets = next
    records.push(targetMetadataRecord(groupId, epoch, clock.wallTimeMs()))
    targetEpoch = epoch
    targetMs = clock.monotonicMs() - startMs
  }

  const isSettled = updated.state === 'stable' && updated.epoch === targetEpoch && !hasSubscriptionChanged
  const after =
    isSettled || !input.isListening
      ? updated
      : reconcile({
          member: updated,
          targetEpoch,
          target: targets.get(updated.memberId) ?? EMPTY_ASSIGNMENT,
          hasSubscriptionChanged,
          isSubscribedTo: subscriptionOf(updated, patterns, image),
          owned: input.owned,
          isFree: (topicId, partition) => {
            const owner = state.ownerOf(topicId, partition)
            return owner === null || owner === updated.memberId || owner === replaced?.memberId
          },
        })
  if (replaced !== null || after !== updated) records.push(currentRecord(groupId, after))
  return {
    records,
    before: base,
    after,
    replacedId: replaced?.memberId ?? null,
    isRefreshed,
    isNew,
    raisesEpoch: epoch > state.epoch,
    rebalanceReason,
    targetMs,
  }
}

/** The records that raise the group epoch. They also delete Kafka 4.0's obsolete partition metadata record, if there is one. */
export function epochRecords(
  groupId: string,
  state: GroupState,
  epoch: number,
  metadataHash: number,
): CoordinatorRecord[] {
  const records: CoordinatorRecord[] = [
    { kind: 'ConsumerGroupMetadata', key: { groupId }, value: { epoch, metadataHash } },
  ]
  if (state.hasPartitionMetadata) {
    records.push({ kind: 'ConsumerGroupPartitionMetadata', key: { groupId }, value: null })
  }
  return records
}

export function targetMetadataRecord(
  groupId: string,
  assignmentEpoch: number,
  wallTimeMs: number,
): CoordinatorRecord {
  return {
    kind: 'ConsumerGroupTargetAssignmentMetadata',
    key: { groupId },
    value: { assignmentEpoch, assignmentTimestamp: wallTimeMs },
  }
}

export function isSameMetadata(a: ConsumerMember, b: ConsumerMember): boolean {
  return (
    a === b ||
    (a.instanceId === b.instanceId &&
      a.rackId === b.rackId &&
      a.clientId === b.clientId &&
      a.clientHost === b.clientHost &&
      a.rebalanceTimeoutMs === b.rebalanceTimeoutMs &&
      a.assignorName === b.assignorName &&
      a.classicMetadata === b.classicMetadata &&
      subscribesAlike(a, b))
  )
}

interface Resolution {
  readonly records: readonly CoordinatorRecord[]
  readonly patterns: ResolvedPatterns
  /** Whether a resolved expression matches other topics than before. */
  readonly hasChanged: boolean
  readonly isComplete: boolean
}

function resolvePatterns(input: StepEnvironment, members: ReadonlyMap<string, ConsumerMember>): Resolution {
  const { groupId, state, context } = input
  const wanted = new Set<string>()
  for (const { pattern } of members.values()) if (pattern !== null) wanted.add(pattern)
  input.patterns.keepOnly(groupId, wanted)
  const records: CoordinatorRecord[] = []
  const patterns = new Map<string, readonly string[]>()
  let hasChanged = false
  let isComplete = true
  for (const pattern of wanted) {
    const names = input.visibility.filter(pattern, input.patterns.find(groupId, pattern))
    const known = state.patterns.get(pattern)
    if (names === null) isComplete = false
    const next = names ?? known
    if (next === undefined) continue
    patterns.set(pattern, next)
    if (known !== undefined && next.length === known.length && next.every((name, i) => name === known[i])) {
      continue
    }
    hasChanged = true
    records.push({
      kind: 'ConsumerGroupRegularExpression',
      key: { groupId, regularExpression: pattern },
      value: { topics: next, version: context.image().endOffset, timestamp: context.clock.wallTimeMs() },
    })
  }
  pushAll(records, patternTombstones(groupId, state, wanted))
  return { records, patterns, hasChanged, isComplete }
}

/** Removes the regular expressions that no member subscribes with any more. */
export function patternTombstones(
  groupId: string,
  state: GroupState,
  wanted: ReadonlySet<string>,
): CoordinatorRecord[] {
  return [...state.patterns.keys()]
    .filter((pattern) => !wanted.has(pattern))
    .map((regularExpression) => ({
      kind: 'ConsumerGroupRegularExpression',
      key: { groupId, regularExpression },
      value: null,
    }))
}

/**
 * Returns a test for whether the member subscribes to a topic ID. While its regular expression is unresolved, every topic passes,
 * so the member keeps its partitions.
 */
function subscriptionOf(
  member: ConsumerMember,
  patterns: ResolvedPatterns,
  image: ClusterImage,
): (topicId: string) => boolean {
  if (member.pattern !== null && !patterns.has(member.pattern)) return () => true
  const names = namesOf(member, patterns)
  return (topicId) => {
    const topic = image.topicsById.get(topicId)
    return topic !== undefined && names.has(topic.name)
  }
}
