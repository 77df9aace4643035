/**
 * The periodic tasks for all logs of a data directory: retention, compaction, checkpoints and producer expiry.
 *
 * A failure in one log is logged, and the task continues with the other logs. Control plane.
 */
import { FileError } from '../../env/index.ts'
import {
  CLEANER_CHECKPOINT,
  HIGH_WATERMARK_CHECKPOINT,
  RECOVERY_POINT_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
} from '../fs/file-names.ts'
import { LogCleaner } from '../cleanup/log-cleaner.ts'
import { CheckpointRotation, LOGS_PER_ROUND_MIN } from './checkpoint-rotation.ts'
import type { CheckpointName } from './log-directory.ts'
import { DEFAULTS, type LogManagerOptions, type LogManagerPorts } from './log-manager-options.ts'
import { forEachInParallel } from '../fs/parallel.ts'
import type { PartitionLog } from '../partition-log.ts'
import { LoweredRetention } from './lowered-retention.ts'
import { PeriodicWork } from './periodic-work.ts'
import { RetentionClock } from '../cleanup/retention-clock.ts'
import { LogError } from '../log-error.ts'
import type { DiskReserve } from '../space/disk-reserve.ts'
import type { ProducerBudget } from '../state/producer-budget.ts'
import { type CleanupGuard, type RetentionBounds, UNRESTRICTED } from '../cleanup/cleanup-guard.ts'

const TIMESTAMP_AUDIT_MS = 60_000
/** How often to check that the data directory still exists. The interval is short, because records acknowledged after a removal are lost. */
const DIRECTORY_CHECK_MS = 1_000
const SPACE_CHECK_MS = 1_000
const PRODUCER_TRIM_MS = 5_000
/** The interval between attempts to finish a DeleteRecords operation that a crash or a full disk interrupted. */
const UNFINISHED_TRIM_MS = 10_000
/**
 * The limit on concurrent background checkpoints. Node's thread pool has four threads, and a sync that acknowledges records must
 * not wait for a free one.
 */
const BACKGROUND_CHECKPOINTS_MAX = 2
/**
 * How many idle logs get their postponed producer snapshot written in each checkpoint round. The number is low so that an idle
 * broker stays idle.
 */
const LATE_SNAPSHOTS_PER_ROUND = 2

/** The parts of `LogManager` that maintenance uses. */
export interface MaintenanceHost {
  /** See `LogDirectory.lastCheckpointMs`. */
  readonly lastCheckpointMs: number | null
  readonly reserve: DiskReserve
  readonly producerBudget: ProducerBudget
  readonly logs: () => readonly PartitionLog[]
  readonly highWatermarkOf: (log: PartitionLog) => number
  /** Writes a checkpoint file durably. */
  readonly save: (name: CheckpointName) => Promise<void>
  /** Empties the journal. */
  readonly drainJournal: () => Promise<void>
  /** Takes the directory offline. */
  readonly fail: (cause: FileError) => void
}

type CleanerOptions = Pick<
  LogManagerOptions,
  'cleanerIntervalMs' | 'cleanerMapBytes' | 'cleanerBytesPerSecond'
>

export class LogMaintenance {
  /** The cluster's limits on retention and compaction. If null, each log follows only its own settings. @internal */
  guard: CleanupGuard<PartitionLog> | null = null
  /** @internal */
  readonly loweredRetention: LoweredRetention
  readonly #ports: LogManagerPorts
  readonly #options: LogManagerOptions
  readonly #host: MaintenanceHost
  readonly #periodic: PeriodicWork
  readonly #clock: RetentionClock
  readonly #cleaner: LogCleaner
  readonly #rotation = new CheckpointRotation()
  /** The running cleaner round, which concurrent callers share. */
  #cleaning: Promise<number> | null = null
  #isTrustUnsaved = false
  /**
   * Whether some log may not yet trust the `maxTimestamp` in the headers of new batches (`timestamp-trust.ts`). Set whenever a
   * log opens. @internal
   */
  hasUntrustedLogs = true
  #cleanerOptions: CleanerOptions
  #restartCleanerWait: () => void = () => undefined

