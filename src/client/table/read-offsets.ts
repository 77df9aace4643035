/** Tracks how far a table has read each partition, and the callers that are waiting for later offsets. */
import { onAbort } from '../../base/on-abort.ts'
import type { Clock } from '../../env/index.ts'
import { abortedError, ClientError, throwIfAborted } from '../client-error.ts'

interface Waiter {
  readonly nextOffset: number
  readonly settle: (error?: Error) => void
}

interface Progress {
  nextOffset: number
  readonly waiters: Set<Waiter>
}

export class ReadOffsets {
  readonly #clock: Clock
  readonly #topic: string
  readonly #partitions = new Map<number, Progress>()

  constructor(clock: Clock, topic: string) {
    this.#clock = clock
    this.#topic = topic
  }

  get(partition: number): number {
    return this.#partitions.get(partition)?.nextOffset ?? 0
  }

  advance(partition: number, nextOffset: number): void {
    const progress = this.#progressOf(partition)
    progress.nextOffset = nextOffset
    for (const waiter of progress.waiters) if (waiter.nextOffset <= nextOffset) waiter.settle()
  }

  /**
   * Waits until the table has read a partition up to `nextOffset`.
   * @param timeoutMs - The longest time without progress, so that a large topic needs no larger timeout.
   */
  wait(
    partition: number,
    nextOffset: number,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const topic = this.#topic
    const attempted = `Cannot read ${topic}-${partition} up to offset ${nextOffset}`
    throwIfAborted(signal, attempted)
    const progress = this.#progressOf(partition)
    if (progress.nextOffset >= nextOffset) return Promise.resolve()
    return new Promise((resolve, reject) => {
      let offset = progress.nextOffset
      const check = (): void => {
        if (progress.nextOffset === offset) {
          const message = `${attempted}: the table has been at offset ${offset} for ${timeoutMs} ms`
          settle(new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, topic, partition, offset }))
          return
        }
        offset = progress.nextOffset
        cancel = this.#clock.after(timeoutMs, check)
      }
      const settle = (error?: Error): void => {
        progress.waiters.delete(waiter)
        cancel()
        forget()
        if (error === undefined) resolve()
        else reject(error)
      }
      let cancel = this.#clock.after(timeoutMs, check)
      const forget = onAbort(signal, () => settle(abortedError(attempted, signal!)))
      const waiter = { nextOffset, settle }
      progress.waiters.add(waiter)
    })
  }

  fail(error: Error): void {
    for (const { waiters } of this.#partitions.values()) for (const { settle } of waiters) settle(error)
  }

  #progressOf(partition: number): Progress {
    const progress = this.#partitions.get(partition) ?? { nextOffset: 0, waiters: new Set() }
    this.#partitions.set(partition, progress)
    return progress
  }
}
