/**
 * The delayed records of a share partition that are too many to track one by one. A span is a range of offsets with a cut: its
 * waiting records are those whose not-before time, then offset, is at or after the cut. The log holds the times, so a stored span has
 * the same size for any number of records. The leader caches the times within a budget, and reads a span whose times it lacks. A due
 * record enters the delivery window, and the cut moves past it.
 *
 * Invariants:
 * - Spans are ascending and disjoint. Only the last one can reach beyond the admitted offsets.
 * - A cut never moves back, and passes a waiting record only when that record enters the window.
 * - A record of a span is either waiting in it or known to the window, never both.
 */
import { byDueTime, DUE_TIME_BYTES, DueTimes } from './due-times.ts'
import type { DelayedRecord } from './due-times.ts'
import { findSpan, sizeOf } from './record-ranges.ts'
import type { OffsetSpan } from './record-ranges.ts'

/** As it is stored. */
export interface DelaySpan {
  readonly startOffset: number
  endOffset: number
  /** Its waiting records, without cancelled ones; 0 removes a stored span. It counts deleted records until the span is read again. */
  recordCount: number
  /** Wall clock; no waiting record is due earlier. */
  dueMs: number
  cutMs: number
  cutOffset: number
}

/** Offsets in each of the first spans. Short spans are cheap to read again. */
const FIRST_SPAN_LENGTH = 256
/** The length doubles after this many spans: a million records need 630 spans, a billion 1,900. */
const SPANS_PER_DOUBLING = 128
/** Reached only if spans are ended early again and again. */
const SPANS_MAX = 4096
/** No span is split from this many on, which leaves room for new ones. */
const SPLIT_SPANS_MAX = 3500
/** Two spans are joined only across a short gap, and only into one that is cheap to read again. In offsets. */
const JOIN_MAX = { gap: 256, length: 16_384 }
/** The times that one reading of a span yields: even without a budget, and at most. */
const READ_TIMES = { min: 256, max: 65_536 }
/** A span is read this long before it is due, in ms. */
const READ_AHEAD_MS = 10_000

export interface SpanPorts {
  /** For the cached times, shared with other partitions. */
  readonly budget: { freeBytes: number }
  readonly isCancelled: (offset: number) => boolean
  readonly onRemoved: (span: DelaySpan) => void
}

/** Every waiting record of a span that precedes `rest`; never none. It may include cancelled ones. */
interface Cached {
  readonly times: DueTimes
  readonly rest: DelayedRecord | null
}

export class DelaySpans {
  readonly #ports: SpanPorts
  readonly #cached = new Map<DelaySpan, Cached>()
  #logStartOffset = 0
  /** The log has deleted a part of it, so it must be counted again. */
  #shortened: DelaySpan | null = null
  #spans: DelaySpan[]
  readonly #changed = new Set<DelaySpan>()
  /** Null if it must be computed again. */
  #dueMs: number | null = null

  constructor(stored: readonly DelaySpan[], ports: SpanPorts) {
    this.#ports = ports
    this.#spans = stored.map((span) => ({ ...span })).sort((a, b) => a.startOffset - b.startOffset)
  }

  get all(): readonly Readonly<DelaySpan>[] {
    return this.#spans
  }

  get isFull(): boolean {
    return this.#spans.length >= SPANS_MAX
  }

  get canSplit(): boolean {
    return this.#spans.length < SPLIT_SPANS_MAX
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0
  }

