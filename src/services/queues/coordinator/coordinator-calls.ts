/** The calls that a queue's coordinator handles for other brokers. */
import type { PeerCall } from '../../../broker/calls/peer-call.ts'
import type { BrokerConfig } from '../../../broker/config/broker-config.ts'
import { CoordinatorFailure } from '../../../coordinator/shard-context.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { handleDescribeShareGroupOffsets } from './share-group-requests.ts'
import type { CoordinatorServices } from './queue-coordinator.ts'

/** The allowance for network delay, added to the time that the other broker may take, in ms. */
const NETWORK_MS = 1000

const STATE_CALL = {
  connection: 'share-state',
  timeoutMs: (config: BrokerConfig) => config.offsetsCommitTimeoutMs + NETWORK_MS,
} as const

export const OPEN_STATE: PeerCall<'OpenShareState', CoordinatorServices> = {
  ...STATE_CALL,
  api: 'OpenShareState',
  handle({ groups }, request) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard), ranges: [] }
    return shard.shareStates.open(request).catch((error: unknown) => ({ ...failureOf(error), ranges: [] }))
  },
}

export const WRITE_STATE: PeerCall<'WriteShareState', CoordinatorServices> = {
  ...STATE_CALL,
  api: 'WriteShareState',
  handle({ clock, groups, queueCoordinator }, { attempts, ...request }) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard) }
    const state = shard.shareGroups.find(request.groupId)?.stateOf(request.topicId, request.partition)
    if (state !== undefined)
      queueCoordinator.activityOf(state).noteWrite(state, request, attempts, clock.wallTimeMs())
    return shard.shareStates.write(request).then(() => ({ errorCode: errorCode('NONE') }), failureOf)
  },
}

export const TAKE_PERMITS: PeerCall<'TakePermits', CoordinatorServices> = {
  ...STATE_CALL,
  api: 'TakePermits',
  handle({ groups, queueCoordinator }, request) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard) }
    const group = shard.shareGroups.find(request.groupId)
    // Reject a replaced leader, so that it does not use up its successor's permits.
    if (group?.stateOf(request.topicId, request.partition).head.ownerId !== request.ownerId)
      return { errorCode: errorCode('FENCED_STATE_EPOCH') }
    return { errorCode: errorCode('NONE'), ...queueCoordinator.takePermits(request.groupId, group, request) }
  },
}

/** Describes a queue's offsets. The handler calls the leaders of the queue's partitions, so it may be slow. */
export const DESCRIBE_QUEUE: PeerCall<'DescribeShareGroupOffsets', CoordinatorServices> = {
  api: 'DescribeShareGroupOffsets',
  connection: 'dead-letters',
  timeoutMs: 10_000,
  handle: handleDescribeShareGroupOffsets,
}

function failureOf(error: unknown): { errorCode: number } {
  if (error instanceof CoordinatorFailure) return { errorCode: errorCode(error.error) }
  throw error
}
