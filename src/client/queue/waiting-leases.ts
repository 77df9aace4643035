/** The leases that wait for a slot. Last attempts come first, because they were acquired for the free slots. */
import { Deque } from '../../base/deque.ts'
import type { RecordLease } from './record-lease.ts'

export class WaitingLeases {
  readonly #last = new Deque<RecordLease>()
  readonly #others = new Deque<RecordLease>()

  get count(): number {
    return this.#last.count + this.#others.count
  }

  push(lease: RecordLease, isLastAttempt = false): void {
    const leases = isLastAttempt ? this.#last : this.#others
    leases.push(lease)
  }

  shift(): RecordLease | undefined {
    return this.#last.shift() ?? this.#others.shift()
  }

  clear(): void {
    this.#last.clear()
    this.#others.clear()
  }

  *[Symbol.iterator](): IterableIterator<RecordLease> {
    yield* this.#last
    yield* this.#others
  }
}
