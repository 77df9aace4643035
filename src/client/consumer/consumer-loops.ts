/**
 * The two ways to loop over a consumer: by records and by batches. A loop holds the consumer until it ends or is left; what it
 * has not taken goes back, and a later loop goes on there.
 *
 * Invariant: each record goes to one call of `next`, in the order of the calls, whoever else waits or leaves meanwhile.
 */
import type { DecodedRecords } from './assigned-partition.ts'
import type { BatchLimit } from './batch-limit.ts'
import type { ConsumerBatch, ConsumerRecord } from './consumer-options.ts'

/** How long one partition's records are handed out while other partitions wait, in ms. A turn has at least one record. */
export const TURN_MS = 100

/** The consumer, as a loop sees it. */
export interface LoopSource<K, V> {
  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT` if there is a loop already; `CLIENT_CLOSED`. */
  claim(): void
  /** Lets another loop begin, and ends the wait of this one. */
  release(): void
  /**
   * Gives the next records to `take` in the very turn in which they are found, however long that takes: whoever leaves the loop
   * meanwhile leaves them to the next one.
   *
   * @param isLeft - The loop is over: nothing is found for it any more.
   * @returns What `take` returned; null at the end.
   */
  next<T>(
    signal: AbortSignal | undefined,
    isLeft: () => boolean,
    take: (found: DecodedRecords<K, V>) => T,
  ): Promise<T | null>
  /** Whether the rest of them may be handed out now. */
  isServable(current: DecodedRecords<K, V>): boolean
  /** Whether the loop has run for so long that it must call `next`, which yields to the event loop. */
  mustYield(): boolean
  /** Takes the rest of them back. */
  keep(current: DecodedRecords<K, V>): void
}

/**
 * Calls of `next` that come while one waits (after a time-out in `Promise.race`, say) get theirs in turn, as from an async
 * generator. Costs nothing while there is one at a time.
 */
export class FifoLock {
  isLocked = false
  readonly #waiters: (() => void)[] = []

  /** Null: it is the caller's turn, until it calls `pass`. */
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
    if (end - index === batch.records.length) return { done: false, value: batch }
    current.index = end
    if (end < batch.records.length) source.keep(current)
    return { done: false, value: { ...batch, records: batch.records.slice(index, end), nextOffset } }
  }
  return {
    next: async () => {
      const waiting = lock.acquire()
      if (waiting !== null) await waiting
      try {
        if (!isDone) limit.end()
        return isDone ? leave() : ((await source.next(signal, () => isDone, take)) ?? leave())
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
