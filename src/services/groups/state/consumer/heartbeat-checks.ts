/**
 * Validates a ConsumerGroupHeartbeat: first the request itself, without the group, and then its member epoch.
 * The order of the checks and the errors are Kafka's; the limits are our own.
 */
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { ConsumerGroupHeartbeatRequest } from '../../../../protocol/messages/consumer-group-heartbeat.ts'
import type { GroupConfig } from '../../../../coordinator/group-config.ts'
import { namesOnly } from './assignment-sets.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH, type ConsumerMember } from './consumer-member.ts'

/** Why a request is refused. */
export interface Refusal {
  readonly error: ErrorName
  /** A human-readable explanation. */
  readonly message: string
}

/** From this version on, a member generates its own ID (KIP-1082). */
const OWN_MEMBER_ID_VERSION = 1

/**
 * The maximum length of a member, instance or rack ID. Client-generated IDs have 22 to 36 characters, and Kafka's instance IDs at
 * most 249.
 */
const ID_LENGTH_MAX = 255
/** The most topics that one member may subscribe to by name. */
const SUBSCRIBED_TOPICS_MAX = 10_000
/** The maximum total length of a member's subscribed topic names. It keeps the member's record far below the batch size limit. */
const SUBSCRIPTION_LENGTH_MAX = 200_000

/** @returns Why the request is invalid regardless of the group's state, or null if it is valid. */
export function findRequestFault(
  request: ConsumerGroupHeartbeatRequest,
  apiVersion: number,
  config: GroupConfig,
): Refusal | null {
  const { memberEpoch, memberId, instanceId, rackId, serverAssignor, subscribedTopicNames } = request
  const needsId =
    apiVersion >= OWN_MEMBER_ID_VERSION || memberEpoch > JOIN_EPOCH || memberEpoch === LEAVE_EPOCH
  if (needsId && memberId === '') return invalid('MemberId is empty')
  if (request.groupId === '') return invalid('GroupId is empty')
  if (instanceId === '') return invalid('InstanceId is empty')
  if (rackId === '') return invalid('RackId is empty')
  for (const id of [memberId, instanceId, rackId]) {
    if (id !== null && id.length > ID_LENGTH_MAX) {
      return invalid(`an ID has ${id.length} characters, and the limit is ${ID_LENGTH_MAX}`)
    }
  }
  if (memberEpoch < STATIC_LEAVE_EPOCH) return invalid(`MemberEpoch ${memberEpoch} is invalid`)
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null) {
    return invalid('MemberEpoch -2 requires an InstanceId')
  }
  if (memberEpoch === JOIN_EPOCH) {
    if (request.rebalanceTimeoutMs === -1) return invalid('RebalanceTimeoutMs is required when joining')
    if (request.topicPartitions?.length !== 0)
      return invalid('TopicPartitions must be an empty list when joining')
    if (subscribedTopicNames === null && request.subscribedTopicRegex === null) {
      return invalid('SubscribedTopicNames or SubscribedTopicRegex is required when joining')
    }
  }
  // A leaving member needs no rebalance timeout. @platformatic/kafka sends 0 then, and Kafka accepts it.
  const isLeaving = memberEpoch < JOIN_EPOCH
  if (!isLeaving && request.rebalanceTimeoutMs !== -1 && request.rebalanceTimeoutMs <= 0) {
    return invalid(`RebalanceTimeoutMs is ${request.rebalanceTimeoutMs}, but must be positive`)
  }
  if (subscribedTopicNames !== null && !isSubscriptionWithinBounds(subscribedTopicNames)) {
    return invalid(
      `the subscription to ${subscribedTopicNames.length} topics exceeds the limit of ` +
        `${SUBSCRIBED_TOPICS_MAX} topics or ${SUBSCRIPTION_LENGTH_MAX} characters`,
    )
  }
  if (serverAssignor !== null && !config.consumerAssignors.includes(serverAssignor)) {
    const offered = config.consumerAssignors.join(', ')
    return {
      error: 'UNSUPPORTED_ASSIGNOR',
      message: `Cannot use assignor ${JSON.stringify(serverAssignor)}: group.consumer.assignors allows only ${offered}`,
    }
  }
  return null
}

/** Whether a subscription is within the limits on topic count and total name length. */
export function isSubscriptionWithinBounds(topicNames: readonly string[]): boolean {
  const length = topicNames.reduce((sum, name) => sum + name.length, 0)
  return topicNames.length <= SUBSCRIBED_TOPICS_MAX && length <= SUBSCRIPTION_LENGTH_MAX
}

/**
 * Validates the member epoch of a heartbeat. The previous epoch is accepted if the member owns only
 * partitions that are still assigned to it, because the response with the current epoch may have been lost
 * (faults.md CG-7).
 *
 * @returns FENCED_MEMBER_EPOCH if the member must revoke all its partitions and rejoin. Null if the epoch is
 *   valid.
 */
export function findEpochFault(
  member: ConsumerMember,
  request: Pick<ConsumerGroupHeartbeatRequest, 'memberEpoch' | 'topicPartitions'>,
): Refusal | null {
  const { memberEpoch, topicPartitions } = request
  if (memberEpoch === JOIN_EPOCH) return null
  const isOneBack =
    memberEpoch === member.previousEpoch &&
    memberEpoch < member.epoch &&
    topicPartitions !== null &&
    namesOnly(topicPartitions, member.assigned)
  if (member.state !== 'unknown' && (memberEpoch === member.epoch || isOneBack)) return null
  return {
    error: 'FENCED_MEMBER_EPOCH',
    message:
      `Cannot accept the heartbeat: member ${member.memberId} sent epoch ${memberEpoch}, ` +
      `but its epoch is ${member.epoch}; it must release its partitions and rejoin`,
  }
}

function invalid(problem: string): Refusal {
  return { error: 'INVALID_REQUEST', message: `Cannot accept the heartbeat: ${problem}` }
}
