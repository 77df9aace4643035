/**
 * Divides the fetches of one share partition between its two sides: due records, which have waited for a time or for their key, and
 * new ones. Data plane: without due records, a fetch costs one object.
 *
 * Invariants:
 * - Due records are chosen by due time, and new ones by offset.
 * - While both sides are ready, each gets half of a fetch. What a side gets beyond that is taken from its part of the next fetches.
 * - A response lists records by offset, so one that is cut short favours low offsets. The next choice is then no larger than what
 *   fitted, so no record is passed over twice in a row for the same cause.
 */
import {
  indexAfter,
  isDue,
  kindOf,
  RecordState,
  sizeOf,
  type RecordRange,
  type RecordRanges,
} from '../../../queue-model/record-ranges.ts'

type Ranges = Omit<RecordRanges, 'set'>

/** The most that a side can be owed, in records. It bounds the burst after a time in which the side could not be served. */
const LEAD_MAX = 2000

/** The records that one pass over the log may lock. */
export class Choice {
  /** How many due records were chosen. */
  readonly dueCount: number
  /** How many new records may be locked. */
  readonly newCount: number
  takenDueCount = 0
  takenNewCount = 0
  /** The chosen due records are those that sort before this time and offset. */
  readonly #cutMs: number
  readonly #cutOffset: number

  constructor(dueCount = 0, newCount = Infinity, cutMs = Infinity, cutOffset = Infinity) {
    this.dueCount = dueCount
    this.newCount = newCount
    this.#cutMs = cutMs
    this.#cutOffset = cutOffset
  }

  get takesNew(): boolean {
    return this.takenNewCount < this.newCount
  }

  /** The first offset from `fromOffset` on that may be locked, or null. */
  findFirst(ranges: Ranges, fromOffset: number, endOffset = Infinity): number | null {
    if (ranges.count(RecordState.AVAILABLE) === 0) return null
    const { all } = ranges
    for (let index = indexAfter(all, fromOffset); index < all.length; index++) {
      const range = all[index]!
      const offset = Math.max(fromOffset, range.startOffset)
      if (offset >= endOffset) break
      if (kindOf(range) === RecordState.AVAILABLE && this.countMax(range, offset) > 0) return offset
    }
    return null
  }

  /** The most records of an available range that may be locked from `offset` on. */
  countMax({ dueMs }: RecordRange, offset: number): number {
    if (dueMs === 0) return this.newCount - this.takenNewCount
    if (dueMs === this.#cutMs) return this.#cutOffset - offset
    return dueMs < this.#cutMs ? Infinity : 0
  }

  /** Notes that `count` records of an available range were locked. */
  take({ dueMs }: RecordRange, count: number): void {
    if (dueMs === 0) this.takenNewCount += count
    else this.takenDueCount += count
  }
}

export class FairChoice {
  /** How many more records the due side has got than the new one. */
  #lead = 0
  /** The most records of the next choice. */
  #reach = Infinity

  /** @param newCount - An upper bound on the new records that are ready, with those that are only in the log. */
  choose(ranges: Ranges, wantedCount: number, newCount: number, endOffset: number): Choice {
    if (ranges.dueCount === 0) return new Choice()
    const count = Math.min(wantedCount, this.#reach)
    const share = Math.max(Math.ceil((count - this.#lead) / 2), count - newCount, 0)
    const shareCount = Math.min(share, count)
    const due = shareCount === 0 ? [] : ranges.all.filter((one) => isDue(one) && one.startOffset < endOffset)
    let dueCount = 0
    let [cutMs, cutOffset] = [0, 0]
    // The sort is stable, so equal times stay in offset order.
    for (const range of due.sort((a, b) => a.dueMs - b.dueMs)) {
      if (dueCount === shareCount) break
      const size = Math.min(sizeOf(range), endOffset - range.startOffset, shareCount - dueCount)
      dueCount += size
      cutMs = range.dueMs
      cutOffset = range.startOffset + size
    }
    // Leave the new side open if it seems empty, because records may arrive during the pass.
    return new Choice(dueCount, newCount === 0 ? count : count - dueCount, cutMs, cutOffset)
  }

  /** Notes that `count` locked records of an available range were returned unstarted. */
  refund({ dueMs }: RecordRange, count: number): void {
    this.#lead += dueMs === 0 ? count : -count
  }

  /**
   * Accounts for a pass. A side that has nothing left keeps no claim, so it cannot save up a burst.
   *
   * @param hasNew - Whether new records are still ready.
   */
  settle(choice: Choice, hasDue: boolean, hasNew: boolean): void {
    const { dueCount, newCount, takenDueCount, takenNewCount } = choice
    const takenCount = takenDueCount + takenNewCount
    if (takenCount === 0) return
    this.#lead += takenDueCount - takenNewCount
    this.#lead = Math.max(-LEAD_MAX, Math.min(LEAD_MAX, this.#lead))
    if (!hasDue || dueCount + newCount === Infinity) this.#lead = Math.max(0, this.#lead)
    if (!hasNew) this.#lead = Math.min(0, this.#lead)
    const isShort = takenDueCount < dueCount || (hasNew && newCount > 0 && takenNewCount === 0)
    this.#reach = !hasDue ? Infinity : isShort ? takenCount : 2 * this.#reach
  }
}
