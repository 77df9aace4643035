/**
 * Tracks what one transaction writes: its records, its offsets, the partitions added for them, and the first failure.
 *
 * Invariants:
 * - Any failed write fails the transaction, whether or not the application awaits it. No batch is sent after that.
 * - Under the older protocol, a batch is sent only after the coordinator has added its partition.
 */
import type { GroupMetadata, OffsetToCommit } from '../../cluster/commit-types.ts'
import type { PartitionQueue } from '../partition-queue.ts'
import type { SenderTransaction } from '../produce-sender.ts'
import type { TransactionError } from './transaction-error.ts'
import type { TransactionSession } from './transaction-session.ts'

/** The producer's record buffer. */
export interface TransactionBuffer {
  /** Makes the sender look for batches to send. */
  wake(): void
  flush(): Promise<void>
  /** Fails all buffered records and forgets the sequence numbers. */
  discard(error: TransactionError): void
}

const ignore = (): void => undefined

export class TransactionWrites implements SenderTransaction {
  readonly #session: TransactionSession
  readonly #buffer: TransactionBuffer
  readonly #failing = new AbortController()
  /** Whether the coordinator has added each partition to the transaction. False while the request is in progress. */
  readonly #partitions = new Map<PartitionQueue, boolean>()
  readonly #toAdd: PartitionQueue[] = []
  /** Coordinator requests run one at a time, so that later offsets replace earlier ones. */
  #lastRequest: Promise<unknown> = Promise.resolve()
  #pendingCount = 0
  readonly #idleWaiters: (() => void)[] = []
  #failure: TransactionError | null = null
  #hasStarted = false

  constructor(session: TransactionSession, buffer: TransactionBuffer) {
    this.#session = session
    this.#buffer = buffer
  }

  get transactionalId(): string {
    return this.#session.transactionalId
  }

  get produceVersionMax(): number {
    return this.#session.versionMax('Produce')
  }

  get failure(): TransactionError | null {
    return this.#failure
  }

  /** Whether a broker may know of the transaction. */
  get hasStarted(): boolean {
    return this.#hasStarted
  }

  admit(queue: PartitionQueue): boolean {
    const change = this.#session.findClusterChange()
    if (change !== null) this.fail(change)
    if (this.#failure !== null) return false
    this.#start()
    const { identity, isOldProtocol } = this.#session
    if (queue.identity !== identity) queue.startOver(identity)
    if (!isOldProtocol) return true
    if (!this.#partitions.has(queue)) {
      this.#partitions.set(queue, false)
      this.#toAdd.push(queue)
      if (this.#toAdd.length === 1) void this.#request(() => this.#addPartitions())
    }
    return this.#partitions.get(queue)!
  }

  /**
   * Counts a Produce request in flight. Before KIP-890, the abort marker does not fence a late batch, so an abort must wait for
   * these requests.
   */
  requestSent(): void {
    if (this.#session.isOldProtocol) this.#pendingCount++
  }

  requestEnded(): void {
    if (this.#session.isOldProtocol) this.#settled(undefined)
  }

  fail(thrown: unknown): TransactionError {
    if (this.#failure !== null) return this.#failure
    const failure = this.#session.failed(thrown)
    this.#failure = failure
    this.#failing.abort()
    // Discard the buffered records in a later microtask, because the sender may be iterating over its batches.
    void this.track(Promise.resolve().then(() => this.#buffer.discard(failure)))
    return failure
  }

  /** Makes the commit depend on a write. The result causes no unhandled rejection, because the commit reports the failure. */
  track<T>(write: Promise<T>): Promise<T> {
    this.#pendingCount++
    const tracked: Promise<T> = write.then(this.#settled, (thrown: unknown) => {
      tracked.catch(ignore)
      throw this.#settled(this.fail(thrown))
    })
    return tracked
  }

  sendOffsets(member: GroupMetadata, offsets: readonly OffsetToCommit[]): Promise<void> {
    this.#start()
    return this.#request(() => this.#session.sendOffsets(member, offsets, this.#failing.signal))
  }

  /** Resolves when every write has succeeded or failed. */
  async drain(): Promise<void> {
    if (this.#pendingCount === 0) return
    await Promise.all([new Promise<void>((resolve) => this.#idleWaiters.push(resolve)), this.#buffer.flush()])
  }

  readonly #settled = <T>(result: T): T => {
    if (--this.#pendingCount === 0) for (const resolve of this.#idleWaiters.splice(0)) resolve()
    return result
  }

  #start(): void {
    if (!this.#hasStarted) this.#session.noteStart()
    this.#hasStarted = true
  }

  #request(send: () => Promise<void>): Promise<void> {
    const request = this.track(
      this.#lastRequest.then(() => (this.#failure === null ? send() : Promise.reject(this.#failure))),
    )
    this.#lastRequest = request
    return request
  }

  async #addPartitions(): Promise<void> {
    const queues = this.#toAdd.splice(0)
    await this.#session.addPartitions(queues, this.#failing.signal)
    for (const queue of queues) this.#partitions.set(queue, true)
    this.#buffer.wake()
  }
}
