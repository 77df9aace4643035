/**
 * What one compaction pass knows about transactions: which batches were aborted, and which markers still commit or abort a
 * retained batch.
 * The pass stays below the last stable offset, so every transaction that it meets has ended.
 */
import { attributesAt, baseOffsetAt, isTransactional, producerIdAt } from '../../records/batch-header.ts'
import { type AbortedTransaction, countEndingBelow } from '../transactions/aborted-transactions.ts'

export class CleanedTransactions {
  readonly #abortedByProducer = new Map<number, AbortedTransaction[]>()
  /** The IDs of the producers that have a retained transactional batch whose commit or abort marker the pass has not reached yet. */
  readonly #open = new Set<number>()

  /** @param aborted - The aborted transactions, sorted by first offset. */
  constructor(aborted: readonly AbortedTransaction[]) {
    for (const entry of aborted) {
      const entries = this.#abortedByProducer.get(entry.producerId)
      if (entries === undefined) this.#abortedByProducer.set(entry.producerId, [entry])
      else entries.push(entry)
    }
  }

  /** Whether a transaction is open at this point of the cleaned log. */
  get hasOpen(): boolean {
    return this.#open.size > 0
  }

  isAborted(batch: Uint8Array): boolean {
    if (!isTransactional(attributesAt(batch, 0))) return false
    const entries = this.#abortedByProducer.get(producerIdAt(batch, 0)) ?? []
    const offset = baseOffsetAt(batch, 0)
    return (entries[countEndingBelow(entries, offset)]?.firstOffset ?? Infinity) <= offset
  }

  /** Records that a data batch is retained, even if emptied of records. Call it in log order. */
  keep(batch: Uint8Array): void {
    if (isTransactional(attributesAt(batch, 0))) this.#open.add(producerIdAt(batch, 0))
  }

  /** Ends the producer's transaction. Call it for each marker, in log order. @returns Whether any batch of the transaction is retained. */
  end(producerId: number): boolean {
    return this.#open.delete(producerId)
  }
}
