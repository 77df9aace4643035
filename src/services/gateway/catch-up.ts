/**
 * The loop that brings a lagging event stream (one client's HTTP response) up to date in one partition. The
 * stream is up to date, or live, when it reaches the partition's feed: the shared reader that follows the end
 * of the log. The loop uses the key index and the record chunks in memory where it can, and otherwise reads
 * the log.
 */
import { sleep } from '../../base/wait.ts'
import type { Position } from './event-id.ts'
import type { EventStream } from './event-stream.ts'
import { RETRY_MS, UNREADABLE_MS } from './log-source.ts'
import { POLL_MS } from './partition-feed.ts'
import type { FeedPorts, PartitionFeed } from './partition-feed.ts'
import { ScanLimit } from './scan-limit.ts'
import { SharedReads } from './shared-reads.ts'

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
   *
   * @param isFresh - True if the stream's position was just looked up in the log, and so needs no check for
   *   truncation.
   */
  async run(stream: EventStream, feed: PartitionFeed, isFresh: boolean): Promise<void> {
    const { clock, outbox } = this.#ports
    const limit = new ScanLimit(this.#scanBytesMax)
    let isVerified = isFresh
    let readAtMs = isFresh ? clock.monotonicMs() : -Infinity
    let failingSinceMs = Infinity
    // The position at which this stream last waited for another stream's read. The stream waits only once at
    // each position, because the other read may not return the records that this stream needs.
    let waitedAt: Position | null = null
    // Start in a later microtask. A stream can fall behind while the feed is publishing a chunk, and the feed
    // advances its position past that chunk only afterwards. Until then the two positions are equal, so the
    // stream would wrongly seem to be live and would miss the chunk.
    await Promise.resolve()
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
        await outbox.flushed()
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
