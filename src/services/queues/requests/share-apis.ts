/** Declarations of the share group APIs. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { COORDINATOR_WAIT_MS } from '../partition/state-writer.ts'
import {
  HANDLE_LOCALLY,
  READ_ONLY,
  leavingHeartbeat,
  type ApiDeclarations,
  type Forwarding,
} from '../../../broker/handlers/api-declaration.ts'
import { byCoordinator } from '../../../broker/handlers/fan-out.ts'
import { toBroker, toCoordinator, toLeader, type RoutePorts } from '../../../broker/handlers/routes.ts'
import { handleShareAcknowledge, shareFailureResponse } from './share-acknowledge.ts'
import { handleShareFetch } from './share-fetch.ts'
import {
  handleAlterShareGroupOffsets,
  handleDeleteShareGroupOffsets,
  handleDescribeShareGroupOffsets,
  handleShareGroupDescribe,
  handleShareGroupHeartbeat,
  shareGroupFailures,
} from '../coordinator/share-group-requests.ts'
import { shareRules } from './share-rules.ts'
import { CLOSE_EPOCH, OPEN_EPOCH, shareSessionKey } from '../leader/share-sessions.ts'
import { outcomeOf } from '../../../controller/operation.ts'
import type { QueueServices } from '../parts.ts'
import { BY_REQUEST, BY_STATE, CALL_BYTES, type RetainedItem } from '../../../broker/handlers/api-limits.ts'
import { partitionChanges } from '../../../broker/handlers/change-audit.ts'
import { groupItems, heartbeatItems, heartbeatFailure } from '../../groups/group-limits.ts'
import { jobApis, type JobApi } from './job-apis.ts'
import { alterQueueApi } from './alter-queue.ts'
import { awaitJobsApi } from './await-jobs.ts'
import { findOutcomeApi } from './find-outcome.ts'

export type ShareApi =
  | 'ShareGroupHeartbeat'
  | 'ShareGroupDescribe'
  | 'ShareFetch'
  | 'ShareAcknowledge'
  | 'DescribeShareGroupOffsets'
  | 'AlterShareGroupOffsets'
  | 'DeleteShareGroupOffsets'

const NO_COORDINATOR = { errorCode: errorCode('COORDINATOR_NOT_AVAILABLE'), errorMessage: null }

/**
 * The response when forwarding to the session's broker fails. The session's epoch is then unknown, and this error makes every
 * client open a new session.
 */
const SESSION_LOST = shareFailureResponse({
  error: 'SHARE_SESSION_NOT_FOUND',
  message: 'Cannot reach the broker that has the share session: acknowledgements may or may not take effect',
})

export const shareApis: ApiDeclarations<
  ShareApi | JobApi | 'FindOutcome' | 'AwaitJobs' | 'AlterQueue',
  QueueServices
