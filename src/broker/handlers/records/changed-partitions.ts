/**
 * The partitions of a consumer's fetch session that a fetch must visit. A partition with nothing to report is
 * "resting": fetches skip it until the partition calls the entry's watcher. So the cost of a fetch grows with
 * the partitions that changed and not with those in the session.
 *
 *   changed ── rest: read to its end, and the consumer knows its offsets ──► resting
 *      ▲                                                                        │
 *      └──── its offsets or role change; the request names it; `setScope` ◄─────┘
 *
 * Invariants:
 * - An entry is either changed, or watches its partition. After `close`, none watches.
 * - A partition that has records to send is changed, so rights and leadership are checked before every read.
 *
 * Data plane.
 */
import { SmallSet } from '../../../base/small-set.ts'
import type { Partition } from '../../../replication/partition.ts'

/** At this interval a fetch checks every partition of its session, even those with no reported change, in case a change was not reported. */
const FULL_VISIT_MS = 10_000

export interface Watching {
  /** The partition that this entry watches for changes while fetches skip the entry. Null while fetches must read the entry. */
  watched: Partition | null
  watcher: (() => void) | null
}

export class ChangedPartitions<Entry extends Watching> {
  /** Incremented whenever a resting entry (one that fetches skip) becomes changed. */
  wakeCount = 0
  /** The changed entries, in the order in which they are read. */
  readonly #changed = new SmallSet<Entry>()
  readonly #all: () => Iterable<Entry>
  /** The callbacks that wake delayed fetches. */
  readonly #waiters = new SmallSet<() => void>()
  #scope: readonly unknown[] = []
  #fullVisitMs = -Infinity
  #isClosed = false

  constructor(all: () => Iterable<Entry>) {
    this.#all = all
  }

  list(): Entry[] {
    return this.#changed.toArray()
  }

  /**
   * Makes the next fetch check every partition of the session if `scope` differs from the previous call's, or if `FULL_VISIT_MS`
   * has passed.
   *
   * @param scope - The values, such as the metadata image, that affect the response for all partitions.
   */
  setScope(scope: readonly unknown[], nowMs: number): void {
    const isSame = scope.every((value, index) => value === this.#scope[index])
    if (isSame && nowMs - this.#fullVisitMs < FULL_VISIT_MS) return
    this.#scope = scope
    this.#fullVisitMs = nowMs
    for (const entry of this.#all()) this.mark(entry)
  }

  mark(entry: Entry): void {
    this.#changed.add(entry)
    if (!unwatch(entry)) return
    this.wakeCount++
    if (this.#waiters.size > 0) for (const waiter of this.#waiters.toArray()) waiter()
  }

  /** Moves the entry to the end of the read order, so that the other changed entries are read first. */
  moveToEnd(entry: Entry): void {
    this.#changed.delete(entry)
    this.mark(entry)
  }

  /**
   * Makes fetches skip the entry until its partition changes.
   *
   * @returns False if the session has ended. The entry then stays changed.
   */
  rest(entry: Entry, partition: Partition): boolean {
    if (this.#isClosed) return false
    this.#changed.delete(entry)
    entry.watched = partition
    entry.watcher ??= this.mark.bind(this, entry)
    partition.watch(entry.watcher)
    return true
  }

  remove(entry: Entry): void {
    unwatch(entry)
    this.#changed.delete(entry)
  }

  /** Calls `waiter` whenever a partition changes that fetches have been skipping. */
  watch(waiter: () => void): void {
    this.#waiters.add(waiter)
  }

  unwatch(waiter: () => void): void {
    this.#waiters.delete(waiter)
  }

  /** Stops watching the partitions. A fetch that is still waiting continues, and visits all partitions. */
  close(): void {
    this.#isClosed = true
    for (const entry of this.#all()) this.mark(entry)
  }
}

/** Stops watching the entry's partition. @returns Whether the entry was watching it, that is, whether fetches were skipping the entry. */
function unwatch(entry: Watching): boolean {
  if (entry.watched === null) return false
  entry.watched.unwatch(entry.watcher!)
  entry.watched = null
  return true
}
