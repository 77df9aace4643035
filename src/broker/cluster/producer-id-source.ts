/**
 * Assigns producer IDs from a block that the controller reserved for this broker. No ID is ever assigned twice: the block is
 * committed before its first ID is used, and its unused IDs are discarded when the broker stops (faults.md P4).
 */

export interface ProducerIdBlock {
  readonly firstId: number
  readonly count: number
}

export class ProducerIdSource {
  readonly #reserve: () => Promise<ProducerIdBlock | null>
  readonly #base: () => number
  #nextId = 0
  #endId = 0
  /** The reservation in progress. All callers that find the block empty wait for the same one. */
  #reserving: Promise<boolean> | null = null

  /**
   * @param reserve - Asks the controller for a block; null when it cannot give one now.
   * @param base - Added to each ID.
   */
  constructor(reserve: () => Promise<ProducerIdBlock | null>, base = (): number => 0) {
    this.#reserve = reserve
    this.#base = base
  }

  /** A fresh id, or null when the controller cannot reserve any now. */
  async next(): Promise<number | null> {
    while (this.#nextId === this.#endId) {
      this.#reserving ??= this.#refill()
      if (!(await this.#reserving)) return null
    }
    return this.#base() + this.#nextId++
  }

  async #refill(): Promise<boolean> {
    try {
      const block = await this.#reserve()
      if (block === null) return false
      this.#nextId = block.firstId
      this.#endId = block.firstId + block.count
      return true
    } finally {
      this.#reserving = null
    }
  }
}
