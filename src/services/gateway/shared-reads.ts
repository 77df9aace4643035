/**
 * Reads the log for event streams that are catching up. Hot path.
 *
 * Streams at the same position share one read, and split its cost. The cost for a stream is the bytes of the records
 * that do not match its keys. With n streams, 1/n of those bytes count towards the stream's quota and its `ScanLimit`.
 *
 * Invariant: a slow client does not delay the other streams of a read. A stream that cannot accept a chunk of records
 * (`EventStream.isFull`) is removed from the read, and gets no later chunk of that read.
 */
import { Deque } from '../../base/deque.ts'
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import type { Gap } from './log-source.ts'
import type { FeedPorts, PartitionFeed } from './partition-feed.ts'
import type { ScanLimit } from './scan-limit.ts'

/**
 * The most reads that run at once. Each read holds one fetch response in memory, and never waits for a
 * client.
 */
const READS_MAX = 8

/**
 * The result of a shared read. `needless` means that the log was not read: while the read was queued, other
 * reads cached or indexed the records, or its streams ended.
 */
export type ReadResult = Gap | 'read' | 'failed' | 'needless'

interface Read {
  readonly from: Position
  readonly streams: Map<EventStream, ScanLimit>
  /** Whether the read has delivered its first chunk. No stream can join the read after that. */
  hasDelivered: boolean
}

interface FeedReads {
  /** The partition's reads that are running or queued, each with the promise of its result. */
  readonly pending: Map<Read, Promise<ReadResult>>
  /**
   * The number of offsets and bytes in the partition's last non-empty read. It serves as an estimate for the
   * next read.
   */
  last: { readonly offsetCount: number; readonly bytes: number } | null
}

export class SharedReads {
  readCount = 0
  readonly #ports: FeedPorts
  readonly #byFeed = new WeakMap<PartitionFeed, FeedReads>()
  readonly #waiting = new Deque<() => void>()
  #freeCount = READS_MAX

  constructor(ports: FeedPorts) {
    this.#ports = ports
  }

  /**
   * The average number of bytes per offset in the partition's last non-empty read. Null if there was none
   * yet.
   */
  findBytesPerOffset(feed: PartitionFeed): number | null {
    const { last } = this.#readsOf(feed)
    return last && last.bytes / last.offsetCount
  }

  /**
   * Finds another stream's pending read that this stream should wait for, instead of starting its own. Such a read
   * starts at or shortly before this stream's position, so it will probably put the needed records into the chunk
   * cache.
   *
   * Joining a read is better than waiting for one. A stream can join a read that starts at exactly its position and has
   * delivered nothing yet (`canJoin`).
   *
   * @returns A promise for the end of the read. Null if there is no read to wait for, or if the stream can join a read.
   */
  findNearby(stream: EventStream, feed: PartitionFeed): Promise<unknown> | null {
    const { pending, last } = this.#readsOf(feed)
    const position = stream.positionIn(feed)
    let nearby: Promise<unknown> | null = null
    for (const [read, result] of pending) {
      if (canJoin(read, position)) return null
      const distance = position.offset - read.from.offset
      if (distance >= 0 && distance < (last?.offsetCount ?? 0)) nearby ??= result
    }
    return nearby
  }

  read(stream: EventStream, feed: PartitionFeed, limit: ScanLimit): Promise<ReadResult> {
    const { pending } = this.#readsOf(feed)
    const from = stream.positionIn(feed)
    for (const [read, result] of pending) {
      if (!canJoin(read, from)) continue
      read.streams.set(stream, limit)
      return result
    }
    const read = { from, streams: new Map([[stream, limit]]), hasDelivered: false }
    const result = this.#withReadSlot(() => this.#run(read, feed)).finally(() => pending.delete(read))
    pending.set(read, result)
    return result
  }

  async #withReadSlot(run: () => Promise<ReadResult>): Promise<ReadResult> {
    if (this.#freeCount-- <= 0) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await run()
    } finally {
      this.#freeCount++
      this.#waiting.shift()?.()
    }
  }

  async #run(read: Read, feed: PartitionFeed): Promise<ReadResult> {
    const { clock, source, eventWriter } = this.#ports
    const { from, streams } = read
    const needsRead = ({ isEnded, keyHashes }: EventStream): boolean =>
      !isEnded && (keyHashes === null || feed.skipOtherKeys(from, false, keyHashes) === null)
    if (feed.findNext(from, false) !== null || ![...streams.keys()].some(needsRead)) return 'needless'
    this.readCount++
    const cacheChunk = feed.beginRead()
    let [bytes, endOffset] = [0, from.offset]
    const result = await source.read(feed.topicPartition, from, 0, async (chunk) => {
      read.hasDelivered = true
      bytes += chunk.size
      endOffset = chunk.end.offset
      cacheChunk(chunk)
      const nowMs = clock.monotonicMs()
      for (const stream of streams.keys()) if (stream.isEnded || stream.isFull(nowMs)) streams.delete(stream)
      if (feed.isClosed || streams.size === 0) return false
      for (const [stream, limit] of streams)
        limit.scannedBytes += stream.replay(feed, chunk, 1 / streams.size)
      await eventWriter.flushed()
      return true
    })
    if (bytes > 0) this.#readsOf(feed).last = { offsetCount: endOffset - from.offset, bytes }
    return result
  }

  #readsOf(feed: PartitionFeed): FeedReads {
    let reads = this.#byFeed.get(feed)
    if (reads === undefined) this.#byFeed.set(feed, (reads = { pending: new Map(), last: null }))
    return reads
  }
}

function canJoin({ from, hasDelivered }: Read, { offset, epoch, isExact }: Position): boolean {
  return !hasDelivered && from.offset === offset && from.epoch === epoch && from.isExact === isExact
}
