/**
 * The newest batches of a log, held by reference: all unwritten ones, and written ones that followers and consumers at the
 * tail read without file I/O.
 *
 * Invariants:
 * - Batches are contiguous and end at the log end offset. An unwritten batch is never evicted.
 * - Written batches are evicted oldest first when the log's limit (`bytesMax`) or the budget of all logs is exceeded.
 *   Batches from `keptFromOffset` on may take `KEPT_SHARES_MAX` times the limit.
 * - A write also evicts the committed batches that are older than `AGE_MS_MAX`, except the log's last `AGELESS_BYTES`.
 * - A batch keeps its whole buffer alive. One that would retain much more than its size is copied into `buffer` when it is
 *   written (`gather-write.ts`). Retained memory is therefore at most 16 times the counted bytes, and usually equal to
 *   them; a nearly empty cache may retain one tail buffer of 64 KiB.
 * - A batch holds a pooled buffer until it is both written and evicted. A read holds it through its lease, and a read without
 *   a lease exempts it from reuse (`base/buffer-pool.ts`).
 *
 * Data plane: one object per batch.
 */
import { BufferPool, holdersOf, keepBuffer, type BufferLease, type Holders } from '../../base/buffer-pool.ts'
import { LinkedList, type ListNode } from '../../base/linked-list.ts'
import { emptySlice, type LogSlice } from '../log-slice.ts'
import type { Segment } from '../segment/segment.ts'
import { TailBuffer } from './tail-buffer.ts'

/** One batch that was appended; `bytes[start, start + size)` is the batch. */
export class CachedBatch {
  bytes: Uint8Array
  start: number
  readonly size: number
  readonly baseOffset: number
  /** Last offset + 1. */
  readonly endOffset: number
  readonly segment: Segment
  /** Whether the writer copies the batch into the tail buffer, because it is small or would keep a much larger buffer alive. */
  readonly isCopied: boolean
  /** When the batch was cached: monotonic time, wrapped to 32 bits. @internal */
  addedMs = 0
  /** The reference count of `bytes`, if that buffer is pooled. @internal */
  holders: Holders | undefined
  /** The number of users that have not released the batch. There are two: the cache and the writer. */
  #userCount = 2

  constructor(
    bytes: Uint8Array,
    start: number,
    size: number,
    baseOffset: number,
    endOffset: number,
    segment: Segment,
    isCopied: boolean,
  ) {
    this.bytes = bytes
    this.start = start
    this.size = size
    this.baseOffset = baseOffset
    this.endOffset = endOffset
    this.segment = segment
    this.isCopied = isCopied
    this.holders = holdersOf(bytes)?.hold()
  }

  /** Points the batch at a copy of its bytes, which begins at `start` in `bytes`. @internal */
  movedTo(bytes: Uint8Array, start: number): void {
    this.holders?.release()
    this.holders = holdersOf(bytes)?.hold()
    this.bytes = bytes
    this.start = start
  }

  /** Called once by the cache, and once by the writer unless the write has failed or was discarded. @internal */
  release(): void {
    if (--this.#userCount === 0) this.holders?.release()
  }

  /** A reference to its bytes that stays valid after the batch is moved or released. @internal */
  keep(): CachedBatch {
    keepBuffer(this.bytes)
    return new CachedBatch(
      this.bytes,
      this.start,
      this.size,
      this.baseOffset,
      this.endOffset,
      this.segment,
      false,
    )
  }
}

/** Bounds the written batches kept by all logs of a process. */
export class TailCacheBudget {
  readonly #bytesMax: number
  /** Non-empty caches, least recently written first. Not a `Set`: its iterators step over every deleted element. */
  readonly #caches = new LinkedList<TailCache>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** @param bytes - Negative for an eviction. */
  add(bytes: number): void {
    this.#bytes += bytes
  }

