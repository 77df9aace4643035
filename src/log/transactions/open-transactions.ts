/**
 * The transactions of one partition that hold back its last stable offset: those without a marker, and those whose marker
 * is not yet below the high watermark (docs/development/faults.md T3). Part of the producer state. Data plane.
 */

/** A transaction that was the oldest open one when its marker was appended. */
export interface UnreplicatedTransaction {
  readonly firstOffset: number
  readonly markerOffset: number
}

export class OpenTransactions {
  /** The first offsets of the open transactions, in ascending order. */
  readonly #open = new Set<number>()
  /** Ended transactions whose markers may not be replicated yet, in offset order. */
  readonly #unreplicated: UnreplicatedTransaction[] = []
  #firstOpenOffset = Infinity

  /** The first offset of the oldest transaction without a marker, or Infinity. */
  get firstOpenOffset(): number {
    return this.#firstOpenOffset
  }

  get unreplicated(): readonly UnreplicatedTransaction[] {
    return this.#unreplicated
  }

  /** @param firstOffset - Must be higher than the first offset of every open transaction. */
  begin(firstOffset: number): void {
    this.#open.add(firstOffset)
    this.#firstOpenOffset = Math.min(this.#firstOpenOffset, firstOffset)
  }

  end(firstOffset: number, markerOffset: number): void {
    this.#open.delete(firstOffset)
    // Remember the ended transaction until its marker is replicated only if it was the oldest open transaction. Otherwise an
    // older transaction holds back the last stable offset for longer anyway.
    if (firstOffset !== this.#firstOpenOffset) return
    this.#unreplicated.push({ firstOffset, markerOffset })
    this.#firstOpenOffset = this.#open.values().next().value ?? Infinity
  }

  /** Loads the content of a snapshot into an empty instance. */
  restore(firstOffsets: readonly number[], unreplicated: readonly UnreplicatedTransaction[]): void {
    for (const firstOffset of firstOffsets.toSorted((a, b) => a - b)) this.begin(firstOffset)
    for (const transaction of unreplicated) this.#unreplicated.push(transaction)
  }

  /** The last stable offset: every transaction with a record below it has its marker below `highWatermark`. */
  stableOffset(highWatermark: number): number {
    const waiting = this.#unreplicated[this.#countReplicated(highWatermark)]
    return Math.min(highWatermark, waiting?.firstOffset ?? this.#firstOpenOffset)
  }

  /** Frees the memory of transactions whose markers are replicated. */
  release(highWatermark: number): void {
    const count = this.#countReplicated(highWatermark)
    if (count > 0) this.#unreplicated.splice(0, count)
  }

  #countReplicated(highWatermark: number): number {
    const all = this.#unreplicated
    let count = 0
    while (count < all.length && all[count]!.markerOffset < highWatermark) count++
    return count
  }
}