  constructor(ports: LogManagerPorts, options: LogManagerOptions, host: MaintenanceHost) {
    this.#ports = ports
    this.#options = options
    this.#cleanerOptions = options
    this.#host = host
    this.#periodic = new PeriodicWork(ports)
    const pauseMsMax = Math.min(options.retentionCheckMs ?? Infinity, DEFAULTS.retentionCheckMs)
    this.loweredRetention = new LoweredRetention(this.#periodic, pauseMsMax, (logs) =>
      this.applyRetention(host.logs().filter((log) => logs.has(log))),
    )
    this.#clock = new RetentionClock(ports.clock, host.lastCheckpointMs)
    this.#cleaner = new LogCleaner(ports, {
      mapBytesMax: () => this.#cleanerOptions.cleanerMapBytes ?? DEFAULTS.cleanerMapBytes,
      bytesPerSecond: () => this.#cleanerOptions.cleanerBytesPerSecond ?? Infinity,
      nowMs: () => this.#clock.nowMs(),
      allowCompaction: async (log) => (this.guard === null ? UNRESTRICTED : this.guard.allowCompaction(log)),
      highWatermarkOf: host.highWatermarkOf,
      saveHighWatermarks: () => this.#saveRecoveryCheckpoints(),
    })
  }

  /** Starts the periodic tasks. Call it once. */
  start(): void {
    const { retentionCheckMs, producerExpiryCheckMs, checkpointMs } = this.#options
    this.#periodic.every(retentionCheckMs ?? DEFAULTS.retentionCheckMs, () => this.applyRetention())
    this.#periodic.every(checkpointMs ?? DEFAULTS.checkpointMs, () => this.#checkpointDueLogs())
    this.#restartCleanerWait = this.#periodic.everyAdjustable(
      () => this.#cleanerOptions.cleanerIntervalMs ?? DEFAULTS.cleanerIntervalMs,
      () => this.compact(),
    )
    this.#periodic.every(DIRECTORY_CHECK_MS, () => {
      this.#trustNewBatches()
      return this.#checkDirectory()
    })
    this.#periodic.every(SPACE_CHECK_MS, () => this.maintainReserve())
    this.#periodic.every(PRODUCER_TRIM_MS, async () => {
      this.#host.producerBudget.trim(this.#host.logs().map((log) => log.producers()))
    })
    this.#periodic.every(UNFINISHED_TRIM_MS, () =>
      this.forEach(
        this.#host.logs().filter(({ trim }) => trim.isUnfinished),
        ({ trim }) => trim.finish(),
      ),
    )
    this.#periodic.every(TIMESTAMP_AUDIT_MS, () => this.#auditTimestamps())
    this.#periodic.every(producerExpiryCheckMs ?? DEFAULTS.producerExpiryCheckMs, async () => {
      for (const log of this.#host.logs()) log.expireProducers()
    })
  }

  /** Applies new cleaner options. The interval and the rate take effect at once, and the memory limit with the next pass. */
  reconfigure(options: CleanerOptions): void {
    const before = this.#cleanerOptions
    this.#cleanerOptions = options
    if (options.cleanerIntervalMs !== before.cleanerIntervalMs) this.#restartCleanerWait()
    if (options.cleanerBytesPerSecond !== before.cleanerBytesPerSecond) this.#cleaner.rateChanged()
  }

  async maintainReserve(): Promise<void> {
    const failure = await this.#host.reserve.maintain()
    if (failure !== null) this.#host.fail(failure)
  }

  /** Runs `task`, which must not reject, after `delayMs`. */
  once(delayMs: number, task: () => Promise<void>): void {
    this.#periodic.once(delayMs, task)
  }

  stop(): void {
    this.#periodic.stop()
    this.#cleaner.stop()
  }

  /** Call after `stop`, and after closing the logs, which ends their tasks. Resolves when no task is running. */
  idle(): Promise<void> {
    return this.#periodic.idle()
  }

  /** The current time for retention, protected against wall clock jumps (`RetentionClock`). */
  nowMs(): number {
    return this.#clock.nowMs()
  }

  /** Deletes expired segments. @returns Their number. */
  async applyRetention(logs = this.#host.logs()): Promise<number> {
    const nowMs = this.#clock.nowMs()
    let count = 0
    await this.forEach(logs, async (log) => {
      const apply = (clusterBounds?: RetentionBounds): Promise<number> =>
        log.applyRetention(nowMs, this.#host.highWatermarkOf(log), clusterBounds)
      const deletedCount = await (this.guard?.retain(log, apply) ?? apply())
      count += deletedCount
    })
    return count
  }

  /** Compacts the logs that are due. @returns The number of completed passes. */
  async compact(): Promise<number> {
    this.#cleaning ??= this.#cleaner
      .clean(this.#host.logs, () => this.#host.save(CLEANER_CHECKPOINT))
      .finally(() => (this.#cleaning = null))
    return this.#cleaning
  }

  #trustNewBatches(): void {
    if (!this.hasUntrustedLogs) return
    this.hasUntrustedLogs = false
    for (const log of this.#host.logs()) {
      if (log.timestamps.trustedFromOffset < Infinity) continue
      this.hasUntrustedLogs = true
      if (this.#options.receivesValidatedBatches?.(log) !== true) continue
      log.timestamps.trustNewBatches()
      this.#isTrustUnsaved = true
    }
  }

  /** Verifies the timestamps in batch headers, one log at a time to bound the load. */
  async #auditTimestamps(): Promise<void> {
    for (const log of this.#host.logs()) {
      try {
        while (await log.timestamps.auditNext()) this.#isTrustUnsaved = true
      } catch (error) {
        if (error instanceof LogError && error.code === 'LOG_CLOSED') continue
        this.#ports.logger.warn('Cannot check the timestamps of a log; retrying later', {
          event: 'log.timestamp_audit_failed',
          directory: log.directory,
          error: error as Error,
        })
      }
    }
    await this.saveTimestampTrust()
  }

  /**
   * Writes the checkpoint file that stores, for each log, the offset from which batch header timestamps are trusted, if an offset
   * has changed.
   */
  async saveTimestampTrust(): Promise<void> {
    if (!this.#isTrustUnsaved) return
    this.#isTrustUnsaved = false
    try {
      await this.#host.save(TIMESTAMP_CHECKPOINT)
    } catch (error) {
      this.#isTrustUnsaved = true
      throw error
    }
  }

  /** Detects a removed directory: open files still accept writes, but path lookups fail. */
  async #checkDirectory(): Promise<void> {
    try {
      await this.#ports.files.stat(this.#options.directory)
    } catch (error) {
      if (error instanceof FileError && error.code === 'FILE_LOCK_LOST') this.#host.fail(error)
    }
  }

  /** Checkpoints the logs that are due in this round. The other logs keep their recovery points. */
  #checkpointDueLogs(): Promise<void> {
    const logs: PartitionLog[] = []
    const withoutSnapshot: PartitionLog[] = []
    for (const log of this.#host.logs()) {
      if (log.isCheckpointed || log.isInBurst) continue
      if (log.recoveryPoint === log.logEndOffset && log.canDeferSnapshot) withoutSnapshot.push(log)
      else logs.push(log)
    }
    const due = this.#rotation.select(logs)
    const late = withoutSnapshot.slice(0, LATE_SNAPSHOTS_PER_ROUND)
    const deferring = new Set(logs.length > LOGS_PER_ROUND_MIN ? due : [])
    const step = (log: PartitionLog): Promise<void> =>
      deferring.has(log) ? log.advanceRecoveryPoint() : log.checkpoint()
    // Empty the journal only if every log is checkpointed in this round, because emptying it syncs every log that has journal entries.
    return this.#checkpoint([...due, ...late], due.length === logs.length, step)
  }

  /** Advances the recovery point of each log to its end offset, and writes the checkpoint files. */
  async checkpoint(due = this.#host.logs(), drainsJournal = true): Promise<void> {
    await this.#checkpoint(due, drainsJournal, (log) => log.checkpoint())
  }

  async #checkpoint(
    due: readonly PartitionLog[],
    drainsJournal: boolean,
    step: (log: PartitionLog) => Promise<void>,
  ): Promise<void> {
    const isDurable = (log: PartitionLog): boolean => log.config.durability === 'disk'
    await this.forEach(
      due.filter((log) => !isDurable(log)),
      step,
    )
    await this.forEach(due.filter(isDurable), step, BACKGROUND_CHECKPOINTS_MAX)
    if (drainsJournal) await this.#host.drainJournal()
    await this.#saveRecoveryCheckpoints()
    await this.saveTimestampTrust()
  }

  async #saveRecoveryCheckpoints(): Promise<void> {
    await this.#host.save(RECOVERY_POINT_CHECKPOINT)
    await this.#host.save(HIGH_WATERMARK_CHECKPOINT)
  }

  /** Runs `work` for each log. A failure is logged, and the other logs continue. */
  async forEach(
    logs: readonly PartitionLog[],
    work: (log: PartitionLog) => Promise<unknown>,
    parallelMax?: number,
  ): Promise<void> {
    const attempt = async (log: PartitionLog): Promise<void> => {
      try {
        await work(log)
      } catch (error) {
        this.#ports.logger.warn('Cannot complete maintenance of a log', {
          event: 'log.maintenance_failed',
          directory: log.directory,
          error: error as Error,
        })
      }
    }
    await forEachInParallel(logs, attempt, parallelMax)
  }
}
