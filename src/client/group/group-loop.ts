/**
 * A loop of a group's member over what it reads: the thing before counts as handled when the next one is asked for.
 *
 * Invariant: what is in hand when the loop is left was not handled. It comes again: to this member in its next loop, or to whoever
 * has the partition then.
 */
import { FifoLock } from '../consumer/consumer-loops.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { TimeSlice } from '../time-slice.ts'
import type { InFlightWork, TopicPartitionState, Progress } from './progress.ts'

export interface GroupLoopPorts {
  /** The inner loop checks it before it returns an item. */
  readonly slice: TimeSlice
  /** The first item is requested. Returns the function to call when the loop has ended. */
  started(): () => void
  /** A loop or a stream has taken the iterator. */
  iterated(): void
  /** Something more is asked for. @throws {ClientError} There will be nothing. */
  onNext(): void
  /** There is nothing more. @throws Why, if that is a failure. */
  ended(): void
  /** Reads from this offset again, after the other partitions, if the member still reads the partition. */
  seek(owned: TopicPartitionState, to: number): void
}

/** What a loop has given out last. */
interface Delivered {
  readonly inFlight: InFlightWork
  /** Offsets `[offset, nextOffset)`. */
  readonly offset: number
  readonly nextOffset: number
  /** What was committed of the partition then. */
  readonly committed: number | null
}

/** @param inner - What the member reads, of partitions that it owns or has owned. */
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

  /** Not what the application has committed itself comes again, nor a place from which it has sought another. */
  const rewindUnprocessed = (): void => {
    if (delivered === null) return
    const { inFlight, offset, nextOffset, committed: before } = delivered
    delivered = null
    const { owned } = inFlight
    const isInFlight = owned.inFlightId === inFlight.workId
    progress.release(inFlight)
    const { committed } = owned
    const from = committed === null || committed === before ? offset : Math.max(offset, committed)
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
