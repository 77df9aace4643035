/**
 * The two async iterators of a consumer: one over records and one over batches. A loop has exclusive use of the
 * consumer until it ends or the application leaves it. Undelivered records are then returned to the consumer, and the
 * next loop starts with them.
 *
 * Invariant: each record is delivered to exactly one call of `next`, in the order of the calls. This also holds if
 * calls overlap, or if the loop is left while a call is waiting.
 */
import type { DecodedRecords } from './assigned-partition.ts'
import type { BatchLimit } from './batch-limit.ts'
import type { ConsumerBatch, ConsumerRecord } from './consumer-options.ts'

/** How long a partition's records are delivered in each round while other partitions wait, in ms. A turn has at least one record. */
export const TURN_MS = 100

/** The operations that a loop needs from its consumer. */
export interface LoopSource<K, V> {
  /**
   * Reserves the consumer for this loop.
   *
   * @throws {ClientError} `CLIENT_BAD_ARGUMENT` if another loop is running; `CLIENT_CLOSED`.
   */
  claim(): void
  /** Frees the consumer for another loop, and wakes a pending `next` call of this loop. */
  release(): void
  /**
   * Waits for the next records, and passes them to `take`. Finding the records and calling `take` are one synchronous
   * step. So if the application leaves the loop during the wait, no records are taken, and the next loop gets them.
   *
   * @param isLeft - Returns true once the application has left the loop, for example with `break`. The wait then ends.
   * @param takenCount - How many records `take` delivers at once, if more than one.
   * @returns The result of `take`; null at the end of the loop.
   */
  next<T>(
    signal: AbortSignal | undefined,
    isLeft: () => boolean,
    take: (found: DecodedRecords<K, V>) => T,
    takenCount?: number,
  ): Promise<T | null>
  /**
   * Whether the next record of `current` may be delivered at once. False after a seek, a pause or a close, and if the loop has run too
   * long without letting timers and I/O run. The iterator then gets its record from `next`.
   */
  isServable(current: DecodedRecords<K, V>): boolean
  /** Returns the undelivered records of `current` to their partition, which delivers them later. */
  keep(current: DecodedRecords<K, V>): void
}

/**
 * A first-in, first-out lock that serializes overlapping calls of an iterator's `next`, as an async generator does.
 * Calls overlap, for example, if the application races `next` against a timeout, and calls it again after the timeout
 * has won. Without contention the lock creates no promise.
 */
export class FifoLock {
  isLocked = false
  readonly #waiters: (() => void)[] = []

  /**
   * Acquires the lock. Returns null if it was free, and otherwise a promise to await. The caller must call `release`
   * afterwards.
   */
  acquire(): Promise<void> | null {
    if (this.isLocked) return new Promise((resolve) => this.#waiters.push(resolve))
    this.isLocked = true
    return null
  }

  release(): void {
    const next = this.#waiters.shift()
    if (next === undefined) this.isLocked = false
    else next()
  }
}

type Result<T> = IteratorResult<T, undefined>

/** What differs between the iterator over records and that over batches. */
interface LoopSteps<T> {
  /** Returns the next item if the loop has it already, and otherwise null. */
  takeHeld(): Promise<Result<T>> | null
  /** Ends the delivery of the last records, before the loop waits or is left. */
  finish(): void
  wait(isLeft: () => boolean): Promise<Result<T> | null>
}

function loopOf<K, V, T>(source: LoopSource<K, V>, steps: LoopSteps<T>): AsyncIterableIterator<T> {
  const lock = new FifoLock()
  let isDone = false
  source.claim()
  const leave = (): Result<T> => {
    if (!isDone) {
      isDone = true
      steps.finish()
      source.release()
    }
    return { done: true, value: undefined }
  }
  const fetchNext = async (): Promise<Result<T>> => {
    const waiting = lock.acquire()
    if (waiting !== null) await waiting
    try {
      if (isDone) return leave()
      const held = steps.takeHeld()
      if (held === null) steps.finish()
      return (await (held ?? steps.wait(() => isDone))) ?? leave()
    } catch (error) {
      leave()
      throw error
    } finally {
      lock.release()
    }
  }
  return {
    next: () => (lock.isLocked ? null : steps.takeHeld()) ?? fetchNext(),
    return: async () => leave(),
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

export function recordLoop<K, V>(
  source: LoopSource<K, V>,
  signal: AbortSignal | undefined,
): AsyncIterableIterator<ConsumerRecord<K, V>> {
  let current: DecodedRecords<K, V> | null = null
  const take = (from: DecodedRecords<K, V>): Result<ConsumerRecord<K, V>> => {
    const { records, nextOffset } = from.batch
    const record = records[from.index++]!
    const isLast = from.index === records.length
    from.partition.position = isLast ? nextOffset : record.offset + 1
    current = isLast ? null : from
    return { done: false, value: record }
  }
  return loopOf(source, {
    takeHeld: () =>
      current !== null && source.isServable(current) && signal?.aborted !== true
        ? Promise.resolve(take(current))
        : null,
    finish: () => {
      if (current !== null) source.keep(current)
      current = null
    },
    wait: (isLeft) => source.next(signal, isLeft, take),
  })
}

export function batchLoop<K, V>(
  source: LoopSource<K, V>,
  limit: BatchLimit,
  signal: AbortSignal | undefined,
): AsyncIterableIterator<ConsumerBatch<K, V>> {
  const take = (current: DecodedRecords<K, V>): Result<ConsumerBatch<K, V>> => {
    const { batch, index, partition } = current
    const end = Math.min(batch.records.length, index + limit.recordsMax)
    const nextOffset = batch.records[end]?.offset ?? batch.nextOffset
    partition.position = nextOffset
    limit.begin(end - index)
    current.index = end
    if (end - index === batch.records.length) return { done: false, value: batch }
    if (end < batch.records.length) source.keep(current)
    return { done: false, value: { ...batch, records: batch.records.slice(index, end), nextOffset } }
  }
  return loopOf(source, {
    takeHeld: () => null,
    finish: () => limit.end(),
    wait: (isLeft) => source.next(signal, isLeft, take, limit.recordsMax),
  })
}
