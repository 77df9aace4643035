/**
 * Performs the writes of one shard in one leader epoch. A write is applied to the state, appended to the log, and acknowledged
 * once committed.
 *
 *   write ─► rejected? ─► state (replay) ─► open batch ── next round ──► log ── high watermark ──► resolved
 *
 * Group commit: the writes between two rounds (append-rounds.ts) become one batch, which is appended atomically. So a thousand
 * members that commit in one event-loop turn cost one append and one round of replication.
 *
 * Invariants (docs/development/faults.md G4, G5, CG-2):
 * - The state is the replay of the log and of the open batch. If the batch cannot be appended, or an append is rolled back (full
 *   disk), the state is wrong, so the writer and its shard end.
 * - A rejected write is not replayed.
 * - A write resolves only when the high watermark has passed it while this broker leads in the epoch of the append.
 * - Writes resolve in the order in which they were made, including writes without records.
 * - A write with records that is not known to be committed in time ends the shard: its outcome is unknown, and the next shard
 *   learns it from the log.
 * - A read-only shard holds exactly the records below the log's `stalledEndOffset`, and ends when that changes.
 */
import { assert, broken } from '../base/assert.ts'
import { Deque } from '../base/deque.ts'
import type { Cancel, Clock } from '../env/index.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { BatchBuilder } from '../records/batch-builder.ts'
import { BATCH_HEADER_BYTES } from '../records/batch-header.ts'
import type { AppendRounds } from './append-rounds.ts'
import { recordBytesMax } from './batch-size.ts'
import type { CoordinatorAppend, CoordinatorLog } from './coordinator-log.ts'
import { ReadBarrier } from './read-barrier.ts'
import type { EncodedRecord, RecordCodec } from './record-codec.ts'
import { CoordinatorFailure, type TransactionalWrite, type TransactionReplay } from './shard-context.ts'
import { writeFailure } from './write-failure.ts'

/**
 * The most uncommitted bytes in one shard: enough for 100,000 offset commits, or two of the largest batches. Further writes get
 * COORDINATOR_NOT_AVAILABLE, which clients retry.
 */
export const UNCOMMITTED_BYTES_MAX = 16_777_216

/**
 * The initial size of a batch, enough for a few commits. The tail cache retains the batch, so its buffer
 * should not be much larger than its content.
 */
const BUILDER_BYTES = 1024

export interface ShardWriterOptions<R> {
  readonly codec: RecordCodec<R>
  /** The offset up to which the state was loaded. The state has exactly the records below it. */
  readonly endOffset: number
  /**
   * Whether the shard only serves reads, because too few replicas are in sync to commit. `endOffset` is then the log's
   * `stalledEndOffset`, below which all records are safe.
   */
  readonly isReadOnly?: boolean
  /**
   * If true, a shard that cannot serve a read because the ISR is below min.insync.replicas closes itself, so that it is reloaded
   * as a read-only shard. It does so only if the read-only shard could serve the read.
   */
  readonly readsWhileStalled?: boolean | undefined
  /** How long a write may take to be committed, in ms. */
  readonly timeoutMs: number
  /** Applies a record to the state. */
  readonly replay: (record: R) => void
  readonly transactions?: TransactionReplay<R> | undefined
  /** Called once, synchronously, when the shard must end. */
  readonly onEnd: (reason: string) => void
}

interface Waiter {
  /** The offset that the high watermark must reach. These offsets ascend along the queue. */
  readonly endOffset: number
  /** The write's deadline on the monotonic clock. Deadlines ascend along the queue. */
  readonly deadlineMs: number
  /** Whether the write has records, as opposed to only waiting for earlier writes. */
  readonly hasRecords: boolean
  readonly resolve: () => void
  readonly reject: (failure: CoordinatorFailure) => void
}

/**
 * Returns the offset up to which a read-only shard should load the log, if too few replicas are in sync to commit but the
 * leadership can still be confirmed. Otherwise null.
 */
