/**
 * The requests that share groups make between brokers. Each is handled on this broker if it is the responsible one.
 *
 * State and records use separate connections: responses come in order, and an acknowledgement must not wait behind a slow write
 * to a dead-letter topic.
 */
import { CoordinatorFailure } from '../../../coordinator/shard-context.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import { isVersionFinalized, VersionLevel } from '../../../metadata/features.ts'
import type { StoredState } from '../state/share/stored-state.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../../protocol/errors.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { ChannelError } from '../../../rpc/client-channel.ts'
import type { Peers } from '../../../rpc/peers.ts'
import type { BrokerConfig } from '../../../broker/config/broker-config.ts'
import type { GroupCoordination } from '../group-coordination.ts'

export type RecordsApi = 'Produce' | 'ListOffsets' | 'OffsetForLeaderEpoch'

/** Runs a handler of this broker, without authorization. */
export type LocalCall = <A extends RecordsApi>(api: A, request: RequestOf<A>) => Promise<ResponseInputOf<A>>

type Opened = ResponseInputOf<'OpenShareState'>

/** How long a dead letter may take to be committed, in ms. */
const PRODUCE_TIMEOUT_MS = 5000
/** Added to the time that the other broker may take. */
const NETWORK_MS = 1000
const ACKS_ALL = -1
const TIMESTAMPS = { start: -2, end: -1 } as const
const CHANNELS = {
  Produce: 'dead-letters',
  ListOffsets: 'offsets',
  OffsetForLeaderEpoch: 'share-state',
} as const
const UNREACHABLE = { errorCode: errorCode('COORDINATOR_NOT_AVAILABLE'), ranges: [] }

const TRANSIENT_ERRORS: ReadonlySet<ErrorName> = new Set([
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
])

/** Whether the coordinator is moving or cannot write at the moment. */
export function isTransient(error: ErrorName): boolean {
  return TRANSIENT_ERRORS.has(error)
}

export interface LinkParts {
  readonly config: BrokerConfig
  readonly image: () => ClusterImage
  readonly groups: GroupCoordination
  /** Null for a standalone broker. */
  readonly peers: Peers | null
}

export class ShareLinks {
  /** Set by the broker before it serves: the handlers need the services, which include this object. */
  callLocally: LocalCall = () => Promise.reject(new Error('Cannot handle a request: the broker is starting'))
  readonly #parts: LinkParts

  constructor(parts: LinkParts) {
    this.#parts = parts
  }

  /** As a partition leader. */
  openState(request: RequestOf<'OpenShareState'>): Promise<Opened> {
    const { config, groups, peers } = this.#parts
    const brokerId = groups.findCoordinator(request.groupId)
    if (brokerId === null || brokerId === config.nodeId || peers === null) return this.handleOpen(request)
    const options = { timeoutMs: config.offsetsCommitTimeoutMs + NETWORK_MS }
    return orElse<Opened>(
      peers.channel(brokerId, 'share-state').call('OpenShareState', request, options),
      UNREACHABLE,
    )
  }

  /** As a partition leader. */
  async writeState(request: RequestOf<'WriteShareState'>): Promise<ErrorName> {
    const { config, groups, peers } = this.#parts
    const brokerId = groups.findCoordinator(request.groupId)
    const options = { timeoutMs: config.offsetsCommitTimeoutMs + NETWORK_MS }
    const call =
      brokerId === null || brokerId === config.nodeId || peers === null
        ? this.handleWrite(request)
        : peers.channel(brokerId, 'share-state').call('WriteShareState', request, options)
    return errorByCode((await orElse(call, UNREACHABLE)).errorCode).name
  }

  /** As the coordinator. */
  async handleOpen(request: RequestOf<'OpenShareState'>): Promise<Opened> {
    const shard = this.#parts.groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard), ranges: [] }
    return shard.shareStates.open(request).catch((error: unknown) => ({ ...failureOf(error), ranges: [] }))
  }

  /** As the coordinator. */
  async handleWrite(request: RequestOf<'WriteShareState'>): Promise<ResponseInputOf<'WriteShareState'>> {
    const shard = this.#parts.groups.findShard(request.groupId)
    if (typeof shard === 'string') return { errorCode: errorCode(shard) }
    return shard.shareStates.write(request).then(() => ({ errorCode: errorCode('NONE') }), failureOf)
  }

  /** The topics that a share group reads. @returns Null if its coordinator cannot tell. */
  async topicIdsOf(groupId: string): Promise<string[] | null> {
    const { config, groups, peers } = this.#parts
    const brokerId = groups.findCoordinator(groupId)
    if (brokerId === null || brokerId === config.nodeId || peers === null) {
      const shard = groups.findShard(groupId)
      return typeof shard === 'string' ? null : [...(shard.shareGroups.find(groupId)?.topics.keys() ?? [])]
    }
    const request = { groups: [{ groupId, topics: null }] }
    const call = peers
      .channel(brokerId, 'dead-letters')
      .call('DescribeShareGroupOffsets', request, { timeoutMs: 2 * PRODUCE_TIMEOUT_MS })
    const group = (await orElse<Awaited<typeof call> | null>(call, null))?.groups[0]
    return group?.errorCode === 0 ? group.topics.map(({ topicId }) => topicId) : null
  }

