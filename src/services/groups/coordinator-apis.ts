/**
 * Declarations of the APIs that a group coordinator handles. Clients read COORDINATOR_NOT_AVAILABLE as "the outcome is
 * unknown", so that is the error when a forwarded request gets no response.
 */
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import {
  HANDLE_LOCALLY,
  READ_ONLY,
  leavingHeartbeat,
  type ApiDeclarations,
  type Forwarding,
} from '../../broker/handlers/api-declaration.ts'
import { byCoordinator, listGroupsFanOut, type GroupFields } from '../../broker/handlers/fan-out.ts'
import { refuseGroupRequest, type GroupApi } from './group-refusals.ts'
import { oneGroupHandlers } from './group-requests.ts'
import { toBroker, toCoordinator } from '../../broker/handlers/routes.ts'
import {
  handleConsumerGroupDescribe,
  handleDeleteGroups,
  handleDescribeGroups,
  handleListGroups,
  handleOffsetFetch,
} from './several-groups.ts'
import { groupRules } from './group-rules.ts'
import type { GroupServices } from './parts.ts'
import { FIXED, BY_REQUEST, BY_STATE, CALL_BYTES } from '../../broker/handlers/api-limits.ts'
import { partitionChanges } from '../../broker/handlers/change-audit.ts'
import { groupItems, heartbeatItems, heartbeatFailure } from './group-limits.ts'

/** How long a SyncGroup may wait for the group leader, in ms: the clients' default rebalance timeout. */
const SYNC_MS = 300_000
/** The memory of an offset that waits to be committed, excluding its bytes in the request frame. */
const COMMIT_ITEM_BYTES = 350
/**
 * The retriable error for classic group requests. Some clients treat COORDINATOR_LOAD_IN_PROGRESS from Heartbeat or SyncGroup as
 * fatal, but all retry this error.
 */
const CLASSIC_RETRY_ERROR = 'COORDINATOR_NOT_AVAILABLE'

