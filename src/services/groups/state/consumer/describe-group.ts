/** Builds the ConsumerGroupDescribe description of a consumer-protocol group. */
import type { ClusterImage } from '../../../../metadata/cluster-image.ts'
import type { ConsumerGroupDescribeResponseInput } from '../../../../protocol/messages/consumer-group-describe.ts'
import { EMPTY_ASSIGNMENT, type Assignment } from '../assignors/assignor.ts'
import { listPartitions, unite } from './assignment-sets.ts'
import type { GroupState } from './group-state.ts'

export type DescribedConsumerGroup = ConsumerGroupDescribeResponseInput['groups'][number]

/** Kafka's codes for a member's protocol. */
const CLASSIC_MEMBER = 0
const CONSUMER_MEMBER = 1

/**
 * Describes a group. A member's assignment lists every partition that it may still be using, including those
 * that it must revoke.
 */
export function describeGroup(
  groupId: string,
  state: GroupState,
  assignorName: string,
  image: ClusterImage,
): DescribedConsumerGroup {
  return {
    errorCode: 0,
    groupId,
    groupState: state.name,
    groupEpoch: state.epoch,
    assignmentEpoch: state.assignmentEpoch,
    assignorName,
    members: [...state.members.values()].map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      rackId: member.rackId,
      memberEpoch: member.epoch,
      clientId: member.clientId,
      clientHost: member.clientHost,
      subscribedTopicNames: [...member.topicNames],
      subscribedTopicRegex: member.pattern ?? '',
      assignment: describeAssignment(unite(member.assigned, member.revoking), image),
      targetAssignment: describeAssignment(state.targets.get(member.memberId) ?? EMPTY_ASSIGNMENT, image),
      memberType: member.classicMetadata === null ? CONSUMER_MEMBER : CLASSIC_MEMBER,
    })),
  }
}

/** Deleted topics have no name to report, and are left out, as in Kafka. */
function describeAssignment(assignment: Assignment, image: ClusterImage) {
  return {
    topicPartitions: listPartitions(assignment).flatMap((topic) => {
      const name = image.topicsById.get(topic.topicId)?.name
      return name === undefined ? [] : [{ ...topic, topicName: name }]
    }),
  }
}
