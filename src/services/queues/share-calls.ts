/**
 * The calls between brokers for queues. State and records use separate connections, because an acknowledgement must not wait behind
 * a slow write to a dead-letter topic.
 */
import { internalContext, type PeerCall } from '../../broker/calls/peer-call.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { offsetForLeaderEpochApi } from '../../broker/handlers/records/offset-for-leader-epoch.ts'
import { produceApi } from '../../broker/handlers/records/produce.ts'
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import { errorCode } from '../../protocol/errors.ts'
import { ANONYMOUS } from '../../security/principal.ts'
import type { QueueServices } from './parts.ts'
import { handleDescribeShareGroupOffsets } from './share-group-requests.ts'

/** How long a dead letter may take to be committed. */
export const PRODUCE_TIMEOUT_MS = 5000
/** The allowance for network delay, added to the time that the other broker may take, in ms. */
const NETWORK_MS = 1000

const STATE_CALL = {
  connection: 'share-state',
  timeoutMs: (config: BrokerConfig) => config.offsetsCommitTimeoutMs + NETWORK_MS,
} as const

export const OPEN_STATE: PeerCall<'OpenShareState', QueueServices> = {
  ...STATE_CALL,
  api: 'OpenShareState',
  handle({ groups }, request) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard), ranges: [] }
    return shard.shareStates.open(request).catch((error: unknown) => ({ ...failureOf(error), ranges: [] }))
  },
}

export const WRITE_STATE: PeerCall<'WriteShareState', QueueServices> = {
  ...STATE_CALL,
  api: 'WriteShareState',
  handle({ clock, groups, shares }, { attempts, ...request }) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard) }
    const state = shard.shareGroups.find(request.groupId)?.stateOf(request.topicId, request.partition)
    if (state !== undefined) shares.activityOf(state).noteWrite(state, request, attempts, clock.wallTimeMs())
    return shard.shareStates.write(request).then(() => ({ errorCode: errorCode('NONE') }), failureOf)
  },
}

export const TAKE_PERMITS: PeerCall<'TakePermits', QueueServices> = {
  ...STATE_CALL,
  api: 'TakePermits',
  handle({ groups, shares }, request) {
    const shard = groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard) }
    const group = shard.shareGroups.find(request.groupId)
    // Reject a replaced leader, so that it does not use up its successor's permits.
    if (group?.stateOf(request.topicId, request.partition).head.ownerId !== request.ownerId)
      return { errorCode: errorCode('FENCED_STATE_EPOCH') }
    return { errorCode: errorCode('NONE'), ...shares.takePermits(request.groupId, group, request) }
  },
}

/**
 * Asks a leader where a leader epoch ends. It uses the client-facing handler, which also knows the leader epochs of a mirrored
 * topic's source.
 */
export const FIND_TRUNCATION: PeerCall<'OffsetForLeaderEpoch'> = {
  api: 'OffsetForLeaderEpoch',
  connection: 'share-state',
  timeoutMs: PRODUCE_TIMEOUT_MS + NETWORK_MS,
  handle: (services, request, from) =>
    offsetForLeaderEpochApi.handle(services, request, internalContext(from, ANONYMOUS)),
}

/** Writes dead letters through the client-facing Produce handler, so that they are subject to the rules of their topic. */
export const WRITE_DEAD_LETTERS: PeerCall<'Produce'> = {
  api: 'Produce',
  connection: 'dead-letters',
  timeoutMs: PRODUCE_TIMEOUT_MS + NETWORK_MS,
  handle: (services, request, from) => produceApi.handle(services, request, internalContext(from, ANONYMOUS)),
}

/** Describes a queue's offsets. The handler calls the leaders of the queue's partitions, so it may be slow. */
export const DESCRIBE_QUEUE: PeerCall<'DescribeShareGroupOffsets', QueueServices> = {
  api: 'DescribeShareGroupOffsets',
  connection: 'dead-letters',
  timeoutMs: 10_000,
  handle: handleDescribeShareGroupOffsets,
}

function failureOf(error: unknown): { errorCode: number } {
  if (error instanceof CoordinatorFailure) return { errorCode: errorCode(error.error) }
  throw error
}
