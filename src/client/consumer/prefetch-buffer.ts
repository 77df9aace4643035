/**
 * Divides a consumer's memory among its partitions, so that none depends on what the others hold.
 *
 * Each partition may always fill its "share": an equal part of `prefetchBytesMax`. What it holds beyond that is "borrowed". It
 * borrows to read ahead while the buffer has room, and for a batch that exceeds its share.
 *
 * Invariants:
 * - The shares, the borrowed bytes and the decompressed bytes each total at most `prefetchBytesMax`. The responses in flight and the
 *   records of running turns come on top.
 * - A partition that can be read keeps at least half of a batch, and some keep all of it, so less than twice the bytes are fetched.
 */
import { minOf } from '../../base/arrays.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import type { FetchConfig } from './fetch-responses.ts'

/** Borrowed memory is taken back once none has been left for this long, in ms. A fast reader frees some before. */
const RECLAIM_AFTER_MS = 250
/** Batches are cut only while one of each partition totals at most this many times `prefetchBytesMax`. Beyond that, all would be cut. */
const CUT_FACTOR_MAX = 3.25
/** How long a deserializer may first keep borrowed memory from a waiting partition, in ms. It doubles, so that a slow one finishes. */
const DESERIALIZER_MS = 3000

export class PrefetchBuffer {
  shareBytes = 0
  /** What may still be borrowed. */
  spareBytes = 0
  /** What the partitions that are not paused leave of `prefetchBytesMax`. */
  #freeBytes = 0
  #reclaimAtMs = Infinity
  /** For a partition that waits for its deserializer: that wait, its start, and how long it may take. */
  readonly #waits = new WeakMap<
    AssignedPartition,
    { awaited: Promise<void>; sinceMs: number; limitMs: number }
  >()
  readonly #config: FetchConfig

  constructor(config: FetchConfig) {
    this.#config = config
  }

  /** What may be borrowed to read ahead. */
  get aheadBytes(): number {
    return Math.min(this.#freeBytes, this.spareBytes)
  }

  /** Counts what the partitions hold. Call it before the other methods. */
  measure(partitions: readonly AssignedPartition[]): void {
    this.#freeBytes = this.spareBytes = this.#config.prefetchBytesMax
    this.shareBytes = Math.ceil(this.spareBytes / partitions.length)
    for (const one of partitions) {
      if (!one.isPaused) this.#freeBytes -= one.fetchedBytes
      this.spareBytes -= this.#borrowedBy(one)
    }
  }

  reserve(bytes: number): void {
    this.#freeBytes -= bytes
    this.spareBytes -= bytes
  }

  /** The most bytes that a partition may fetch now; 0 if it must wait. */
  limitOf({ fetchedBytes, batchBytes }: AssignedPartition): number {
    const { partitionBytesMax, prefetchBytesMax } = this.#config
    // With room for only one fetch, the broker and the application would wait for each other.
    if (fetchedBytes >= 2 * partitionBytesMax) return 0
    const bytesMax = Math.max(partitionBytesMax, batchBytes)
    // One partition must not fill a small buffer, most of which would be dropped for the others.
    if (this.aheadBytes > 0)
      return Math.min(bytesMax, Math.max(batchBytes, this.shareBytes, Math.ceil(prefetchBytesMax / 8)))
    const freeBytes = this.shareBytes - fetchedBytes
    if (freeBytes >= Math.max(batchBytes, this.shareBytes / 2)) return Math.min(freeBytes, bytesMax)
    // Ask for one batch, which may be a little larger than the last.
    return fetchedBytes === 0 && this.spareBytes > 0 ? Math.min(Math.ceil(1.125 * batchBytes), bytesMax) : 0
  }

  /**
   * Takes borrowed memory back if a partition waits for it. Paused partitions lose their records if they hold most of it. Other
   * partitions keep their next records, and lose any only for a batch that exceeds its share.
   *
   * @returns When to call this method again, on the monotonic clock.
   */
  reclaim(partitions: readonly AssignedPartition[], nowMs: number): number {
    this.#reclaimAtMs = this.spareBytes > 0 ? Infinity : Math.min(this.#reclaimAtMs, nowMs + RECLAIM_AFTER_MS)
    if (nowMs < this.#reclaimAtMs) return this.#reclaimAtMs
    const waiting = partitions.filter((one) => one.isBehind && !one.isStopped && one.fetchedBytes === 0)
    if (waiting.length === 0) return Infinity
    const neededBytes = sum(waiting, ({ batchBytes }) => Math.max(0, batchBytes - this.shareBytes))
    const borrowers = partitions.filter((one) => this.#borrowedBy(one) > 0 && one.mayDrop)
    const stopped = borrowers.filter((one) => (neededBytes > 0 ? one.isStopped : one.isPaused))
    const dropsStopped = 2 * sum(stopped, (one) => this.#borrowedBy(one)) >= this.#config.prefetchBytesMax
    const roundBytes = sum(partitions, (one) => (one.isPaused ? 0 : one.batchBytes))
    const cut = roundBytes <= CUT_FACTOR_MAX * this.#config.prefetchBytesMax ? borrowers : []
    const nextMs = neededBytes > 0 ? minOf(borrowers.map((one) => this.#dropIfHung(one, nowMs))) : Infinity
    this.measure(partitions)
    for (const one of dropsStopped ? stopped : cut.sort((a, b) => b.fetchedBytes - a.fetchedBytes)) {
      if (!dropsStopped && (neededBytes === 0 || this.spareBytes >= neededBytes)) break
      this.spareBytes += this.#borrowedBy(one)
      one.dropBeyond(dropsStopped ? 0 : this.shareBytes)
      this.spareBytes -= this.#borrowedBy(one)
    }
    this.measure(partitions)
    return nextMs
  }

  /** Drops the records of a partition whose deserializer hangs, and lets it rest. @returns When to look again. */
  #dropIfHung(partition: AssignedPartition, nowMs: number): number {
    const awaited = partition.chunks.peek()?.awaited ?? null
    if (awaited === null) return nowMs + DESERIALIZER_MS
    const last = this.#waits.get(partition)
    const wait =
      last?.awaited === awaited
        ? last
        : { awaited, sinceMs: nowMs, limitMs: last?.limitMs ?? DESERIALIZER_MS }
    this.#waits.set(partition, wait)
    if (nowMs < wait.sinceMs + wait.limitMs) return wait.sinceMs + wait.limitMs
    partition.dropBeyond(0)
    wait.limitMs *= 2
    partition.notBeforeMs = nowMs + 2 * wait.limitMs
    return Infinity
  }

  /** Returns how many decompressed bytes the partition whose turn it is may keep. If memory is short, the others free what they can. */
  freeForInflating(partition: AssignedPartition, partitions: readonly AssignedPartition[]): number {
    const halfBytes = this.#config.prefetchBytesMax / 2
    if (sum(partitions, (one) => one.inflatedBytes) < halfBytes) return Infinity
    for (const one of partitions)
      if (one !== partition && !one.isInHandler) one.chunks.peek()?.deflate(one.leftover === null)
    return halfBytes / 2 / partitions.length
  }

  /** The records of a running turn do not count, because a handler that hangs would keep the memory from the other partitions. */
  #borrowedBy(partition: AssignedPartition): number {
    return partition.isInHandler ? 0 : Math.max(0, partition.fetchedBytes - this.shareBytes)
  }
}

function sum(partitions: readonly AssignedPartition[], bytesOf: (one: AssignedPartition) => number): number {
  return partitions.reduce((total, one) => total + bytesOf(one), 0)
}
