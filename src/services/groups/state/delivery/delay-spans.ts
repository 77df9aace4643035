/**
 * The delayed records of a share partition that are too many to track one by one. A span is a range of offsets with a cut: its
 * waiting records are those whose not-before time, then offset, is at or after the cut. The log holds the times, so a span takes
 * the same memory for any number of records. When one is due, the leader reads it again and moves the cut past its earliest
 * records, which then enter the delivery window.
 *
 * Invariants:
 * - Spans are ascending and disjoint. Only the last one can reach beyond the admitted offsets.
 * - A cut never moves back, and passes a waiting record only when that record enters the window.
 * - A record of a span is either waiting in it or known to the window, never both.
 */

export interface DelayedRecord {
  readonly offset: number
  /** Wall clock. */
  readonly dueMs: number
}

/** As it is stored. */
export interface DelaySpan {
  readonly startOffset: number
  endOffset: number
  /** Its waiting records; 0 removes a stored span. It counts deleted records until the span is read again. */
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

export class DelaySpans {
  #spans: DelaySpan[]
  readonly #changed = new Set<DelaySpan>()
  /** Null if it must be computed again. */
  #dueMs: number | null = null

  constructor(stored: readonly DelaySpan[]) {
    this.#spans = stored.map((span) => ({ ...span })).sort((a, b) => a.startOffset - b.startOffset)
  }

  get all(): readonly Readonly<DelaySpan>[] {
    return this.#spans
  }

  get isFull(): boolean {
    return this.#spans.length >= SPANS_MAX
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
      else this.#update(last, { recordCount: last.recordCount + 1, dueMs: Math.min(last.dueMs, dueMs) })
      return !isReady
    }
    if (dueMs <= nowMs) return false
    // A future time before the cut means that the wall clock has gone back.
    if (isCovered) this.endAt(offset)
    if (!mayStart) return false
    const length = FIRST_SPAN_LENGTH * 2 ** Math.floor(this.#spans.length / SPANS_PER_DOUBLING)
    const cut = { cutMs: Math.floor(nowMs) + 1, cutOffset: 0 }
    const span = { startOffset: offset, endOffset: offset + length, recordCount: 1, dueMs, ...cut }
    this.#spans.push(span)
    this.#update(span, {})
    return true
  }

  /** Moves the cut after the span was read. @param first - The earliest of the `recordCount` records that still wait. */
  advance(span: DelaySpan, cut: DelayedRecord, first: DelayedRecord | undefined, recordCount: number): void {
    if (first === undefined) {
      this.#remove((each) => each === span)
      return
    }
    const moved = isWaitingIn(span, cut) ? { cutMs: cut.dueMs, cutOffset: cut.offset } : {}
    this.#update(span, { ...moved, recordCount, dueMs: first.dueMs })
  }

  /** Excludes the offsets from `endOffset` on. */
  endAt(endOffset: number): void {
    if ((this.#spans.at(-1)?.endOffset ?? 0) <= endOffset) return
    this.#remove(({ startOffset }) => startOffset >= endOffset)
    const last = this.#spans.at(-1)
    if (last !== undefined && last.endOffset > endOffset) this.#update(last, { endOffset })
  }

  /** Forgets the spans whose records the log has deleted. */
  dropBelow(logStartOffset: number, nextOffset: number): void {
    const isDeleted = ({ endOffset }: DelaySpan): boolean => Math.min(endOffset, nextOffset) <= logStartOffset
    if (this.#spans.length > 0 && isDeleted(this.#spans[0]!)) this.#remove(isDeleted)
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

  #update(span: DelaySpan, change: Partial<DelaySpan>): void {
    this.#changed.add(Object.assign(span, change))
    this.#dueMs = null
  }

  #remove(isRemoved: (span: DelaySpan) => boolean): void {
    for (const span of this.#spans) if (isRemoved(span)) this.#update(span, { recordCount: 0 })
    this.#spans = this.#spans.filter(({ recordCount }) => recordCount > 0)
  }
}

/** For a record that lies in the span. */
export function isWaitingIn(
  { cutMs, cutOffset }: Readonly<DelaySpan>,
  { dueMs, offset }: DelayedRecord,
): boolean {
  return dueMs > cutMs || (dueMs === cutMs && offset >= cutOffset)
}
