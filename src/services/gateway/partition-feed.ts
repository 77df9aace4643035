/**
 * The one reader of a partition on this broker, and what is known about the partition without another read. Data plane.
 *
 * Invariants:
 * - `position` moves in the turn in which the audience gets the run, so it is also the position of every live stream.
 * - The recent runs are contiguous, and end at `position`.
 * - Only runs below `position` are indexed or cached. A truncation there is a gap for the feed, which then starts a new history.
 */
import { sleep } from '../../base/wait.ts'
import { LATEST } from '../../broker/calls/leader-offsets.ts'
import type { Clock } from '../../env/index.ts'
import type { Position } from './event-id.ts'
import type { KeyIndex } from './key-index.ts'
import { RETRY_MS, UNREADABLE_MS } from './log-source.ts'
import type { LogSource } from './log-source.ts'
import type { Outbox } from './outbox.ts'
import type { TopicIdPartition } from './record-event.ts'
import type { ChunkCache } from './chunk-cache.ts'
import { containsPosition } from './record-chunks.ts'
import type { LogGeneration, RecordChunk } from './record-chunks.ts'
import { Signal } from './waits.ts'

/** Also how long it can take to leave a replica that has dropped out of sync. */
export const POLL_MS = 2000
const RECENT_CHUNKS_MAX = 1024

export interface FeedPorts {
  readonly clock: Clock
  readonly source: LogSource
  readonly outbox: Outbox
  readonly index: KeyIndex
  readonly cache: ChunkCache
  /** For one feed. */
  readonly recentBytesMax: () => number
  readonly onDefect: (error: Error) => void
}

export interface FeedListener {
  publish(feed: PartitionFeed, chunk: RecordChunk): void
  /** The feed is about to jump. */
  onGap(feed: PartitionFeed): void
  onUnreadable(feed: PartitionFeed): void
}

export class PartitionFeed {
  readonly topicPartition: TopicIdPartition
  /** After each read, and when the feed closes. */
  readonly polled = new Signal()
  /** Null until the end of the partition is known. */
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

  /** What follows a position: a run in memory, nothing (`live`), or null if only the log can tell. @param isVerified - As for `isContinuedBy`. */
  findNext(position: Position, isVerified: boolean): RecordChunk | 'live' | null {
    const { offset, epoch } = position
    if (offset === this.position?.offset) return isVerified || epoch === this.position.epoch ? 'live' : null
    if (this.#isDeleted(position)) return null
    const chunk = this.#recent.findLast(({ start }) => start.offset <= offset)
    if (chunk !== undefined && containsPosition(chunk, position, isVerified)) return chunk
    return this.#ports.cache.find(this.#generation, position, isVerified)
  }

  /** As `KeyIndex.skip`. */
  skipOtherKeys(position: Position, isVerified: boolean, hashes: ReadonlySet<number>): Position | null {
    return this.#isDeleted(position)
      ? null
      : this.#ports.index.skip(this.#generation, position, isVerified, hashes)
  }

  /** From here on, a search for a key needs no scan. Call once `position` is known. */
  findIndexStart(): Position {
    return this.#ports.index.findStart(this.#generation, this.position!)
  }

  /** Call before a stream reads the log. @returns What keeps each of its runs for the other streams. */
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
    // Each stream then finds the gap by itself, as after a reconnection.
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
    await this.#ports.outbox.flushed()
    return true
  }

  #endGeneration(): void {
    this.#ports.index.forget(this.#generation)
    this.#generation = Symbol()
  }

  /** Deleted records must be neither served nor skipped from memory. */
  #isDeleted({ offset }: Position): boolean {
    return offset < this.#ports.source.startOffsetOf(this.topicPartition)
  }

  #trim(bytesMax: number): void {
    const recent = this.#recent
    while (recent.length > (this.#recentBytes > bytesMax ? 0 : RECENT_CHUNKS_MAX))
      this.#recentBytes -= recent.shift()!.size
  }
}
