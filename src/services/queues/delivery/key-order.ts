/**
 * Per-key delivery order in one share partition. The available, locked and backed-off records of a key form a queue, called a
 * line, and only its head may be delivered. Nothing is stored: a new leader reads the keys from the log. Data plane.
 *
 * Invariants:
 * - A record that was delivered stays the head until it is finished or has failed, even if an older delayed record becomes due.
 * - Nothing is delivered while the key of a record is unknown, unless `KEYS_MAX` are known.
 */
import { crc32c } from '../../../bytes/crc32c.ts'
import {
  hasStarted,
  isBackoff,
  plainRange,
  RecordRanges,
  RecordState,
  sizeOf,
  spanOf,
  type OffsetSpan,
  type RecordRange,
} from '../../../queue-model/record-ranges.ts'
import { NOTHING_BLOCKED, type KeyOrderReport } from '../../../queue-model/stored-types.ts'

const { AVAILABLE, ACQUIRED, FINISHED } = RecordState

/** The limit on the records in all per-key queues together. At the limit, no new record is taken from the log for delivery. */
const LINED_RECORDS_MAX = 10_000
/**
 * The most records whose keys are tracked. It is reached only if key ordering is turned on during a large backoff; newer records
 * then wait outside the per-key queues.
 */
const KEYS_MAX = 30_000
/** Once this many records wait behind an earlier record of their key, the key with the longest queue is reported as hot. */
const HOT_BLOCKED_COUNT = 7500
/** The estimated memory of a record that is alone in its key's queue. */
const ENTRY_BYTES = 400

interface Entry {
  readonly offset: number
  readonly lineId: number
  /** The record's state. The range's start and end offsets may be out of date. */
  range: RecordRange
}

export class KeyOrder {
  readonly #entries = new Map<number, Entry>()
  /** The queue of each key, by key hash. Each is sorted by `precedes`, and is not empty. */
  readonly #lines = new Map<number, Entry[]>()
  readonly #heads = new RecordRanges()
  readonly #unkeyed = new RecordRanges()

  constructor(ranges: readonly RecordRange[]) {
    for (const range of ranges) this.update(range)
  }

  /** The available records that are first in their key's queue. They may be delivered once all keys are known (`unkeyedOffset` is null). */
  get heads(): Omit<RecordRanges, 'set'> {
    return this.#heads
  }

  /** The first record whose key must be read. */
  get unkeyedOffset(): number | null {
    return this.#entries.size < KEYS_MAX ? (this.#unkeyed.all[0]?.startOffset ?? null) : null
  }

  get freeCount(): number {
    return LINED_RECORDS_MAX - this.#entries.size - this.#unkeyed.recordCount
  }

  get memoryBytes(): number {
    return this.#entries.size * ENTRY_BYTES
  }

  get report(): KeyOrderReport {
    const blockedCount = this.#entries.size - this.#lines.size
    if (blockedCount < HOT_BLOCKED_COUNT) return { ...NOTHING_BLOCKED, blockedCount }
    const longest = [...this.#lines.values()].reduce((a, b) => (b.length > a.length ? b : a))
    return { blockedCount, hotKeyOffset: longest[0]!.offset, hotKeyCount: longest.length }
  }

  /** Whether a later record with the same key is waiting for this record. */
  hasSuccessor(offset: number): boolean {
    const entry = this.#entries.get(offset)
    return entry !== undefined && this.#lines.get(entry.lineId)!.length > 1
  }

  /** Adds a record to its key's queue, once the key has been read. A record without a key waits for no other record. */
  learn(offset: number, key: Uint8Array | null): void {
    const entry = {
      offset,
      lineId: key === null ? -1 - offset : hashOf(key),
      range: this.#unkeyed.at(offset),
    }
    this.#unkeyed.set(plainRange(spanOf(offset), FINISHED))
    this.#entries.set(offset, entry)
    this.#move(entry, false, true)
  }

  /** Applies a range's new state. Call it for every change of the delivery window. */
  update(range: RecordRange): void {
    const isInLine = range.state === AVAILABLE || range.state === ACQUIRED || isBackoff(range)
    const known = this.#entriesIn(range)
    const hasUnknown = known.length < sizeOf(range)
    if (hasUnknown) this.#unkeyed.set(isInLine ? range : plainRange(range, FINISHED))
    for (const entry of known) {
      if (hasUnknown) this.#unkeyed.set(plainRange(spanOf(entry.offset), FINISHED))
      if (!isInLine) this.#entries.delete(entry.offset)
      entry.range = range
      this.#move(entry, true, isInLine)
    }
  }

  #entriesIn(span: OffsetSpan): Entry[] {
    const { startOffset, endOffset } = span
    if (sizeOf(span) > this.#entries.size)
      return [...this.#entries.values()].filter(({ offset }) => startOffset <= offset && offset < endOffset)
    const found: Entry[] = []
    for (let offset = startOffset; offset < endOffset; offset++) {
      const entry = this.#entries.get(offset)
      if (entry !== undefined) found.push(entry)
    }
    return found
  }

  #move(entry: Entry, wasInLine: boolean, isInLine: boolean): void {
    const line = this.#lines.get(entry.lineId) ?? []
    const oldHead = line[0]
    if (wasInLine) line.splice(line.indexOf(entry), 1)
    if (isInLine) {
      const isFirst = line.length === 0 || precedes(entry, line[0]!)
      line.splice(isFirst ? 0 : line.findLastIndex((other) => precedes(other, entry)) + 1, 0, entry)
    }
    const head = line[0]
    if (head === undefined) this.#lines.delete(entry.lineId)
    else this.#lines.set(entry.lineId, line)
    if (head === oldHead && head !== entry) return
    if (oldHead !== undefined) this.#heads.set(plainRange(spanOf(oldHead.offset), FINISHED))
    if (head?.range.state === AVAILABLE) this.#heads.set({ ...head.range, ...spanOf(head.offset) })
  }
}

function precedes(a: Entry, b: Entry): boolean {
  return (rankOf(a.range) - rankOf(b.range) || a.offset - b.offset) < 0
}

/**
 * Sort rank within a key's queue: locked, then retried, then undelivered records. A queue has several locked or retried records
 * only if key ordering was turned on after their delivery.
 */
function rankOf(range: RecordRange): number {
  return range.state === ACQUIRED ? 0 : hasStarted(range) ? 1 : 2
}

/** A 53-bit hash of a key, built from CRC-32C and FNV-1a. Colliding keys share a queue, which still preserves their order. */
export function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193)
  return (crc32c(key, 0, key.length) >>> 0) * 2 ** 21 + (hash >>> 11)
}
