/**
 * Divides the fetches of one share partition between its two sides: due records, which have waited for a time, and
 * new ones. Data plane: without due records, a fetch costs one object.
 *
 * Invariants:
 * - Due records are chosen by due time, and new ones by offset. New ones that have waited for their key go by the time at which
 *   that ended, and get half of their side, so that a busy key neither starves others nor is starved.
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

/** The earliest records among some ranges: those that sort before this time and offset. */
interface Cut {
  readonly count: number
  readonly ms: number
  readonly offset: number
}

const EVERYTHING: Cut = { count: 0, ms: Infinity, offset: Infinity }

/** The records that one pass over the log may lock. */
export class Choice {
  /** How many new records may be locked. */
  readonly newCount: number
  takenDueCount = 0
  takenNewCount = 0
  readonly #due: Cut
  readonly #unparked: Cut
  #takenUnparkedCount = 0

  constructor(newCount = Infinity, due = EVERYTHING, unparked = EVERYTHING) {
    this.newCount = newCount
    this.#due = due
    this.#unparked = unparked
  }

  /** How many due records were chosen. */
  get dueCount(): number {
    return this.#due.count
  }

  /** Whether more records may be taken from the log. */
  get takesNew(): boolean {
    return this.#leftCount() > 0
  }

  get isComplete(): boolean {
    return this.takenNewCount >= this.newCount && this.takenDueCount >= this.dueCount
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
    // Without a limit for each key, a record that once waited for its key is like any other new one.
    if (dueMs === 0 || (dueMs < 0 && this.#unparked === EVERYTHING)) return this.#leftCount()
    const cut = dueMs > 0 ? this.#due : this.#unparked
    if (Math.abs(dueMs) === cut.ms) return cut.offset - offset
    return Math.abs(dueMs) < cut.ms ? Infinity : 0
  }

  /** Notes that `count` records of an available range were locked. */
  take({ dueMs }: RecordRange, count: number): void {
    if (dueMs > 0) this.takenDueCount += count
    else this.takenNewCount += count
    if (dueMs < 0) this.#takenUnparkedCount += count
  }

  #leftCount(): number {
    return this.newCount - this.takenNewCount - Math.max(0, this.#unparked.count - this.#takenUnparkedCount)
  }
}

function cutOf(ranges: RecordRange[], countMax: number, endOffset: number): Cut {
  let cut = { count: 0, ms: 0, offset: 0 }
  // The sort is stable, so equal times stay in offset order.
  for (const range of ranges.sort((a, b) => Math.abs(a.dueMs) - Math.abs(b.dueMs))) {
    if (cut.count >= countMax) break
    const size = Math.min(sizeOf(range), endOffset - range.startOffset, countMax - cut.count)
    cut = { count: cut.count + size, ms: Math.abs(range.dueMs), offset: range.startOffset + size }
  }
  return cut
}

export class FairChoice {
  /** How many more records the due side has got than the new one. */
  #lead = 0
  /** The most records of the next choice. */
  #reach = Infinity
  /** 1 if the records that have waited for their key get an odd record of the new side, and otherwise 0. */
  #unparkedTurn = 0

  /** @param newCount - An upper bound on the new records that are ready, with those that are only in the log. */
  choose(
    ranges: Ranges,
    wantedCount: number,
    newCount: number,
    endOffset: number,
    limitsKeys = false,
  ): Choice {
    const unparked = limitsKeys
      ? ranges.all.filter(
          (one) => one.dueMs < 0 && kindOf(one) === RecordState.AVAILABLE && one.startOffset < endOffset,
        )
      : []
    if (ranges.dueCount === 0 && unparked.length === 0) return new Choice()
    const count = Math.min(wantedCount, this.#reach)
    const share = Math.max(Math.ceil((count - this.#lead) / 2), count - newCount, 0)
    const shareCount = Math.min(share, count)
    const due = shareCount === 0 ? [] : ranges.all.filter((one) => isDue(one) && one.startOffset < endOffset)
    const dueCut = cutOf(due, shareCount, endOffset)
    const leftCount = count - dueCut.count
    const otherCount = unparked.reduce((rest, range) => rest - sizeOf(range), newCount)
    if (leftCount % 2 === 1) this.#unparkedTurn = 1 - this.#unparkedTurn
    const unparkedCount = Math.max(
      Math.floor((leftCount + this.#unparkedTurn) / 2),
      leftCount - Math.max(0, otherCount),
    )
    const unparkedCut = limitsKeys ? cutOf(unparked, unparkedCount, endOffset) : EVERYTHING
    // Leave the new side open if it seems empty, because records may arrive during the pass.
    return new Choice(newCount === 0 ? count : leftCount, dueCut, unparkedCut)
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
