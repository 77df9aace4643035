/**
 * Builds the responses that reject a whole group request. The cause is that this broker is not the
 * coordinator, is still loading, or does not know the outcome of the request.
 */
import { joinFault, syncFault } from './state/classic/answers.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'

/** The requests that only a group's coordinator can handle. */
export const GROUP_APIS = [
  'ConsumerGroupDescribe',
  'ConsumerGroupHeartbeat',
  'DeleteGroups',
  'DescribeGroups',
  'Heartbeat',
  'JoinGroup',
  'LeaveGroup',
  'OffsetCommit',
  'OffsetDelete',
  'OffsetFetch',
  'SyncGroup',
] as const satisfies readonly ApiName[]
export type GroupApi = (typeof GROUP_APIS)[number]

/** The first OffsetFetch version with a top-level error code, and the first that covers several groups. */
const FETCH_ERROR_SINCE_VERSION = 2
const FETCH_SEVERAL_SINCE_VERSION = 8

type Refusals = {
  readonly [A in GroupApi]: (request: RequestOf<A>, error: ErrorName, apiVersion: number) => ResponseOf<A>
}

const refusals: Refusals = {
  JoinGroup: ({ memberId }, error, apiVersion) => joinFault(error, memberId, apiVersion),
  SyncGroup: (_request, error) => syncFault(error),
  Heartbeat: (_request, error) => ({ throttleTimeMs: 0, errorCode: errorCode(error) }),
  LeaveGroup: (_request, error) => ({ throttleTimeMs: 0, errorCode: errorCode(error), members: [] }),
  OffsetCommit: ({ topics }, error) => ({
    throttleTimeMs: 0,
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: errorCode(error) })),
    })),
  }),
  OffsetDelete: (_request, error) => ({ errorCode: errorCode(error), throttleTimeMs: 0, topics: [] }),
  OffsetFetch: ({ topics, groups }, error, apiVersion) => {
    const code = errorCode(error)
    if (apiVersion >= FETCH_SEVERAL_SINCE_VERSION) {
      const refused = groups.map(({ groupId }) => ({ groupId, topics: [], errorCode: code }))
      return { throttleTimeMs: 0, topics: [], errorCode: 0, groups: refused }
    }
    if (apiVersion >= FETCH_ERROR_SINCE_VERSION) {
      return { throttleTimeMs: 0, topics: [], errorCode: code, groups: [] }
    }
    const refused = (topics ?? []).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({
        partitionIndex,
        committedOffset: -1,
        committedLeaderEpoch: -1,
        metadata: '',
        errorCode: code,
      })),
    }))
    return { throttleTimeMs: 0, topics: refused, errorCode: 0, groups: [] }
  },
  DescribeGroups: ({ groups }, error) => ({
    throttleTimeMs: 0,
    groups: groups.map((groupId) => ({
      errorCode: errorCode(error),
      errorMessage: null,
      groupId,
      groupState: '',
      protocolType: '',
      protocolData: '',
      members: [],
      authorizedOperations: NOT_ASKED,
    })),
  }),
  DeleteGroups: ({ groupsNames }, error) => ({
    throttleTimeMs: 0,
    results: groupsNames.map((groupId) => ({ groupId, errorCode: errorCode(error) })),
  }),
  ConsumerGroupHeartbeat: (_request, error) => ({
    throttleTimeMs: 0,
    errorCode: errorCode(error),
    errorMessage: null,
    memberId: null,
    memberEpoch: 0,
    heartbeatIntervalMs: 0,
    assignment: null,
  }),
  ConsumerGroupDescribe: ({ groupIds }, error) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({
      errorCode: errorCode(error),
      errorMessage: null,
      groupId,
      groupState: '',
      groupEpoch: 0,
      assignmentEpoch: 0,
      assignorName: '',
      members: [],
      authorizedOperations: NOT_ASKED,
    })),
  }),
}

/** The value of the authorized operations when the client did not request them. */
const NOT_ASKED = -2_147_483_648

/** The error response for a request that had no effect, or whose effect is unknown. */
export function refuseGroupRequest<A extends GroupApi>(
  api: A,
  request: RequestOf<A>,
  error: ErrorName,
  apiVersion: number,
): ResponseOf<A> {
  return refusals[api](request, error, apiVersion)
}
