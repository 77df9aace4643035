/**
 * Tells clients when the jobs that they await have ended. A watch is one client's subscription on this broker: FindJobs adds jobs to
 * it, and AwaitJobs waits for its notices. Nothing is stored. A client repeats FindJobs every few seconds, which renews its jobs and
 * covers a lost notice.
 *
 * Invariant: a notice has `isFinished` only if the end of its job is committed.
 */
import { backgroundClock } from '../../../base/wait.ts'
import type { RequestContext } from '../../../broker/services.ts'
import type { OffsetSpan } from '../../../queue-model/offset-runs.ts'
import type { Cancel, Clock } from '../../../env/index.ts'
import type { ResponseOf } from '../../../protocol/apis.ts'
import { CHANGED_JOBS_MAX } from '../../../protocol/messages/queue-jobs.ts'

/** A watched job takes about 400 bytes. A broker gives them a 64th of its heap limit, and keeps at most 100,000. */
const BUDGET = { entryBytes: 400, heapFraction: 1 / 64, countMax: 100_000 }
/** How long a watch or a watched job is kept without a renewal, in ms. It is removed within twice that time. */
const KEPT_MS = 10_000

type Notice = ResponseOf<'AwaitJobs'>['notices'][number]

interface Watch {
  /** The watched jobs and the notices, each of which is charged to the budget. */
  count: number
  readonly notices: Notice[]
  usedMs: number
  /** When the client last took its notices. This and the other times are on the monotonic clock. */
  takenMs: number
  wake: (() => void) | null
}

interface Entry {
  readonly watch: Watch
  readonly label: number
  usedMs: number
}

export class JobWatches {
  readonly #clock: Clock
  readonly #watches = new Map<string, Watch>()
  /** The entries of each share partition, by offset, and then by watch ID and label. */
  readonly #partitions = new Map<object, Map<number, Map<string, Entry>>>()
  #freeCount: number
  #cancelSweep: Cancel | null = null

  constructor(clock: Clock, heapLimitBytes = Infinity) {
    this.#clock = clock
    this.#freeCount = Math.min(BUDGET.countMax, (heapLimitBytes * BUDGET.heapFraction) / BUDGET.entryBytes)
  }

  /**
   * Adds an unfinished job to a watch, or renews it. A watch may use as much of the budget as remains free.
   *
   * @param label - Identifies the share partition in the client's notices.
   * @returns False if the budget is full.
   */
  add(watchId: string, label: number, partition: object, offset: number): boolean {
    const watch = this.#use(watchId)
    if (watch === null) return false
    const key = `${watchId} ${label}`
    const offsets = this.#partitions.get(partition) ?? new Map<number, Map<string, Entry>>()
    const entries = offsets.get(offset) ?? new Map<string, Entry>()
    if (!entries.has(key)) {
      if (watch.count >= this.#freeCount) return false
      this.#charge(watch, 1)
    }
    entries.set(key, { watch, label, usedMs: watch.usedMs })
    this.#partitions.set(partition, offsets.set(offset, entries))
    return true
  }

  /** Reports the watched jobs in the spans as finished, except those that `isExcluded` chooses. */
  finish(partition: object, spans: readonly OffsetSpan[], isExcluded: (offset: number) => boolean): void {
    const offsets = this.#partitions.get(partition)
    if (offsets === undefined) return
    for (const { startOffset, endOffset } of spans) {
      const count = endOffset - startOffset
      const candidates =
        count < offsets.size
          ? Array.from({ length: count }, (_, index) => startOffset + index)
          : offsets.keys()
      for (const offset of candidates)
        if (offset >= startOffset && offset < endOffset && offsets.has(offset) && !isExcluded(offset))
          this.#notify(offsets, offset, true)
    }
  }

  /** Makes the clients look for their jobs again, because the share partition is closed. */
  abandon(partition: object): void {
    const offsets = this.#partitions.get(partition)
    for (const offset of offsets?.keys() ?? []) this.#notify(offsets!, offset, false)
    this.#partitions.delete(partition)
  }

  /** Waits for notices. A later call for the same watch ends this one. @returns Null if the budget is full. */
  async wait(
    watchId: string,
    maxWaitMs: number,
    connection: RequestContext['connection'],
  ): Promise<Notice[] | null> {
    const watch = this.#use(watchId)
    if (watch === null) return null
    watch.wake?.()
    if (watch.notices.length === 0 && !connection.isEnding)
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          cancel()
          connection.unwatchEnd(wake)
          watch.wake = null
          resolve()
        }
        const cancel = this.#clock.after(Math.min(maxWaitMs, KEPT_MS), wake)
        connection.watchEnd((watch.wake = wake))
      })
    watch.usedMs = watch.takenMs = this.#clock.monotonicMs()
    const notices = watch.notices.splice(0, CHANGED_JOBS_MAX)
    this.#charge(watch, -notices.length)
    return notices
  }

  close(): void {
    this.#cancelSweep?.()
    for (const watch of this.#watches.values()) watch.wake?.()
  }

  #use(watchId: string): Watch | null {
    const nowMs = this.#clock.monotonicMs()
    let watch = this.#watches.get(watchId)
    if (watch === undefined) {
      if (this.#freeCount < 1) return null
      this.#freeCount--
      this.#watches.set(watchId, (watch = { count: 0, notices: [], usedMs: 0, takenMs: nowMs, wake: null }))
      this.#sweepLater()
    }
    watch.usedMs = nowMs
    return watch
  }

  #notify(offsets: Map<number, Map<string, Entry>>, offset: number, isFinished: boolean): void {
    for (const { watch, label } of offsets.get(offset)!.values()) {
      watch.notices.push({ label, offset, isFinished })
      watch.wake?.()
    }
    offsets.delete(offset)
  }

  #sweepLater(): void {
    this.#cancelSweep ??= backgroundClock(this.#clock).after(KEPT_MS, () => {
      this.#cancelSweep = null
      this.#sweep()
      if (this.#watches.size > 0) this.#sweepLater()
    })
  }

  #sweep(): void {
    const startMs = this.#clock.monotonicMs() - KEPT_MS
    for (const [partition, offsets] of this.#partitions) {
      for (const [offset, entries] of offsets) {
        for (const [key, { watch, usedMs }] of entries)
          if (usedMs < startMs && entries.delete(key)) this.#charge(watch, -1)
        if (entries.size === 0) offsets.delete(offset)
      }
      if (offsets.size === 0) this.#partitions.delete(partition)
    }
    for (const [watchId, watch] of this.#watches) {
      // A client that cannot open a connection for AwaitJobs keeps adding jobs, and never takes its notices.
      if (watch.takenMs < startMs) this.#charge(watch, -watch.notices.splice(0).length)
      if (watch.usedMs < startMs && watch.wake === null && this.#watches.delete(watchId)) this.#freeCount++
    }
  }

  #charge(watch: Watch, count: number): void {
    watch.count += count
    this.#freeCount -= count
  }
}
