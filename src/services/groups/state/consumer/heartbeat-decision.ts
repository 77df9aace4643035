/**
 * Decides the effect of a heartbeat from a joining or existing member (KIP-848). It finds or creates the member, or replaces a
 * static one, applies the request's data, and leaves the remaining steps to group-step.ts. Nothing here changes state:
 * consumer-group.ts writes, replays and responds.
 */
import type { ConsumerGroupHeartbeatRequest } from '../../../../protocol/messages/consumer-group-heartbeat.ts'
import { SubscriptionPattern } from '../subscription-pattern.ts'
import { isSameAssignment } from './assignment-sets.ts'
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH, newMember, type ConsumerMember } from './consumer-member.ts'
import { decideStep, isSameMetadata, type StepDecision, type StepEnvironment } from './group-step.ts'
import type { GroupState } from './group-state.ts'
import { findEpochFault, type Refusal } from './heartbeat-checks.ts'
import type { VisibleTopics } from './pattern-visibility.ts'

/** The most distinct regular expressions in one group. Each costs a scan of all topic names, and a record. */
const PATTERNS_PER_GROUP_MAX = 100

/** The properties of a heartbeat's sender that are not in the request body. */
export interface HeartbeatClient {
  readonly apiVersion: number
  readonly clientId: string
  readonly clientHost: string
  /** The topics that the client may describe; absent if it may describe all. */
  readonly visibleTopics?: VisibleTopics
}

export interface HeartbeatInput extends StepEnvironment {
  readonly request: ConsumerGroupHeartbeatRequest
  /** The member ID from the request, or a generated one. */
  readonly memberId: string
  readonly client: HeartbeatClient
}

interface Found {
  readonly base: ConsumerMember
  /** The static member that this member replaces, or null. */
  readonly replaced: ConsumerMember | null
}

export function decideHeartbeat(input: HeartbeatInput): StepDecision | Refusal {
  const { groupId, state, request } = input
  const found = findMember(input)
  if ('error' in found) return found
  const { base, replaced } = found
  const isNew = replaced === null && !state.members.has(base.memberId)
  const isFull = state.members.size >= input.context.config.consumerGroupSizeMax
  if (isNew && isFull) return fullGroup(groupId, state)
  const updated = applyRequestFields(base, request, input.client)
  const fault = findPatternFault(state, base, updated)
  if (fault !== null) return fault
  return decideStep({ ...input, base, replaced, updated, owned: request.topicPartitions, isListening: true })
}

export function fullGroup(groupId: string, state: GroupState): Refusal {
  const message = `Cannot join group ${JSON.stringify(groupId)}: its ${state.members.size} members reach group.consumer.max.size`
  return { error: 'GROUP_MAX_SIZE_REACHED', message }
}

function findMember({ state, request, memberId }: HeartbeatInput): Found | Refusal {
  const { instanceId, memberEpoch } = request
  const holder = instanceId === null ? null : state.findStaticMember(instanceId)
  if (memberEpoch !== JOIN_EPOCH) return findPresent(instanceId, holder, request, memberId, state)
  if (holder === null || holder.memberId === memberId) {
    // The same process joins again, because its last response was lost or it was fenced. For a static member,
    // Kafka responds that the instance ID is taken. But processes generate their own member IDs (KIP-1082),
    // so the same ID proves that it is the same process.
    const known = state.members.get(memberId)
    return { base: known === undefined ? newMember(memberId) : asRejoining(known), replaced: null }
  }
  if (holder.epoch !== STATIC_LEAVE_EPOCH) {
    return {
      error: 'UNRELEASED_INSTANCE_ID',
      message: `Cannot join as instance ${JSON.stringify(instanceId)}: member ${holder.memberId} still uses that group.instance.id`,
    }
  }
  return { base: { ...asRejoining(holder), memberId }, replaced: holder }
}