  /** Marks `cache` as the most recently written, then evicts from the least recently written caches until the budget is met. */
  touch(cache: TailCache): void {
    if (cache.place === null) cache.place = this.#caches.push(cache)
    else this.#caches.moveToEnd(cache.place)
    for (let place = this.#caches.first; place !== null && this.#bytes > this.#bytesMax;) {
      const other = place.value
      place = place.next
      other.evict(this.#bytes - this.#bytesMax)
      if (other.isEmpty) this.forget(other)
    }
  }

  forget(cache: TailCache): void {
    if (cache.place !== null) this.#caches.remove(cache.place)
    cache.place = null
  }
}

/**
 * The most empty slots that evicted batches may leave at the front of the array before they are removed. Shifting the array on
 * each eviction would take quadratic time.
 */
const SLACK = 1024

/**
 * Uncommitted batches may use this multiple of `bytesMax`. With default settings, that holds five full batches in flight from
 * each of three producers.
 */
const KEPT_SHARES_MAX = 4

/**
 * The age after which a committed batch is evicted. Consumers at the tail read a batch within milliseconds,
 * and those further behind read enough at once for a file read to be cheap. Older batches would only fill the
 * budget.
 */
const AGE_MS_MAX = 500
/** The newest bytes of a log that are never evicted by age, so that a quiet log can serve consumers that poll rarely. */
const AGELESS_BYTES = 64 * 2 ** 10

export class TailCache {
  /** Holds small batches once they are written. */
  readonly buffer: TailBuffer
  /**
   * Batches from this offset on are evicted last. On a leader it is the high watermark, because followers are about to fetch
   * those batches. Infinity on a follower.
   */
  keptFromOffset = Infinity
  /** This cache's node in `TailCacheBudget`'s list of caches. Only that class uses it. @internal */
  place: ListNode<TailCache> | null = null
  readonly #budget: TailCacheBudget
  #bytesMax: number
  #batches: (CachedBatch | undefined)[] = []
  #first = 0
  #bytes = 0
  #writtenEndOffset: number

  constructor(budget: TailCacheBudget, bytesMax: number, logEndOffset: number, pool = new BufferPool()) {
    this.buffer = new TailBuffer(pool)
    this.#budget = budget
    this.#bytesMax = bytesMax
    this.#writtenEndOffset = logEndOffset
  }

  get isEmpty(): boolean {
    return this.#first === this.#batches.length
  }

  /** The first cached offset; Infinity when empty. */
  get startOffset(): number {
    return this.isEmpty ? Infinity : this.#batches[this.#first]!.baseOffset
  }

