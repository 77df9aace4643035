/**
 * Limits how much an event stream (one client's HTTP response) scans while it catches up in one partition. A stream
 * that subscribes to certain record keys also has to read the records with other keys, and discards them. Only these
 * discarded bytes count as scanned. A stream that scans too much skips ahead to the newest records, because a client
 * needs those most.
 *
 * There are two phases:
 * 1. The stream may scan `http.gateway.scan.max.bytes` (the limit) in all of its partitions together.
 * 2. After that, the stream skips ahead in each partition, and gets an allowance of bytes to scan there. The first
 *    allowance is the limit divided by the number of partitions. Whenever an allowance is used up, the stream skips
 *    ahead again and gets half as much.
 *
 * For example, with a limit of 64 MiB and 4 partitions, each partition gets 16 MiB, then 8 MiB, then 4 MiB, and so on.
 *
 * Invariant: a stream scans at most three times the limit, plus the reads in progress. Phase 1 scans the limit once,
 * and phase 2 scans at most 1 + 1/2 + 1/4 + ... = 2 times the limit.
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
    // Skip to `count` offsets before `end`, the position from which no scanning is needed (the key index covers the records, or
    // the stream has caught up). Those offsets should fill only half of the bytes that the stream may still scan, in case their
    // records are larger than in the last read.
    const count = Math.floor(this.#allowanceBytes / 2 / bytesPerOffset)
    if (end.offset - count <= offset) return null
    return count === 0 ? end : { offset: end.offset - count, epoch: -1, isExact: false }
  }
}
