/**
 * The unfinished records of a share partition, as ranges of offsets. A finished record takes no memory, so the size depends on
 * the work in progress and not on the distance between the oldest and the newest record.
 *
 * Invariants: ranges are ascending, disjoint and not empty; equal neighbours are merged; none is `FINISHED`. The offsets of
 * cancelled records are kept in a separate set, the cancellation marks, so that scans of the ranges need not pass over them. No
 * offset has both a range and a mark. Records in the state `PACKED` are kept apart in the same way.
 *
 * Data plane: a change costs a binary search and one splice.
 */
import { PackedRetries, type Retry } from './packed-retries.ts'
import { replaceRange } from '../base/arrays.ts'
import { OffsetRuns, type OffsetSpan } from './offset-runs.ts'

export const NO_MARKS = new Uint8Array()

/** The delivery states of a record. The numbers are part of the stored format. */
export const RecordState = {
  AVAILABLE: 0,
  ACQUIRED: 1,
  /** In retry backoff, or before its not-before time. */
  DELAYED: 2,
  /** Rejected by a consumer, and not yet copied to the dead-letter topic. */
  REJECTED: 3,
  /** At the delivery count limit, and not yet copied to the dead-letter topic. */
  EXHAUSTED: 4,
  /** Accepted or archived. */
  FINISHED: 5,
  /**
   * Cancelled. Used instead of `FINISHED` where a finished record would look like a waiting one: inside a delay span, or at an
   * offset that delivery has not reached yet. Such a range may lie beyond `nextOffset`.
   */
  CANCELLED: 7,
  /** Waits for a retry or for its key, and is kept among the packed retries. */
  PACKED: 8,
} as const

/**
 * A pseudo-state for `count` and `findFirst`: an available record that is suspected of crashing workers. For those methods,
 * `AVAILABLE` excludes such records.
 */
export const SUSPECT = 6

/** The most characters of failure reasons in one stored record. This keeps the largest state far below the topic's size limit. */
const STORED_REASONS_LENGTH_MAX = 65_536

/** The most cancelled offsets that are stored as ranges. More are stored run-length encoded. */
const MARKS_AS_RANGES_MAX = 5000
/**
 * The limits on cancellation marks in their packed (run-length encoded) form. `bytes` bounds the size of a snapshot. `runCount`
 * bounds the number of items in a request that writes a copy of the state.
 */
export const PACKED_MARKS_MAX = { bytes: 262_144, runCount: 200_000 }

/** The memory of one range or delay span, in bytes. */
export const RANGE_BYTES = 128

export type { OffsetSpan }

export interface RecordRange extends OffsetSpan {
  readonly state: number
  readonly deliveryCount: number
  /** The holder of the lock; empty unless acquired. */
  readonly memberId: string
  /**
   * The end of a delay or a lock. Stored times and not-before times are on the wall clock. On the leader, a lock is on the monotonic
   * clock and a retry on the steady clock, and an available record that has waited keeps the time at which it became due.
   */
  readonly dueMs: number
  /** Whether the record may have crashed its workers. A member that holds such a record gets no other record. */
  readonly isSuspect: boolean
  /** Why the last delivery failed; empty if that is unknown. */
  readonly reason: string
  /**
   * For a delayed range: whether an operator or the worker chose the retry time. `dueMs` may then
   * exceed the backoff. For a locked range, see `isReplaced`. With a delivery count of 0, see `hasStarted`.
   */
  readonly isMoved: boolean
  /** Whether a user has cancelled the locked record. Unless its holder accepts it, it ends as cancelled with its lock. */
  readonly isStopped: boolean
}

/** A range that has neither a lock nor a delay. */
export function plainRange(span: OffsetSpan, state: number, deliveryCount = 0): RecordRange {
  const { startOffset, endOffset } = span
  return {
    startOffset,
    endOffset,
    state,
    deliveryCount,
    memberId: '',
    dueMs: 0,
    isSuspect: false,
    reason: '',
    isMoved: false,
    isStopped: false,
  }
}

/**
 * Returns the ranges with any failure reasons removed that exceed the budget of a stored record. Reasons for dead letters get the
 * budget first.
 */
export function withStorableReasons(ranges: readonly RecordRange[]): RecordRange[] {
  let failedLength = 0
  let retriedLength = ranges.reduce((sum, range) => sum + (hasFailed(range) ? range.reason.length : 0), 0)
  return ranges.map((range) => {
    if (range.reason === '') return range
    const length = hasFailed(range)
      ? (failedLength += range.reason.length)
      : (retriedLength += range.reason.length)
    return length > STORED_REASONS_LENGTH_MAX ? { ...range, reason: '' } : range
  })
}

