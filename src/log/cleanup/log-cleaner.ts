/**
 * Compacts the logs of a data directory one at a time, dirtiest first, at a bounded rate.
 *
 * A log is due when its dirty ratio exceeds `min.cleanable.dirty.ratio`, or a dirty record is older than
 * `max.compaction.lag.ms`. An uncleanable log (corrupt, or its output exceeds the segment size limit) is reported once
 * and skipped until the next startup. A pass that fails on a full disk is retried.
 */
import { sleep } from '../../base/wait.ts'
import type { SipKey } from '../../bytes/siphash.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { describeShortage, isResourceExhausted } from '../fs/atomic-file.ts'
import type { CompactionPlan } from './compaction-plan.ts'
import { LogError } from '../log-error.ts'
import type { Random } from '../../env/index.ts'
import type { LogPorts } from '../log-config.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { TombstoneBounds } from './cleanup-guard.ts'

interface CleanerPorts extends LogPorts {
  readonly random: Random
}

export interface LogCleanerOptions {
  /** `log.cleaner.dedupe.buffer.size`. */
  readonly mapBytesMax: () => number
  /** `log.cleaner.io.max.bytes.per.second`, applied to reads. May be Infinity. */
  readonly bytesPerSecond: () => number
  /** Returns the current time according to the `RetentionClock`. */
  readonly nowMs: () => number
  /** See `CleanupGuard`. */
  readonly allowCompaction: (log: PartitionLog) => Promise<TombstoneBounds | null>
  readonly highWatermarkOf: (log: PartitionLog) => number
  /** Checkpoints the high watermarks, capped at the recovery points. */
  readonly saveHighWatermarks: () => Promise<void>
}

export class LogCleaner {
  readonly #ports: CleanerPorts
  readonly #options: LogCleanerOptions
  readonly #codecs = new CodecSet()
  /** Logs that cannot be compacted. They are skipped until the next startup. */
  readonly #uncleanable = new WeakSet<PartitionLog>()
  #isStopped = false
  /** Ends the current pause early. */
  #pausing: AbortController | null = null

  constructor(ports: CleanerPorts, options: LogCleanerOptions) {
    this.#ports = ports
    this.#options = options
  }

  /**
   * Compacts logs until none is due.
   *
   * @param logs - Called before each pass, because logs are created and deleted concurrently.
   * @param save - Called after each completed pass.
   * @returns The number of completed passes.
   */
  async clean(logs: () => readonly PartitionLog[], save: () => Promise<void>): Promise<number> {
    const done = new Set<PartitionLog>()
    const allowed = new Map<PartitionLog, boolean>()
    let count = 0
    while (!this.#isStopped) {
      const next = await this.#dirtiest(
        logs().filter((log) => !done.has(log)),
        allowed,
      )
      if (next === null) break
      const hasMore = await this.#compact(next.log, next.plan)
      // If the offset map filled up, part of the log is still uncompacted, so the log may be chosen again in this round.
      if (hasMore !== true) done.add(next.log)
      if (hasMore === null) continue
      count++
      await save()
    }
    return count
  }

  /** Starts no more passes. The running one continues unthrottled until it is aborted. */
  stop(): void {
    this.#isStopped = true
    this.#pausing?.abort()
  }

  /** Call when the cleaner's I/O rate limit changes. Ends the current throttling pause, which was computed for the previous limit. */
  rateChanged(): void {
    this.#pausing?.abort()
  }

  /**
   * Finds the log that most needs compaction.
   *
   * @param allowed - Caches `allowCompaction` per log for this round, so that a rejected log does not cause another search.
   */
  async #dirtiest(
    logs: readonly PartitionLog[],
    allowed: Map<PartitionLog, boolean>,
  ): Promise<{ readonly log: PartitionLog; readonly plan: CompactionPlan } | null> {
    let best: { log: PartitionLog; plan: CompactionPlan } | null = null
    for (const log of logs) {
      if (this.#isStopped || this.#uncleanable.has(log) || !log.config.isCompacted) continue
      try {
        const plan = await log.compaction.plan(this.#options.nowMs(), this.#options.highWatermarkOf(log))
        if (plan === null) continue
        if (!plan.isOverdue && plan.dirtyRatio <= log.config.minCleanableDirtyRatio) continue
        if (!allowed.has(log)) allowed.set(log, (await this.#options.allowCompaction(log)) !== null)
        if (allowed.get(log) === false) continue
        if (best === null || rank(plan) > rank(best.plan)) best = { log, plan }
      } catch (error) {
        this.#handleFailure(log, error)
      }
    }
    return best
  }

  /** @returns Whether dirty records remain because the map was full; null if the pass did not complete. */
  async #compact(log: PartitionLog, plan: CompactionPlan): Promise<boolean | null> {
    try {
      const clusterBounds = await this.#options.allowCompaction(log)
      if (clusterBounds === null) return null
      // Checkpoint first: a follower that truncates after a crash must know which records compaction may have used to remove
      // older records (see `FollowerState`).
      if (log.recoveryPoint < plan.endOffset) await log.checkpoint()
      await this.#options.saveHighWatermarks()
      const result = await log.compaction.run({ ...plan, clusterBounds }, this.#options.nowMs(), {
        codecs: this.#codecs,
        mapBytesMax: this.#options.mapBytesMax(),
        hashKey: this.#randomHashKey(),
        pause: (bytes) => this.#pause(bytes),
      })
      if (result === null) return null
      const { logger } = this.#ports
      logger.debug('Compacted a log', { event: 'log.compacted', directory: log.directory, ...result })
      if (result.opaqueCount > 0) {
        logger.warn('Cannot compact some batches: they are unreadable; keeping them unchanged', {
          event: 'log.compaction_skipped_batches',
          directory: log.directory,
          batches: result.opaqueCount,
        })
      }
      return result.cleanedEndOffset < plan.endOffset
    } catch (error) {
      this.#handleFailure(log, error)
      return null
    }
  }

  #handleFailure(log: PartitionLog, error: unknown): void {
    const isPermanent = error instanceof LogError && error.code !== 'LOG_BUSY' && log.failure === null
    if (isPermanent) this.#uncleanable.add(log)
    const fields = { directory: log.directory, error: error as Error }
    if (isPermanent)
      this.#ports.logger.error('Cannot compact a log; skipping it until the next startup', {
        event: 'log.compaction_failed',
        ...fields,
      })
    else if (isResourceExhausted(error))
      this.#ports.logger.warn(`Cannot compact a log: ${describeShortage(error)}; retrying later`, {
        event: 'log.compaction_disk_full',
        ...fields,
      })
    else
      this.#ports.logger.warn('Cannot compact a log; retrying later', {
        event: 'log.compaction_retry',
        ...fields,
      })
  }

  #randomHashKey(): SipKey {
    const { random } = this.#ports
    const word = () => random.below(2 ** 16) * 2 ** 16 + random.below(2 ** 16)
    return [word(), word(), word(), word()]
  }

  /** Always yields to the event loop, so that a long pass does not block requests. */
  async #pause(bytes: number): Promise<void> {
    if (this.#isStopped) return
    const ms = (bytes / this.#options.bytesPerSecond()) * 1000
    this.#pausing = new AbortController()
    await sleep(this.#ports.clock, ms, this.#pausing.signal)
  }
}

/** The compaction priority of a plan: overdue logs first, then by dirty ratio. */
function rank({ isOverdue, dirtyRatio }: CompactionPlan): number {
  return (isOverdue ? 1 : 0) + dirtyRatio
}
