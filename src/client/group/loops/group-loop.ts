/**
 * Wraps the consumer's iterator for a group member. A record or batch counts as processed when the application requests
 * the next one.
 *
 * Invariant: an item (a record or batch) is "in flight" from its delivery until the next one is requested. If the
 * application leaves its `for await` loop, the item in flight counts as unprocessed. It is delivered again, either in
 * this member's next loop or to the partition's next owner.
 */
import { FifoLock } from '../../consumer/consumer-loops.ts'
import type { TopicPartition } from '../../cluster/topic-info.ts'
import type { TimeSlice } from '../../time-slice.ts'
import type { InFlightWork, TopicPartitionState, Progress } from '../commits/progress.ts'

export interface GroupLoopPorts {
  /**
   * Measures how long the consumer has run without yielding to the event loop. The wrapped iterator (`inner`) updates
   * `slice.checkedAtMs` just before each item. `groupLoop` uses that value as the item's delivery time, which saves a
   * clock reading.
   */
  readonly slice: TimeSlice
  /** Called when the first item is requested. Returns the function to call when the loop has ended. */
  started(): () => void
  /** Called when a `for await` loop or a stream obtains the iterator. */
  iterated(): void
  /**
   * Called whenever the application requests an item.
   *
   * @throws {ClientError} If the consumer has no subscription.
   */
  onNext(): void
  /**
   * Called when the wrapped iterator (`inner`) has ended.
   *
   * @throws The consumer's error, if a failure has closed it.
   */
  ended(): void
  /**
   * Seeks back to the offset `to`, so that the record there is delivered again. Other partitions are then served first
   * for a while, so that a record that keeps failing does not block them. Does nothing if the member no longer reads
   * the partition.
   */
  seek(owned: TopicPartitionState, to: number): void
}

/** The record or batch that the loop delivered last. */
interface Delivered {
  readonly inFlight: InFlightWork
  /** The item covers the offsets `[offset, nextOffset)`. */
  readonly offset: number
  readonly nextOffset: number
  /** The partition's committed offset at the time of the delivery. */
  readonly committed: number | null
}

/**
 * Creates the iterator that the application uses.
 *
 * @param inner - The consumer's iterator. It may still return items of a partition that was just revoked; those are
 *   skipped.
 */
export function groupLoop<T extends TopicPartition>(
  inner: AsyncIterableIterator<T>,
  progress: Progress,
  offsetsOf: (item: T) => readonly [offset: number, nextOffset: number],
  ports: GroupLoopPorts,
): AsyncIterableIterator<T> {
  const lock = new FifoLock()
  let delivered: Delivered | null = null
  let isLeft = false
  let stopped: (() => void) | null = null

  /**
   * Seeks back to the last delivered item, so that the item is delivered again. There are two exceptions:
   *
   * - The application has committed part of the item since its delivery. Only the rest is repeated: for a batch of
   *   offsets 10 to 19 and a commit of 15, delivery resumes at 15.
   * - The application has called `seek` since the delivery. The position that the application chose is kept.
   */
  const rewindUnprocessed = (): void => {
    if (delivered === null) return
    const { inFlight, offset, nextOffset, committed: before } = delivered
    delivered = null
    const { owned } = inFlight
    const isInFlight = owned.inFlightId === inFlight.workId
    progress.release(inFlight)
    const { committed, manualCommitOffset } = owned
    // Find the offset up to which the application has committed since the delivery. Cap it at `manualCommitOffset`, which a seek
    // resets: a commit from before a backward seek may have completed meanwhile, and must not count.
    const doneOffset =
      committed === null || committed === before ? 0 : Math.min(committed, manualCommitOffset)
    const from = Math.max(offset, doneOffset)
    if (isInFlight && from < nextOffset) ports.seek(owned, from)
  }

  const beginDelivery = (item: T): Delivered | null => {
    const [offset, nextOffset] = offsetsOf(item)
    const owned = progress.get(item)
    const inFlight = owned === null ? null : progress.begin(owned, offset, ports.slice)
    return inFlight === null ? null : { inFlight, offset, nextOffset, committed: inFlight.owned.committed }
  }

  return {
    next: async () => {
      const waiting = lock.acquire()
      if (waiting !== null) await waiting
      try {
        if (delivered !== null) progress.finish(delivered.inFlight, delivered.nextOffset)
        delivered = null
        for (;;) {
          ports.onNext()
          if (!isLeft) stopped ??= ports.started()
          const result = await inner.next()
          if (result.done === true) {
            stopped?.()
            ports.ended()
            return { done: true, value: undefined }
          }
          delivered = beginDelivery(result.value)
          if (delivered !== null && !isLeft) return result
          rewindUnprocessed()
        }
      } catch (error) {
        stopped?.()
        throw error
      } finally {
        lock.release()
      }
    },
    return: async () => {
      isLeft = true
      stopped?.()
      rewindUnprocessed()
      await inner.return?.()
      return { done: true, value: undefined }
    },
    [Symbol.asyncIterator]() {
      ports.iterated()
      return this
    },
  }
}
