/**
 * The limit for each key in one share partition. A key has `limit` places. A record takes one when it is available and its key is
 * read, and keeps it while it is available or locked. A record that finds no place is parked: the window packs it like a retry, and
 * its offset joins a line of its key. Places and lines are not stored: a new leader reads the keys from the log. Data plane.
 *
 * Invariants:
 * - Only a record that has a place, or no key, is delivered.
 * - Locked records take their places first, even beyond the limit. Until then, no other record gets one.
 * - Every parked record is in a line. A line may also hold offsets that are no longer parked.
 */
import {
  plainRange,
  RecordRanges,
  RecordState,
  sizeOf,
  spanOf,
  type OffsetSpan,
  type RecordRange,
} from '../../../queue-model/record-ranges.ts'
import { hashOf } from './key-order.ts'

const { AVAILABLE, ACQUIRED, FINISHED } = RecordState

/** The estimated memory of a place with its key, and of an offset in a line. */
const PLACE_BYTES = 300
const LINED_BYTES = 12
/** The lines are swept when they hold this many offsets more than twice the parked records. */
const STALE_MAX = 10_000

/** The keys of some records. Null for a record that has none, or that the log no longer has. */
export type KeyOf = (offset: number) => Uint8Array | null

class Line {
  #offsets: number[] = []
  #first = 0

  get length(): number {
    return this.#offsets.length - this.#first
  }

  push(offset: number): void {
    this.#offsets.push(offset)
  }

  shift(): number {
    const offset = this.#offsets[this.#first++]!
    if (2 * this.#first >= this.#offsets.length) this.#replace(this.#offsets.slice(this.#first))
    return offset
  }

  keep(isKept: (offset: number) => boolean): void {
    this.#replace([...new Set(this.#offsets.slice(this.#first))].filter(isKept))
  }

  #replace(offsets: number[]): void {
    this.#offsets = offsets
    this.#first = 0
  }
}

interface Key {
  readonly hash: number
  placeCount: number
  /** The parked records that were new, and those that were due. The two take turns. Null until a record is parked. */
  lines: [Line, Line] | null
  turn: 0 | 1
}

export class KeyLimit {
  readonly limit: number
  /** The number of parked records. The window keeps it up to date. */
  parkedCount = 0
  readonly #isParked: (offset: number) => boolean
  readonly #keys = new Map<number, Key>()
  /** The key of each record that has a place, by offset. */
  readonly #places = new Map<number, Key | null>()
  /** The keys that may have both a free place and a parked record. */
  readonly #freed = new Set<Key>()
  readonly #ready = new RecordRanges()
  readonly #unkeyed = new RecordRanges()
  #linedCount = 0

  constructor(limit: number, ranges: readonly RecordRange[], isParked: (offset: number) => boolean) {
    this.limit = limit
    this.#isParked = isParked
    for (const range of ranges) this.update(range)
  }

  /** The available records that may be delivered. */
  get ready(): Omit<RecordRanges, 'set'> {
    return this.#ready
  }

  /** The next record whose key must be read. */
  get unkeyedOffset(): number | null {
    return this.#unkeyed.findFirst(ACQUIRED, 0) ?? this.#unkeyed.all[0]?.startOffset ?? null
  }

  get memoryBytes(): number {
    return this.#places.size * PLACE_BYTES + this.#linedCount * LINED_BYTES
  }

  /** Applies a range's new state. Call it for every change of the delivery window. */
  update(range: RecordRange): void {
    const needsPlace = range.state === AVAILABLE || range.state === ACQUIRED
    const placed = this.#placedIn(range)
    const none = plainRange(range, FINISHED)
    this.#unkeyed.set(needsPlace && placed.length < sizeOf(range) ? range : none)
    if (placed.length === 0) return
    const isWhole = placed.length === sizeOf(range)
    this.#ready.set(isWhole && range.state === AVAILABLE ? range : none)
    for (const offset of placed) {
      if (!needsPlace) this.#leave(offset)
      else if (!isWhole) this.#markKeyed({ ...range, ...spanOf(offset) })
    }
  }

