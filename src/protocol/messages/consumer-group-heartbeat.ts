/**
 * ConsumerGroupHeartbeat (API key 68): the one request of members of the consumer protocol (KIP-848). With it
 * a member joins, leaves, and reports its changes and the partitions that it owns. The response has the
 * member's assignment.
 *
 * v1 subscription by regular expression; the member makes its own id (KIP-1082)
 */
import {
  array,
  int16,
  int32,
  message,
  string,
  struct,
  uuid,
  type Infer,
  type InferInput,
} from '../schema/fields.ts'

const topicPartitions = struct({ topicId: uuid(), partitions: array(int32()) })

export const ConsumerGroupHeartbeatRequest = message(
  'ConsumerGroupHeartbeatRequest',
  { versions: '0-1', flexible: '0+' },
  {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(), // 0 joins, -1 leaves, -2 leaves temporarily (static members)
    // The following fields are null, or -1, if unchanged since the last heartbeat.
    instanceId: string({ nullable: '0+', fallback: null }),
    rackId: string({ nullable: '0+', fallback: null }),
    rebalanceTimeoutMs: int32({ fallback: -1 }),
    subscribedTopicNames: array(string(), { nullable: '0+', fallback: null }),
    subscribedTopicRegex: string({ versions: '1+', nullable: '1+', fallback: null }),
    serverAssignor: string({ nullable: '0+', fallback: null }),
    topicPartitions: array(topicPartitions, { nullable: '0+', fallback: null }),
  },
)
export type ConsumerGroupHeartbeatRequest = Infer<typeof ConsumerGroupHeartbeatRequest>

export const ConsumerGroupHeartbeatResponse = message(
  'ConsumerGroupHeartbeatResponse',
  { versions: '0-1', flexible: '0+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+', fallback: null }),
    memberId: string({ nullable: '0+', fallback: null }),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    assignment: struct({ topicPartitions: array(topicPartitions) }, { nullable: '0+', fallback: null }), // null if unchanged
  },
)
export type ConsumerGroupHeartbeatResponse = Infer<typeof ConsumerGroupHeartbeatResponse>
export type ConsumerGroupHeartbeatResponseInput = InferInput<typeof ConsumerGroupHeartbeatResponse>
