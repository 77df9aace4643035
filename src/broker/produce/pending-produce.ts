/**
 * The batches of one Produce request, from its start until each has a result.
 *
 * A request stops counting against the memory budget when it times out or its connection closes, but the log holds its
 * batches until the disk has taken them. They are charged here meanwhile; otherwise producers that retry against a stalled
 * disk would fill the memory.
 *
 * Data plane: a waiting batch is one `PendingBatch` and its response, and holds no closure or promise.
 */
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { Partition } from '../../replication/partition.ts'
import type { AckFailure, AckWaiter } from '../../replication/waiting-acks.ts'
import type { ByteBudget } from '../../rpc/byte-budget.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import type { ValidationScheduler } from './validation-scheduler.ts'

export type PartitionResponse = ResponseOf<'Produce'>['responses'][number]['partitionResponses'][number]

/**
 * A request watches for its connection to close only from this size on. For a smaller request, watching costs more than its
 * memory is worth.
 */
const WATCHED_BYTES_MIN = 4096

export interface PendingProducePorts {
  readonly appendOrder: { readonly budget: ByteBudget }
  readonly validation: Pick<ValidationScheduler, 'release'>
}

type Connection = Pick<ServerChannel, 'isEnding' | 'watchEnd' | 'unwatchEnd'>

export class PendingProduce {
  readonly ports: PendingProducePorts
  /** The request's deadline, on the monotonic clock. */
  readonly deadlineMs: number
  readonly #connection: Connection
  readonly #acks: 1 | -1
  #onComplete: (() => void) | null = null
  #openCount = 0
  #appendedBytes = 0
  /** The head of a linked list of the appended batches. */
  #lastBatch: PendingBatch | null = null
  #endWatcher: (() => void) | null = null

  constructor(ports: PendingProducePorts, connection: Connection, acks: 1 | -1, deadlineMs: number) {
    this.ports = ports
    this.#connection = connection
    this.#acks = acks
    this.deadlineMs = deadlineMs
  }

  get isComplete(): boolean {
    return this.#openCount === 0
  }

  /** Calls `task` when the last batch gets its result. */
  whenComplete(task: () => void): void {
    this.#onComplete = task
  }

  /** Counts a batch of the request. Either `batchDone` or `awaitAck` must follow. */
  batchStarted(): void {
    this.#openCount++
  }

  /** @param growthBytes - By how much recompression grew the batch. */
  batchDone(growthBytes: number): void {
    if (growthBytes > 0) this.ports.validation.release(growthBytes)
    if (--this.#openCount > 0) return
    if (this.#endWatcher !== null) this.#connection.unwatchEnd(this.#endWatcher)
    this.#endWatcher = null
    this.#onComplete?.()
  }

  /** Waits for the acknowledgement of an appended batch. A failure is written to `response`. */
  awaitAck(
    partition: Partition,
    endOffset: number,
    response: PartitionResponse,
    bytes: number,
    growthBytes: number,
  ): void {
    const batch = new PendingBatch(this, this.#lastBatch, partition, endOffset, response, bytes, growthBytes)
    this.#lastBatch = batch
    this.#appendedBytes += bytes
    if (this.#connection.isEnding) batch.chargeUntilWritten()
    else if (this.#endWatcher === null && this.#appendedBytes >= WATCHED_BYTES_MIN) this.#watchEnd()
    partition.addAckWaiter(batch, this.#acks)
  }

  #watchEnd(): void {
    const watcher = (): void => {
      for (let batch = this.#lastBatch; batch !== null; batch = batch.previous) batch.chargeUntilWritten()
    }
    this.#endWatcher = watcher
    this.#connection.watchEnd(watcher)
  }
}

class PendingBatch implements AckWaiter {
  readonly previous: PendingBatch | null
  readonly endOffset: number
  queueEndOffset: number
  readonly #request: PendingProduce
  readonly #partition: Partition
  readonly #response: PartitionResponse
  readonly #growthBytes: number
  /** The batch's bytes that are not charged to the budget. 0 once the batch has been charged or has its result. */
  #unchargedBytes: number

  constructor(
    request: PendingProduce,
    previous: PendingBatch | null,
    partition: Partition,
    endOffset: number,
    response: PartitionResponse,
    bytes: number,
    growthBytes: number,
  ) {
    this.#request = request
    this.previous = previous
    this.#partition = partition
    this.endOffset = endOffset
    this.queueEndOffset = endOffset
    this.#response = response
    this.#unchargedBytes = bytes
    this.#growthBytes = growthBytes
  }

  get deadlineMs(): number {
    return this.#request.deadlineMs
  }

  settle(failure: AckFailure | null): void {
    if (failure === 'REQUEST_TIMED_OUT') this.chargeUntilWritten()
    this.#unchargedBytes = 0
    if (failure !== null) {
      this.#response.errorCode = errorCode(failure)
      this.#response.baseOffset = -1
      this.#response.logAppendTimeMs = -1
    }
    this.#request.batchDone(this.#growthBytes)
  }

  chargeUntilWritten(): void {
    const bytes = this.#unchargedBytes
    if (bytes === 0) return
    this.#unchargedBytes = 0
    const { budget } = this.#request.ports.appendOrder
    budget.take(bytes)
    this.#partition.whenAcked(this.endOffset, 1, Infinity, () => budget.release(bytes))
  }
}
