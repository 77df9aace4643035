/**
 * Tracks a share partition's delayed records when there are too many to track individually. A delay span covers a range of
 * offsets, and has a cursor called the cut: a (not-before time, offset) pair. A record of the span is still waiting if its own
 * pair sorts at or after the cut. When a record becomes due, it enters the delivery window (delivery-window.ts), and the cut
 * moves past it.
 *
 * The not-before times are already in the log, so a stored span omits them and has the same size for any number of records. The
 * leader caches the times within a memory budget, and reads them from the log again if they are not cached.
 *
 * Invariants:
 * - Spans are ascending and disjoint. Only the last one can reach beyond the offsets admitted to the window.
 * - A cut never moves back, and passes a waiting record only when that record enters the window.
 * - A record of a span is either waiting in the span or tracked by the window, never both.
 */
import type { DelaySpan } from '../../../queue-model/stored-types.ts'
import { byDueTime, DUE_TIME_BYTES, DueTimes, type DelayedRecord } from './due-times.ts'
import { findSpan, sizeOf, type OffsetSpan } from '../../../queue-model/record-ranges.ts'

/**
 * The initial length of a delay span (a range of offsets whose delayed records are tracked together), in offsets. Short spans are
 * cheap to read from the log again.
 */
const FIRST_SPAN_LENGTH = 256
/** The length of new delay spans doubles after this many spans: a million records need 630 spans, a billion 1,900. */
const SPANS_PER_DOUBLING = 128
/** The most delay spans in a partition. The limit is reached only if spans repeatedly end before their full length. */
const SPANS_MAX = 4096
/** Once a partition has this many delay spans, none is split any more, which leaves capacity for new spans. */
const SPLIT_SPANS_MAX = 3500
/** The limits on merging two spans, in offsets: the gap between them, and the merged length, which must stay cheap to read again. */
const JOIN_MAX = { gap: 256, length: 16_384 }
/** How many due times one read of a span may cache: `min` even if the budget is exhausted, and never more than `max`. */
const READ_TIMES = { min: 256, max: 65_536 }
/** How long before a delay span's first record is due its due times are read from the log, in ms. */
const READ_AHEAD_MS = 10_000

export interface SpanPorts {
  /** The memory budget for cached due times, shared with other partitions. */
  readonly budget: { freeBytes: number }
  readonly isCancelled: (offset: number) => boolean
  readonly onRemoved: (span: DelaySpan) => void
}

/**
 * The cached due times of a delay span. `times` has every waiting record that is due before `rest`, which is the earliest record
 * that is not cached. `times` is never empty, and may include cancelled records.
 */
interface Cached {
  readonly times: DueTimes
  readonly rest: DelayedRecord | null
}

export class DelaySpans {
  readonly #ports: SpanPorts
  readonly #cached = new Map<DelaySpan, Cached>()
  #logStartOffset = 0
  /** The span that is partly deleted from the log, and whose records must therefore be counted again. */
  #shortened: DelaySpan | null = null
  #spans: DelaySpan[]
  readonly #changed = new Set<DelaySpan>()
  /** The cached value of `dueMs`; null if it must be recomputed. */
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

