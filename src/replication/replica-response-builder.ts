/** Builds a fetch response for a follower, grouping the partitions by topic. */
import type { BufferLease } from '../base/buffer-pool.ts'
import type { ResponseInputOf } from '../protocol/apis.ts'
import { errorCode } from '../protocol/errors.ts'
import { REPLICATED_BATCH_BYTES_MAX } from './batch-limit.ts'
import type { PartitionResponse } from './replica-entry.ts'

/** An upper bound on the encoded size of a partition and its topic, without records. */
const PARTITION_OVERHEAD_BYTES = 128

export class ReplicaResponseBuilder {
  readonly #sessionId: number
  readonly #topics: { topic: string; topicId: string; partitions: PartitionResponse[] }[] = []
  /** Holds the buffers of the records until the response is sent. */
  readonly lease: BufferLease | undefined
  bytes = 0
  #partitionCount = 0

  constructor(sessionId: number, lease?: BufferLease) {
    this.lease = lease
    this.#sessionId = sessionId
  }

  add(topicId: string, response: PartitionResponse, bytes: number): void {
    const last = this.#topics.at(-1)
    if (last?.topicId === topicId) last.partitions.push(response)
    else this.#topics.push({ topic: '', topicId, partitions: [response] })
    this.bytes += bytes
    this.#partitionCount++
  }

  /** Whether the response would still fit into one message with `bytes` more bytes of records. */
  hasRoomFor(bytes: number): boolean {
    return this.bytes + bytes + this.#partitionCount * PARTITION_OVERHEAD_BYTES <= REPLICATED_BATCH_BYTES_MAX
  }

  get response(): ResponseInputOf<'Fetch'> {
    return {
      throttleTimeMs: 0,
      errorCode: errorCode('NONE'),
      sessionId: this.#sessionId,
      responses: this.#topics,
      nodeEndpoints: [],
    }
  }
}