  /** Appends a batch with acks=all. The caller has checked that this is authorized. */
  async produce(name: string, index: number, records: Uint8Array): Promise<ErrorName> {
    const topic = this.#parts.image().topicsByName.get(name)
    if (topic === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
    const leaderId = topic.partitions[index]?.leader ?? null
    if (leaderId === null) return 'LEADER_NOT_AVAILABLE'
    const response = await this.#callLeader(leaderId, 'Produce', {
      transactionalId: null,
      acks: ACKS_ALL,
      timeoutMs: PRODUCE_TIMEOUT_MS,
      topicData: [
        {
          name,
          topicId: topic.id,
          partitionData: [{ index, records, requiredChecks: 0, partitionCount: 0 }],
        },
      ],
    })
    const code = response?.responses[0]?.partitionResponses[0]?.errorCode
    return code === undefined ? 'REQUEST_TIMED_OUT' : errorByCode(code).name
  }

  /** The log start offsets or high watermarks of a topic's partitions, without those whose leader does not report one. */
  async logOffsets(
    name: string,
    indexes: readonly number[],
    bound: keyof typeof TIMESTAMPS,
  ): Promise<Map<number, number>> {
    const topic = this.#parts.image().topicsByName.get(name)
    const byLeader = new Map<number, Set<number>>()
    for (const index of indexes) {
      const leaderId = topic?.partitions[index]?.leader ?? null
      if (leaderId !== null) byLeader.set(leaderId, (byLeader.get(leaderId) ?? new Set<number>()).add(index))
    }
    const offsets = new Map<number, number>()
    const calls = Array.from(byLeader, async ([leaderId, led]) => {
      const partitions = Array.from(led, (partitionIndex) => ({
        partitionIndex,
        currentLeaderEpoch: -1,
        timestamp: TIMESTAMPS[bound],
        partitionCount: 0,
      }))
      const request = { replicaId: -1, isolationLevel: 0, topics: [{ name, partitions }], timeoutMs: 0 }
      const response = await this.#callLeader(leaderId, 'ListOffsets', request)
      for (const { partitionIndex, errorCode: code, offset } of response?.topics[0]?.partitions ?? [])
        if (code === errorCode('NONE') && offset !== undefined) offsets.set(partitionIndex, offset)
    })
    await Promise.all(calls)
    return offsets
  }

  /** The state as its next owner will get it, after an accepted loss too. @returns Null if the leader does not respond. */
  async withoutLostOffsets(state: StoredState): Promise<StoredState | null> {
    const image = this.#parts.image()
    const {
      key: { topicId, partition },
      logEpoch,
    } = state
    const topic = image.topicsById.get(topicId)
    const current = topic?.partitions[partition]
    if (topic === undefined || current === undefined || !state.predatesLoss(current.lossEpoch ?? 0))
      return state
    if (!isVersionFinalized(image, VersionLevel.QUEUE_TRUNCATION)) return state
    if (current.leader === null) return null
    const partitions = [{ partition, currentLeaderEpoch: current.leaderEpoch, leaderEpoch: logEpoch }]
    const request = { replicaId: this.#parts.config.nodeId, topics: [{ topic: topic.name, partitions }] }
    const response = await this.#callLeader(current.leader, 'OffsetForLeaderEpoch', request)
    if (state.logEpoch !== logEpoch) return state
    const endOffset = response?.topics[0]?.partitions[0]?.endOffset ?? -1
    return endOffset < 0 ? null : state.truncated(endOffset)
  }

  /** @returns Null if the leader does not respond. */
  #callLeader<A extends RecordsApi>(
    brokerId: number,
    api: A,
    request: RequestOf<A>,
  ): Promise<ResponseInputOf<A> | null> {
    const { config, peers } = this.#parts
    if (brokerId === config.nodeId || peers === null) return this.callLocally(api, request)
    const channel = peers.channel(brokerId, CHANNELS[api])
    // The decoded and the encodable form of a message have the same fields.
    const call = channel.call(api, request as never, { timeoutMs: PRODUCE_TIMEOUT_MS + NETWORK_MS })
    return orElse<ResponseInputOf<A> | null>(call as never, null)
  }
}

function failureOf(error: unknown): { errorCode: number } {
  if (error instanceof CoordinatorFailure) return { errorCode: errorCode(error.error) }
  throw error
}

async function orElse<T>(call: Promise<T>, unreachable: T): Promise<T> {
  try {
    return await call
  } catch (error) {
    if (error instanceof ChannelError) return unreachable
    throw error
  }
}
