/**
 * How far the two sides of a priority are behind their share of the deliveries: due jobs, which have waited for a time, and new ones.
 * A broker keeps this over its partitions, and a worker over its brokers.
 */

/** The values of a side, which are also bits. */
export const SIDES = { none: 0, due: 1, new: 2 } as const

/** One delivery of a side makes up for this many of the other. That gives it two fifths, which a partition's halves exceed. */
const REPAID_COUNT = 1.5
/** Bounds the burst after a time in which a side could not be served, in deliveries. */
const DEBT_MAX = 2000

export class SideDebts {
  #dueDebt = 0
  #newDebt = 0

  /**
   * The side that is behind by more than `toleranceCount` deliveries. One that has nothing ready keeps no claim.
   *
   * @param readySides - The bits of the sides that are ready.
   */
  findBehind(readySides: number, toleranceCount = 0): number {
    if ((readySides & SIDES.due) === 0) this.#dueDebt = 0
    if ((readySides & SIDES.new) === 0) this.#newDebt = 0
    if (Math.max(this.#dueDebt, this.#newDebt) <= toleranceCount) return SIDES.none
    return this.#newDebt > this.#dueDebt ? SIDES.new : SIDES.due
  }

  noteServed(dueCount: number, newCount: number): void {
    const bounded = (debt: number): number => Math.max(0, Math.min(DEBT_MAX, debt))
    this.#dueDebt = bounded(this.#dueDebt + newCount - REPAID_COUNT * dueCount)
    this.#newDebt = bounded(this.#newDebt + dueCount - REPAID_COUNT * newCount)
  }
}
