/**
 * The batches from which a share partition delivers a few records at a time, so that each is read and decompressed once. Data plane.
 *
 * All caches of a broker share one memory budget. When it is exceeded, the largest batch keeps only the half of its records that
 * is due first.
 * Evicting whole batches would not work: if the delays are in random order, every batch holds a record that is due soon.
 *
 * Invariant: it holds only committed records of one leader epoch, so no entry is ever wrong.
 */
import { replaceRange } from '../../../base/arrays.ts'
import { baseOffsetAt } from '../../../records/batch-header.ts'
import type { CodecSet } from '../../../records/compression/codec-set.ts'
import { indexAfter } from '../../../queue-model/record-ranges.ts'
import { IndexedBatch } from './indexed-batch.ts'

/** One broker's memory budget for cached batches, outside the JavaScript heap. */
export const CACHED_BATCH_BYTES_MAX = 32 * 2 ** 20
/** Smaller batches are not cached, because they are cheap to read again. The minimum also bounds the number of entries. */
const BATCH_BYTES_MIN = 4096

export interface BatchBudget {
  freeBytes: number
  /** The caches that currently hold batches. */
  readonly caches: Set<BatchCache>
}

type IsNeeded = (offset: number, dueMs: number) => boolean

export class BatchCache {
  readonly #budget: BatchBudget
  readonly #codecs: CodecSet
  readonly #isNeeded: IsNeeded
  /** The cached batches, in offset order. */
  readonly #batches: IndexedBatch[] = []
  #isClosed = false

  constructor(budget: BatchBudget, codecs: CodecSet, isNeeded: IsNeeded) {
    this.#budget = budget
    this.#codecs = codecs
    this.#isNeeded = isNeeded
  }

  /** The batch that has the record at this offset. */
  find(offset: number): IndexedBatch | null {
    const batch = this.#batches[indexAfter(this.#batches, offset)]
    return batch?.has(offset) === true ? batch : null
  }

  /**
   * Returns the whole batch in indexed form, from the cache if possible.
   *
   * @param stored - The batch as it is in the log. It is only borrowed.
   * @throws {RecordError}
   */
  index(stored: Uint8Array): IndexedBatch {
    const startOffset = baseOffsetAt(stored, 0)
    const known = this.#batches[indexAfter(this.#batches, startOffset)]
    if (known?.startOffset === startOffset && known.isWhole) return known
    const batch = IndexedBatch.of(stored, this.#codecs)
    if (batch.count > 1 && !this.#isClosed) this.#put(batch)
    while (this.#budget.freeBytes < 0) this.#shrinkLargest()
    return batch
  }

  dropBelow(offset: number): void {
    const count = indexAfter(this.#batches, offset)
    if (count > 0) this.#splice(0, count, [])
  }

  close(): void {
    this.#isClosed = true
    this.dropBelow(Infinity)
  }

  #shrinkLargest(): void {
    let largest: [BatchCache, IndexedBatch] | null = null
    for (const cache of this.#budget.caches)
      for (const batch of cache.#batches)
        if (largest === null || batch.memoryBytes > largest[1].memoryBytes) largest = [cache, batch]
    const [cache, batch] = largest!
    const needed: number[] = []
    for (let index = 0; index < batch.count; index++)
      if (cache.#isNeeded(batch.offsetAt(index), batch.dueAt(index))) needed.push(index)
    const earliest = needed.sort((a, b) => batch.dueAt(a) - batch.dueAt(b)).slice(0, batch.count >> 1)
    cache.#put(batch.only(earliest.sort((a, b) => a - b)))
  }

  #put(batch: IndexedBatch): void {
    const index = indexAfter(this.#batches, batch.startOffset)
    const isKnown = this.#batches[index]?.startOffset === batch.startOffset
    this.#splice(index, Number(isKnown), batch.memoryBytes < BATCH_BYTES_MIN ? [] : [batch])
  }

  #splice(index: number, count: number, added: readonly IndexedBatch[]): void {
    const budget = this.#budget
    for (const { memoryBytes } of replaceRange(this.#batches, index, count, added))
      budget.freeBytes += memoryBytes
    for (const { memoryBytes } of added) budget.freeBytes -= memoryBytes
    if (this.#batches.length > 0) budget.caches.add(this)
    else budget.caches.delete(this)
  }
}
