/**
 * Records of a group of the consumer protocol (KIP-848; Kafka's coordinator records 3 to 8 and 16): the group's epoch, each
 * member, the target assignment, and how far each member has come towards it. A record without a value removes what
 * its key names. All have one version, and evolve by tagged fields.
 */
import {
  array,
  bytes,
  int32,
  int64,
  int8,
  message,
  string,
  struct,
  uuid,
} from '../../../../protocol/schema/fields.ts'

/** The key of the records that exist once per group. */
const groupKey = { groupId: string() }
/** The key of the records that exist once per member. */
const memberKey = { groupId: string(), memberId: string() }

/** Record type 3: the group's epoch, which rises when members, subscriptions or subscribed topics change. */
export const ConsumerGroupMetadataKey = message(
  'ConsumerGroupMetadataKey',
  { versions: '0', flexible: 'none' },
  groupKey,
)
export const ConsumerGroupMetadataValue = message(
  'ConsumerGroupMetadataValue',
  { versions: '0', flexible: '0+' },
  {
    epoch: int32(),
    metadataHash: int64({ tag: 0, fallback: 0 }), // hash of the subscribed topics (KIP-1101); a safe integer; 0 if unknown
  },
)

/**
 * Record type 4: the subscribed topics. The metadata hash has replaced this record, so Millrace and Kafka 4.1 or later only ever
 * delete it.
 */
export const ConsumerGroupPartitionMetadataKey = message(
  'ConsumerGroupPartitionMetadataKey',
  { versions: '0', flexible: 'none' },
  groupKey,
)
export const ConsumerGroupPartitionMetadataValue = message(
  'ConsumerGroupPartitionMetadataValue',
  { versions: '0', flexible: '0+' },
  {
    topics: array(
      struct({
        topicId: uuid(),
        topicName: string(),
        numPartitions: int32(),
        partitionMetadata: array(struct({ partition: int32(), racks: array(string()) })),
      }),
    ),
  },
)

/** Record type 5: a member and its subscription. */
export const ConsumerGroupMemberMetadataKey = message(
  'ConsumerGroupMemberMetadataKey',
  { versions: '0', flexible: 'none' },
  memberKey,
)
export const ConsumerGroupMemberMetadataValue = message(
  'ConsumerGroupMemberMetadataValue',
  { versions: '0', flexible: '0+' },
  {
    instanceId: string({ nullable: '0+' }),
    rackId: string({ nullable: '0+' }),
    clientId: string(),
    clientHost: string(),
    subscribedTopicNames: array(string()),
    subscribedTopicRegex: string({ nullable: '0+' }),
    rebalanceTimeoutMs: int32({ fallback: -1 }),
    serverAssignor: string({ nullable: '0+' }),
    // Set for a classic-protocol member of a consumer-protocol group; otherwise null.
    classicMemberMetadata: struct(
      {
        sessionTimeoutMs: int32(),
        supportedProtocols: array(struct({ name: string(), metadata: bytes() })),
      },
      { nullable: '0+', tag: 0, fallback: null },
    ),
  },
)

/** Record type 6: the group epoch that the target assignment was computed for. */
export const ConsumerGroupTargetAssignmentMetadataKey = message(
  'ConsumerGroupTargetAssignmentMetadataKey',
  { versions: '0', flexible: 'none' },
  groupKey,
)
export const ConsumerGroupTargetAssignmentMetadataValue = message(
  'ConsumerGroupTargetAssignmentMetadataValue',
  { versions: '0', flexible: '0+' },
  {
    assignmentEpoch: int32(),
    assignmentTimestamp: int64({ tag: 0, ignorable: true, fallback: 0 }), // wall clock, ms (KIP-1263)
  },
)

/** Record type 7: a member's target assignment. */
export const ConsumerGroupTargetAssignmentMemberKey = message(
  'ConsumerGroupTargetAssignmentMemberKey',
  { versions: '0', flexible: 'none' },
  memberKey,
)
export const ConsumerGroupTargetAssignmentMemberValue = message(
  'ConsumerGroupTargetAssignmentMemberValue',
  { versions: '0', flexible: '0+' },
  { topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })) },
)

const ownedPartitions = array(
  struct({
    topicId: uuid(),
    partitions: array(int32()),
    // The member epoch in which each entry of `partitions` was assigned, or null. Used to fence late offset commits.
    assignmentEpochs: array(int32(), { nullable: '0+', tag: 0, fallback: null }),
  }),
)

/** Record type 8: a member's current partitions, and those that it has yet to revoke. */
export const ConsumerGroupCurrentMemberAssignmentKey = message(
  'ConsumerGroupCurrentMemberAssignmentKey',
  { versions: '0', flexible: 'none' },
  memberKey,
)
export const ConsumerGroupCurrentMemberAssignmentValue = message(
  'ConsumerGroupCurrentMemberAssignmentValue',
  { versions: '0', flexible: '0+' },
  {
    memberEpoch: int32(),
    previousMemberEpoch: int32(), // the previous epoch, which is still accepted from a member that lost the response with the current one
    state: int8(), // Kafka's codes: 0 stable, 1 unrevoked partitions, 2 unreleased partitions, 127 unknown
    assignedPartitions: ownedPartitions,
    partitionsPendingRevocation: ownedPartitions,
  },
)

/** Record type 16: the topics that a regular expression of the group's members matched when it was last resolved. */
export const ConsumerGroupRegularExpressionKey = message(
  'ConsumerGroupRegularExpressionKey',
  { versions: '0', flexible: 'none' },
  { groupId: string(), regularExpression: string() },
)
export const ConsumerGroupRegularExpressionValue = message(
  'ConsumerGroupRegularExpressionValue',
  { versions: '0', flexible: '0+' },
  {
    topics: array(string()),
    version: int64(), // the metadata log's end offset when the expression was resolved
    timestamp: int64(), // wall clock, ms
  },
)
