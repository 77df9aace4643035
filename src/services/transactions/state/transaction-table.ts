/** The transactional ids of one shard, with a bound on their memory and the totals that metrics report. */
import type { Transaction, TransactionRecord, TransactionState } from './transaction-record.ts'

/** A shard above this estimate accepts no new id: about 200,000 ids of 40 characters. */
export const TABLE_BYTES_MAX = 67_108_864
/** The estimated memory of an entry, excluding its ID. It is also an upper bound on the fixed part of a record and its batch. */
const ENTRY_BYTES = 256
const TOPIC_BYTES = 8
const PARTITION_BYTES = 4

export class TransactionTable {
  readonly #byId = new Map<string, Transaction>()
  readonly #countByState = new Map<TransactionState, number>()
  #bytes = 0

  get isFull(): boolean {
    return this.#bytes >= TABLE_BYTES_MAX
  }

  /** Whether the IDs use more than three quarters of the shard's memory limit. */
  get isCrowded(): boolean {
    return this.#bytes > TABLE_BYTES_MAX * 0.75
  }

  ids(): IterableIterator<string> {
    return this.#byId.keys()
  }

  find(transactionalId: string): Transaction | undefined {
    return this.#byId.get(transactionalId)
  }

  entries(): IterableIterator<[string, Transaction]> {
    return this.#byId.entries()
  }

  count(state: TransactionState): number {
    return this.#countByState.get(state) ?? 0
  }

  replay({ transactionalId, value }: TransactionRecord): void {
    const former = this.#byId.get(transactionalId)
    if (former !== undefined) this.#account(transactionalId, former, -1)
    if (value === null) {
      this.#byId.delete(transactionalId)
      return
    }
    this.#byId.set(transactionalId, value)
    this.#account(transactionalId, value, 1)
  }

  #account(transactionalId: string, { state }: Transaction, sign: 1 | -1): void {
    this.#bytes += sign * (ENTRY_BYTES + 2 * transactionalId.length)
    this.#countByState.set(state, this.count(state) + sign)
  }
}

/** An upper bound for the batch that stores a transaction with these partitions, in any state. */
export function storedBytesMax(transactionalId: string, { topics }: Transaction): number {
  let bytes = ENTRY_BYTES + 3 * transactionalId.length
  for (const { name, partitions } of topics)
    bytes += TOPIC_BYTES + name.length + PARTITION_BYTES * partitions.length
  return bytes
}
