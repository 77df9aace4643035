/**
 * The records of one topic that are waiting for metadata or for buffer space, in call order. A send fails if it waits
 * too long or is aborted.
 *
 * Invariant: all sends have the same timeout, so deadlines ascend along the line.
 */
import { Deque } from '../../base/deque.ts'
import type { SendGroup } from './producer-batch.ts'
import type { Delivery, ProducerRecord } from './producer-options.ts'
import type { SendConditions } from './send-conditions.ts'

/** The records of one `send` or `sendAll`. While they wait for metadata or buffer space, they all belong to one topic. */
export interface Waiting<K, V> {
  readonly records: readonly ProducerRecord<K, V>[]
  /** The first of `records` that has not entered a batch. */
  nextIndex: number
  readonly group: SendGroup | null
  readonly resolve: ((delivery: Delivery) => void) | null
  readonly reject: ((error: Error) => void) | null
  readonly outcome: Promise<unknown>
  readonly conditions: SendConditions | null
  /** When waiting ends, on the monotonic clock. */
  readonly deadlineMs: number
}

export class WaitingLine<K, V> {
  /**
   * The waiting sends. An aborted send stays until it reaches the front, because removing it would require a linear
   * search.
   */
  readonly #line = new Deque<Waiting<K, V>>()

  get count(): number {
    return this.#line.count
  }

  /** The number of waiting records that have not entered a batch. It scans all waiting sends. */
  countRecords(): number {
    let count = 0
    for (const { records, nextIndex } of this.#line) count += records.length - nextIndex
    return count
  }

  /** When the first waiting send times out; Infinity if there is none. */
  get deadlineMs(): number {
    return this.#line.peek()?.deadlineMs ?? Infinity
  }

  [Symbol.iterator](): Iterator<Waiting<K, V>> {
    return this.#line[Symbol.iterator]()
  }

  push(waiting: Waiting<K, V>): void {
    this.#line.push(waiting)
  }

  peek(): Waiting<K, V> | undefined {
    return this.#line.peek()
  }

  shift(): void {
    this.#line.shift()
  }

  /** Fails all waiting sends. */
  failAll(error: Error): void {
    for (let waiting = this.#line.shift(); waiting !== undefined; waiting = this.#line.shift())
      failWaiting(waiting, error)
  }

  /** Fails the sends whose deadline has passed. */
  expire(nowMs: number, errorOf: () => Error): void {
    for (let waiting = this.#line.peek(); waiting !== undefined; waiting = this.#line.peek()) {
      if (waiting.deadlineMs > nowMs) return
      this.#line.shift()
      failWaiting(waiting, errorOf())
    }
  }
}

/** Groups records by topic, keeping their order within each topic. */
export function recordsByTopic<K, V>(
  records: readonly ProducerRecord<K, V>[],
): ReadonlyMap<string, readonly ProducerRecord<K, V>[]> {
  const byTopic = new Map<string, ProducerRecord<K, V>[]>()
  for (const record of records) {
    const own = byTopic.get(record.topic)
    if (own === undefined) byTopic.set(record.topic, [record])
    else own.push(record)
  }
  return byTopic
}

/** Fails the records of a send that have not entered a batch. It does nothing if there are none. */
export function failWaiting<K, V>(waiting: Waiting<K, V>, error: Error): void {
  const { records, nextIndex, group, reject } = waiting
  if (nextIndex === records.length) return
  if (group !== null) group.failed(records.length - nextIndex, error)
  else reject!(error)
  waiting.nextIndex = records.length
}
