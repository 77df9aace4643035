/**
 * Limits how much of one partition an event stream (one client's HTTP response) reads while it catches up, if
 * the stream subscribes only to certain record keys. Only the bytes of records with other keys count as
 * scanned. The limit is `http.gateway.scan.max.bytes`. A stream that reaches it skips ahead to the newest
 * records, because a client needs those most.
 *
 * At first, the limit applies to all of the stream's partitions together. Once the limit is reached, each
 * partition skips ahead and gets an allowance: the bytes that the stream may scan there before it skips ahead
 * again. The first allowance is the limit divided by the number of partitions, and each later allowance is
 * half of the previous one. With a limit of 64 MiB and 4 partitions, each partition gets 16 MiB, then 8 MiB,
 * then 4 MiB, and so on.
 *
 * Invariant: a stream scans at most three times the limit, plus the reads in progress. That is the limit
 * itself, and then 1 + 1/2 + 1/4 + ... times the limit for the allowances.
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
    // Scanning is needed only up to `end`: from there on, the key index covers the records or the stream is
    // live. Skip to `count` offsets before `end`. Those offsets should use only half of the allowance, in
    // case their records are larger than the last ones.
    const count = Math.floor(this.#allowanceBytes / 2 / bytesPerOffset)
    if (end.offset - count <= offset) return null
    return count === 0 ? end : { offset: end.offset - count, epoch: -1, isExact: false }
  }
}
