/** Both ends of ReadReplica, by which a broker repairs a corrupt segment from another replica. Control plane. */
import type { Calls } from '../../broker/calls/calls.ts'
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import { ScrubInterrupted, type Throttle } from '../../log/scrub/segment-cursor.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type {
  ReadReplicaRequest,
  ReadReplicaResponse,
  ReadReplicaResponseInput,
} from '../../protocol/messages/read-replica.ts'
import { REPLICATED_BATCH_BYTES_MAX } from '../../replication/batch-limit.ts'
import type { Partition } from '../../replication/partition.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import type { BrokerServices } from '../../broker/services.ts'

/** The timeout allows one read of a cold segment. A replica that takes longer is tried again with the next attempt. */
export const READ_REPLICA: PeerCall<'ReadReplica'> = {
  api: 'ReadReplica',
  connection: 'repair',
  timeoutMs: 10_000,
  handle: handleReadReplica,
}

async function handleReadReplica(
  { partitions, logger }: Pick<BrokerServices, 'partitions' | 'logger'>,
  { topicId, partition, offset, isCheckOnly }: ReadReplicaRequest,
): Promise<ReadReplicaResponseInput> {
  const topic = partitions.findTopicName(topicId)
  const found = topic === undefined ? 'UNKNOWN_TOPIC_ID' : partitions.lookupReplica(topic, partition)
  if (typeof found === 'string') return errorResponse(found)
  try {
    const { batches, endOffset } = await found.log.scrub.read(offset)
    if (batches.length === 0) return errorResponse('OFFSET_NOT_AVAILABLE')
    const sizeBytes = batches.reduce((sum, batch) => sum + batch.length, 0)
    // Reject an oversized batch, because the response would close the connection that other repairs share. Reject it for a
    // check-only request too: a replica that cannot send one of its batches is not complete.
    if (sizeBytes > REPLICATED_BATCH_BYTES_MAX) return errorResponse('MESSAGE_TOO_LARGE')
    return { errorCode: errorCode('NONE'), endOffset, sizeBytes, records: isCheckOnly ? [] : batches }
  } catch (error) {
    return errorResponse(
      error instanceof ScrubInterrupted ? 'OFFSET_NOT_AVAILABLE' : storageErrorOf(logger, error),
    )
  }
}

function errorResponse(error: ErrorName): ReadReplicaResponseInput {
  return { errorCode: errorCode(error), endOffset: -1, sizeBytes: 0, records: [] }
}

/** The replica of a local partition on another broker. */
export class RemoteReplica {
  readonly brokerId: number
  readonly #calls: Calls
  readonly #partition: Partition

  constructor(calls: Calls, brokerId: number, partition: Partition) {
    this.brokerId = brokerId
    this.#calls = calls
    this.#partition = partition
  }

  /** Reads batches from the replica. Implements `RepairSource`. */
  async read(offset: number, signal: AbortSignal): Promise<Uint8Array | null> {
    return (await this.#call(offset, false, signal))?.records ?? null
  }

  /** Whether the replica has a valid batch for every committed offset of the local log. */
  async isComplete(throttle: Throttle): Promise<boolean> {
    const { log, highWatermark } = this.#partition
    for (let offset = log.logStartOffset; offset < highWatermark;) {
      const response = await this.#call(offset, true)
      if (response === null || response.endOffset <= offset) return false
      await throttle(response.sizeBytes)
      offset = Math.max(response.endOffset, log.logStartOffset)
    }
    return true
  }

  async #call(
    offset: number,
    isCheckOnly: boolean,
    signal?: AbortSignal,
  ): Promise<ReadReplicaResponse | null> {
    const { topicId, index } = this.#partition
    const request = { topicId, partition: index, offset, isCheckOnly }
    const response = await this.#calls.toNode(this.brokerId, READ_REPLICA, request, { signal })
    return typeof response !== 'string' && response.errorCode === errorCode('NONE') ? response : null
  }
}
