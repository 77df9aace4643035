/** Delayed records, earliest first: a binary heap outside the JavaScript heap, at 16 bytes for each. Data plane. */

export interface DelayedRecord {
  readonly offset: number
  /** The record's due time, in wall-clock ms. */
  readonly dueMs: number
}

/** One broker's memory budget for cached due times, enough for two million records. */
export const DUE_TIMES_BYTES_MAX = 32 * 2 ** 20
export const DUE_TIME_BYTES = 16

export function byDueTime(a: DelayedRecord, b: DelayedRecord): number {
  return a.dueMs - b.dueMs || a.offset - b.offset
}

export class DueTimes {
  /** Pairs of a time and an offset. */
  #pairs: Float64Array
  #count = 0

  constructor(records: readonly DelayedRecord[]) {
    this.#pairs = new Float64Array(2 * Math.max(1, records.length))
    for (const record of records) this.push(record)
  }

  get memoryBytes(): number {
    return this.#pairs.byteLength
  }

  get first(): DelayedRecord | null {
    return this.#count === 0 ? null : this.#at(0)
  }

  push(record: DelayedRecord): void {
    if (2 * this.#count === this.#pairs.length) {
      const grown = new Float64Array(2 * this.#pairs.length)
      grown.set(this.#pairs)
      this.#pairs = grown
    }
    let index = this.#count++
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (byDueTime(this.#at(parent), record) <= 0) break
      this.#set(index, this.#at(parent))
      index = parent
    }
    this.#set(index, record)
  }

  /** Removes the first record, which must exist. */
  shift(): DelayedRecord {
    const [first, last] = [this.#at(0), this.#at(--this.#count)]
    let index = 0
    for (let child = 1; child < this.#count; child = 2 * index + 1) {
      if (child + 1 < this.#count && byDueTime(this.#at(child + 1), this.#at(child)) < 0) child++
      if (byDueTime(last, this.#at(child)) <= 0) break
      this.#set(index, this.#at(child))
      index = child
    }
    this.#set(index, last)
    return first
  }

  #at(index: number): DelayedRecord {
    return { offset: this.#pairs[2 * index + 1]!, dueMs: this.#pairs[2 * index]! }
  }

  #set(index: number, { offset, dueMs }: DelayedRecord): void {
    this.#pairs[2 * index] = dueMs
    this.#pairs[2 * index + 1] = offset
  }
}