function findPresent(
  instanceId: string | null,
  holder: ConsumerMember | null,
  request: ConsumerGroupHeartbeatRequest,
  memberId: string,
  state: GroupState,
): Found | Refusal {
  const member = instanceId === null ? state.members.get(memberId) : holder
  if (member === undefined || member === null) return unknownMember(memberId)
  if (member.memberId !== memberId) return fencedInstance(memberId, member)
  // A classic member must use the classic requests. It can switch protocols only by joining again.
  if (member.classicMetadata !== null) return unknownMember(memberId)
  return findEpochFault(member, request) ?? { base: member, replaced: null }
}

/**
 * Prepares a returning static member to join: it keeps its reserved partitions, and its epoch is reset. Other members are
 * returned unchanged.
 */
export function asRejoining(member: ConsumerMember): ConsumerMember {
  if (member.epoch !== STATIC_LEAVE_EPOCH) return member
  return { ...member, epoch: JOIN_EPOCH, previousEpoch: JOIN_EPOCH, state: 'stable' }
}

export function unknownMember(memberId: string): Refusal {
  return {
    error: 'UNKNOWN_MEMBER_ID',
    message: `Cannot accept the heartbeat: the group has no member ${memberId}`,
  }
}

export function fencedInstance(memberId: string, holder: ConsumerMember): Refusal {
  return {
    error: 'FENCED_INSTANCE_ID',
    message:
      `Cannot accept the heartbeat: member ${holder.memberId} has replaced ${memberId} ` +
      `as instance ${JSON.stringify(holder.instanceId)}`,
  }
}

/** Applies the request's fields to the member. Null and -1 mean that a field is unchanged. */
function applyRequestFields(
  base: ConsumerMember,
  request: ConsumerGroupHeartbeatRequest,
  client: HeartbeatClient,
): ConsumerMember {
  const { subscribedTopicNames: names, subscribedTopicRegex: pattern } = request
  const updated: ConsumerMember = {
    ...base,
    instanceId: request.instanceId ?? base.instanceId,
    rackId: request.rackId ?? base.rackId,
    clientId: client.clientId,
    clientHost: client.clientHost,
    topicNames: names === null ? base.topicNames : [...new Set(names)].sort(),
    pattern: pattern === null ? base.pattern : pattern === '' ? null : pattern,
    rebalanceTimeoutMs:
      request.rebalanceTimeoutMs === -1 ? base.rebalanceTimeoutMs : request.rebalanceTimeoutMs,
    assignorName: request.serverAssignor ?? base.assignorName,
    classicMetadata: null,
  }
  return isSameMetadata(base, updated) ? base : updated
}

function findPatternFault(state: GroupState, base: ConsumerMember, updated: ConsumerMember): Refusal | null {
  const { pattern } = updated
  if (pattern === null || pattern === base.pattern || state.patterns.has(pattern)) return null
  const compiled = SubscriptionPattern.compile(pattern)
  if (typeof compiled === 'string') return { error: 'INVALID_REGULAR_EXPRESSION', message: compiled }
  const others = new Set([...state.members.values()].map((member) => member.pattern))
  others.delete(null)
  if (others.has(pattern) || others.size < PATTERNS_PER_GROUP_MAX) return null
  return {
    error: 'INVALID_REGULAR_EXPRESSION',
    message: `Cannot subscribe with a regular expression: the group has reached the limit of ${PATTERNS_PER_GROUP_MAX} different expressions`,
  }
}

/** Whether the response must include the member's assignment. */
export function mustTellAssignment(
  request: ConsumerGroupHeartbeatRequest,
  before: ConsumerMember,
  after: ConsumerMember,
): boolean {
  const { memberEpoch, rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex } = request
  const isFull =
    rebalanceTimeoutMs !== -1 &&
    (subscribedTopicNames !== null || subscribedTopicRegex !== null) &&
    request.topicPartitions !== null
  // A member may have lost a response if it joins, sends all fields (as it does after an error), or has an
  // old epoch.
  const hasLostAnswer = memberEpoch === JOIN_EPOCH || isFull || memberEpoch !== before.epoch
  return hasLostAnswer || !isSameAssignment(before.assigned, after.assigned)
}
