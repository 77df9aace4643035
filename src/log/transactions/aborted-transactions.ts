/**
 * The aborted transactions of one log, in the order of their markers. They are held in memory, so that a `read_committed`
 * fetch from the tail cache stays synchronous; `transaction-index.ts` stores them.
 *
 * Invariants (docs/development/faults.md T6):
 * - Every aborted transaction that has a record in the log has an entry.
 * - Every entry has its marker in the log. A consumer skips the producer's batches until it reads that marker.
 */

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
  /** The offset of the abort marker. */
  readonly lastOffset: number
  /** The last stable offset after this abort: no transaction that ends later has a record below it. */
  readonly lastStableOffset: number
}

export class AbortedTransactions {
  #entries: AbortedTransaction[]
  #generation = 0

  constructor(entries: AbortedTransaction[]) {
    this.#entries = entries
  }

  get count(): number {
    return this.#entries.length
  }

  /** Changes whenever entries are removed. */
  get generation(): number {
    return this.#generation
  }

  add(entry: AbortedTransaction): void {
    this.#entries.push(entry)
  }

  remove(isRemoved: (markerOffset: number) => boolean): void {
    const kept = this.#entries.filter(({ lastOffset }) => !isRemoved(lastOffset))
    if (kept.length < this.#entries.length) this.#generation++
    this.#entries = kept
  }

  /** The transactions whose markers are in `[startOffset, endOffset)`. */
  endingIn(startOffset: number, endOffset: number): AbortedTransaction[] {
    return this.#entries.slice(this.#countBelow(startOffset), this.#countBelow(endOffset))
  }

  /** The transactions that overlap `[startOffset, endOffset)`, by first offset. */
  overlapping(startOffset: number, endOffset: number): AbortedTransaction[] {
    const found: AbortedTransaction[] = []
    for (let index = this.#countBelow(startOffset); index < this.#entries.length; index++) {
      const entry = this.#entries[index]!
      if (entry.firstOffset < endOffset) found.push(entry)
      if (entry.lastStableOffset >= endOffset) break
    }
    return found.sort((a, b) => a.firstOffset - b.firstOffset)
  }

  #countBelow(offset: number): number {
    return countEndingBelow(this.#entries, offset)
  }
}

/** Counts the transactions whose markers are below `offset`. @param entries - Sorted by marker offset. */
export function countEndingBelow(entries: readonly AbortedTransaction[], offset: number): number {
  let low = 0
  let high = entries.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (entries[middle]!.lastOffset < offset) low = middle + 1
    else high = middle
  }
  return low
}
