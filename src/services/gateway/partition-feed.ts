/**
 * A feed: the single reader that follows the end of one partition for all event streams on this broker. It also keeps
 * recent records in memory, so that a lagging stream can often catch up without reading the log. Hot path.
 *
 * Invariants:
 * - The feed passes a chunk of records to the streams and advances `position` in one synchronous step. A live stream
 *   (one that has caught up) therefore needs no position of its own, and uses the feed's.
 * - The recent chunks are contiguous, and end at `position`.
 * - Only chunks below `position` go into the key index and the chunk cache. The feed's next fetch detects a truncation
 *   of those chunks, but would miss a truncation above `position`.
 * - Once the feed has detected a truncation, lookups find no stale chunk. Chunks are indexed and cached under a token
 *   (`#generation`), and the feed replaces that token.
 */
import { sleep } from '../../base/wait.ts'
import { LATEST } from '../../broker/calls/leader-offsets.ts'
import type { Clock } from '../../env/index.ts'
import type { Position } from './event-id.ts'
import type { KeyIndex } from './key-index.ts'
import { RETRY_MS, UNREADABLE_MS, type LogSource } from './log-source.ts'
import type { EventWriter } from './event-writer.ts'
import type { TopicIdPartition } from './record-event.ts'
import type { ChunkCache } from './chunk-cache.ts'
import { containsPosition, type LogGeneration, type RecordChunk } from './record-chunks.ts'
import { Signal } from './waits.ts'

/**
 * The `maxWaitMs` of the feed's fetch. It also limits how long the feed keeps reading a local replica that has left the
 * ISR, because each new fetch chooses again between the local replica and the leader.
 */
export const POLL_MS = 2000
const RECENT_CHUNKS_MAX = 1024

export interface FeedPorts {
  readonly clock: Clock
  readonly source: LogSource
  readonly eventWriter: EventWriter
  readonly index: KeyIndex
  readonly cache: ChunkCache
  /** The memory limit for the recent chunks of one feed. */
  readonly recentBytesMax: () => number
  readonly onDefect: (error: Error) => void
}

/** Receives a feed's new records and failures. `TopicFeed` implements it. */
export interface FeedListener {
  publish(feed: PartitionFeed, chunk: RecordChunk): void
  /** Called before the feed moves its position because records were deleted or truncated. */
  onGap(feed: PartitionFeed): void
  onUnreadable(feed: PartitionFeed): void
}

export class PartitionFeed {
  readonly topicPartition: TopicIdPartition
  /** Notified after each fetch of the feed, and when the feed closes. */
  readonly polled = new Signal()
  /** The position of the feed's next fetch. Null until the partition's end offset has been looked up. */
  position: Position | null = null
  isClosed = false
  readonly #ports: FeedPorts
  readonly #listener: FeedListener
  readonly #recent: RecordChunk[] = []
  #recentBytes = 0
  #generation: LogGeneration = Symbol()

  constructor(ports: FeedPorts, topicPartition: TopicIdPartition, listener: FeedListener) {
    this.#ports = ports
    this.topicPartition = topicPartition
    this.#listener = listener
    this.#follow().catch(ports.onDefect)
  }

