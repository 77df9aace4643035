/**
 * The order in which a share session's fetches try the partitions of one priority. Data plane.
 *
 * Invariants:
 * - The partition that was served longest ago comes first, so a busy one starves no other.
 * - A partition divides its own deliveries between due and new records (fair-choice.ts). One that has only one side comes last while
 *   the other side is behind its share, so the shares hold across the partitions too.
 */
import type { Choice } from './fair-choice.ts'

/** One record of a side makes up for this many of the other. That gives it two fifths, which a partition's halves exceed. */
const REPAID_COUNT = 1.5

interface Candidate {
  readonly wanted: { servedTurn?: number }
  readonly source: {
    readonly mayHaveRecords: boolean
    readonly hasDue: boolean
    readonly hasNew: boolean
  } | null
}

export class PartitionTurns {
  #turn = 0
  /** How far each side is behind its share. */
  #dueDebt = 0
  #newDebt = 0

  /** @returns The candidates that may have records. */
  order<C extends Candidate>(candidates: readonly C[]): C[] {
    const ready = candidates.filter(({ source }) => source?.mayHaveRecords === true)
    if (!ready.some(({ source }) => source!.hasDue)) this.#dueDebt = 0
    if (this.#newDebt > 0 && !ready.some(({ source }) => source!.hasNew)) this.#newDebt = 0
    const isLast = ({ source }: C): boolean =>
      this.#newDebt > this.#dueDebt ? !source!.hasNew : this.#dueDebt > 0 && !source!.hasDue
    return ready.sort(
      (a, b) =>
        Number(isLast(a)) - Number(isLast(b)) || (a.wanted.servedTurn ?? 0) - (b.wanted.servedTurn ?? 0),
    )
  }

  noteServed(partition: Candidate['wanted'], { takenDueCount, takenNewCount }: Choice): void {
    partition.servedTurn = ++this.#turn
    this.#dueDebt = Math.max(0, this.#dueDebt + takenNewCount - REPAID_COUNT * takenDueCount)
    this.#newDebt = Math.max(0, this.#newDebt + takenDueCount - REPAID_COUNT * takenNewCount)
  }
}