  /** Wall clock; Infinity without spans. */
  get dueMs(): number {
    return (this.#dueMs ??= this.#spans.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity))
  }

  /**
   * Must see each new record that has a not-before time, in offset order.
   *
   * @param mayStart - Whether a record outside all spans starts one.
   * @returns Whether the record now waits in a span.
   */
  offer(record: DelayedRecord, nowMs: number, mayStart: boolean): boolean {
    const { offset, dueMs } = record
    const last = this.#spans.at(-1)
    const isCovered = last !== undefined && offset < last.endOffset
    if (isCovered && isWaitingIn(last, record)) {
      const isReady = dueMs <= nowMs && dueMs < last.dueMs
      if (isReady) this.#update(last, { cutMs: dueMs + 1, cutOffset: 0 })
      else this.#add(last, record)
      return !isReady
    }
    if (dueMs <= nowMs) return false
    // A future time before the cut means that the wall clock has gone back.
    if (isCovered) this.endAt(offset)
    if (!mayStart) return false
    // Splits add spans but no offsets, and must not make the next spans huge.
    const coveredCount = this.#spans.reduce((sum, each) => sum + sizeOf(each), 0)
    const length = Math.min(
      FIRST_SPAN_LENGTH * 2 ** Math.floor(this.#spans.length / SPANS_PER_DOUBLING),
      FIRST_SPAN_LENGTH + Math.floor((2 * coveredCount) / SPANS_PER_DOUBLING),
    )
    const cut = { cutMs: Math.floor(nowMs) + 1, cutOffset: 0 }
    const span = { startOffset: offset, endOffset: offset + length, recordCount: 1, dueMs, ...cut }
    this.#spans.push(span)
    this.#update(span, {})
    this.#cache(span, { times: new DueTimes([record]), rest: null })
    return true
  }

  /** How many times the next `load` may get. */
  get loadCountMax(): number {
    const freeCount = Math.floor(this.#ports.budget.freeBytes / DUE_TIME_BYTES)
    return Math.min(READ_TIMES.max, Math.max(READ_TIMES.min, freeCount))
  }

  /** The next span after `startOffset`, in a circle, that must be read from the log. */
  findUnread(startOffset: number, nowMs: number): DelaySpan | null {
    if (this.#cached.size === this.#spans.length) return null
    const unread = this.#spans.filter(
      (span) => (span.dueMs <= nowMs + READ_AHEAD_MS || span === this.#shortened) && !this.#cached.has(span),
    )
    return unread.find((span) => span.startOffset > startOffset) ?? unread[0] ?? null
  }

  /**
   * Takes what reading a span found.
   *
   * @param earliest - Its first waiting records, by `byDueTime`.
   * @param rest - The one after those.
   */
  load(
    span: DelaySpan,
    earliest: readonly DelayedRecord[],
    rest: DelayedRecord | null,
    recordCount: number,
  ): void {
    if (span === this.#shortened) this.#shortened = null
    if (span.recordCount === 0) return
    this.#cache(span, { times: new DueTimes(earliest), rest })
    this.#recount(span, recordCount)
  }

  /**
   * Moves the cuts past the earliest due records of all spans.
   *
   * @param isStrict - Whether a due span that has not been read holds back the later records of the others.
   */
  takeDue(nowMs: number, countMax: number, isStrict: boolean): [offset: number, isCancelled: boolean][] {
    const keyOf = ({ startOffset, dueMs }: DelaySpan): DelayedRecord => ({ offset: startOffset, dueMs })
    const due = new DueTimes(this.#spans.filter(({ dueMs }) => dueMs <= nowMs).map(keyOf))
    const taken: [offset: number, isCancelled: boolean][] = []
    while (due.first !== null && taken.length < countMax) {
      const span = findSpan(this.#spans, due.shift().offset)!
      const record = this.#cached.get(span)?.times.shift()
      if (record === undefined && isStrict) break
      if (record === undefined) continue
      const isCancelled = this.#ports.isCancelled(record.offset)
      taken.push([record.offset, isCancelled])
      this.#update(span, { cutMs: record.dueMs, cutOffset: record.offset + 1 })
      this.#recount(span, span.recordCount - Number(!isCancelled))
      if (span.recordCount > 0 && span.dueMs <= nowMs) due.push(keyOf(span))
    }
    return taken
  }

  /** For a record that waited in the span and is now marked as cancelled. */
  noteCancelled(span: DelaySpan): void {
    this.#recount(span, span.recordCount - 1)
  }

  /**
   * Takes a waiting record out of its span, so that the time in the log no longer counts for it. The parts are read again when due.
   *
   * @param countBefore - The waiting records of the span below the offset.
   */
  splitAt(offset: number, countBefore: number, nextOffset: number): void {
    const span = findSpan(this.#spans, offset)!
    const startOffset = offset + 1
    const recordCount = Math.min(
      span.recordCount - countBefore - 1,
      Math.min(span.endOffset, nextOffset) - startOffset,
    )
    const after = { ...span, startOffset, recordCount }
    this.#cache(span, null)
    this.#update(span, { endOffset: offset, recordCount: countBefore })
    if (recordCount <= 0) this.#ports.onRemoved(after)
    else {
      this.#spans.splice(this.#spans.indexOf(span) + 1, 0, after)
      this.#update(after, {})
    }
    if (countBefore === 0) this.#remove((each) => each === span)
  }

  /**
   * Joins neighbours again, to make room for splits.
   *
   * @param cover - Marks every offset of a gap as finished. It returns false if it cannot.
   */
  join(cover: (gap: OffsetSpan) => boolean): void {
    const joined: DelaySpan[] = []
    for (const next of this.#spans) {
      const span = joined.at(-1)
      const gap = { startOffset: span?.endOffset ?? next.startOffset, endOffset: next.startOffset }
      if (span === undefined || !canJoin(span, next) || !cover(gap)) {
        joined.push(next)
        continue
      }
      const isLater = isWaitingIn(span, { dueMs: next.cutMs, offset: next.cutOffset })
      const { cutMs, cutOffset } = isLater ? next : span
      const [recordCount, dueMs] = [span.recordCount + next.recordCount, Math.min(span.dueMs, next.dueMs)]
      this.#update(span, { endOffset: next.endOffset, recordCount, dueMs, cutMs, cutOffset })
      this.#update(next, { recordCount: 0 })
      this.#cache(span, null)
      this.#cache(next, null)
    }
    this.#spans = joined
  }

  /** Returns the cached times to the budget. */
  close(): void {
    for (const span of this.#spans) this.#cache(span, null)
  }

  /** Excludes the offsets from `endOffset` on. */
  endAt(endOffset: number): void {
    if ((this.#spans.at(-1)?.endOffset ?? 0) <= endOffset) return
    this.#remove(({ startOffset }) => startOffset >= endOffset)
    const last = this.#spans.at(-1)
    if (last !== undefined && last.endOffset > endOffset) this.#update(last, { endOffset })
  }

  /** Forgets the spans whose records the log has deleted. @returns How many waited in them. */
  dropBelow(logStartOffset: number, nextOffset: number): number {
    if (logStartOffset <= this.#logStartOffset) return 0
    this.#logStartOffset = logStartOffset
    const isDeleted = ({ endOffset }: DelaySpan): boolean => Math.min(endOffset, nextOffset) <= logStartOffset
    const count = this.#spans.filter(isDeleted).reduce((sum, { recordCount }) => sum + recordCount, 0)
    this.#remove(isDeleted)
    this.#shortened = findSpan(this.#spans, logStartOffset - 1)
    if (this.#shortened !== null) this.#cache(this.#shortened, null)
    return count
  }

  /** Copies of the spans that changed since the last call. */
  takeChanges(): DelaySpan[] {
    // Removals first: a new span may have the start offset of a removed one.
    const changes = Array.from(this.#changed, (span) => ({ ...span }))
    this.#changed.clear()
    return changes.sort((a, b) => a.recordCount - b.recordCount)
  }

  /** Makes the next `takeChanges` include spans whose write may have failed. */
  restoreChanges(changes: readonly DelaySpan[]): void {
    const present = new Map(this.#spans.map((span) => [span.startOffset, span]))
    for (const span of changes)
      this.#changed.add(present.get(span.startOffset) ?? { ...span, recordCount: 0 })
  }

  #add(span: DelaySpan, record: DelayedRecord): void {
    this.#update(span, { recordCount: span.recordCount + 1, dueMs: Math.min(span.dueMs, record.dueMs) })
    const cached = this.#cached.get(span)
    if (cached === undefined || (cached.rest !== null && byDueTime(record, cached.rest) > 0)) return
    const { budget } = this.#ports
    const { memoryBytes } = cached.times
    cached.times.push(record)
    budget.freeBytes -= cached.times.memoryBytes - memoryBytes
    const isLarge = cached.times.memoryBytes > Math.max(memoryBytes, 2 * READ_TIMES.min * DUE_TIME_BYTES)
    if (budget.freeBytes < 0 && isLarge) this.#cache(span, null)
  }

  #recount(span: DelaySpan, recordCount: number): void {
    const cached = this.#cached.get(span)
    const first = cached === undefined ? span : (cached.times.first ?? cached.rest)
    if (cached?.times.first === null) this.#cache(span, null)
    if (first === null || recordCount === 0) this.#remove((each) => each === span)
    else if (recordCount !== span.recordCount || first.dueMs !== span.dueMs)
      this.#update(span, { recordCount, dueMs: first.dueMs })
  }

  #cache(span: DelaySpan, cached: Cached | null): void {
    this.#ports.budget.freeBytes +=
      (this.#cached.get(span)?.times.memoryBytes ?? 0) - (cached?.times.memoryBytes ?? 0)
    if (cached === null) this.#cached.delete(span)
    else this.#cached.set(span, cached)
  }

  #update(span: DelaySpan, change: Partial<DelaySpan>): void {
    this.#changed.add(Object.assign(span, change))
    this.#dueMs = null
  }

  #remove(isRemoved: (span: DelaySpan) => boolean): void {
    for (const span of this.#spans.filter(isRemoved)) {
      this.#update(span, { recordCount: 0 })
      this.#cache(span, null)
      this.#ports.onRemoved(span)
    }
    this.#spans = this.#spans.filter(({ recordCount }) => recordCount > 0)
  }
}

/** The later of their cuts must precede every waiting record of both. */
function canJoin(first: DelaySpan, second: DelaySpan): boolean {
  const gap = second.startOffset - first.endOffset
  return (
    gap > 0 &&
    gap <= JOIN_MAX.gap &&
    second.endOffset - first.startOffset <= JOIN_MAX.length &&
    Math.max(first.cutMs, second.cutMs) < Math.min(first.dueMs, second.dueMs)
  )
}

/** For a record that lies in the span. */
export function isWaitingIn(
  { cutMs, cutOffset }: Readonly<DelaySpan>,
  { dueMs, offset }: DelayedRecord,
): boolean {
  return dueMs > cutMs || (dueMs === cutMs && offset >= cutOffset)
}