  /**
   * Finds the records that follow a position, without reading the log.
   *
   * @param isVerified - True if a fetch from the position has just shown that the log was not truncated
   *   there. If false, the position's leader epoch must match that of the chunk or the feed.
   * @returns A chunk from memory, `live` if the position is the feed's own, or null if the log must be read.
   */
  findNext(position: Position, isVerified: boolean): RecordChunk | 'live' | null {
    const { offset, epoch } = position
    if (offset === this.position?.offset) return isVerified || epoch === this.position.epoch ? 'live' : null
    if (this.#isDeleted(position)) return null
    const chunk = this.#recent.findLast(({ start }) => start.offset <= offset)
    if (chunk !== undefined && containsPosition(chunk, position, isVerified)) return chunk
    return this.#ports.cache.find(this.#generation, position, isVerified)
  }

  /**
   * Uses the key index to skip records that have none of the keys in `hashes`. Returns the position to
   * continue at, or null if nothing can be skipped. See `KeyIndex.skip`.
   */
  skipOtherKeys(position: Position, isVerified: boolean, hashes: ReadonlySet<number>): Position | null {
    return this.#isDeleted(position)
      ? null
      : this.#ports.index.skip(this.#generation, position, isVerified, hashes)
  }

  /**
   * Returns the earliest position from which the key index covers all records up to the feed's position. Call
   * it only when `position` is not null.
   */
  findIndexStart(): Position {
    return this.#ports.index.findStart(this.#generation, this.position!)
  }

  /**
   * Call this before a lagging stream reads the log.
   *
   * @returns A function that adds a chunk from that read to the key index and the cache, for other streams to
   *   use. The function ignores a chunk that a truncation may have made stale.
   */
  beginRead(): (chunk: RecordChunk) => void {
    const { index, cache, clock } = this.#ports
    const [generation, endOffset] = [this.#generation, this.position?.offset ?? 0]
    return (chunk) => {
      if (generation !== this.#generation || this.isClosed || chunk.end.offset > endOffset) return
      index.add(generation, chunk)
      cache.add(generation, chunk, clock.monotonicMs())
    }
  }

  close(): void {
    this.isClosed = true
    this.#endGeneration()
    this.polled.notify()
  }

  async #follow(): Promise<void> {
    const { clock } = this.#ports
    let readAtMs = clock.monotonicMs()
    while (!this.isClosed) {
      if (clock.monotonicMs() - readAtMs > UNREADABLE_MS) {
        this.#listener.onUnreadable(this)
        readAtMs = clock.monotonicMs()
      }
      if (await this.#poll()) readAtMs = clock.monotonicMs()
      else await sleep(clock, RETRY_MS)
      this.#trim(this.#ports.recentBytesMax())
      this.polled.notify()
    }
  }

  async #poll(): Promise<boolean> {
    const { source } = this.#ports
    const { topicId, partition } = this.topicPartition
    if (this.position === null) {
      this.position = (await source.listOffsets(topicId, [partition], LATEST))?.[partition] ?? null
      return this.position !== null
    }
    const result = await source.read(this.topicPartition, this.position, POLL_MS, (chunk) =>
      this.#publish(chunk),
    )
    if (typeof result === 'string' || this.isClosed) return result === 'read'
    // The records at the feed's position were deleted or truncated. `onGap` leaves each stream at the old
    // position, from which it must catch up. Each stream then finds the gap with its own read and reports it
    // to its client, as it would after a reconnection.
    this.#listener.onGap(this)
    this.#trim(-1)
    this.#endGeneration()
    this.position = result.to
    return true
  }

  async #publish(chunk: RecordChunk): Promise<boolean> {
    if (this.isClosed) return false
    this.#listener.publish(this, chunk)
    this.position = chunk.end
    this.#ports.index.add(this.#generation, chunk)
    this.#recent.push(chunk)
    this.#recentBytes += chunk.size
    this.#trim(this.#ports.recentBytesMax())
    await this.#ports.eventWriter.flushed()
    return true
  }

  #endGeneration(): void {
    this.#ports.index.forget(this.#generation)
    this.#generation = Symbol()
  }

  /**
   * Whether the position is below the log start offset. The client must then get a `reset` event, so the
   * chunks and the key index in memory must not be used.
   */
  #isDeleted({ offset }: Position): boolean {
    return offset < this.#ports.source.startOffsetOf(this.topicPartition)
  }

  #trim(bytesMax: number): void {
    const recent = this.#recent
    while (recent.length > (this.#recentBytes > bytesMax ? 0 : RECENT_CHUNKS_MAX))
      this.#recentBytes -= recent.shift()!.size
  }
}
