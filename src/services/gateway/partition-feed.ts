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
import type { Place } from './record-event.ts'
import type { RunCache } from './run-cache.ts'
import { isContinuedBy } from './runs.ts'
import type { History, Run } from './runs.ts'
import { Signal } from './waits.ts'

/** Also how long it can take to leave a replica that has dropped out of sync. */
export const POLL_MS = 2000
const RECENT_RUNS_MAX = 1024

export interface FeedPorts {
  readonly clock: Clock
  readonly source: LogSource
  readonly outbox: Outbox
  readonly index: KeyIndex
  readonly cache: RunCache
  /** For one feed. */
  readonly recentBytesMax: () => number
  readonly onDefect: (error: Error) => void
}

export interface Audience {
  publish(feed: PartitionFeed, run: Run): void
  /** The feed is about to jump. */
  detach(feed: PartitionFeed): void
  onUnreadable(feed: PartitionFeed): void
}

export class PartitionFeed {
  readonly place: Place
  /** After each read, and when the feed closes. */
  readonly polled = new Signal()
  /** Null until the end of the partition is known. */
  position: Position | null = null
  isClosed = false
  readonly #ports: FeedPorts
  readonly #audience: Audience
  readonly #recent: Run[] = []
  #recentBytes = 0
  #history: History = Symbol()

  constructor(ports: FeedPorts, place: Place, audience: Audience) {
    this.#ports = ports
    this.place = place
    this.#audience = audience
    this.#follow().catch(ports.onDefect)
  }

  /** What follows a position: a run in memory, nothing (`live`), or null if only the log can tell. @param isVerified - As for `isContinuedBy`. */
  findNext(position: Position, isVerified: boolean): Run | 'live' | null {
    const { offset, epoch } = position
    if (offset === this.position?.offset) return isVerified || epoch === this.position.epoch ? 'live' : null
    if (this.#isDeleted(position)) return null
    const run = this.#recent.findLast(({ start }) => start.offset <= offset)
    if (run !== undefined && isContinuedBy(run, position, isVerified)) return run
    return this.#ports.cache.find(this.#history, position, isVerified)
  }

  /** As `KeyIndex.skip`. */
  skipOthers(position: Position, isVerified: boolean, hashes: ReadonlySet<number>): Position | null {
    return this.#isDeleted(position)
      ? null
      : this.#ports.index.skip(this.#history, position, isVerified, hashes)
  }

  /** From here on, a search for a key needs no scan. Call once `position` is known. */
  findIndexStart(): Position {
    return this.#ports.index.findStart(this.#history, this.position!)
  }

  /** Call before a stream reads the log. @returns What keeps each of its runs for the other streams. */
  beginRead(): (run: Run) => void {
    const { index, cache, clock } = this.#ports
    const [history, endOffset] = [this.#history, this.position?.offset ?? 0]
    return (run) => {
      if (history !== this.#history || this.isClosed || run.end.offset > endOffset) return
      index.add(history, run)
      cache.add(history, run, clock.monotonicMs())
    }
  }

  close(): void {
    this.isClosed = true
    this.#endHistory()
    this.polled.notify()
  }

  async #follow(): Promise<void> {
    const { clock } = this.#ports
    let readAtMs = clock.monotonicMs()
    while (!this.isClosed) {
      if (clock.monotonicMs() - readAtMs > UNREADABLE_MS) {
        this.#audience.onUnreadable(this)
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
    const { topicId, partition } = this.place
    if (this.position === null) {
      this.position = (await source.listOffsets(topicId, [partition], LATEST))?.[partition] ?? null
      return this.position !== null
    }
    const result = await source.read(this.place, this.position, POLL_MS, (run) => this.#publish(run))
    if (typeof result === 'string' || this.isClosed) return result === 'read'
    // Each stream then finds the gap by itself, as after a reconnection.
    this.#audience.detach(this)
    this.#trim(-1)
    this.#endHistory()
    this.position = result.to
    return true
  }

  async #publish(run: Run): Promise<boolean> {
    if (this.isClosed) return false
    this.#audience.publish(this, run)
    this.position = run.end
    this.#ports.index.add(this.#history, run)
    this.#recent.push(run)
    this.#recentBytes += run.size
    this.#trim(this.#ports.recentBytesMax())
    await this.#ports.outbox.flushed()
    return true
  }

  #endHistory(): void {
    this.#ports.index.forget(this.#history)
    this.#history = Symbol()
  }

  /** Deleted records must be neither served nor skipped from memory. */
  #isDeleted({ offset }: Position): boolean {
    return offset < this.#ports.source.startOffsetOf(this.place)
  }

  #trim(bytesMax: number): void {
    const recent = this.#recent
    while (recent.length > (this.#recentBytes > bytesMax ? 0 : RECENT_RUNS_MAX))
      this.#recentBytes -= recent.shift()!.size
  }
}
