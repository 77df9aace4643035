/**
 * The loop that brings a lagging event stream (one client's HTTP response) up to date in one partition.
 *
 * Each partition has a feed: a reader that follows the end of the log for all streams. The loop ends when the stream
 * reaches the feed's position. The stream is then live, and gets its records from the feed.
 *
 * The loop reads the log only if it must. It first tries the records that are cached in memory, and the key index,
 * which shows where the stream can skip records with unwanted keys.
 */
import { sleep } from '../../base/wait.ts'
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import { RETRY_MS, UNREADABLE_MS } from './log-source.ts'
import { POLL_MS, type FeedPorts, type PartitionFeed } from './partition-feed.ts'
import { ScanLimit } from './scan-limit.ts'
import { SharedReads } from './shared-reads.ts'

/**
 * Where a stream's position is from. That of a `lookup` needs no check for truncation, and that of an `event-id` can be of any age.
 */
export type PositionOrigin = 'lookup' | 'event-id' | 'feed'

export class CatchUp {
  readonly reads: SharedReads
  readonly #ports: FeedPorts
  readonly #scanBytesMax: number

  constructor(ports: FeedPorts, scanBytesMax: number) {
    this.reads = new SharedReads(ports)
    this.#ports = ports
    this.#scanBytesMax = scanBytesMax
  }

  /**
   * Sends the client the records between the stream's position and the feed's position, and then marks the
   * stream as live in the feed's partition. The stream and the feed can change during a wait, so each
   * iteration reads their state again.
   */
  async run(stream: EventStream, feed: PartitionFeed, origin: PositionOrigin): Promise<void> {
    const { clock, eventWriter } = this.#ports
    const isFresh = origin === 'lookup'
    const limit = new ScanLimit(this.#scanBytesMax)
    let isVerified = isFresh
    let readAtMs = isFresh ? clock.monotonicMs() : -Infinity
    let failingSinceMs = Infinity
    // The position at which this stream last looked for another stream's read to wait for (`findNearby`). The stream
    // looks only once at each position, and then reads the log itself. The reason is that the other read may not return
    // the records that this stream needs.
    let waitedAt: Position | null = null
    // Start in a later microtask, so that the feed can finish publishing its current chunk of records. A stream that cannot
    // accept more data can fall behind at the start of that chunk, before the feed has advanced its own position. The two
    // positions are equal at that moment. The loop would wrongly mark the stream as live, and the client would miss the chunk.
    await (origin === 'event-id' ? this.#announceCompaction(stream, feed) : Promise.resolve())
    while (!stream.isEnded && !feed.isClosed) {
      const nowMs = clock.monotonicMs()
      const position = stream.positionIn(feed)
      const next = feed.findNext(position, isVerified)
      if (next === 'live') break
      const skipped = stream.keyHashes && feed.skipOtherKeys(position, isVerified, stream.keyHashes)
      const isAhead = position.offset > (feed.position?.offset ?? -1)
      isVerified = false
      if (stream.isFull(nowMs)) await stream.whenWritable()
      else if (skipped !== null || next !== null) {
        if (skipped !== null) stream.skipOtherKeys(feed, skipped)
        else stream.replay(feed, next!, 0)
        failingSinceMs = Infinity
        await eventWriter.flushed()
      } else if (isAhead && nowMs - readAtMs < POLL_MS) await feed.polled.wait()
      else if (nowMs - failingSinceMs > UNREADABLE_MS) stream.endUnreadable(feed)
      else if (!this.#skipAtScanLimit(stream, feed, limit)) {
        const nearby: Promise<unknown> | null =
          waitedAt === position ? null : this.reads.findNearby(stream, feed)
        waitedAt = position
        const result = await (nearby?.then(() => 'needless' as const) ?? this.reads.read(stream, feed, limit))
        if (result === 'needless') continue
        if (typeof result !== 'string') stream.skipGap(feed, result)
        isVerified = result !== 'failed'
        failingSinceMs = isVerified ? Infinity : Math.min(failingSinceMs, nowMs)
        if (isVerified) readAtMs = clock.monotonicMs()
        const isStuck = stream.positionIn(feed) === position && feed.findNext(position, isVerified) === null
        if (isStuck) await sleep(clock, RETRY_MS)
      }
    }
    stream.goLive(feed)
  }

  /** Sends a `reset` event if the client has been away for so long that a tombstone after its position may be gone. */
  async #announceCompaction(stream: EventStream, feed: PartitionFeed): Promise<void> {
    const { clock, source } = this.#ports
    const deadlineMs = clock.monotonicMs() + UNREADABLE_MS
    while (!stream.isEnded && !feed.isClosed) {
      const horizon = await source.findTombstoneHorizon(feed.topicPartition, stream.sinceMs)
      const to = stream.positionIn(feed)
      if (horizon !== null && to.offset < horizon) stream.skipGap(feed, { reason: 'compacted', to })
      if (horizon !== null) return
      if (clock.monotonicMs() > deadlineMs) stream.endUnreadable(feed)
      else await sleep(clock, RETRY_MS)
    }
  }

  /**
   * Skips offsets for a stream that subscribes to certain record keys, if the stream has read too many bytes
   * of records with other keys (see scan-limit.ts). The client gets a `reset` event for the skipped offsets.
   *
   * @returns Whether the stream was moved.
   */
  #skipAtScanLimit(stream: EventStream, feed: PartitionFeed, limit: ScanLimit): boolean {
    const bytesPerOffset = this.reads.findBytesPerOffset(feed)
    const to = bytesPerOffset === null ? null : limit.findJump(stream, feed, bytesPerOffset)
    if (to !== null) stream.skipGap(feed, { reason: 'scan-limit', to })
    return to !== null
  }
}
