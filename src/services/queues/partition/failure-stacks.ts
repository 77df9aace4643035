/**
 * The stack traces of one share partition's failed records, from their acknowledgement until their copy to the dead-letter topic.
 * They are not stored, so a record that the next leader copies has none.
 */
import { STACK_LENGTH_MAX } from '../../../base/stack-text.ts'
import { findSpan, hasFailed } from '../../../queue-model/record-ranges.ts'
import type { AcknowledgementBatch } from '../delivery/acknowledgements.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'

/** The memory for the stack traces of all share partitions of a broker. Further records fail without one. */
export const BROKER_STACK_BYTES_MAX = 16 * 2 ** 20
const ENTRY_BYTES = 64

interface SharedStack {
  readonly text: string
  recordCount: number
}

export class FailureStacks {
  readonly #window: Pick<DeliveryWindow, 'ranges'>
  readonly #budget: { freeBytes: number }
  readonly #byOffset = new Map<number, SharedStack>()
  readonly #byText = new Map<string, SharedStack>()

  constructor(window: Pick<DeliveryWindow, 'ranges'>, budget: { freeBytes: number }) {
    this.#window = window
    this.#budget = budget
  }

  find(offset: number): string | undefined {
    return this.#byOffset.get(offset)?.text
  }

  /** Keeps the stack traces of the records that these batches have just failed for good. */
  add(batches: readonly AcknowledgementBatch[]): void {
    if (this.#window.ranges.deadLetterCount === 0) return
    const texts = new Map<number, string>()
    for (const { firstOffset, lastOffset, stackId = 0, stack = '' } of batches) {
      if (stackId !== 0 && stack !== '' && stack.length <= STACK_LENGTH_MAX) texts.set(stackId, stack)
      const text = texts.get(stackId)
      if (text === undefined) continue
      const ranges = this.#window.ranges.within({ startOffset: firstOffset, endOffset: lastOffset + 1 })
      for (const { startOffset, endOffset } of ranges.filter(hasFailed))
        for (let offset = startOffset; offset < endOffset; offset++) this.#keep(offset, text)
    }
  }

  /** Forgets the stack traces of the records that no longer wait for their copy. */
  prune(): void {
    for (const offset of this.#byOffset.keys())
      if (findSpan(this.#window.ranges.all, offset) === null) this.#forget(offset)
  }

  clear(): void {
    for (const offset of this.#byOffset.keys()) this.#forget(offset)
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
    if (--shared.recordCount === 0) this.#byText.delete(shared.text)
    this.#budget.freeBytes += bytesOf(shared)
  }
}

/** The memory that one more record with this stack trace takes. */
function bytesOf({ text, recordCount }: SharedStack): number {
  return ENTRY_BYTES + (recordCount === 0 ? ENTRY_BYTES + 2 * text.length : 0)
}
