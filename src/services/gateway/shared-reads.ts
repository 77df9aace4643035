/**
 * Reads the log for streams that are behind. Streams at one position share a read, and each is charged its part. Data plane.
 *
 * Invariant: a stream that cannot take a run leaves the read, so it gets no later run of it, and delays no other stream.
 */
import { Deque } from '../../base/deque.ts'
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import type { Gap } from './log-source.ts'
import type { FeedPorts, PartitionFeed } from './partition-feed.ts'
import type { ScanLimit } from './scan-limit.ts'

/** Each holds one fetch in memory, and never waits for a page. */
const READS_MAX = 8

/** `needless`: while it waited for its turn, other reads have brought what it was for. */
export type ReadResult = Gap | 'read' | 'failed' | 'needless'

interface Read {
  readonly from: Position
  readonly streams: Map<EventStream, ScanLimit>
  /** No stream can join afterwards. */
  hasDelivered: boolean
}

interface FeedReads {
  /** Those that run or wait for their turn. */
  readonly pending: Map<Read, Promise<ReadResult>>
  /** The extent of the last read that had records, as an estimate of the next. */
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

  /** The size of an offset in the last read of this partition. Null before the first. */
  findBytesPerOffset(feed: PartitionFeed): number | null {
    const { last } = this.#readsOf(feed)
    return last && last.bytes / last.offsetCount
  }

  /** A read that the stream cannot join, but that will probably cache the records at its position. */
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
    const { clock, source, outbox } = this.#ports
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
      await outbox.flushed()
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
