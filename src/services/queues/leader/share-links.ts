/** The calls that a partition's leader makes for its queues, and their outcomes. */
import type { Calls } from '../../../broker/calls/calls.ts'
import { GROUP_KEY_TYPE } from '../../../broker/coordinator/coordinator-kind.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import { errorByCode, type ErrorName } from '../../../protocol/errors.ts'
import { internalContext, type PeerCall } from '../../../broker/calls/peer-call.ts'
import { produceApi } from '../../../broker/handlers/records/produce.ts'
import { ANONYMOUS } from '../../../security/principal.ts'
import { TAKE_PERMITS, WRITE_STATE } from '../coordinator/coordinator-calls.ts'

const ACKS_ALL = -1
/** How long a dead letter may take to be committed. */
const PRODUCE_TIMEOUT_MS = 5000
/** The allowance for network delay, in ms. */
const NETWORK_MS = 1000

/**
 * Writes dead letters through the client-facing Produce handler, so that they are subject to the rules of their topic. It does not
 * share a connection with the delivery state, because an acknowledgement must not wait behind a slow write.
 */
export const WRITE_DEAD_LETTERS: PeerCall<'Produce'> = {
  api: 'Produce',
  connection: 'dead-letters',
  timeoutMs: PRODUCE_TIMEOUT_MS + NETWORK_MS,
  handle: (services, request, from) => produceApi.handle(services, request, internalContext(from, ANONYMOUS)),
}

export class ShareLinks {
  readonly #calls: Calls
  readonly #image: () => ClusterImage

  constructor(calls: Calls, image: () => ClusterImage) {
    this.#calls = calls
    this.#image = image
  }

  async writeState(request: RequestOf<'WriteShareState'>): Promise<ErrorName> {
    const outcome = await this.#calls.toCoordinator(GROUP_KEY_TYPE, request.groupId, WRITE_STATE, request)
    return typeof outcome === 'string' ? 'COORDINATOR_NOT_AVAILABLE' : errorByCode(outcome.errorCode).name
  }

  /** Requests rate limit permits from the coordinator. If the call fails, no permits are granted. */
  async takePermits(request: RequestOf<'TakePermits'>): Promise<{ count: number; waitMs: number }> {
    const outcome = await this.#calls.toCoordinator(GROUP_KEY_TYPE, request.groupId, TAKE_PERMITS, request)
    return typeof outcome === 'string' ? { count: 0, waitMs: 0 } : outcome
  }

  /** Appends a batch with acks=all. The caller has checked that this is authorized. */
  async produce(name: string, index: number, records: Uint8Array): Promise<ErrorName> {
    const topic = this.#image().topicsByName.get(name)
    if (topic === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
    const leaderId = topic.partitions[index]?.leader ?? null
    if (leaderId === null) return 'LEADER_NOT_AVAILABLE'
    const outcome = await this.#calls.toNode(leaderId, WRITE_DEAD_LETTERS, {
      acks: ACKS_ALL,
      timeoutMs: PRODUCE_TIMEOUT_MS,
      topicData: [{ name, topicId: topic.id, partitionData: [{ index, records }] }],
    })
    const code =
      typeof outcome === 'string' ? undefined : outcome.responses[0]?.partitionResponses[0]?.errorCode
    return code === undefined ? 'REQUEST_TIMED_OUT' : errorByCode(code).name
  }
}
