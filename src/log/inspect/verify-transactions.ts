/**
 * Compares a log's transaction indexes with its batches, for `millrace verify`. An entry may begin before the first batch of
 * its transaction, or outlive all of them, because retention and compaction remove batches.
 */
import { type BatchHeader, isControl, isTransactional } from '../../records/batch-header.ts'
import type { MarkerOutcome } from '../../records/control-batch.ts'
import type { AbortedTransaction } from '../transactions/aborted-transactions.ts'
import { decodeTransactionIndex, TRANSACTION_INDEX_ENTRY_BYTES } from '../transactions/transaction-index.ts'

export class TransactionIndexChecker {
  /** The first offset of each open transaction, by producer id. */
  readonly #open = new Map<number, number>()
  /** The offset of the last marker, by producer id. */
  readonly #lastMarkers = new Map<number, number>()
  /** The entries of the current segment that no marker has matched yet, by marker offset. */
  #unmatched = new Map<number, AbortedTransaction>()
  #fault: string | null = null

  /** @param content - The segment's `.txnindex`, or null if it has none. */
  beginSegment(content: Uint8Array | null): void {
    const entries = content === null ? [] : decodeTransactionIndex(content)
    this.#unmatched = new Map(entries.map((entry) => [entry.lastOffset, entry]))
    const isWhole = entries.length * TRANSACTION_INDEX_ENTRY_BYTES === (content?.length ?? 0)
    this.#fault = isWhole ? null : `Entry ${entries.length} is incomplete or malformed`
  }

  follow({ attributes, producerId, baseOffset }: BatchHeader, marker: MarkerOutcome | undefined): void {
    if (!isTransactional(attributes)) return
    if (!isControl(attributes)) {
      if (!this.#open.has(producerId)) this.#open.set(producerId, baseOffset)
      return
    }
    if (marker?.verdict === 'abort') this.#fault ??= this.#matchAbort(producerId, baseOffset)
    this.#open.delete(producerId)
    this.#lastMarkers.set(producerId, baseOffset)
  }

  /** @returns The first fault of the segment's index, or null. */
  endSegment(): string | null {
    const [offset] = this.#unmatched.keys()
    return (
      this.#fault ??
      (offset === undefined ? null : `An entry ends at offset ${offset}, which is not an abort marker`)
    )
  }

  #matchAbort(producerId: number, markerOffset: number): string | null {
    const firstOffset = this.#open.get(producerId)
    const entry = this.#unmatched.get(markerOffset)
    this.#unmatched.delete(markerOffset)
    const transaction = `The transaction of producer ${producerId} that is aborted at offset ${markerOffset}`
    if (entry === undefined) return firstOffset === undefined ? null : `${transaction} has no entry`
    const fits =
      entry.producerId === producerId &&
      entry.firstOffset <= (firstOffset ?? markerOffset) &&
      entry.firstOffset > (this.#lastMarkers.get(producerId) ?? -1) &&
      entry.lastStableOffset <= markerOffset + 1
    return fits ? null : `${transaction} does not match its entry`
  }
}
