/**
 * The order in which a share session's fetches try the partitions of one priority. Data plane.
 *
 * Invariants:
 * - The partition that was served longest ago comes first, so a busy one starves no other.
 * - A partition divides its own deliveries between due and new records (fair-choice.ts). One that has only one side comes last while
 *   the other side is behind its share, so the shares hold across the partitions too.
 */
import { SideDebts, SIDES } from '../../../queue-model/side-debts.ts'
import type { Choice } from './fair-choice.ts'

interface Candidate {
  readonly wanted: { servedTurn?: number }
  readonly source: {
    readonly mayHaveRecords: boolean
    readonly readySides: number
  } | null
}

export class PartitionTurns {
  #turn = 0
  readonly #debts = new SideDebts()

  /**
   * @param wantedSide - The side that is behind over all of the worker's brokers, if any.
   * @returns The candidates that may have records.
   */
  order<C extends Candidate>(candidates: readonly C[], wantedSide: number): C[] {
    const ready = candidates.filter(({ source }) => source?.mayHaveRecords === true)
    const behind = this.#debts.findBehind(ready.reduce((bits, { source }) => bits | source!.readySides, 0))
    const side = wantedSide === SIDES.none ? behind : wantedSide
    const isLast = ({ source }: C): boolean => side !== SIDES.none && (source!.readySides & side) === 0
    return ready.sort(
      (a, b) =>
        Number(isLast(a)) - Number(isLast(b)) || (a.wanted.servedTurn ?? 0) - (b.wanted.servedTurn ?? 0),
    )
  }

  noteServed(partition: Candidate['wanted'], { takenDueCount, takenNewCount }: Choice): void {
    partition.servedTurn = ++this.#turn
    this.#debts.noteServed(takenDueCount, takenNewCount)
  }
}
