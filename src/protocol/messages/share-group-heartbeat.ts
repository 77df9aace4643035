/**
 * ShareGroupHeartbeat (API key 76): a member joins, stays in or leaves a share group (KIP-932).
 *
 * v1 the first stable version
 */
import { OWN_TAG_FIRST } from '../schema/check.ts'
import { array, bool, int16, int32, message, string, struct, uuid, type Infer } from '../schema/fields.ts'

/** How the message ends if a join with `needsQueue` finds no group. The same error code also stands for a group of another type. */
export const NO_QUEUE = 'the queue does not exist'

export const ShareGroupHeartbeatRequest = message(
  'ShareGroupHeartbeatRequest',
  { versions: '1', flexible: '1+' },
  {
    groupId: string(),
    memberId: string(), // chosen by the member
    memberEpoch: int32(), // 0 joins, -1 leaves
    // The following fields are null if they have not changed since the last heartbeat.
    rackId: string({ nullable: '1+', fallback: null }),
    subscribedTopicNames: array(string(), { nullable: '1+', fallback: null }),
    needsQueue: bool({ tag: OWN_TAG_FIRST, ignorable: true }), // Millrace extension: a join does not create the group
  },
)
export type ShareGroupHeartbeatRequest = Infer<typeof ShareGroupHeartbeatRequest>

export const ShareGroupHeartbeatResponse = message(
  'ShareGroupHeartbeatResponse',
  { versions: '1', flexible: '1+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: '1+', fallback: null }),
    memberId: string({ nullable: '1+', fallback: null }),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    // Null where the assignment is unchanged.
    assignment: struct(
      { topicPartitions: array(struct({ topicId: uuid(), partitions: array(int32()) })) },
      { nullable: '1+', fallback: null },
    ),
  },
)
export type ShareGroupHeartbeatResponse = Infer<typeof ShareGroupHeartbeatResponse>
