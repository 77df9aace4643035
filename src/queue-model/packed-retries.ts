/**
 * The records of a share partition that wait for a retry, by offset, in pages that stay packed in memory. So packing or loading a
 * million of them copies about 6 MB and decodes none. Data plane.
 *
 *   packed := page*
 *   page   := size | count | startOffset | endOffset - startOffset | earliest dueMs | retry × count
 *   retry  := offsets skipped since the last one | dueMs - earliest dueMs | 4 × deliveryCount + 2 × isMoved + isSuspect
 *
 * Each field is an unsigned LEB128 number, and `size` counts the bytes after it. The record that holds the bytes has the checksum.
 *
 * Invariant: pages are ascending and disjoint, and unless there is only one, each has at least `PAGE_COUNT.min` retries.
 */
import { replaceRange } from '../base/arrays.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import type { OffsetSpan } from './offset-runs.ts'

export interface Retry {
  readonly offset: number
  /** Wall clock, where it is stored. */
  readonly dueMs: number
  /** 0 only with `isMoved`, for a record that was postponed in its first attempt, or has waited for its key before it. */
  readonly deliveryCount: number
  readonly isSuspect: boolean
  readonly isMoved: boolean
}

/** The most packed retries of a share partition. At 14 bytes each, they fit in the uncommitted bytes of a coordinator. */
export const RETRIES_MAX = 1_150_000
/** The most records of one `PACKED` range in an update. Before feature level 10, it has one. */
export const PACKED_RUN_MAX = 10_000
/** A change decodes and encodes one page, so pages are small. */
const PAGE_COUNT = { min: 32, max: 128 }
/** The estimated memory of a retry, with its share of a page. */
const RETRY_BYTES = 16
/** How many pages stay decoded. */
const OPEN_PAGES_MAX = 4

/** A page never changes its retries. It has `bytes`, `retries` or both. */
interface Page extends OffsetSpan {
  readonly count: number
  readonly dueMs: number
  bytes: Uint8Array | null
  retries: readonly Retry[] | null
  /** The last result of `#countLaterIn`, which holds from `startMs` until the next retry is due at `endMs`. It is not stored. */
  later?: { readonly count: number; readonly startMs: number; readonly endMs: number }
}

export class PackedRetries {
  #pages: Page[] = []
  /** The pages that this object has decoded or built most recently. */
  #open: Page[] = []
  #count = 0
  /** The cached value of `dueMs`; null if it must be recomputed. */
  #dueMs: number | null = null

  /** Copies the packed form, and checks only the headers of its pages. @returns Null if they are invalid. */
  static unpack(bytes: Uint8Array): PackedRetries | null {
    const table = new PackedRetries()
    for (const reader = new NumberReader(bytes); reader.position < bytes.length;) {
      const { position } = reader
      const end = reader.next() + reader.position
      const [count, startOffset] = [reader.next(), reader.next()]
      const [endOffset, dueMs] = [startOffset + reader.next(), reader.next()]
      const countMin = position === 0 && end === bytes.length ? 1 : PAGE_COUNT.min
      const isWhole = reader.position < end && end <= bytes.length && Number.isSafeInteger(endOffset)
      if (!isWhole || !(count >= countMin && count <= PAGE_COUNT.max) || startOffset < table.endOffset)
        return null
      const copy = new Uint8Array(bytes.subarray(position, end))
      table.#pages.push({ startOffset, endOffset, count, dueMs, bytes: copy, retries: null })
      table.#count += count
      reader.position = end
    }
    return table
  }

  get count(): number {
    return this.#count
  }

  /** The first offset; Infinity if there is none. */
  get startOffset(): number {
    return this.#pages[0]?.startOffset ?? Infinity
  }

  /** The offset after the last one; 0 if there is none. */
  get endOffset(): number {
    return this.#pages.at(-1)?.endOffset ?? 0
  }