  set bytesMax(bytesMax: number) {
    this.#bytesMax = bytesMax
    this.evict(this.#bytes - bytesMax)
  }

  /** @param nowMs - Monotonic. */
  add(batch: CachedBatch, nowMs = 0): void {
    batch.addedMs = nowMs | 0
    this.#batches.push(batch)
    this.#bytes += batch.size
    this.#budget.add(batch.size)
  }

  /** Batches below `endOffset` are written and may now be evicted. */
  written(endOffset: number): void {
    this.#writtenEndOffset = endOffset
    if (this.#bytes > this.#bytesMax) {
      this.evict(this.#bytes - this.#bytesMax, this.keptFromOffset)
      this.evict(this.#bytes - KEPT_SHARES_MAX * this.#bytesMax)
    }
    if (this.#bytes > AGELESS_BYTES) this.#evictOld()
    this.#budget.touch(this)
  }

  #evictOld(): void {
    const nowMs = this.#batches.at(-1)!.addedMs
    let bytes = 0
    for (let index = this.#first; ; index++) {
      const { size, addedMs, endOffset } = this.#batches[index]!
      const isOld = ((nowMs - addedMs) | 0) > AGE_MS_MAX && endOffset <= this.keptFromOffset
      if (!isOld || this.#bytes - bytes - size < AGELESS_BYTES) break
      bytes += size
    }
    if (bytes > 0) this.evict(bytes)
  }

  /** Evicts the oldest written batches below `endOffset` until `bytes` are freed or none is left. */
  evict(bytes: number, endOffset = Infinity): void {
    let freed = 0
    while (freed < bytes && this.#first < this.#batches.length) {
      const batch = this.#batches[this.#first]!
      if (batch.endOffset > this.#writtenEndOffset) break
      if (batch.endOffset > endOffset) break
      this.#batches[this.#first++] = undefined
      freed += batch.size
      batch.release()
    }
    this.#bytes -= freed
    this.#budget.add(-freed)
    if (this.isEmpty) this.buffer.release()
    if (this.#first > SLACK && this.#first * 2 > this.#batches.length) {
      this.#batches = this.#batches.slice(this.#first)
      this.#first = 0
    }
  }

  /** Drops the written batches below `offset`, because they were deleted, or compaction is about to change them (docs/development/faults.md D9). */
  evictBelow(offset: number): void {
    let bytes = 0
    for (const batch of this.batchesFrom(0)) {
      if (batch.baseOffset >= offset) break
      bytes += batch.size
    }
    this.evict(bytes)
  }

  /** Drops the batches at and above `offset`, the new log end offset. */
  truncate(offset: number): void {
    while (!this.isEmpty && this.#batches.at(-1)!.endOffset > offset) {
      const batch = this.#batches.pop()!
      this.#bytes -= batch.size
      this.#budget.add(-batch.size)
      batch.release()
    }
    if (this.isEmpty) this.buffer.release()
    this.#writtenEndOffset = Math.min(this.#writtenEndOffset, offset)
  }

  clear(logEndOffset: number): void {
    this.#budget.add(-this.#bytes)
    this.#budget.forget(this)
    this.buffer.release()
    this.#batches = []
    this.#first = 0
    this.#bytes = 0
    this.#writtenEndOffset = logEndOffset
  }

  /** Batches from the one that holds `offset` on. */
  *batchesFrom(offset: number): IterableIterator<CachedBatch> {
    for (let index = this.#indexOf(offset); index < this.#batches.length; index++) yield this.#batches[index]!
  }

  /**
   * Whole batches from the one that holds `startOffset`, which must be cached, up to `endOffset`.
   *
   * @param atLeastOneBatch - Return the first one even if it is larger than `bytesMax`.
   * @param lease - Holds the buffers of the result. Without one, they are never reused.
   */
  read(
    startOffset: number,
    endOffset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice {
    const firstIndex = this.#indexOf(startOffset)
    const chunks: Uint8Array[] = []
    let index = firstIndex
    let bytes = 0
    // Batches that are adjacent in one buffer become one chunk.
    let run: Uint8Array | null = null
    let runStart = 0
    let runEnd = 0
    for (; index < this.#batches.length; index++) {
      const batch = this.#batches[index]!
      if (batch.endOffset > endOffset) break
      if (bytes + batch.size > bytesMax && !(atLeastOneBatch && bytes === 0)) break
      bytes += batch.size
      if (run === batch.bytes && runEnd === batch.start) {
        runEnd += batch.size
        continue
      }
      if (run !== null) chunks.push(viewOf(run, runStart, runEnd))
      if (batch.holders !== undefined) {
        if (lease === undefined) keepBuffer(batch.bytes)
        else lease.hold(batch.holders)
      }
      run = batch.bytes
      runStart = batch.start
      runEnd = batch.start + batch.size
    }
    if (run === null) return emptySlice(startOffset)
    chunks.push(viewOf(run, runStart, runEnd))
    return {
      chunks,
      bytes,
      startOffset: this.#batches[firstIndex]!.baseOffset,
      endOffset: this.#batches[index - 1]!.endOffset,
    }
  }

  /** Index of the first batch that ends above `offset`. */
  #indexOf(offset: number): number {
    let low = this.#first
    let high = this.#batches.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#batches[middle]!.endOffset > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}

function viewOf(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end)
}