export const coordinatorApis: ApiDeclarations<GroupApi | 'ListGroups', GroupServices> = {
  OffsetCommit: {
    authorize: groupRules.OffsetCommit,
    handle: oneGroupHandlers.OffsetCommit,
    afterClose: ({ groupId, memberId }) => ({ kind: 'commit', groupId: memberId === '' ? null : groupId }),
    pipelining: 'group-writes',
    limits: {
      ...BY_REQUEST,
      itemBytes: COMMIT_ITEM_BYTES,
      retains: {
        items: ({ groupId }, services) => groupItems(services, groupId),
        reject: groupError('OffsetCommit', 'INVALID_COMMIT_OFFSET_SIZE'),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: toOneCoordinator('OffsetCommit', oneGroup),
  },
  Heartbeat: {
    authorize: groupRules.Heartbeat,
    handle: oneGroupHandlers.Heartbeat,
    pipelining: 'group-writes',
    limits: FIXED,
    retryError: CLASSIC_RETRY_ERROR,
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: toOneCoordinator('Heartbeat', oneGroup),
  },
  ConsumerGroupHeartbeat: {
    authorize: groupRules.ConsumerGroupHeartbeat,
    handle: oneGroupHandlers.ConsumerGroupHeartbeat,
    afterClose: leavingHeartbeat,
    pipelining: 'group-writes',
    limits: {
      ...BY_STATE,
      retains: {
        items: heartbeatItems,
        reject: (_, limit) => heartbeatFailure(limit),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: toOneCoordinator('ConsumerGroupHeartbeat', oneGroup),
  },
  JoinGroup: {
    authorize: groupRules.JoinGroup,
    handle: oneGroupHandlers.JoinGroup,
    pipelining: 'none',
    limits: {
      ...BY_STATE,
      retains: {
        items: ({ groupId, memberId }, services) => groupItems(services, groupId, memberId === ''),
        reject: groupError('JoinGroup', 'GROUP_MAX_SIZE_REACHED'),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: {
      ...toOneCoordinator('JoinGroup', oneGroup),
      maxWaitMs: (request) => Math.max(request.sessionTimeoutMs, request.rebalanceTimeoutMs),
      isLongPoll: true,
    },
  },
  SyncGroup: {
    authorize: groupRules.SyncGroup,
    handle: oneGroupHandlers.SyncGroup,
    pipelining: 'none',
    limits: {
      ...BY_STATE,
      retains: {
        items: ({ groupId, assignments }, services) =>
          assignments.length > 0 ? groupItems(services, groupId) : [],
        reject: groupError('SyncGroup', 'GROUP_MAX_SIZE_REACHED'),
      },
    },
    retryError: CLASSIC_RETRY_ERROR,
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: { ...toOneCoordinator('SyncGroup', oneGroup), maxWaitMs: () => SYNC_MS, isLongPoll: true },
  },
  LeaveGroup: {
    authorize: groupRules.LeaveGroup,
    handle: oneGroupHandlers.LeaveGroup,
    afterClose: ({ groupId }) => ({ kind: 'leave', groupId }),
    pipelining: 'none',
    limits: BY_REQUEST,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    // Audit only removals without a member ID: they come from an administrator, who identifies the member by its instance ID.
    audit: ({ groupId, members }, { members: results, errorCode }) =>
      members.flatMap(({ memberId, groupInstanceId }, index) =>
        memberId === ''
          ? [
              {
                groupId,
                groupInstanceId,
                errorCode: errorCode === 0 ? results?.[index]?.errorCode : errorCode,
              },
            ]
          : [],
      ),
    forwarding: toOneCoordinator('LeaveGroup', oneGroup),
  },
  OffsetDelete: {
    authorize: groupRules.OffsetDelete,
    handle: oneGroupHandlers.OffsetDelete,
    pipelining: 'none',
    limits: BY_REQUEST,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: ({ groupId }, { topics, errorCode }) =>
      errorCode === 0 ? partitionChanges(topics, { groupId }) : [{ groupId, errorCode }],
    forwarding: toOneCoordinator('OffsetDelete', oneGroup),
  },
  OffsetFetch: {
    authorize: groupRules.OffsetFetch,
    handle: handleOffsetFetch,
    pipelining: 'none',
    limits: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: toEachCoordinator('OffsetFetch', {
      groupIds: ({ groupId, groups }) =>
        groups.length > 0 ? groups.map((group) => group.groupId) : [groupId],
      restrict: (request, isIncluded) => ({
        ...request,
        groups: request.groups.filter(({ groupId }) => isIncluded(groupId)),
      }),
      results: ({ groups }) => groups ?? [],
      response: (groups) => ({ groups }),
    }),
  },
  DescribeGroups: {
    authorize: groupRules.DescribeGroups,
    handle: handleDescribeGroups,
    pipelining: 'none',
    limits: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: toEachCoordinator('DescribeGroups', {
      groupIds: ({ groups }) => groups,
      restrict: (request, isIncluded) => ({ ...request, groups: request.groups.filter(isIncluded) }),
      results: ({ groups }) => groups,
      response: (groups) => ({ groups }),
    }),
  },
  ConsumerGroupDescribe: {
    authorize: groupRules.ConsumerGroupDescribe,
    handle: handleConsumerGroupDescribe,
    pipelining: 'none',
    limits: { ...BY_STATE, workBytes: ({ groupIds }) => groupIds.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: toEachCoordinator('ConsumerGroupDescribe', {
      groupIds: ({ groupIds }) => groupIds,
      restrict: (request, isIncluded) => ({ ...request, groupIds: request.groupIds.filter(isIncluded) }),
      results: ({ groups }) => groups,
      response: (groups) => ({ groups }),
    }),
  },
  DeleteGroups: {
    authorize: groupRules.DeleteGroups,
    handle: handleDeleteGroups,
    pipelining: 'none',
    limits: { ...BY_REQUEST, workBytes: ({ groupsNames }) => groupsNames.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: (_, { results }) => results.map(({ groupId, errorCode }) => ({ groupId, errorCode })),
    forwarding: toEachCoordinator('DeleteGroups', {
      groupIds: ({ groupsNames }) => groupsNames,
      restrict: (request, isIncluded) => ({
        ...request,
        groupsNames: request.groupsNames.filter(isIncluded),
      }),
      results: ({ results }) => results,
      response: (results) => ({ results }),
    }),
  },
  ListGroups: {
    authorize: groupRules.ListGroups,
    handle: handleListGroups,
    pipelining: 'none',
    limits: BY_STATE,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: {
      route: (ports, { brokerId }) => toBroker(ports, brokerId),
      errorResponse: () => ({ errorCode: errorCode('COORDINATOR_NOT_AVAILABLE'), groups: [] }),
      maxWaitMs: () => 0,
      isLongPoll: false,
      fanOut: listGroupsFanOut,
    },
  },
}

function oneGroup({ groupId }: { readonly groupId: string }): readonly string[] {
  return [groupId]
}

function toOneCoordinator<K extends GroupApi>(
  api: K,
  groupIds: (request: RequestOf<K>) => readonly string[],
): Forwarding<K> {
  return {
    route: (ports, request) => toCoordinator(ports, groupIds(request)),
    errorResponse(request, { wasSent, context }) {
      if (!wasSent) return HANDLE_LOCALLY
      const response = refuseGroupRequest(api, request, 'COORDINATOR_NOT_AVAILABLE', context.apiVersion)
      // The cast is safe: the decoded and the encodable form of a message have the same fields.
      return response as unknown as ResponseInputOf<K>
    },
    maxWaitMs: () => 0,
    isLongPoll: false,
    fanOut: null,
  }
}

function toEachCoordinator<K extends GroupApi, Result extends { readonly groupId: string }>(
  api: K,
  fields: GroupFields<K, Result>,
): Forwarding<K> {
  return { ...toOneCoordinator(api, fields.groupIds), fanOut: byCoordinator(fields) }
}

function groupError<K extends GroupApi>(
  api: K,
  error: ErrorName,
): (request: RequestOf<K>, limit: string, apiVersion: number) => ResponseInputOf<K> {
  // The cast is safe: the decoded and the encodable form of a message have the same fields.
  return (request, _limit, apiVersion) =>
    refuseGroupRequest(api, request, error, apiVersion) as unknown as ResponseInputOf<K>
}
