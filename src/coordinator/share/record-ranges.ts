/**
 * The unfinished records of a share partition, as ranges of offsets. A finished record takes no memory, so the size depends on
 * the work in progress and not on the distance between the oldest and the newest record.
 *
 * Invariants: ranges are ascending, disjoint and not empty; equal neighbours are merged; none is `FINISHED`.
 *
 * Data plane: a change costs a binary search and one splice.
 */

/** The numbers are stored. */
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
} as const

export interface OffsetSpan {
  readonly startOffset: number
  readonly endOffset: number
}

export interface RecordRange extends OffsetSpan {
  readonly state: number
  readonly deliveryCount: number
  /** The holder of the lock; empty unless acquired. */
  readonly memberId: string
  /** Delayed: the end of the delay on the wall clock. Acquired: the lock's expiry on the leader's monotonic clock. */
  readonly dueMs: number
}

/** A range that has neither a lock nor a delay. */
export function plainRange(span: OffsetSpan, state: number, deliveryCount = 0): RecordRange {
  const { startOffset, endOffset } = span
  return { startOffset, endOffset, state, deliveryCount, memberId: '', dueMs: 0 }
}

export function sizeOf({ startOffset, endOffset }: OffsetSpan): number {
  return endOffset - startOffset
}

export class RecordRanges {
  #ranges: RecordRange[] = []
  /** Records by state. */
  #counts = [0, 0, 0, 0, 0]

  /** A live view: copy it before changing ranges in a loop. */
  get all(): readonly RecordRange[] {
    return this.#ranges
  }

  get recordCount(): number {
    return this.#counts.reduce((sum, count) => sum + count, 0)
  }

  get deadLetterCount(): number {
    return this.count(RecordState.REJECTED) + this.count(RecordState.EXHAUSTED)
  }

  count(state: number): number {
    return this.#counts[state] ?? 0
  }

  clone(): RecordRanges {
    const copy = new RecordRanges()
    copy.#ranges = [...this.#ranges]
    copy.#counts = [...this.#counts]
    return copy
  }

  /** The parts of ranges that lie in the span. */
  within({ startOffset, endOffset }: OffsetSpan): RecordRange[] {
    const found: RecordRange[] = []
    if (endOffset <= startOffset) return found
    for (let index = this.#indexAfter(startOffset); index < this.#ranges.length; index++) {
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

  /** The first offset from `fromOffset` on that is in the state, or null. */
  findFirst(state: number, fromOffset: number): number | null {
    if (this.count(state) === 0) return null
    for (let index = this.#indexAfter(fromOffset); index < this.#ranges.length; index++) {
      const range = this.#ranges[index]!
      if (range.state === state) return Math.max(fromOffset, range.startOffset)
    }
    return null
  }

  /** Replaces whatever the offsets of `range` had. */
  set(range: RecordRange): void {
    const ranges = this.#ranges
    // Neighbours that only touch the range are included, so that they can be merged with it.
    const first = this.#indexAfter(range.startOffset - 1)
    let end = first
    while (end < ranges.length && ranges[end]!.startOffset <= range.endOffset) end++
    const pieces: RecordRange[] = []
    const head = first < end ? ranges[first]! : range
    const tail = first < end ? ranges[end - 1]! : range
    if (head.startOffset < range.startOffset) pieces.push({ ...head, endOffset: range.startOffset })
    if (range.state !== RecordState.FINISHED) append(pieces, range)
    if (tail.endOffset > range.endOffset) append(pieces, { ...tail, startOffset: range.endOffset })
    for (const removed of ranges.splice(first, end - first, ...pieces))
      this.#counts[removed.state]! -= sizeOf(removed)
    for (const added of pieces) this.#counts[added.state]! += sizeOf(added)
  }

  /** The index of the first range that ends after `offset`. */
  #indexAfter(offset: number): number {
    let low = 0
    let high = this.#ranges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#ranges[middle]!.endOffset > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}

function append(ranges: RecordRange[], range: RecordRange): void {
  const last = ranges.at(-1)
  const isContinuation =
    last?.endOffset === range.startOffset &&
    last.state === range.state &&
    last.deliveryCount === range.deliveryCount &&
    last.memberId === range.memberId &&
    last.dueMs === range.dueMs
  if (isContinuation) ranges[ranges.length - 1] = { ...last, endOffset: range.endOffset }
  else ranges.push(range)
}