export function findReadOnlyEnd(log: CoordinatorLog): number | null {
  const endOffset = log.stalledEndOffset ?? null
  return endOffset !== null && log.canConfirm === true ? endOffset : null
}

export class ShardWriter<R> {
  readonly #clock: Clock
  readonly #rounds: AppendRounds
  readonly #log: CoordinatorLog
  readonly #options: ShardWriterOptions<R>
  readonly #waiters = new Deque<Waiter>()
  readonly #reads: ReadBarrier
  /** The batches that are appended but not yet committed. */
  readonly #batches = new Deque<{ readonly endOffset: number; readonly bytes: number }>()
  #batchBytes = 0
  readonly #open = new BatchBuilder(BUILDER_BYTES)
  /** The timestamp of the open batch, in wall-clock ms. */
  #openTimestamp = 0
  /** The expected log end offset, excluding the open batch. Any other log end means that appended records were lost. */
  #appendedEndOffset: number
  /**
   * Whether an append is on the stack. A log in memory may commit a batch before the append has returned its
   * offsets.
   */
  #isAppending = false
  #cancelTimer: Cancel | null = null
  /** The error that every later write gets. It is set once. */
  #ended: ErrorName | null = null

  /** @param ports - `rounds` is shared by all shards of the broker. */
  constructor(
    { clock, rounds }: { readonly clock: Clock; readonly rounds: AppendRounds },
    log: CoordinatorLog,
    options: ShardWriterOptions<R>,
  ) {
    this.#clock = clock
    this.#rounds = rounds
    this.#log = log
    this.#options = options
    this.#appendedEndOffset = options.endOffset
    this.#reads = new ReadBarrier(clock, log, options.timeoutMs)
    log.watch(() => this.#checkLog())
  }

  /** Bytes written and not committed. */
  get uncommittedBytes(): number {
    return this.#batchBytes + (this.#open.recordCount === 0 ? 0 : this.#open.sizeBytes)
  }

  /** Implements `ShardWrite`. */
  async write(records: readonly R[], transaction?: TransactionalWrite): Promise<void> {
    this.#checkLog()
    if (this.#ended !== null) throw this.#failure(this.#ended)
    if (this.#options.isReadOnly === true) throw this.#failure('COORDINATOR_NOT_AVAILABLE')
    const isAppend = records.length > 0 || (transaction !== undefined && 'isCommit' in transaction)
    if (isAppend && transaction !== undefined) this.#appendTransactional(records, transaction)
    else if (isAppend) this.#take(records)
    await this.#committed(isAppend)
  }

  /** Implements `ShardRead`. */
  async read(): Promise<void> {
    this.#checkLog()
    const { isReadOnly, readsWhileStalled } = this.#options
    if (readsWhileStalled === true && isReadOnly !== true && findReadOnlyEnd(this.#log) !== null)
      this.#end('COORDINATOR_NOT_AVAILABLE', 'too few replicas are in sync to commit its last writes')
    if (this.#ended !== null) throw this.#failure(this.#ended)
    await this.#reads.pass(isReadOnly === true ? 0 : this.#appendedEndOffset + this.#open.recordCount)
  }

  /** Fails all waiting reads and writes with an error, and drops the open batch. */
  close(error: ErrorName): void {
    if (this.#ended !== null) return
    this.#ended = error
    this.#log.unwatch()
    this.#cancelTimer?.()
    this.#open.clear()
    this.#reads.close(error)
    for (let waiter = this.#waiters.shift(); waiter !== undefined; waiter = this.#waiters.shift())
      waiter.reject(this.#failure(error))
  }

  /** @throws {CoordinatorFailure} if the log cannot take the records now. */
  #encode(records: readonly R[]): { encoded: EncodedRecord[]; bytes: number } {
    const log = this.#log
    const { codec } = this.#options
    const fault = log.findAppendFault()
    if (fault !== null) throw writeFailure(fault, `Cannot write to the coordinator log: ${fault}`)
    const encoded = records.map((record) => codec.encode(record))
    const bytes = recordBytesMax(encoded)
    if (BATCH_HEADER_BYTES + bytes > log.batchBytesMax) {
      const message = `Cannot write ${records.length} coordinator records: they take up to ${BATCH_HEADER_BYTES + bytes} bytes, and max.message.bytes of the internal topic is ${log.batchBytesMax}`
      throw new CoordinatorFailure(codec.tooLargeError(records), message)
    }
    if (this.uncommittedBytes + bytes > UNCOMMITTED_BYTES_MAX) {
      const message = `Cannot write ${bytes} bytes to the coordinator log: ${this.uncommittedBytes} bytes await replication, and the limit is ${UNCOMMITTED_BYTES_MAX}`
      throw writeFailure('REQUEST_TIMED_OUT', message)
    }
    return { encoded, bytes }
  }

  /** Puts the records into the state and the open batch, or throws and does neither. */
  #take(records: readonly R[]): void {
    const { encoded, bytes } = this.#encode(records)
    if (this.#open.sizeBytes + bytes > this.#log.batchBytesMax) {
      this.#flush()
      if (this.#ended !== null) throw this.#failure(this.#ended)
    }
    if (this.#open.recordCount === 0) {
      this.#openTimestamp = this.#clock.wallTimeMs()
      this.#rounds.join(() => this.#flush())
    }
    if (this.#options.codec.isUrgent?.(records[0]!) === true) this.#clock.endOfTurn(() => this.#flush())
    for (const { key, value } of encoded) this.#open.append({ key, value, timestamp: this.#openTimestamp })
    this.#replay(() => {
      for (const record of records) this.#options.replay(record)
    })
  }

  /**
   * Appends a transactional write at once, as a separate batch. The replay follows the append, because the log may reject a
   * fenced producer.
   */
  #appendTransactional(records: readonly R[], write: TransactionalWrite): void {
    const { transactions } = this.#options
    assert(transactions !== undefined, 'A shard that writes in transactions must replay them')
    const { encoded, bytes } = this.#encode(records)
    this.#flush()
    if (this.#ended !== null) throw this.#failure(this.#ended)
    const timestamp = this.#clock.wallTimeMs()
    for (const { key, value } of encoded) this.#open.append({ key, value, timestamp })
    const isMarker = 'isCommit' in write
    const result = this.#append(BATCH_HEADER_BYTES + bytes, () =>
      isMarker
        ? this.#log.appendMarker(write)
        : this.#log.append(this.#open.seal({ ...write, isTransactional: true })),
    )
    if (result.kind === 'rejected') throw writeFailure(result.error, result.message)
    this.#replay(() => {
      for (const record of records) transactions.record(record, write.producerId)
      if (isMarker) transactions.marker(write.producerId, write.isCommit)
    })
    this.#checkLog()
    if (this.#hasEnded()) throw this.#failure('NOT_COORDINATOR')
  }

  /** Applies records to the state. A failure is a bug and ends the shard, so that the batch with the bad record never reaches the log. */
  #replay(apply: () => void): void {
    try {
      apply()
    } catch (error) {
      this.#end('UNKNOWN_SERVER_ERROR', `a record cannot be replayed: ${(error as Error).message}`)
      throw error
    }
  }

  /** Appends the open batch, if there is one. */
  #flush(): void {
    if (this.#ended !== null || this.#open.recordCount === 0) return
    this.#checkLog()
    if (this.#hasEnded()) return
    const batch = this.#open.seal()
    const result = this.#append(batch.length, () => this.#log.append(batch))
    if (result.kind === 'rejected')
      this.#end('NOT_COORDINATOR', `the log rejected a batch: ${result.error}, ${result.message}`)
    else this.#checkLog()
  }

  #append(bytes: number, append: () => CoordinatorAppend): CoordinatorAppend {
    this.#isAppending = true
    const result = append()
    this.#isAppending = false
    if (result.kind === 'rejected') return result
    if (result.baseOffset !== this.#appendedEndOffset)
      broken(
        `Expected the coordinator to be the only writer of its log: the batch got offset ${result.baseOffset} instead of ${this.#appendedEndOffset}`,
      )
    this.#appendedEndOffset = result.endOffset
    this.#batches.push({ endOffset: result.endOffset, bytes })
    this.#batchBytes += bytes
    return result
  }

  /** Waits until all writes so far are committed. */
  #committed(hasRecords: boolean): Promise<void> | undefined {
    const endOffset = this.#appendedEndOffset + this.#open.recordCount
    if (this.#waiters.count === 0 && this.#log.highWatermark >= endOffset) return undefined
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#clock.monotonicMs() + this.#options.timeoutMs
      this.#waiters.push({ endOffset, deadlineMs, hasRecords, resolve, reject })
      if (this.#cancelTimer === null) this.#arm()
    })
  }

  /** Checks the log for changes: resolves the committed writes and reads, or ends the shard if leadership or records were lost. */
  #checkLog(): void {
    if (this.#ended !== null || this.#isAppending) return
    const { isLed, logEndOffset, highWatermark } = this.#log
    if (!isLed) {
      this.#end('NOT_COORDINATOR', 'the leader epoch changed')
      return
    }
    if (this.#options.isReadOnly === true) {
      if (this.#log.stalledEndOffset === this.#appendedEndOffset) this.#reads.release()
      else this.#end('COORDINATOR_LOAD_IN_PROGRESS', 'it was read-only, and its log can commit again')
      return
    }
    if (logEndOffset !== this.#appendedEndOffset) {
      this.#end(
        'NOT_COORDINATOR',
        `the log end offset moved from ${this.#appendedEndOffset} to ${logEndOffset}`,
      )
      return
    }
    for (let batch = this.#batches.peek(); batch !== undefined; batch = this.#batches.peek()) {
      if (batch.endOffset > highWatermark) break
      this.#batches.shift()
      this.#batchBytes -= batch.bytes
    }
    for (let waiter = this.#waiters.peek(); waiter !== undefined; waiter = this.#waiters.peek()) {
      if (waiter.endOffset > highWatermark) break
      this.#waiters.shift()
      waiter.resolve()
    }
    this.#reads.release()
  }

  #hasEnded(): boolean {
    return this.#ended !== null
  }

  #end(error: ErrorName, reason: string): void {
    if (this.#ended !== null) return
    this.close(error)
    this.#options.onEnd(reason)
  }

  #arm(): void {
    const head = this.#waiters.peek()
    if (head === undefined) return
    const delayMs = Math.max(0, head.deadlineMs - this.#clock.monotonicMs())
    this.#cancelTimer = this.#clock.after(delayMs, () => {
      this.#cancelTimer = null
      this.#expire()
    })
  }

  #expire(): void {
    this.#checkLog()
    const nowMs = this.#clock.monotonicMs()
    for (let waiter = this.#waiters.peek(); waiter !== undefined; waiter = this.#waiters.peek()) {
      if (waiter.deadlineMs > nowMs) break
      if (waiter.hasRecords) {
        this.#end('COORDINATOR_NOT_AVAILABLE', `a write was not committed in ${this.#options.timeoutMs} ms`)
        return
      }
      this.#waiters.shift()
      waiter.reject(this.#failure('COORDINATOR_NOT_AVAILABLE'))
    }
    this.#arm()
  }

  #failure(error: ErrorName): CoordinatorFailure {
    const { index, leaderEpoch } = this.#log
    const message = `Cannot confirm a write to coordinator shard ${index} in leader epoch ${leaderEpoch}: ${error}`
    return new CoordinatorFailure(error, message)
  }
}
