/**
 * Limits how much of one partition a stream with keys scans while it catches up. Only the bytes of records
 * with other keys count. At `http.gateway.scan.max.bytes`, the stream skips ahead to the newest records,
 * because a client needs those most.
 *
 * Invariant: a stream scans at most three times the limit, plus the reads in progress. After the first skip,
 * its allowance in this partition is the limit divided by the number of its partitions. Each later allowance
 * is half of the previous one.
 */
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import type { PartitionFeed } from './partition-feed.ts'

export class ScanLimit {
  /** The bytes of records with other keys that were scanned since the current allowance was granted. */
  scannedBytes = 0
  readonly #bytesMax: number
  /**
   * The bytes that the stream may scan before it skips ahead again. Null until the stream first reaches the
   * limit.
   */
  #allowanceBytes: number | null = null

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /**
   * Decides whether the stream must skip ahead. Call it before each read of the log.
   *
   * @param bytesPerOffset - The average number of bytes per offset in the last read.
   * @returns The position to skip to, or null to continue at the current position.
   */
  findJump(stream: EventStream, feed: PartitionFeed, bytesPerOffset: number): Position | null {
    const { offset } = stream.positionIn(feed)
    const isOver =
      this.#allowanceBytes === null
        ? stream.scannedBytes > this.#bytesMax
        : this.scannedBytes > this.#allowanceBytes
    if (!isOver || offset >= (feed.position?.offset ?? -1)) return null
    const partitionCount = stream.topics.reduce((count, { partitions }) => count + partitions.length, 0)
    this.#allowanceBytes =
      this.#allowanceBytes === null ? this.#bytesMax / partitionCount : this.#allowanceBytes / 2
    this.scannedBytes = 0
    const indexStart = feed.findIndexStart()
    const end = indexStart.offset > offset ? indexStart : feed.position!
    // The number of offsets that the stream may still scan. It uses only half of the allowance, in case the
    // next records are larger than the last ones.
    const count = Math.floor(this.#allowanceBytes / 2 / bytesPerOffset)
    if (end.offset - count <= offset) return null
    return count === 0 ? end : { offset: end.offset - count, epoch: -1, isExact: false }
  }
}
