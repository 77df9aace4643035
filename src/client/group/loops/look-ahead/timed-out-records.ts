/**
 * Remembers the handler calls that exceeded `handlerTimeoutMs`. A timeout makes the member lose its partitions, and with them its
 * state of the unfinished records. Without this history, a record that always hangs would never end up alone in a batch, or reach
 * `deliveryLimit`.
 */
import { nameOf } from '../../../cluster/leader-calls.ts'
import type { Entry } from './partition-window.ts'
import type { RecordFailure } from '../../commits/progress.ts'

interface TimedOut {
  /** The failed attempts of records that timed out alone, by offset. */
  readonly failures: Map<number, RecordFailure>
  /** The partition's last offset in the latest call that timed out. */
  lastOffset: number
  /** The size limit of a batch that retries those records: half the size of the call that timed out. */
  recordsMax: number
}

export class TimedOutRecords {
  readonly #partitions = new Map<string, TimedOut>()

  add<K, V>(entries: readonly Entry<K, V>[]): void {
    for (const { window, offset, failure } of entries) {
      const failures =
        this.#partitions.get(nameOf(window.owned))?.failures ?? new Map<number, RecordFailure>()
      if (failure !== null) failures.set(offset, failure)
      const recordsMax = Math.ceil(entries.length / 2)
      this.#partitions.set(nameOf(window.owned), { failures, lastOffset: offset, recordsMax })
    }
  }

  /** Restores the failed attempts of a record that timed out under an earlier assignment. Hot path. */
  restoreFailure<K, V>(entry: Entry<K, V>): void {
    if (entry.deliveryCount === 0) entry.failure ??= this.#find(entry)?.failures.get(entry.offset) ?? null
  }

  /** Returns the size limit of a batch that begins with this record, or null if the record was in no call that timed out. */
  findRecordsMax<K, V>(entry: Entry<K, V>): number | null {
    const found = this.#find(entry)
    return found !== null && entry.offset <= found.lastOffset ? found.recordsMax : null
  }

  /** Returns the timeout history of the record's partition, after dropping the entries below the committed offset. */
  #find<K, V>({ window: { owned } }: Entry<K, V>): TimedOut | null {
    const found = this.#partitions.size === 0 ? undefined : this.#partitions.get(nameOf(owned))
    if (found === undefined) return null
    const committed = owned.committed ?? 0
    for (const offset of found.failures.keys()) if (offset < committed) found.failures.delete(offset)
    if (found.failures.size === 0 && found.lastOffset < committed) this.#partitions.delete(nameOf(owned))
    return found
  }
}
