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
  /** Whether the remaining records of `current` may be delivered now. False after a seek, a pause or a close. */
  isServable(current: DecodedRecords<K, V>): boolean
  /**
   * Whether the loop has run too long without letting timers and I/O run. If so, the iterator must get its next record
   * from `LoopSource.next`, which yields to the event loop.
   */
  mustYield(): boolean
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

export function recordLoop<K, V>(
  source: LoopSource<K, V>,
  signal: AbortSignal | undefined,
): AsyncIterableIterator<ConsumerRecord<K, V>> {
  type Result = IteratorResult<ConsumerRecord<K, V>, undefined>
  const lock = new FifoLock()
  let current: DecodedRecords<K, V> | null = null
  let isDone = false
  source.claim()
  const leave = (): Result => {
    if (!isDone) {
      isDone = true
      if (current !== null) source.keep(current)
      current = null
      source.release()
    }
    return { done: true, value: undefined }
  }
  const take = (from: DecodedRecords<K, V>): Result => {
    const { records, nextOffset } = from.batch
    const record = records[from.index++]!
    const isLast = from.index === records.length
    from.partition.position = isLast ? nextOffset : record.offset + 1
    current = isLast ? null : from
    return { done: false, value: record }
  }
  const isServable = (): boolean =>
    current !== null && source.isServable(current) && signal?.aborted !== true && !source.mustYield()
  const fetchNext = async (): Promise<Result> => {
    const waiting = lock.acquire()
    if (waiting !== null) await waiting
    try {
      if (isDone) return leave()
      if (current !== null && isServable()) return take(current)
      if (current !== null) source.keep(current)
      current = null
      return (await source.next(signal, () => isDone, take)) ?? leave()
    } catch (error) {
      leave()
      throw error
    } finally {
      lock.release()
    }
  }
  return {
    next: () =>
      current !== null && !lock.isLocked && isServable() ? Promise.resolve(take(current)) : fetchNext(),
    return: async () => leave(),
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

export function batchLoop<K, V>(
  source: LoopSource<K, V>,
  limit: BatchLimit,
  signal: AbortSignal | undefined,
): AsyncIterableIterator<ConsumerBatch<K, V>> {
  type Result = IteratorResult<ConsumerBatch<K, V>, undefined>
  const lock = new FifoLock()
  let isDone = false
  source.claim()
  const leave = (): Result => {
    if (!isDone) {
      limit.end()
      source.release()
    }
    isDone = true
    return { done: true, value: undefined }
  }
  const take = (current: DecodedRecords<K, V>): Result => {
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
  return {
    next: async () => {
      const waiting = lock.acquire()
      if (waiting !== null) await waiting
      try {
        if (!isDone) limit.end()
        return isDone
          ? leave()
          : ((await source.next(signal, () => isDone, take, limit.recordsMax)) ?? leave())
      } catch (error) {
        leave()
        throw error
      } finally {
        lock.release()
      }
    },
    return: async () => leave(),
    [Symbol.asyncIterator]() {
      return this
    },
  }
}
