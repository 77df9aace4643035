/**
 * Keeps the marks (a consistent cut's positions, see mark.ts) of compacted partitions that clients are still reading, grouped by
 * cut. Each mark holds back compaction. Expired marks are removed when a cut begins.
 */
import type { Mark } from './mark.ts'

/** The most pinned cuts per principal. A further cut releases the pins of that principal's oldest cut. */
const CUTS_PER_OWNER_MAX = 8
/** The limit on the total weight of all pinned cuts, which is about 30 MiB of memory. */
const WEIGHT_MAX = 100_000

export interface PinnedMark {
  readonly topicId: string
  readonly partition: number
  readonly mark: Mark
}

interface PinnedCut {
  readonly owner: string
  readonly marks: readonly PinnedMark[]
  /** A measure of the cut's memory: the number of its partitions, plus the open and aborted transactions recorded for them. */
  readonly weight: number
}

export class PinnedMarks {
  /** The pinned cuts by ID, oldest first. */
  readonly #cuts = new Map<string, PinnedCut>()

  /**
   * Keeps a cut's positions (marks), which hold back compaction.
   * @returns False, after releasing the marks, if there is no capacity for them.
   */
  add(cutId: string, owner: string, marks: readonly PinnedMark[]): boolean {
    if (marks.length === 0) return true
    for (const [id, cut] of this.#cuts)
      if (id === cutId || !cut.marks.some(({ mark }) => mark.isValid)) this.release(id, cut.owner)
    const own = [...this.#cuts].filter(([, cut]) => cut.owner === owner)
    if (own.length >= CUTS_PER_OWNER_MAX) this.release(own[0]![0], owner)
    const weight = marks.reduce((sum, { mark }) => sum + 1 + mark.dropped.length, 0)
    this.#cuts.set(cutId, { owner, marks, weight })
    const totalWeight = [...this.#cuts.values()].reduce((sum, cut) => sum + cut.weight, 0)
    if (this.#cuts.size === 1 || totalWeight <= WEIGHT_MAX) return true
    this.release(cutId, owner)
    return false
  }

  /**
   * Extends the time for which a cut's positions (marks) hold back compaction.
   * @returns The marks that are still valid.
   */
  renew(cutId: string, owner: string): PinnedMark[] {
    const marks = this.#find(cutId, owner)?.marks ?? []
    for (const { mark } of marks) mark.renew()
    return marks.filter(({ mark }) => mark.isValid)
  }

  release(cutId: string, owner: string): void {
    const cut = this.#find(cutId, owner)
    if (cut === null) return
    for (const { mark } of cut.marks) mark.release()
    this.#cuts.delete(cutId)
  }

  #find(cutId: string, owner: string): PinnedCut | null {
    const cut = this.#cuts.get(cutId)
    return cut?.owner === owner ? cut : null
  }
}
