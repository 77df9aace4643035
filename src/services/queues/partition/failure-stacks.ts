/**
 * The stack traces of one share partition's failed records, from their acknowledgement until their copy to the dead-letter topic.
 * Those of the last retries are kept too, for lists of jobs. None is stored, so a record that the next leader copies has none.
 */
import { STACK_LENGTH_MAX } from '../../../base/stack-text.ts'
import { hasFailed } from '../../../queue-model/record-ranges.ts'
import type { AcknowledgementBatch } from '../delivery/acknowledgements.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'

/** The memory for the stack traces of all share partitions of a broker. Further records fail without one. */
export const BROKER_STACK_BYTES_MAX = 16 * 2 ** 20
const ENTRY_BYTES = 64
/** The most retries of a partition with a stack trace. All partitions' retries together leave half of the memory to dead letters. */
const RETRIES_MAX = 1000

interface SharedStack {
  readonly text: string
  recordCount: number
}

export class FailureStacks {
  readonly #window: Pick<DeliveryWindow, 'ranges'>
  readonly #budget: { freeBytes: number }
  readonly #byOffset = new Map<number, SharedStack>()
  /** The offsets in `#byOffset` that had a retry left, oldest first. They may have ended since. */
  readonly #retries = new Set<number>()
  readonly #byText = new Map<string, SharedStack>()

  constructor(window: Pick<DeliveryWindow, 'ranges'>, budget: { freeBytes: number }) {
    this.#window = window
    this.#budget = budget
  }

  /** The stack trace of the failure that has ended a record. One of an earlier attempt does not count. */
  find(offset: number): string | undefined {
    return this.#retries.has(offset) ? undefined : this.findLast(offset)
  }

  /** The stack trace of the last failure that had one. */
  findLast(offset: number): string | undefined {
    return this.#byOffset.get(offset)?.text
  }

  /** Keeps the stack traces of the records that these batches have just failed. */
  add(batches: readonly AcknowledgementBatch[]): void {
    const texts = new Map<number, string>()
    for (const { firstOffset, lastOffset, stackId = 0, stack = '' } of batches) {
      if (stackId !== 0 && stack !== '' && stack.length <= STACK_LENGTH_MAX) texts.set(stackId, stack)
      const text = texts.get(stackId)
      if (text === undefined) continue
      for (
        let offset = Math.max(firstOffset, this.#window.ranges.startOffset);
        offset <= lastOffset;
        offset++
      ) {
        const range = this.#window.ranges.find(offset)
        if (this.#retries.has(offset)) this.#forget(offset)
        if (range === null) continue
        if (hasFailed(range)) this.#keep(offset, text)
        else this.#keepRetry(offset, text)
      }
    }
  }

  /** Forgets the stack traces of the records that have ended. */
  prune(): void {
    for (const offset of this.#byOffset.keys())
      if (this.#window.ranges.find(offset) === null) this.#forget(offset)
  }

  clear(): void {
    for (const offset of this.#byOffset.keys()) this.#forget(offset)
  }

  #keepRetry(offset: number, text: string): void {
    const isFull = (): boolean =>
      this.#retries.size >= RETRIES_MAX || this.#budget.freeBytes < BROKER_STACK_BYTES_MAX / 2
    if (isFull() && this.#retries.size > 0) this.#forget(this.#retries.values().next().value!)
    if (isFull()) return
    this.#keep(offset, text)
    this.#retries.add(offset)
  }

  #keep(offset: number, text: string): void {
    const shared = this.#byText.get(text) ?? { text, recordCount: 0 }
    if (this.#byOffset.has(offset) || bytesOf(shared) > this.#budget.freeBytes) return
    this.#budget.freeBytes -= bytesOf(shared)
    shared.recordCount++
    this.#byText.set(text, shared)
    this.#byOffset.set(offset, shared)
  }

  #forget(offset: number): void {
    const shared = this.#byOffset.get(offset)!
    this.#byOffset.delete(offset)
    this.#retries.delete(offset)
    if (--shared.recordCount === 0) this.#byText.delete(shared.text)
    this.#budget.freeBytes += bytesOf(shared)
  }
}

/** The memory that one more record with this stack trace takes. */
function bytesOf({ text, recordCount }: SharedStack): number {
  return ENTRY_BYTES + (recordCount === 0 ? ENTRY_BYTES + 2 * text.length : 0)
}
