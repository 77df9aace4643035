/**
 * Limits the total size of the responses to the fetches that this broker has forwarded. A response's size is
 * unknown until it arrives. So each fetch gets a share of the remaining budget as its size limit. The share
 * is large while much remains, and never less than a fetch at the end of a log needs.
 *
 * Invariant: the shares add up to at most `limitBytes`, plus `SHARE_BYTES_MIN` for each fetch in flight. The
 * number of those fetches is bounded (rpc/forward-channels.ts). A batch that is larger than its fetch's share
 * is still returned (KIP-74).
 */

/** The smallest share. It is enough for a fetch at the end of a log, and 2,000 such shares take 128 MiB. */
const SHARE_BYTES_MIN = 64 * 1024
/**
 * One forwarded fetch may take at most the remaining response budget divided by this number, so that most of the budget stays
 * free for later fetches.
 */
const SHARE_OF_REST = 8

export class ForwardedFetchBudget {
  readonly #limitBytes: number
  #takenBytes = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  /**
   * @param wantedBytes - The size limit that the client requested.
   * @returns The fetch's share, which the caller must release when the response arrives.
   */
  take(wantedBytes: number): number {
    const part = Math.floor(Math.max(0, this.#limitBytes - this.#takenBytes) / SHARE_OF_REST)
    const share = Math.min(Math.max(0, wantedBytes), Math.max(SHARE_BYTES_MIN, part))
    this.#takenBytes += share
    return share
  }

  release(bytes: number): void {
    this.#takenBytes -= bytes
  }
}
