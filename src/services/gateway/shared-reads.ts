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
  readonly members: Map<EventStream, ScanLimit>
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
  findOffsetBytes(feed: PartitionFeed): number | null {
    const { last } = this.#of(feed)
    return last && last.bytes / last.offsetCount
  }

  /** A read that the stream cannot join, but that will probably cache the records at its position. */
  findNearby(stream: EventStream, feed: PartitionFeed): Promise<unknown> | null {
    const { pending, last } = this.#of(feed)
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
    const { pending } = this.#of(feed)
    const from = stream.positionIn(feed)
    for (const [read, result] of pending) {
      if (!canJoin(read, from)) continue
      read.members.set(stream, limit)
      return result
    }
    const read = { from, members: new Map([[stream, limit]]), hasDelivered: false }
    const result = this.#inTurn(() => this.#run(read, feed)).finally(() => pending.delete(read))
    pending.set(read, result)
    return result
  }

  async #inTurn(run: () => Promise<ReadResult>): Promise<ReadResult> {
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
    const { from, members } = read
    const needsRead = ({ isEnded, keyHashes }: EventStream): boolean =>
      !isEnded && (keyHashes === null || feed.skipOthers(from, false, keyHashes) === null)
    if (feed.findNext(from, false) !== null || ![...members.keys()].some(needsRead)) return 'needless'
    this.readCount++
    const keep = feed.beginRead()
    let [bytes, endOffset] = [0, from.offset]
    const result = await source.read(feed.place, from, 0, async (run) => {
      read.hasDelivered = true
      bytes += run.size
      endOffset = run.end.offset
      keep(run)
      const nowMs = clock.monotonicMs()
      for (const stream of members.keys()) if (stream.isEnded || stream.isFull(nowMs)) members.delete(stream)
      if (feed.isClosed || members.size === 0) return false
      for (const [stream, limit] of members) limit.scannedBytes += stream.replay(feed, run, 1 / members.size)
      await outbox.flushed()
      return true
    })
    if (bytes > 0) this.#of(feed).last = { offsetCount: endOffset - from.offset, bytes }
    return result
  }

  #of(feed: PartitionFeed): FeedReads {
    let reads = this.#byFeed.get(feed)
    if (reads === undefined) this.#byFeed.set(feed, (reads = { pending: new Map(), last: null }))
    return reads
  }
}

function canJoin({ from, hasDelivered }: Read, { offset, epoch, isExact }: Position): boolean {
  return !hasDelivered && from.offset === offset && from.epoch === epoch && from.isExact === isExact
}