/** Whether the range's records wait to be dead-lettered. */
export function hasFailed({ state }: RecordRange): boolean {
  return state === RecordState.REJECTED || state === RecordState.EXHAUSTED
}

/** Whether a locked record will not be delivered again, because a newer job has taken its name. */
export function isReplaced({ state, isMoved }: Pick<RecordRange, 'state' | 'isMoved'>): boolean {
  return state === RecordState.ACQUIRED && isMoved
}

export function spanOf(offset: number): OffsetSpan {
  return { startOffset: offset, endOffset: offset + 1 }
}

/** The parts of the span that lie between its ascending `parts`. */
export function gapsOf(span: OffsetSpan, parts: readonly OffsetSpan[]): OffsetSpan[] {
  const gaps: OffsetSpan[] = []
  let { startOffset } = span
  for (const part of parts) {
    if (startOffset < part.startOffset) gaps.push({ startOffset, endOffset: part.startOffset })
    startOffset = part.endOffset
  }
  if (startOffset < span.endOffset) gaps.push({ startOffset, endOffset: span.endOffset })
  return gaps
}

export function sizeOf({ startOffset, endOffset }: OffsetSpan): number {
  return endOffset - startOffset
}

const NO_RETRIES: readonly Retry[] = []

export class RecordRanges {
  #ranges: RecordRange[] = []
  #marks: OffsetRuns
  #retries: PackedRetries
  /** The number of records of each kind, indexed by `kindOf`. */
  #counts = [0, 0, 0, 0, 0, 0, 0]
  #suspectCount = 0
  #stoppedCount = 0
  #dueCount = 0
  #dueRangeCount = 0
  #reasonsLength = 0
  #availableRangeCount = 0

  /** @param marks - The offsets of cancelled records. This object takes ownership of the set. */
  constructor(marks = new OffsetRuns(), retries = new PackedRetries()) {
    this.#retries = retries
    this.#marks = marks
  }

  /** The cancelled records. */
  get marks(): Omit<OffsetRuns, 'set'> {
    return this.#marks
  }

  /** The packed retries, which `all`, `within` and the counts leave out. */
  get retries(): Omit<PackedRetries, 'set'> {
    return this.#retries
  }

