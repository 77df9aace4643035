/**
 * The fingerprints of the IDs in one partition's deduplication window, in offset order. Data plane: one entry for each ID.
 *
 * Entries are appended to typed arrays, and each links to the previous one of its hash bucket. Expiry only moves the start. When the
 * arrays are full or a quarter empty, they are replaced by ones with an eighth to spare. A `Map` of strings takes six times the memory.
 */
import type { Original } from '../../records/record-ids.ts'

/** The memory per ID: 24 bytes of fields, a 4-byte link, a quarter of a 4-byte bucket, and the average spare capacity. */
const ID_BYTES = 32
const ENTRIES_PER_BUCKET = 4
const SPARE_COUNT_MIN = 16
/** The number of fields per entry: the fingerprint, the offset and the timestamp. */
const FIELD_COUNT = 3
const NONE = -1
/** Timestamps can go back, so a record before the window does not end a search. */
const MISSES_MAX = 1000

/** The start of a deduplication window. A record is inside if its offset is at least `offset` and its timestamp is after `timestamp`. */
export interface WindowStart {
  readonly offset: number
  readonly timestamp: number
}

/** The memory that an ID is charged, whatever its length. */
export function sizeOfId(): number {
  return ID_BYTES
}

export class IdTable {
  readonly #charge: (bytes: number) => void
  #fields = new Float64Array(0)
  #previous = new Int32Array(0)
  /** The newest entry of each bucket. */
  #buckets = new Int32Array([NONE])
  #startIndex = 0
  #endIndex = 0

  /** @param charge - Called with each change of the table's size. */
  constructor(charge: (bytes: number) => void) {
    this.#charge = charge
  }

  /** The oldest entry, or null if the table is empty. */
  get first(): Original | null {
    return this.#startIndex < this.#endIndex ? this.#originalAt(this.#startIndex) : null
  }

  /** Finds the records in the deduplication window whose ID has this fingerprint (hash), newest first. Null if there is none. */
  find(fingerprint: number, start: WindowStart): Original[] | null {
    let found: Original[] | null = null
    let index = this.#buckets[this.#bucketOf(fingerprint)]!
    for (; index >= this.#startIndex; index = this.#previous[index]!)
      if (this.#fields[index * FIELD_COUNT] === fingerprint && this.#isInWindow(index, start))
        (found ??= []).push(this.#originalAt(index))
    return found
  }

  /**
   * Like `find`, for a fingerprint that may have very many records: returns the newest `countMax` below `endOffset`. The search ends
   * after `MISSES_MAX` records before the window.
   */
  findNewest(fingerprint: number, start: WindowStart, endOffset: number, countMax: number): Original[] {
    const found: Original[] = []
    let [index, missCount] = [this.#buckets[this.#bucketOf(fingerprint)]!, 0]
    for (
      ;
      index >= this.#startIndex && found.length < countMax && missCount < MISSES_MAX;
      index = this.#previous[index]!
    ) {
      const at = index * FIELD_COUNT
      if (this.#fields[at] !== fingerprint || this.#fields[at + 1]! >= endOffset) continue
      if (this.#isInWindow(index, start)) found.push(this.#originalAt(index))
      else missCount++
    }
    return found
  }

  add(fingerprint: number, offset: number, timestamp: number): void {
    if (this.#endIndex === this.#previous.length) this.#resize()
    const at = this.#endIndex * FIELD_COUNT
    this.#fields[at] = fingerprint
    this.#fields[at + 1] = offset
    this.#fields[at + 2] = timestamp
    this.#link(this.#endIndex++)
    this.#charge(ID_BYTES)
  }

  /** Frees the oldest entries. Timestamps can go back, so an expired entry may remain after an unexpired one. */
  expire(start: WindowStart): void {
    const before = this.#startIndex
    while (this.#startIndex < this.#endIndex && !this.#isInWindow(this.#startIndex, start)) this.#startIndex++
    if (this.#startIndex === before) return
    this.#charge((before - this.#startIndex) * ID_BYTES)
    if (this.#endIndex - this.#startIndex < 0.75 * (this.#previous.length - SPARE_COUNT_MIN)) this.#resize()
  }

  #resize(): void {
    const kept = this.#fields.subarray(this.#startIndex * FIELD_COUNT, this.#endIndex * FIELD_COUNT)
    const count = this.#endIndex - this.#startIndex
    const capacity = count + Math.max(SPARE_COUNT_MIN, count >> 3)
    this.#fields = new Float64Array(capacity * FIELD_COUNT)
    this.#fields.set(kept)
    this.#previous = new Int32Array(capacity)
    this.#buckets = new Int32Array(Math.ceil(capacity / ENTRIES_PER_BUCKET)).fill(NONE)
    this.#startIndex = 0
    this.#endIndex = count
    for (let index = 0; index < count; index++) this.#link(index)
  }

  #link(index: number): void {
    const bucket = this.#bucketOf(this.#fields[index * FIELD_COUNT]!)
    this.#previous[index] = this.#buckets[bucket]!
    this.#buckets[bucket] = index
  }

  #bucketOf(fingerprint: number): number {
    return (fingerprint >>> 0) % this.#buckets.length
  }

  #isInWindow(index: number, start: WindowStart): boolean {
    const at = index * FIELD_COUNT
    return this.#fields[at + 2]! > start.timestamp && this.#fields[at + 1]! >= start.offset
  }

  #originalAt(index: number): Original {
    const at = index * FIELD_COUNT
    return { offset: this.#fields[at + 1]!, timestamp: this.#fields[at + 2]! }
  }
}
