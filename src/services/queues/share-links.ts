/** Builds the requests of the queues' calls (share-calls.ts), and interprets their outcomes. */
import { FIND_READY } from './oldest-ready.ts'
import { FIND_DELAYED } from './unread-delays.ts'
import type { Calls } from '../../broker/calls/calls.ts'
import { findLeaderEpochEnd } from '../../broker/calls/leader-epoch-end.ts'
import { LIST_OFFSETS, listOffsets } from '../../broker/calls/leader-offsets.ts'
import { GROUP_KEY_TYPE } from '../../broker/coordinator/coordinator-kind.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import {
  FIND_TRUNCATION,
  PRODUCE_TIMEOUT_MS,
  TAKE_PERMITS,
  WRITE_DEAD_LETTERS,
  WRITE_STATE,
} from './share-calls.ts'
import type { StoredState } from '../groups/state/share/stored-state.ts'

const ACKS_ALL = -1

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

  /** @returns The offsets as packed `OffsetRuns`, or null if the leader does not respond. */
  async findDelayed(leaderId: number, request: RequestOf<'FindDelayed'>): Promise<Uint8Array | null> {
    const outcome = await this.#calls.toNode(leaderId, FIND_DELAYED, request)
    return typeof outcome === 'string' ? null : outcome.offsets
  }

  /** @returns No results if the leader does not respond. */
  async findReady(
    leaderId: number | null,
    request: RequestOf<'FindReady'>,
  ): Promise<ResponseOf<'FindReady'>['partitions']> {
    const outcome = await this.#calls.toNode(leaderId, FIND_READY, request)
    return typeof outcome === 'string' ? [] : outcome.partitions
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

  /** @param timestamp - `EARLIEST` or `LATEST`. @returns The offsets of the partitions whose leaders report one. */
  async logOffsets(
    topic: string,
    indexes: readonly number[],
    timestamp: number,
  ): Promise<Map<number, number>> {
    const partitions = indexes.map((partition) => ({ topic, partition }))
    const found = await listOffsets(this.#calls, LIST_OFFSETS, partitions, { timestamp })
    return new Map(found.map(({ partition, offset }) => [partition, offset]))
  }

  /**
   * Returns a copy of the stored state as the next partition leader would get it: without the offsets that the log lost in an
   * accepted data loss.
   *
   * @returns Null if the leader does not respond.
   */
  async withoutLostOffsets(state: StoredState): Promise<StoredState | null> {
    const image = this.#image()
    const {
      key: { topicId, partition },
      logEpoch,
    } = state
    const topic = image.topicsById.get(topicId)
    const current = topic?.partitions[partition]
    if (topic === undefined || current === undefined || !state.predatesLoss(current.lossEpoch ?? 0))
      return state
    const end = await findLeaderEpochEnd(this.#calls, image, topic.name, partition, logEpoch, FIND_TRUNCATION)
    if (state.logEpoch !== logEpoch) return state
    return end === null ? null : state.truncated(end.endOffset)
  }
}