  /** The earliest due time; Infinity if there is none. */
  get dueMs(): number {
    return (this.#dueMs ??= this.#pages.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity))
  }

  get memoryBytes(): number {
    return this.#count * RETRY_BYTES
  }

  /** Whether each page agrees with its header, and no delivery count exceeds the limit. It decodes every page. */
  isValid(deliveryCountMax: number): boolean {
    const isRetry = ({ dueMs, deliveryCount, isMoved }: Retry): boolean =>
      Number.isSafeInteger(dueMs) && deliveryCount >= (isMoved ? 0 : 1) && deliveryCount <= deliveryCountMax
    return this.#pages.every((page) => {
      const retries = this.#read(page)
      const { startOffset, endOffset, dueMs } = pageOf(retries)
      const hasBounds = startOffset === page.startOffset && endOffset === page.endOffset
      return hasBounds && dueMs === page.dueMs && retries.every(isRetry)
    })
  }

  /** The first retry from this offset on. */
  findFirst(fromOffset: number): Retry | null {
    const page = this.#pages[this.#indexAfter(fromOffset)]
    return page === undefined ? null : this.#read(page).find(({ offset }) => offset >= fromOffset)!
  }

  /** The first `countMax` retries of the span that are due by `dueMs`, in offset order. */
  within({ startOffset, endOffset }: OffsetSpan, countMax = Infinity, dueMs = Infinity): Retry[] {
    const found: Retry[] = []
    for (let index = this.#indexAfter(startOffset); index < this.#pages.length; index++) {
      const page = this.#pages[index]!
      if (page.startOffset >= endOffset) break
      if (page.dueMs > dueMs) continue
      for (const retry of this.#read(page)) {
        if (found.length >= countMax) return found
        if (retry.offset >= startOffset && retry.offset < endOffset && retry.dueMs <= dueMs) found.push(retry)
      }
    }
    return found
  }

  /** The `countMax` retries that are due first, among those that are due by `dueMs`. They are in offset order. */
  findEarliest(countMax: number, dueMs: number): Retry[] {
    const byTime = (a: { dueMs: number }, b: { dueMs: number }): number => a.dueMs - b.dueMs
    let found: Retry[] = []
    let latestMs = dueMs
    for (const page of this.#pages.filter((each) => each.dueMs <= dueMs).sort(byTime)) {
      if (found.length >= countMax && page.dueMs >= latestMs) break
      const wasFull = found.length >= countMax
      for (const retry of page.retries ?? decode(page)) if (retry.dueMs <= latestMs) found.push(retry)
      if (found.length < (wasFull ? 2 : 1) * countMax) continue
      found = found.sort(byTime).slice(0, countMax)
      latestMs = found.at(-1)!.dueMs
    }
    return found
      .sort(byTime)
      .slice(0, countMax)
      .sort((a, b) => a.offset - b.offset)
  }

  countWithin({ startOffset, endOffset }: OffsetSpan): number {
    let count = 0
    for (let index = this.#indexAfter(startOffset); index < this.#pages.length; index++) {
      const page = this.#pages[index]!
      if (page.startOffset >= endOffset || endOffset <= startOffset) break
      count +=
        page.startOffset >= startOffset && page.endOffset <= endOffset
          ? page.count
          : this.#read(page).filter(({ offset }) => offset >= startOffset && offset < endOffset).length
    }
    return count
  }

  /** Counts the retries from `fromOffset` on that are due after `nowMs`. */
  countLater(fromOffset: number, nowMs: number): number {
    let count = 0
    for (let index = this.#indexAfter(fromOffset); index < this.#pages.length; index++) {
      const page = this.#pages[index]!
      count +=
        page.startOffset >= fromOffset
          ? this.#countLaterIn(page, nowMs)
          : this.#read(page).filter(({ offset, dueMs }) => offset >= fromOffset && dueMs > nowMs).length
    }
    return count
  }

  /** Replaces the retries of the span. @param added - Ascending, and within the span. */
  set({ startOffset, endOffset }: OffsetSpan, added: readonly Retry[] = []): void {
    if (added.length === 0 && (startOffset >= this.endOffset || endOffset <= startOffset)) return
    const pages = this.#pages
    let first = this.#indexAfter(startOffset)
    let end = first
    while (end < pages.length && pages[end]!.startOffset < endOffset) end++
    if (first === end && added.length === 0) return
    const before = first < end ? this.#read(pages[first]!).filter(({ offset }) => offset < startOffset) : []
    const after = first < end ? this.#read(pages[end - 1]!).filter(({ offset }) => offset >= endOffset) : []
    let retries = before.concat(added, after)
    if (added.length === 0 && end === first + 1 && retries.length === pages[first]!.count) return
    if (retries.length > 0 && retries.length < PAGE_COUNT.min) {
      if (first > 0) retries = this.#read(pages[--first]!).concat(retries)
      else if (end < pages.length) retries = retries.concat(this.#read(pages[end++]!))
    }
    const length = Math.ceil(retries.length / PAGE_COUNT.max)
    const boundOf = (index: number): number => Math.floor((index * retries.length) / length)
    const built: Page[] = []
    for (let index = 0; index < length; index++)
      built.push(pageOf(retries.slice(boundOf(index), boundOf(index + 1))))
    for (const page of replaceRange(pages, first, end - first, built)) {
      this.#count -= page.count
      this.#open = this.#open.filter((open) => open !== page)
      if (page.dueMs === this.#dueMs && !built.some(({ dueMs }) => dueMs <= page.dueMs)) this.#dueMs = null
    }
    for (const page of built) {
      this.#count += page.count
      if (this.#dueMs !== null) this.#dueMs = Math.min(this.#dueMs, page.dueMs)
      this.#keepOpen(page)
    }
  }

  /** Returns a table of the retries that `change` returns. @param change - Must keep their order. Null drops a retry. */
  map(change: (retry: Retry) => Retry | null): PackedRetries {
    const table = new PackedRetries()
    for (const page of this.#pages) {
      const retries = this.#read(page)
      const changed = retries.map(change).filter((retry) => retry !== null)
      const isSame = retries.every((retry, index) => retry === changed[index])
      if (isSame && (table.#count === 0 || table.#count >= PAGE_COUNT.min)) {
        table.#pages.push({ ...page, bytes: bytesOf(page), retries: null })
        table.#count += page.count
      } else if (changed.length > 0) table.set({ startOffset: table.endOffset, endOffset: Infinity }, changed)
    }
    return table
  }

  clone(): PackedRetries {
    const copy = new PackedRetries()
    copy.#pages = [...this.#pages]
    copy.#count = this.#count
    return copy
  }

  pack(): Uint8Array {
    return joinBytes(this.#pages.map(bytesOf))
  }

  /** Decodes the page only if one of its retries has become due since the last call, or the clock has gone back. */
  #countLaterIn(page: Page, nowMs: number): number {
    if (page.dueMs > nowMs) return page.count
    if (page.later !== undefined && nowMs >= page.later.startMs && nowMs < page.later.endMs)
      return page.later.count
    let [count, endMs] = [0, Infinity]
    for (const { dueMs } of page.retries ?? decode(page)) {
      if (dueMs <= nowMs) continue
      count++
      endMs = Math.min(endMs, dueMs)
    }
    page.later = { count, startMs: nowMs, endMs }
    return count
  }

  #read(page: Page): readonly Retry[] {
    if (page.retries !== null) return page.retries
    const retries = (page.retries = decode(page))
    this.#keepOpen(page)
    return retries
  }

  #keepOpen(page: Page): void {
    if (this.#open.push(page) <= OPEN_PAGES_MAX) return
    const oldest = this.#open.shift()!
    bytesOf(oldest)
    oldest.retries = null
  }

  /** The index of the first page that ends after `offset`. */
  #indexAfter(offset: number): number {
    let [low, high] = [0, this.#pages.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#pages[middle]!.endOffset > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}

/** Reads LEB128 numbers. One that the bytes do not complete is NaN. */
class NumberReader {
  readonly #bytes: Uint8Array
  position = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  next(): number {
    for (let value = 0, weight = 1; this.position < this.#bytes.length; weight *= 128) {
      const byte = this.#bytes[this.position++]!
      value += (byte & 127) * weight
      if (byte < 128) return value
    }
    return NaN
  }
}

function pageOf(retries: readonly Retry[]): Page {
  const dueMs = retries.reduce((earliest, retry) => Math.min(earliest, retry.dueMs), Infinity)
  const [startOffset, endOffset] = [retries[0]!.offset, retries.at(-1)!.offset + 1]
  return { startOffset, endOffset, count: retries.length, dueMs, bytes: null, retries }
}

function decode({ bytes, count, startOffset, dueMs: earliestMs }: Page): Retry[] {
  const reader = new NumberReader(bytes!)
  for (let field = 0; field < 5; field++) reader.next()
  const retries: Retry[] = []
  for (let offset = startOffset; retries.length < count; offset++) {
    offset += reader.next()
    const dueMs = earliestMs + reader.next()
    const flags = reader.next()
    const deliveryCount = Math.floor(flags / 4)
    retries.push({ offset, dueMs, deliveryCount, isSuspect: (flags & 1) !== 0, isMoved: (flags & 2) !== 0 })
  }
  return retries
}

function bytesOf(page: Page): Uint8Array {
  if (page.bytes !== null) return page.bytes
  const body: number[] = []
  const write = (target: number[], value: number): void => {
    for (; value >= 128; value = Math.floor(value / 128)) target.push(128 + (value % 128))
    target.push(value)
  }
  let nextOffset = page.startOffset
  for (const field of [page.count, nextOffset, page.endOffset - nextOffset, page.dueMs]) write(body, field)
  for (const { offset, dueMs, deliveryCount, isSuspect, isMoved } of page.retries!) {
    write(body, offset - nextOffset)
    write(body, dueMs - page.dueMs)
    write(body, 4 * deliveryCount + 2 * Number(isMoved) + Number(isSuspect))
    nextOffset = offset + 1
  }
  const size: number[] = []
  write(size, body.length)
  return (page.bytes = new Uint8Array(size.concat(body)))
}
