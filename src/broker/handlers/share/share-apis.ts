/** Declarations of the share group APIs. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { COORDINATOR_WAIT_MS } from '../../share/state-writer.ts'
import { HANDLE_LOCALLY } from '../api-declaration.ts'
import type { ApiDeclarations, Forwarding } from '../api-declaration.ts'
import { byCoordinator } from '../fan-out.ts'
import { toBroker, toCoordinator, toLeader } from '../routes.ts'
import type { RoutePorts } from '../routes.ts'
import { handleShareAcknowledge, shareFailureResponse } from './share-acknowledge.ts'
import { handleShareFetch } from './share-fetch.ts'
import {
  handleAlterShareGroupOffsets,
  handleDeleteShareGroupOffsets,
  handleDescribeShareGroupOffsets,
  handleShareGroupDescribe,
  handleShareGroupHeartbeat,
  shareGroupFailures,
} from './share-group-requests.ts'
import { shareRules } from './share-rules.ts'

export type ShareApi =
  | 'ShareGroupHeartbeat'
  | 'ShareGroupDescribe'
  | 'ShareFetch'
  | 'ShareAcknowledge'
  | 'DescribeShareGroupOffsets'
  | 'AlterShareGroupOffsets'
  | 'DeleteShareGroupOffsets'

const NO_COORDINATOR = { errorCode: errorCode('COORDINATOR_NOT_AVAILABLE'), errorMessage: null }

/** The session's epoch is unknown now, and this error makes every client open a new session. */
const SESSION_LOST = shareFailureResponse({
  error: 'SHARE_SESSION_NOT_FOUND',
  message: 'Cannot reach the broker that has the share session: acknowledgements may or may not take effect',
})

export const shareApis: ApiDeclarations<ShareApi> = {
  ShareGroupHeartbeat: {
    authorize: shareRules.ShareGroupHeartbeat,
    handle: handleShareGroupHeartbeat,
    pipelining: 'group-writes',
    forwarding: toGroups(oneGroup, () => shareGroupFailures.heartbeat(NO_COORDINATOR)),
  },
  ShareGroupDescribe: {
    authorize: shareRules.ShareGroupDescribe,
    handle: handleShareGroupDescribe,
    pipelining: 'none',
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
    forwarding: toGroups(oneGroup, () => shareGroupFailures.changeOffsets(NO_COORDINATOR)),
  },
  DeleteShareGroupOffsets: {
    authorize: shareRules.DeleteShareGroupOffsets,
    handle: handleDeleteShareGroupOffsets,
    pipelining: 'none',
    forwarding: toGroups(oneGroup, () => shareGroupFailures.changeOffsets(NO_COORDINATOR)),
  },
  ShareFetch: {
    authorize: shareRules.ShareFetch,
    handle: handleShareFetch,
    pipelining: 'none',
    forwarding: {
      route: toSession,
      errorResponse: () => SESSION_LOST,
      maxWaitMs: ({ maxWaitMs }) => maxWaitMs,
      isLongPoll: true,
      fanOut: null,
    },
  },
  ShareAcknowledge: {
    authorize: shareRules.ShareAcknowledge,
    handle: handleShareAcknowledge,
    pipelining: 'none',
    forwarding: {
      route: toSession,
      errorResponse: () => SESSION_LOST,
      maxWaitMs: () => COORDINATOR_WAIT_MS,
      isLongPoll: false,
      fanOut: null,
    },
  },
}

/** A request may name no partition, so a client that cannot choose its broker names the one that has its session. */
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
