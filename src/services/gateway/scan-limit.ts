/**
 * Limits how many bytes of other keys one stream reads to catch up in one partition. At `http.gateway.scan.max.bytes` it leaves out the
 * middle, because a page needs its newest records most.
 *
 * Invariant: each further allowance is half of the last, so a stream reads at most three times the limit, plus the reads in progress.
 */
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import type { PartitionFeed } from './partition-feed.ts'

export class ScanLimit {
  /** Since the last allowance began. */
  scannedBytes = 0
  readonly #bytesMax: number
  /** Null until the stream has reached the limit. */
  #allowanceBytes: number | null = null

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Call before each read. @param bytesPerOffset - The size of an offset in the last read. @returns Where to continue instead, or null. */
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
    // Half of the allowance is left for records that are larger than the last ones.
    const count = Math.floor(this.#allowanceBytes / 2 / bytesPerOffset)
    if (end.offset - count <= offset) return null
    return count === 0 ? end : { offset: end.offset - count, epoch: -1, isExact: false }
  }
}