> = {
  ...jobApis,
  FindOutcome: findOutcomeApi,
  AwaitJobs: awaitJobsApi,
  AlterQueue: alterQueueApi,
  ShareGroupHeartbeat: {
    authorize: shareRules.ShareGroupHeartbeat,
    handle: handleShareGroupHeartbeat,
    afterClose: leavingHeartbeat,
    pipelining: 'group-writes',
    limits: {
      ...BY_STATE,
      retains: { items: heartbeatItems, reject: (_, limit) => heartbeatFailure(limit) },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: toGroups(oneGroup, () => shareGroupFailures.heartbeat(NO_COORDINATOR)),
  },
  ShareGroupDescribe: {
    authorize: shareRules.ShareGroupDescribe,
    handle: handleShareGroupDescribe,
    pipelining: 'none',
    limits: { ...BY_STATE, workBytes: ({ groupIds }) => groupIds.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: {
      ...toGroups<'ShareGroupDescribe'>(
        ({ groupIds }) => groupIds,
        ({ groupIds }) => ({ groups: groupIds.map((id) => shareGroupFailures.describe(id, NO_COORDINATOR)) }),
      ),
      fanOut: byCoordinator({
        groupIds: ({ groupIds }) => groupIds,
        restrict: (request, isIncluded) => ({ ...request, groupIds: request.groupIds.filter(isIncluded) }),
        results: ({ groups }) => groups,
        response: (groups) => ({ groups }),
      }),
    },
  },
  DescribeShareGroupOffsets: {
    authorize: shareRules.DescribeShareGroupOffsets,
    handle: handleDescribeShareGroupOffsets,
    pipelining: 'none',
    limits: { ...BY_STATE, workBytes: ({ groups }) => groups.length * CALL_BYTES },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    ...READ_ONLY,
    forwarding: {
      ...toGroups<'DescribeShareGroupOffsets'>(queriedGroups, (request) => ({
        groups: queriedGroups(request).map((id) => shareGroupFailures.describeOffsets(id, NO_COORDINATOR)),
      })),
      fanOut: byCoordinator({
        groupIds: queriedGroups,
        restrict: ({ groups }, isIncluded) => ({
          groups: groups.filter(({ groupId }) => isIncluded(groupId)),
        }),
        results: ({ groups }) => groups,
        response: (groups) => ({ groups }),
      }),
    },
  },
  AlterShareGroupOffsets: {
    authorize: shareRules.AlterShareGroupOffsets,
    handle: handleAlterShareGroupOffsets,
    pipelining: 'none',
    limits: {
      ...BY_REQUEST,
      retains: {
        items: ({ groupId }, services) => groupItems(services, groupId),
        reject: (_, limit) =>
          shareGroupFailures.changeOffsets(
            outcomeOf('POLICY_VIOLATION', `Cannot change the offsets: ${limit}`),
          ),
      },
    },
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: ({ groupId }, { responses, errorCode }) =>
      errorCode === 0
        ? partitionChanges(
            responses.map(({ topicName, partitions }) => ({ name: topicName, partitions })),
            { groupId },
          )
        : [{ groupId, errorCode }],
    forwarding: toGroups(oneGroup, () => shareGroupFailures.changeOffsets(NO_COORDINATOR)),
  },
  DeleteShareGroupOffsets: {
    authorize: shareRules.DeleteShareGroupOffsets,
    handle: handleDeleteShareGroupOffsets,
    pipelining: 'none',
    limits: BY_REQUEST,
    retryError: 'COORDINATOR_LOAD_IN_PROGRESS',
    isReadOnly: false,
    audit: ({ groupId }, { responses, errorCode }) =>
      errorCode === 0
        ? responses.map((result) => ({ groupId, topic: result.topicName, errorCode: result.errorCode }))
        : [{ groupId, errorCode }],
    forwarding: toGroups(oneGroup, () => shareGroupFailures.changeOffsets(NO_COORDINATOR)),
  },
  ShareFetch: {
    quota: 'fetched-bytes',
    authorize: shareRules.ShareFetch,
    handle: handleShareFetch,
    pipelining: 'none',
    limits: {
      response: 'records',
      workBytes: ({ groupId, memberId }, { shares }) =>
        shares.sessions.sizeOf(shareSessionKey({ groupId: groupId ?? '', memberId: memberId ?? '' })),
      retains: { items: shareSessionItems, reject: (_, limit) => shareSessionFailure(limit) },
    },
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: {
      route: toSession,
      errorResponse: () => SESSION_LOST,
      maxWaitMs: ({ maxWaitMs }) => maxWaitMs,
      isLongPoll: true,
      fanOut: null,
      recordBytesMax: ({ maxBytes }) => maxBytes,
    },
  },
  ShareAcknowledge: {
    authorize: shareRules.ShareAcknowledge,
    handle: handleShareAcknowledge,
    pipelining: 'none',
    limits: {
      ...BY_REQUEST,
      retains: { items: shareSessionItems, reject: (_, limit) => shareSessionFailure(limit) },
    },
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: 'application traffic',
    forwarding: {
      route: toSession,
      errorResponse: () => SESSION_LOST,
      maxWaitMs: () => COORDINATOR_WAIT_MS,
      isLongPoll: false,
      fanOut: null,
    },
  },
}

/**
 * Routes a request to the broker that has its share session. A request may name no partition, so a client that cannot connect to
 * a specific broker sends that broker's ID.
 */
function toSession(ports: RoutePorts, { brokerId, topics }: RequestOf<'ShareAcknowledge'>): number | null {
  if (brokerId >= 0) return toBroker(ports, brokerId)
  return toLeader(
    ports,
    topics.map(({ topicId, partitions }) => ({
      name: '',
      topicId,
      indexes: partitions.map((each) => each.partitionIndex),
    })),
  )
}

function oneGroup({ groupId }: { readonly groupId: string }): readonly string[] {
  return [groupId]
}

function queriedGroups({ groups }: RequestOf<'DescribeShareGroupOffsets'>): readonly string[] {
  return groups.map(({ groupId }) => groupId)
}

function toGroups<K extends ShareApi>(
  groupIds: (request: RequestOf<K>) => readonly string[],
  unanswered: (request: RequestOf<K>) => ResponseInputOf<K>,
): Forwarding<K> {
  return {
    route: (ports, request) => toCoordinator(ports, groupIds(request)),
    errorResponse: (request, { wasSent }) => (wasSent ? unanswered(request) : HANDLE_LOCALLY),
    maxWaitMs: () => 0,
    isLongPoll: false,
    fanOut: null,
  }
}

function shareSessionItems(
  request: RequestOf<'ShareFetch' | 'ShareAcknowledge'>,
  { queueKinds }: QueueServices,
): RetainedItem[] {
  const { groupId, memberId, shareSessionEpoch } = request
  if (groupId === null || memberId === null || shareSessionEpoch === CLOSE_EPOCH) return []
  return [
    {
      kind: queueKinds.shareSession,
      key: shareSessionKey({ groupId, memberId }),
      addsPart: shareSessionEpoch === OPEN_EPOCH,
    },
    { kind: queueKinds.sharePartitions, key: groupId, addsPart: false },
  ]
}

function shareSessionFailure(limit: string): ReturnType<typeof shareFailureResponse> {
  return shareFailureResponse({
    error: 'SHARE_SESSION_LIMIT_REACHED',
    message: `Cannot use the share session: ${limit}`,
  })
}
