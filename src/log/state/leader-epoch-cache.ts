/**
 * The start offset of each leader epoch, which replicas compare to find where their logs diverge.
 *
 * Entries come from batches and from leader changes, so an epoch without records also has an entry, and it survives a
 * restart (docs/development/faults.md RP-16). `EpochStore` persists the entries.
 *
 * Invariant: epochs and start offsets both increase strictly. A new entry replaces those that start at or above its
 * offset, because they have no records in this log.
 *
 * Control plane, except `latestEpoch`.
 *
 * @see KIP-101 (truncation by epoch), KIP-279 (divergent histories), KIP-320 (consumers).
 */
import { assert } from '../../base/assert.ts'
import type { EpochEntry } from '../fs/checkpoint-file.ts'

export const NO_EPOCH = -1

export class LeaderEpochCache {
  #entries: EpochEntry[]
  #latestEpoch: number

  constructor(entries: readonly EpochEntry[] = []) {
    this.#entries = []
    this.#latestEpoch = NO_EPOCH
    for (const entry of entries) this.assign(entry.epoch, entry.startOffset)
  }

  get entries(): readonly EpochEntry[] {
    return this.#entries
  }

  /** `NO_EPOCH` if there are no entries. */
  get latestEpoch(): number {
    return this.#latestEpoch
  }

  /**
   * Records that `epoch` starts at `startOffset`. Ignores an epoch that is not newer than the latest.
   *
   * @returns Whether the entries changed.
   */
  assign(epoch: number, startOffset: number): boolean {
    if (epoch <= this.#latestEpoch) return false
    while (this.#entries.length > 0 && this.#entries.at(-1)!.startOffset >= startOffset) this.#entries.pop()
    this.#entries.push({ epoch, startOffset })
    this.#latestEpoch = epoch
    return true
  }

  /** The epoch in which `offset` is or would be written, or -1 when it is below every entry. */
  epochAt(offset: number): number {
    for (let index = this.#entries.length - 1; index >= 0; index--) {
      if (this.#entries[index]!.startOffset <= offset) return this.#entries[index]!.epoch
    }
    return NO_EPOCH
  }

  /**
   * The end offset of an epoch, as in an OffsetForLeaderEpoch response.
   *
   * @param logEndOffset - The end of the latest epoch.
   * @returns The largest epoch at or below `epoch`, and its end offset; null if `epoch` is newer than every entry.
   */
  endOffsetForEpoch(epoch: number, logEndOffset: number): { epoch: number; endOffset: number } | null {
    if (epoch > this.#latestEpoch || epoch < 0) return null
    for (let index = this.#entries.length - 1; index >= 0; index--) {
      const entry = this.#entries[index]!
      if (entry.epoch > epoch) continue
      return { epoch: entry.epoch, endOffset: this.#entries[index + 1]?.startOffset ?? logEndOffset }
    }
    // The epoch is older than every entry, so its records were deleted. It ends where the first entry starts.
    return { epoch, endOffset: this.#entries[0]!.startOffset }
  }

  /**
   * Removes the epochs that start at or above `endOffset`, after a truncation.
   *
   * @param keepsEpochAt - Keeps an epoch that starts exactly there: a leader that rolls back its unwritten tail still
   *   leads.
   * @returns Whether the entries changed.
   */
  truncateFromEnd(endOffset: number, keepsEpochAt: boolean): boolean {
    const kept = this.#entries.filter(
      ({ startOffset }) => startOffset < endOffset || (keepsEpochAt && startOffset === endOffset),
    )
    return this.#replace(kept)
  }

  /**
   * Removes the epochs that end below `startOffset`, after their records were deleted.
   *
   * The last epoch that starts below that offset keeps its original start offset. A follower with a tail from an
   * earlier epoch diverges there, not at the log start offset. The entry also lets an empty log be compared with its
   * next leader's.
   *
   * @returns Whether the entries changed.
   */
  truncateFromStart(startOffset: number): boolean {
    const firstKept = this.#entries.findLastIndex((entry) => entry.startOffset < startOffset)
    return firstKept > 0 && this.#replace(this.#entries.slice(firstKept))
  }

  /**
   * Keeps only the latest epoch, for an empty log that restarts at `startOffset`. @returns Whether the entries changed.
   */
  restart(startOffset: number): boolean {
    const latest = this.#entries.at(-1)
    if (latest === undefined || (this.#entries.length === 1 && latest.startOffset === startOffset))
      return false
    this.#replace([{ epoch: latest.epoch, startOffset }])
    return true
  }

  #replace(entries: EpochEntry[]): boolean {
    const hasChanged = entries.length !== this.#entries.length
    this.#entries = entries
    this.#latestEpoch = entries.at(-1)?.epoch ?? NO_EPOCH
    assert(
      entries.every((entry, index) => index === 0 || entries[index - 1]!.epoch < entry.epoch),
      'Leader epochs rise from entry to entry',
    )
    return hasChanged
  }
}