  /**
   * Gives places to the records of a span whose keys were missing.
   *
   * @returns The records that found none. The caller must park them.
   */
  learn(span: OffsetSpan, keyOf: KeyOf): RecordRange[] {
    for (const range of this.#unkeyed.within(span)) if (range.state === ACQUIRED) this.#seat(range, keyOf)
    if (this.#unkeyed.count(ACQUIRED) > 0) return []
    return this.#unkeyed.within(span).flatMap((range) => this.#seat(range, keyOf))
  }

  /** Gives the free places to parked records. @param unpark - Must make the record available. @returns Whether it was called. */
  fill(unpark: (offset: number, isNew: boolean) => void): boolean {
    let hasFilled = false
    for (const key of this.#freed) {
      while (key.placeCount < this.limit && lengthOf(key) > 0) {
        key.turn = key.lines![1 - key.turn]!.length > 0 ? (key.turn === 0 ? 1 : 0) : key.turn
        const offset = key.lines![key.turn].shift()
        this.#linedCount--
        if (!this.#isParked(offset)) continue
        key.placeCount++
        this.#places.set(offset, key)
        unpark(offset, key.turn === 0)
        hasFilled = true
      }
      if (key.placeCount === 0) this.#keys.delete(key.hash)
    }
    this.#freed.clear()
    if (this.#linedCount > 2 * this.parkedCount + STALE_MAX) this.#sweep()
    return hasFilled
  }

  /** @returns The parts of the range that found no place. */
  #seat(range: RecordRange, keyOf: KeyOf): RecordRange[] {
    // Read all keys first, so that a record that cannot be decoded changes nothing.
    const hashes = Array.from({ length: sizeOf(range) }, (_, index) => {
      const bytes = keyOf(range.startOffset + index)
      return bytes === null ? null : hashOf(bytes)
    })
    const isPlaced = hashes.map((hash, index) => this.#enter(range, range.startOffset + index, hash))
    const refused: RecordRange[] = []
    for (let [first, end] = [0, 1]; end <= isPlaced.length; end++) {
      if (isPlaced[end] === isPlaced[first]) continue
      const run = { ...range, startOffset: range.startOffset + first, endOffset: range.startOffset + end }
      if (isPlaced[first]!) this.#markKeyed(run)
      else refused.push(run)
      first = end
    }
    return refused
  }

  /** @returns False if the record has joined a line instead of taking a place. */
  #enter({ state, dueMs }: RecordRange, offset: number, hash: number | null): boolean {
    let key = hash === null ? null : this.#keys.get(hash)
    if (key === undefined) this.#keys.set(hash!, (key = { hash: hash!, placeCount: 0, lines: null, turn: 0 }))
    if (key !== null && state !== ACQUIRED && (key.placeCount >= this.limit || lengthOf(key) > 0)) {
      key.lines ??= [new Line(), new Line()]
      key.lines[dueMs <= 0 ? 0 : 1].push(offset)
      this.#linedCount++
      return false
    }
    if (key !== null) key.placeCount++
    this.#places.set(offset, key)
    return true
  }

  #markKeyed(range: RecordRange): void {
    this.#unkeyed.set(plainRange(range, FINISHED))
    if (range.state === AVAILABLE) this.#ready.set(range)
  }

  #leave(offset: number): void {
    const key = this.#places.get(offset) ?? null
    this.#places.delete(offset)
    if (key === null) return
    key.placeCount--
    this.#freed.add(key)
  }

  #placedIn(span: OffsetSpan): number[] {
    const { startOffset, endOffset } = span
    if (sizeOf(span) > this.#places.size)
      return [...this.#places.keys()].filter((offset) => startOffset <= offset && offset < endOffset)
    const found: number[] = []
    for (let offset = startOffset; offset < endOffset; offset++)
      if (this.#places.has(offset)) found.push(offset)
    return found
  }

  /** Forgets the offsets that were cancelled, moved or deleted while they were parked. */
  #sweep(): void {
    this.#linedCount = 0
    for (const key of this.#keys.values()) {
      for (const line of key.lines ?? []) line.keep(this.#isParked)
      this.#linedCount += lengthOf(key)
    }
  }
}

function lengthOf({ lines }: Key): number {
  return lines === null ? 0 : lines[0].length + lines[1].length
}
