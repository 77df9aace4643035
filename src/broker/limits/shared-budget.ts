/**
 * A byte budget that users share. Each user may take a fraction of what the other users leave free (dynamic thresholds, Choudhury
 * and Hahne 1998). With a fraction of one half, the first greedy user gets 50 %, the second 25 %, and a modest user always finds
 * space. Fixed shares would let two or three users lock out everyone else.
 */

/** The name of a user whom ACLs or a token's scope restrict. Null stands for all other clients, which may use the whole remaining budget. */
export type Owner = string | null

export class SharedBudget {
  readonly limitBytes: number
  readonly #fraction: number
  /** The bytes in use, by owner. No entry is 0. */
  readonly #usedBy = new Map<Owner, number>()
  #usedBytes = 0

  constructor(limitBytes: number, userPercent: number) {
    this.limitBytes = limitBytes
    this.#fraction = userPercent / 100
  }

  /** The share of a user while no one else holds anything. */
  get largestShare(): number {
    return Math.floor(this.limitBytes * this.#fraction)
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** The user who holds the most bytes, and so is the closest to its share. Unrestricted clients (the null owner) are ignored. */
  findLargestUser(): string | null {
    let largest: string | null = null
    for (const [owner, bytes] of this.#usedBy)
      if (owner !== null && (largest === null || bytes > this.usedBy(largest))) largest = owner
    return largest
  }

  usedBy(owner: Owner): number {
    return this.#usedBy.get(owner) ?? 0
  }

  /** The most that the owner may hold at present. */
  shareOf(owner: Owner): number {
    const leftBytes = Math.max(0, this.limitBytes - this.#usedBytes + this.usedBy(owner))
    return owner === null ? leftBytes : Math.floor(leftBytes * this.#fraction)
  }

  /** @param bytes - A whole number; negative to release. */
  add(owner: Owner, bytes: number): void {
    const used = this.usedBy(owner) + bytes
    if (used === 0) this.#usedBy.delete(owner)
    else this.#usedBy.set(owner, used)
    this.#usedBytes += bytes
  }
}
