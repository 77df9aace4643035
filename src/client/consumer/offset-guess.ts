/**
 * Guesses the offset of a partition's next fetch, so that it can be sent before the response to the current fetch has
 * arrived. A guess is needed because a fetch is limited in bytes, so only its response shows where the next fetch
 * begins. This class does no I/O. Data plane.
 *
 * Invariant: a wrong guess wastes bytes, but never loses records. A response is used only if it continues the fetched
 * data without a gap.
 */
import {
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
} from '../../records/batch-header.ts'

/**
 * The fraction of a response by which a guess deliberately aims too low. A few repeated batches are simply skipped,
 * whereas a gap wastes the whole response.
 */
const SHORTFALL = 1 / 32
/**
 * A guess also counts as wrong if more than this fraction of its response had already been fetched. That happens when a
 * response consists of a few large batches.
 */
const REPEATED_SHARE_MAX = 1 / 8
/**
 * The number of responses for which guessing pauses after a wrong guess. A wrong guess wastes at most two responses, so
 * irregular data costs about 6 %.
 */
const PAUSE_RESPONSES = 32

export class OffsetGuess {
  /** The number of offsets that the last response covered; 0 if that is unknown. */
  #span = 0
  #batchSpan = 0
  #pauseCount = 0

  /**
   * Records how many offsets a response covered, as the basis of the next guess.
   *
   * @param records - The response's batches. The first one must be complete.
   * @param endOffset - The offset after the last complete batch.
   */
  learn(records: Uint8Array, endOffset: number): void {
    const baseOffset = baseOffsetAt(records, 0)
    this.#span = endOffset - baseOffset
    this.#batchSpan = lastOffsetAt(records, 0) + 1 - baseOffset
    if (this.#pauseCount > 0) this.#pauseCount--
  }

  pause(): void {
    this.#pauseCount = PAUSE_RESPONSES
  }

  forget(): void {
    this.#span = 0
  }

  /**
   * Guesses the offset of the fetch that follows the fetch from `startOffset`. It aims at the middle of a batch,
   * because a broker returns the whole batch that contains the offset.
   *
   * @returns Null while guessing is paused, or unless at least two full responses remain before `endOffset`.
   */
  findNext(startOffset: number, endOffset: number): number | null {
    if (this.#span <= 0 || this.#pauseCount > 0 || startOffset + 2 * this.#span > endOffset) return null
    return startOffset + Math.ceil(this.#span * (1 - SHORTFALL)) + Math.floor(this.#batchSpan / 2)
  }

  /**
   * Whether the response to a guess continues the log at `fetchOffset` without a gap. Guessing pauses if it does not,
   * or if it repeats too many records.
   *
   * A guessed fetch cannot use the broker's truncation check. Instead, its first batch and every repeated batch must
   * have the leader epoch of the last fetched batch. That suffices, because two logs that share a batch of one epoch
   * are identical up to that batch.
   */
  continues(
    records: Uint8Array | null,
    { fetchOffset, lastFetchedEpoch }: { readonly fetchOffset: number; readonly lastFetchedEpoch: number },
  ): boolean {
    const isOfEpoch =
      records !== null &&
      records.length >= BATCH_HEADER_BYTES &&
      leaderEpochAt(records, 0) === lastFetchedEpoch &&
      isOfEpochBefore(records, fetchOffset, lastFetchedEpoch)
    const repeatedCount = isOfEpoch ? fetchOffset - baseOffsetAt(records, 0) : -1
    if (repeatedCount < 0 || repeatedCount > REPEATED_SHARE_MAX * this.#span) this.pause()
    return repeatedCount >= 0
  }
}

/** Whether all batches that begin before `endOffset` have the given leader epoch. */
function isOfEpochBefore(records: Uint8Array, endOffset: number, leaderEpoch: number): boolean {
  for (let position = 0; records.length - position >= BATCH_HEADER_BYTES;) {
    if (baseOffsetAt(records, position) >= endOffset) break
    const size = batchSizeAt(records, position)
    if (size < BATCH_HEADER_BYTES || leaderEpochAt(records, position) !== leaderEpoch) return false
    position += size
  }
  return true
}