  /** The first offset of the ranges and the packed retries; Infinity if there is none. */
  get startOffset(): number {
    return Math.min(this.#ranges[0]?.startOffset ?? Infinity, this.#retries.startOffset)
  }

  /** Whether the set of cancelled offsets exceeds the limits of its run-length encoded form. */
  get hasTooManyMarks(): boolean {
    return (
      this.#marks.packedBytes > PACKED_MARKS_MAX.bytes || this.#marks.runCount > PACKED_MARKS_MAX.runCount
    )
  }

  /**
   * Whether the set of cancelled offsets uses over 90 % of its size limit. The last 10 % is reserved for cancelling jobs that a
   * newer job of the same name is replacing.
   */
  get hasManyMarks(): boolean {
    const { packedBytes, runCount } = this.#marks
    return Math.max(packedBytes / PACKED_MARKS_MAX.bytes, runCount / PACKED_MARKS_MAX.runCount) > 0.9
  }

  /** All ranges. This is a live view, so copy it before changing ranges in a loop. */
  get all(): readonly RecordRange[] {
    return this.#ranges
  }

  get recordCount(): number {
    return this.#counts.reduce((sum, count) => sum + count, 0)
  }

  get deadLetterCount(): number {
    return this.count(RecordState.REJECTED) + this.count(RecordState.EXHAUSTED)
  }

  /** The estimated memory of the ranges and of the set of cancelled offsets. */
  get memoryBytes(): number {
    return (
      this.#ranges.length * RANGE_BYTES +
      2 * this.#reasonsLength +
      this.#marks.memoryBytes +
      this.#retries.memoryBytes
    )
  }

  /** The number of records, in any state, that are suspected of crashing workers. */
  get suspectCount(): number {
    return this.#suspectCount
  }

  /** The records for which `isDue` holds, and their ranges. */
  get dueCount(): number {
    return this.#dueCount
  }

  get dueRangeCount(): number {
    return this.#dueRangeCount
  }

  get stoppedCount(): number {
    return this.#stoppedCount
  }

  get availableRangeCount(): number {
    return this.#availableRangeCount
  }

  count(state: number): number {
    return this.#counts[state] ?? 0
  }

  clone(): RecordRanges {
    const copy = new RecordRanges(this.#marks.clone(), this.#retries.clone())
    copy.#ranges = [...this.#ranges]
    copy.#counts = [...this.#counts]
    copy.#suspectCount = this.#suspectCount
    copy.#stoppedCount = this.#stoppedCount
    copy.#dueCount = this.#dueCount
    copy.#dueRangeCount = this.#dueRangeCount
    copy.#reasonsLength = this.#reasonsLength
    copy.#availableRangeCount = this.#availableRangeCount
    return copy
  }

  /** The parts of ranges that lie in the span. */
  within({ startOffset, endOffset }: OffsetSpan): RecordRange[] {
    const found: RecordRange[] = []
    if (endOffset <= startOffset) return found
    for (let index = indexAfter(this.#ranges, startOffset); index < this.#ranges.length; index++) {
      const range = this.#ranges[index]!
      if (range.startOffset >= endOffset) break
      found.push({
        ...range,
        startOffset: Math.max(startOffset, range.startOffset),
        endOffset: Math.min(endOffset, range.endOffset),
      })
    }
    return found
  }

  /** Like `within`, but also returns the cancelled offsets as ranges, in ascending order. */
  withMarks(span: OffsetSpan = { startOffset: 0, endOffset: Infinity }): RecordRange[] {
    const marks = this.#marks.within(span).map((run) => plainRange(run, RecordState.CANCELLED))
    const ranges = this.within(span)
    return marks.length === 0 ? ranges : ranges.concat(marks).sort((a, b) => a.startOffset - b.startOffset)
  }

  /** Like `withMarks`, but also returns each packed retry as a range. */
  withRetries(span: OffsetSpan): RecordRange[] {
    const [ranges, packed] = [this.withMarks(span), this.#retries.within(span).map(rangeOfRetry)]
    return packed.length === 0 ? ranges : ranges.concat(packed).sort((a, b) => a.startOffset - b.startOffset)
  }

  /** The range or the packed retry that holds the offset. */
  find(offset: number): RecordRange | null {
    const range = findSpan(this.#ranges, offset)
    if (range !== null || offset < this.#retries.startOffset) return range
    const retry = this.#retries.findFirst(offset)
    return retry?.offset === offset ? rangeOfRetry(retry) : null
  }

  /** Replaces each packed retry by the result of `change`, which must keep its offset. */
  changeRetries(change: (retry: Retry) => Retry): void {
    this.#retries = this.#retries.map(change)
  }

  /** Returns the ranges and the cancelled offsets in their stored form, for a snapshot or a new leader. */
  toStored(): { ranges: RecordRange[]; marks: Uint8Array } {
    return this.#marks.count > MARKS_AS_RANGES_MAX
      ? { ranges: [...this.#ranges], marks: this.#marks.pack() }
      : { ranges: this.withMarks(), marks: NO_MARKS }
  }

  countWithin(state: number, span: OffsetSpan): number {
    return this.within(span).reduce((sum, range) => sum + (range.state === state ? sizeOf(range) : 0), 0)
  }

  /**
   * Counts the unfinished records that retention has deleted: waiting records below the log start offset, and offsets there that
   * delivery never reached.
   */
  countExpired(logStartOffset: number, nextOffset: number): number {
    const deleted = { startOffset: 0, endOffset: logStartOffset }
    const unread = { startOffset: nextOffset, endOffset: Math.max(nextOffset, logStartOffset) }
    const waitingCount =
      this.countWithin(RecordState.AVAILABLE, deleted) + this.countWithin(RecordState.DELAYED, deleted)
    return (
      waitingCount + this.#retries.countWithin(deleted) + sizeOf(unread) - this.#marks.countWithin(unread)
    )
  }

  /** Returns the whole range that contains `offset`, which must be an unfinished record. */
  at(offset: number): RecordRange {
    return this.#ranges[indexAfter(this.#ranges, offset)]!
  }

  /** The first offset from `fromOffset` on that is in the state, or null. */
  findFirst(state: number, fromOffset: number, endOffset = Infinity): number | null {
    if (this.count(state) === 0 || fromOffset >= endOffset) return null
    for (let index = indexAfter(this.#ranges, fromOffset); index < this.#ranges.length; index++) {
      const range = this.#ranges[index]!
      if (range.startOffset >= endOffset) break
      if (kindOf(range) === state) return Math.max(fromOffset, range.startOffset)
    }
    return null
  }

  /** Sets the state of the offsets in `range`, replacing their previous state. */
  set(range: RecordRange): void {
    const ranges = this.#ranges
    const isMark = range.state === RecordState.CANCELLED
    this.#marks.set(range, isMark)
    const isPacked = range.state === RecordState.PACKED
    this.#retries.set(range, isPacked ? retriesIn(range) : NO_RETRIES)
    // Neighbours that only touch the range are included, so that they can be merged with it.
    const first = indexAfter(this.#ranges, range.startOffset - 1)
    let end = first
    while (end < ranges.length && ranges[end]!.startOffset <= range.endOffset) end++
    const pieces: RecordRange[] = []
    const head = first < end ? ranges[first]! : range
    const tail = first < end ? ranges[end - 1]! : range
    if (head.startOffset < range.startOffset) pieces.push({ ...head, endOffset: range.startOffset })
    if (range.state !== RecordState.FINISHED && !isMark && !isPacked) append(pieces, range)
    if (tail.endOffset > range.endOffset) append(pieces, { ...tail, startOffset: range.endOffset })
    for (const removed of replaceRange(ranges, first, end - first, pieces))
      this.#tally(removed, -sizeOf(removed))
    for (const added of pieces) this.#tally(added, sizeOf(added))
  }

  #tally(range: RecordRange, count: number): void {
    this.#counts[kindOf(range)]! += count
    if (range.state === RecordState.AVAILABLE) this.#availableRangeCount += Math.sign(count)
    if (range.isSuspect) this.#suspectCount += count
    if (range.isStopped) this.#stoppedCount += count
    if (isDue(range)) {
      this.#dueCount += count
      this.#dueRangeCount += Math.sign(count)
    }
    this.#reasonsLength += Math.sign(count) * range.reason.length
  }
}

/** The index of the first of the ascending spans that ends after `offset`. */
export function indexAfter(spans: readonly OffsetSpan[], offset: number): number {
  let low = 0
  let high = spans.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (spans[middle]!.endOffset > offset) high = middle
    else low = middle + 1
  }
  return low
}

export function findSpan<T extends OffsetSpan>(spans: readonly T[], offset: number): T | null {
  const span = spans[indexAfter(spans, offset)]
  return span !== undefined && span.startOffset <= offset ? span : null
}

export function kindOf({ state, isSuspect }: RecordRange): number {
  return isSuspect && state === RecordState.AVAILABLE ? SUSPECT : state
}

/** Whether the range is available after it has waited, and is no suspect. Only a leader can tell. */
export function isDue({ state, dueMs, isSuspect }: RecordRange): boolean {
  return state === RecordState.AVAILABLE && dueMs > 0 && !isSuspect
}

/** Whether the range is delayed for a retry. A delay before the first delivery is a not-before time instead. */
export function isBackoff(range: RecordRange): boolean {
  return range.state === RecordState.DELAYED && hasStarted(range)
}

/** Whether a handler has had the record. One that was postponed in its first attempt has no counted delivery, and keeps `isMoved`. */
export function hasStarted({
  deliveryCount,
  isMoved,
}: Pick<RecordRange, 'deliveryCount' | 'isMoved'>): boolean {
  return deliveryCount > 0 || isMoved
}

export function rangeOfRetry({ offset, deliveryCount, dueMs, isSuspect, isMoved }: Retry): RecordRange {
  return { ...plainRange(spanOf(offset), RecordState.PACKED, deliveryCount), dueMs, isSuspect, isMoved }
}

/** Joins neighbours of ascending ranges that have the same state. */
export function joinRanges(ranges: readonly RecordRange[]): RecordRange[] {
  const joined: RecordRange[] = []
  for (const range of ranges) append(joined, range)
  return joined
}

function retriesIn({
  startOffset,
  endOffset,
  dueMs,
  deliveryCount,
  isSuspect,
  isMoved,
}: RecordRange): Retry[] {
  const retries: Retry[] = []
  for (let offset = startOffset; offset < endOffset; offset++)
    retries.push({ offset, dueMs, deliveryCount, isSuspect, isMoved })
  return retries
}

function append(ranges: RecordRange[], range: RecordRange): void {
  const last = ranges.at(-1)
  const isContinuation =
    last?.endOffset === range.startOffset &&
    last.state === range.state &&
    last.deliveryCount === range.deliveryCount &&
    last.memberId === range.memberId &&
    last.dueMs === range.dueMs &&
    last.isSuspect === range.isSuspect &&
    last.isMoved === range.isMoved &&
    last.isStopped === range.isStopped &&
    last.reason === range.reason
  if (isContinuation) ranges[ranges.length - 1] = { ...last, endOffset: range.endOffset }
  else ranges.push(range)
}
