/**
 * Guesses the offset of a partition's next fetch, so that it can be sent before the response to the current fetch has
 * arrived. A guess is needed because a fetch is limited in bytes, so only its response shows where the next fetch
 * begins. This class does no I/O. It runs for every fetch.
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
 * How far the guessed offset of a pipelined fetch deliberately aims too low, as a fraction of the offsets in the last response.
 * After a response with
 * 3,200 offsets, it aims 100 offsets low. A low guess only repeats a few batches, which are skipped. A high guess
 * leaves a gap, so its whole response must be discarded.
 */
const SHORTFALL = 1 / 32
/**
 * The largest fraction of a guessed fetch's response that may repeat offsets that were already fetched. Above this
 * fraction, the guess counts as wrong, and guessing pauses. That happens when a response consists of a few large
 * batches.
 */
const REPEATED_SHARE_MAX = 1 / 8
/**
 * After a pipelined fetch has guessed its offset wrongly, guessing pauses for this many responses. A wrong guess wastes at most
 * two responses: its own, and that of the next guess, which may already have been sent. So even if every guess is wrong, the
 * consumer fetches only about 6 % more bytes (2 responses in 32).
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
   * Guesses where the next fetch should start, while the fetch from `startOffset` is still in flight. The guess is
   * `startOffset` plus two amounts:
   * - The number of offsets in the previous response, reduced by the fraction `SHORTFALL`.
   * - Half a batch. A broker returns the whole batch that contains the requested offset, so aiming at the middle of a
   *   batch tolerates an error in either direction.
   *
   * For example, after a response with 3,200 offsets in batches of 50, the guess is `startOffset` + 3,100 + 25.
   *
   * @param endOffset - The partition's high watermark.
   * @returns Null if guessing is paused, if the previous response's size is unknown, or if the offsets up to
   *   `endOffset` would not fill two responses.
   */
  findNext(startOffset: number, endOffset: number): number | null {
    if (this.#span <= 0 || this.#pauseCount > 0 || startOffset + 2 * this.#span > endOffset) return null
    return startOffset + Math.ceil(this.#span * (1 - SHORTFALL)) + Math.floor(this.#batchSpan / 2)
  }

  /**
   * Whether the response to a guessed fetch continues the log at `fetchOffset` without a gap. Guessing pauses if the
   * response leaves a gap, or repeats too many records.
   *
   * The method also checks for log truncation. The broker cannot do that for a guessed fetch, because the request has
   * no `lastFetchedEpoch`. So the response's first batch, and each of its batches that begins below `fetchOffset`, must
   * have the leader epoch `lastFetchedEpoch`. That suffices, because two logs with the same epoch at the same offset
   * are identical up to that offset.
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
