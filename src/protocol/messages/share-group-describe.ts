/**
 * ShareGroupDescribe (API key 77): state and members of share groups (KIP-932).
 *
 * v1 the first stable version
 */
import { array, bool, int16, int32, message, string, struct, uuid, type Infer } from '../schema/fields.ts'

export const ShareGroupDescribeRequest = message(
  'ShareGroupDescribeRequest',
  { versions: '1', flexible: '1+' },
  {
    groupIds: array(string()),
    includeAuthorizedOperations: bool(),
  },
)
export type ShareGroupDescribeRequest = Infer<typeof ShareGroupDescribeRequest>

export const ShareGroupDescribeResponse = message(
  'ShareGroupDescribeResponse',
  { versions: '1', flexible: '1+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    groups: array(
      struct({
        errorCode: int16(),
        errorMessage: string({ nullable: '1+', fallback: null }),
        groupId: string(),
        groupState: string(),
        groupEpoch: int32(),
        assignmentEpoch: int32(),
        assignorName: string(),
        members: array(
          struct({
            memberId: string(),
            rackId: string({ nullable: '1+', fallback: null }),
            memberEpoch: int32(),
            clientId: string(),
            clientHost: string(),
            subscribedTopicNames: array(string()),
            assignment: struct({
              topicPartitions: array(
                struct({ topicId: uuid(), topicName: string(), partitions: array(int32()) }),
              ),
            }),
          }),
        ),
        authorizedOperations: int32({ fallback: -2147483648 }), // the fallback value means "not requested"
      }),
    ),
  },
)
export type ShareGroupDescribeResponse = Infer<typeof ShareGroupDescribeResponse>
