/** Both ends of ReadReplica, by which a broker repairs a corrupt segment from another replica. Control plane. */
import { ScrubInterrupted, type Throttle } from '../../log/scrub/segment-cursor.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type {
  ReadReplicaRequest,
  ReadReplicaResponse,
  ReadReplicaResponseInput,
} from '../../protocol/messages/read-replica.ts'
import type { Partition } from '../../replication/partition.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { PeerChannel } from '../../rpc/peer-channel.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import type { BrokerServices } from '../../broker/services.ts'

/** One read of a cold segment, in ms. A replica that takes longer is tried again with the next attempt. */
const READ_TIMEOUT_MS = 10_000

export async function handleReadReplica(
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
  readonly #channel: PeerChannel
  readonly #partition: Partition

  constructor(channel: PeerChannel, partition: Partition) {
    this.#channel = channel
    this.#partition = partition
  }

  get brokerId(): number {
    return this.#channel.nodeId
  }

  /** A `RepairSource`. */
  async read(offset: number, signal: AbortSignal): Promise<Uint8Array | null> {
    return (await this.#call(offset, false, signal))?.records ?? null
  }

  /** Whether it has a valid batch for every committed offset of the local log. */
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
    try {
      const response = await this.#channel.call('ReadReplica', request, {
        timeoutMs: READ_TIMEOUT_MS,
        signal,
      })
      return response.errorCode === errorCode('NONE') ? response : null
    } catch (error) {
      // An unreachable replica is one that has no copy for now.
      if (error instanceof ChannelError) return null
      throw error
    }
  }
}