  /** The earliest due time of all spans, in wall-clock ms; Infinity without spans. */
  get dueMs(): number {
    return (this.#dueMs ??= this.#spans.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity))
  }

  /**
   * Adds a record to a span if it must wait. Call it for each new record that has a not-before time, in offset order.
   *
   * @param mayStart - Whether a new span may be started if no span covers the record.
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
    // A record that is not due yet, but sorts before the span's cursor (its cut), shows that the wall clock has gone back. The
    // span cannot represent such a record, so end the span at this offset.
    if (isCovered) this.endAt(offset)
    if (!mayStart) return false
    // Choose the new span's length. It grows with the number of spans, but is also bounded by the number of offsets that they
    // cover. Splitting adds spans without adding offsets, and must not make later spans huge.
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

  /** The most due times that may be passed to the next `load`. */
  get loadCountMax(): number {
    const freeCount = Math.floor(this.#ports.budget.freeBytes / DUE_TIME_BYTES)
    return Math.min(READ_TIMES.max, Math.max(READ_TIMES.min, freeCount))
  }

  /** Finds the next span after `startOffset` that must be read from the log, wrapping around at the end. */
  findUnread(startOffset: number, nowMs: number): DelaySpan | null {
    if (this.#cached.size === this.#spans.length) return null
    const unread = this.#spans.filter(
      (span) => (span.dueMs <= nowMs + READ_AHEAD_MS || span === this.#shortened) && !this.#cached.has(span),
    )
    return unread.find((span) => span.startOffset > startOffset) ?? unread[0] ?? null
  }

  /**
   * Caches the result of reading a span from the log.
   *
   * @param earliest - The span's first waiting records, sorted by `byDueTime`.
   * @param rest - The next waiting record after `earliest`, or null if there is none.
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
   * Removes and returns the earliest due records of all delay spans, and advances each span's cursor past those records.
   *
   * @param isStrict - Whether a due span that has not been read holds back the later records of other spans.
   */
  takeDue(
    nowMs: number,
    countMax: number,
    isStrict: boolean,
  ): [offset: number, isCancelled: boolean, dueMs: number][] {
    const keyOf = ({ startOffset, dueMs }: DelaySpan): DelayedRecord => ({ offset: startOffset, dueMs })
    const due = new DueTimes(this.#spans.filter(({ dueMs }) => dueMs <= nowMs).map(keyOf))
    const taken: [offset: number, isCancelled: boolean, dueMs: number][] = []
    while (due.first !== null && taken.length < countMax) {
      const span = findSpan(this.#spans, due.shift().offset)!
      const record = this.#cached.get(span)?.times.shift()
      if (record === undefined && isStrict) break
      if (record === undefined) continue
      const isCancelled = this.#ports.isCancelled(record.offset)
      taken.push([record.offset, isCancelled, record.dueMs])
      this.#update(span, { cutMs: record.dueMs, cutOffset: record.offset + 1 })
      this.#recount(span, span.recordCount - Number(!isCancelled))
      if (span.recordCount > 0 && span.dueMs <= nowMs) due.push(keyOf(span))
    }
    return taken
  }

  /** Updates a span's record count after one of its waiting records was cancelled. */
  noteCancelled(span: DelaySpan): void {
    this.#recount(span, span.recordCount - 1)
  }

  /**
   * Removes a waiting record from its span by splitting the span, so that the record's not-before time in the log no longer
   * applies. Both parts are read again when they are due.
   *
   * @param countBefore - The number of waiting records in the span below `offset`.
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
   * Merges neighbouring spans, so that further splits stay within the span limit.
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

  /** Drops the cached due times, and returns their memory to the budget. */
  close(): void {
    for (const span of this.#spans) this.#cache(span, null)
  }

  /** Truncates the spans so that they end at or before `endOffset`. */
  endAt(endOffset: number): void {
    if ((this.#spans.at(-1)?.endOffset ?? 0) <= endOffset) return
    this.#remove(({ startOffset }) => startOffset >= endOffset)
    const last = this.#spans.at(-1)
    if (last !== undefined && last.endOffset > endOffset) this.#update(last, { endOffset })
  }

  /**
   * Drops the spans whose records have been deleted from the log.
   *
   * @returns The number of records that were waiting in them.
   */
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

/**
 * Whether two spans may be merged. Their gap and their merged length must be within `JOIN_MAX`. The merged span has only one
 * cursor (cut), the later of the two, so no waiting record of either span may sort before that cursor.
 */
function canJoin(first: DelaySpan, second: DelaySpan): boolean {
  const gap = second.startOffset - first.endOffset
  return (
    gap > 0 &&
    gap <= JOIN_MAX.gap &&
    second.endOffset - first.startOffset <= JOIN_MAX.length &&
    Math.max(first.cutMs, second.cutMs) < Math.min(first.dueMs, second.dueMs)
  )
}

/**
 * Whether a record within a delay span's offsets is still waiting. It is if its (due time, offset) pair sorts at or after the
 * span's cursor, (`cutMs`, `cutOffset`).
 */
export function isWaitingIn(
  { cutMs, cutOffset }: Readonly<DelaySpan>,
  { dueMs, offset }: DelayedRecord,
): boolean {
  return dueMs > cutMs || (dueMs === cutMs && offset >= cutOffset)
}
