/**
 * Limits the memory of a consumer's decompressed batches, and decides which partition may decompress next. Without a limit, each of
 * a thousand partitions could hold a decompressed batch.
 *
 * A partition that finds the memory full joins a line. The first partition of the line gets the next memory that becomes free. A
 * slow application frees none for minutes, so that partition may also decompress its batch, keep only the records that fit its
 * share, and decompress the batch again later.
 *
 * Invariants:
 * - A partition waits only while another partition has records to deliver, so the loop is never idle because of this limit.
 * - Decompressing batches again takes at most a fifth of the time.
 */
import type { AssignedPartition } from './assigned-partition.ts'
import type { ConsumerConfig } from './consumer-options.ts'
import { BACKLOG_RECORDS } from './fetcher.ts'

/** The part of the limit up to which a partition with a backlog may decompress. The rest is for shares and for quiet partitions. */
const BACKLOG_PART = 0.5
/** The part of the limit that the shares of all partitions add up to. */
const SHARES_PART = 0.25
/** After a partition of the line was read, no share is given for this multiple of the read's duration, or for `PAUSE_MS_MIN`. */
const PAUSE_FACTOR = 4
const PAUSE_MS_MIN = 5

export interface Admission {
  readonly partition: AssignedPartition
  /** The most decompressed bytes that the partition may keep; Infinity if there is memory for whole batches. */
  readonly bytesMax: number
}

export class InflationLimit {
  readonly #limitBytes: number
  /** The partitions that found the memory full, in the order of their waiting. */
  readonly #line = new Set<AssignedPartition>()
  /** When the next share may be given, on the monotonic clock. */
  #nextShareAtMs = -Infinity

  constructor(config: Pick<ConsumerConfig<never, never>, 'prefetchBytesMax' | 'partitionBytesMax'>) {
    this.#limitBytes = Math.max(config.prefetchBytesMax, 2 * config.partitionBytesMax)
  }

  /** Whether a partition may decompress its next batch. If not, the partition joins the line. */
  admits(partition: AssignedPartition, usedBytes: number): boolean {
    if (this.#hasSpace(partition, usedBytes)) return true
    this.#line.add(partition)
    return false
  }

  /** Removes the first partition from the line, if it may be read now. Call `onRead` after reading it. */
  takeFirst(partitions: readonly AssignedPartition[], nowMs: number): Admission | null {
    for (const partition of this.#line) {
      if (partition.isStopped || !mustInflate(partition)) {
        this.#line.delete(partition)
        continue
      }
      const hasSpace = this.#hasSpace(partition, waitingInflatedBytes(partitions))
      if (!hasSpace && nowMs < this.#nextShareAtMs) return null
      this.#line.delete(partition)
      return {
        partition,
        bytesMax: hasSpace ? Infinity : (SHARES_PART * this.#limitBytes) / partitions.length,
      }
    }
    return null
  }

  onRead(startMs: number, endMs: number): void {
    this.#nextShareAtMs = endMs + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (endMs - startMs))
  }

  #hasSpace({ highWatermark, position }: AssignedPartition, usedBytes: number): boolean {
    return usedBytes < (highWatermark - position > BACKLOG_RECORDS ? BACKLOG_PART : 1) * this.#limitBytes
  }
}

/** Whether the partition's next read begins by decompressing a batch. */
export function mustInflate(partition: AssignedPartition): boolean {
  return partition.leftover === null && partition.currentChunk()?.mustInflate === true
}

/** The decompressed bytes that wait for their partition's next turn. Only records that can be delivered now count. */
export function waitingInflatedBytes(partitions: readonly AssignedPartition[]): number {
  let bytes = 0
  for (const one of partitions) {
    const chunk = one.chunks.peek()
    const isReadable = one.leftover !== null || (chunk?.awaited === null && chunk.badRecord === null)
    if (isReadable && !one.isStopped && !one.deferral.isActive) bytes += one.inflatedBytes
  }
  return bytes
}
