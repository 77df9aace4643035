/**
 * Opens, creates, deletes and closes the logs of one data directory.
 *
 * Invariants:
 * - A log has one directory, named after its topic and partition.
 * - A checkpoint never claims more than its log holds (docs/development/faults.md D6). A log lowers its checkpointed
 *   offset before it truncates, and raises it only after the records are synced.
 * - A corrupt or unreadable log does not prevent others from opening. It is quarantined unchanged (D3).
 * - A failed write or sync, other than on a full disk, fails all logs of the directory in the same event loop turn, because the
 *   device may have lost their writes too (D4). Nothing is written afterwards, not even the clean shutdown marker.
 * - The clean shutdown marker is written last, and only if every log closed without error. The journal is empty by
 *   then.
 *
 * Logs with `memory` durability use an in-memory file system and end with the process. Control plane.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { FileError, type FileSystem } from '../../env/index.ts'
import { findDeviceFailure, isDeviceFailure } from '../fs/atomic-file.ts'
import { type OffsetCheckpoint, partitionKey } from '../fs/checkpoint-file.ts'
import { CheckpointSaver } from './checkpoint-saver.ts'
import {
  CLEANER_CHECKPOINT,
  DELETED_DIRECTORY_SUFFIX,
  deletedDirectoryName,
  HIGH_WATERMARK_CHECKPOINT,
  LOG_START_CHECKPOINT,
  logDirectoryName,
  parseLogDirectoryName,
  RECOVERY_POINT_CHECKPOINT,
  strayDirectoryName,
  TIMESTAMP_CHECKPOINT,
  uniqueDigits,
} from '../fs/file-names.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../log-config.ts'
import { LogChanges } from './log-changes.ts'
import { type CheckpointName, LogDirectory } from './log-directory.ts'
import { type LogStartupState, entriesOf } from './checkpoint-offsets.ts'
import { LogError } from '../log-error.ts'
import { type LogShared, createLogShared } from '../log-options.ts'
import { forEachInParallel } from '../fs/parallel.ts'
import { logsChecksum } from './logs-checksum.ts'
import { LogMaintenance } from './maintenance.ts'
import { DEFAULTS, type LogManagerOptions, type LogManagerPorts } from './log-manager-options.ts'
import { PartitionLog } from '../partition-log.ts'
import { restoreEpoch } from '../recovery/suspect-epoch.ts'
import { Quarantine } from './quarantine.ts'
import { removeTree } from '../fs/remove-tree.ts'
import { shareSync } from '../fs/shared-sync.ts'
import { TailCacheBudget } from '../write/tail-cache.ts'
import { findNameConflict } from '../fs/directory-entries.ts'
import { loadLogs } from './log-loader.ts'
import { Journal } from '../journal/journal.ts'
import { BoundedFileSystem } from '../fs/bounded-files.ts'
import { DiskReserve, type DiskSpace } from '../space/disk-reserve.ts'
import { LogSpace } from '../space/log-space.ts'
import { withReserve } from '../space/reserved-files.ts'
import { ProducerBudget } from '../state/producer-budget.ts'
import { KeptLogs } from './kept-logs.ts'
import { type EpochOffset, RetriedBatches } from '../set-aside/retried-batches.ts'
import type { SetAsideFile } from '../set-aside/set-aside-store.ts'

/** The limit on open handles of inactive segments and indexes. */
const OPEN_FILES_MAX = 512

const CHECKPOINTS = [RECOVERY_POINT_CHECKPOINT, LOG_START_CHECKPOINT, HIGH_WATERMARK_CHECKPOINT] as const

export interface SetAsideRecords extends SetAsideFile {
  /** Null, as is `partition`, if the set-aside bytes came from the journal. */
  readonly topic: string | null
  readonly partition: number | null
  /** Whether the log holds the set-aside records again, or its start offset has moved past them. */
  readonly isRestored: boolean
}

/** How long the removal of a deleted log waits for a file that another program has open. A long wait would count as a stalled disk. */
const DELETED_BUSY_MS_MAX = 3000

export class LogManager {
  readonly dataDirectory: LogDirectory
  readonly maintenance: LogMaintenance
  /** @internal */
  readonly keptLogs: KeptLogs
  readonly #ports: LogManagerPorts
  readonly #options: LogManagerOptions
  readonly #reserve: DiskReserve
  /** @internal */
  readonly producerBudget: ProducerBudget
  readonly #journal: Journal
  readonly #retried: RetriedBatches
  readonly #shared: LogShared
  readonly #memoryShared: LogShared
  readonly #logs = new Map<string, PartitionLog>()
  readonly #quarantine = new Quarantine()
  readonly #changes = new LogChanges()
  /**
   * Removes the files of one deleted log at a time, so that a large topic does not fill the thread pool. Startup finishes any
   * removals that remain.
   */
  readonly #fileRemovals = new SerialQueue(Infinity)
  /** Pending removals of deleted logs' files. Each runs after `fileDeleteDelayMs`, or earlier if disk space gets low. */
  readonly #delayedRemovals = new Set<() => Promise<void>>()
  readonly #syncDirectory = shareSync(() => this.#ports.files.syncDirectory(this.directory))
  readonly #checkpoints: CheckpointSaver
  /** The high watermarks from the checkpoint at startup, except those of logs deleted since. */
  readonly #highWatermarks: Map<string, number>
  /**
   * Whether the checkpoint files may still list deleted logs, as they can after a crash or a full disk. A new log with such a
   * name would look like a damaged one, so the files are rewritten before a log is created.
   */
  #hasStaleCheckpoints = true
  #failure: LogError | null = null
  #isClosed = false

  /**
   * Called once, in the event loop turn in which the directory fails, after all its logs have failed. The broker must resign as
   * their leader. The directory accepts no writes until the next startup.
   */
  onDirectoryFailed: (error: LogError) => void = () => undefined

  private constructor(
    ports: LogManagerPorts,
    options: LogManagerOptions,
    dataDirectory: LogDirectory,
    reserve: DiskReserve,
    highWatermarks: OffsetCheckpoint,
  ) {
    this.#ports = { ...ports, files: new BoundedFileSystem(ports.files, (cause) => void this.fail(cause)) }
    this.#options = options
    this.dataDirectory = dataDirectory
    this.keptLogs = new KeptLogs(this.#ports.files, dataDirectory.path)
    this.#retried = new RetriedBatches({
      ...this.#ports,
      write: (task) => this.#change(() => (this.#isClosed ? Promise.resolve() : task())),
    })
    this.#reserve = reserve
    reserve.onFull = () => {
      this.#journal.releaseSpace()
      for (const removal of this.#delayedRemovals) this.maintenance.once(0, removal)
    }
    this.producerBudget = new ProducerBudget(ports, options.producerLimits)
    this.#checkpoints = new CheckpointSaver(dataDirectory, (name) => [
      ...entriesOf(name, this.#logs.values(), (log) => this.#highWatermarkOf(log)),
      ...this.#quarantine.entriesOf(name),
    ])
    this.#highWatermarks = new Map(highWatermarks)
    const cacheBudget = new TailCacheBudget(options.tailCacheBytes ?? DEFAULTS.tailCacheBytes)
    this.#journal = new Journal(this.#ports, options.journal ?? DEFAULTS.journal, {
      directory: dataDirectory.path,
      announce: () => dataDirectory.markJournal(true),
      failed: (cause) => void this.fail(asFileError(cause, dataDirectory.path)),
    })
    this.#shared = {
      ...createLogShared(this.#ports.files, OPEN_FILES_MAX, cacheBudget),
      journal: this.#journal,
    }
    this.#memoryShared = createLogShared(options.memoryFiles, OPEN_FILES_MAX, cacheBudget)
    this.maintenance = new LogMaintenance(ports, options, {
      lastCheckpointMs: dataDirectory.lastCheckpointMs,
      reserve,
      producerBudget: this.producerBudget,
      logs: () => this.logs(),
      highWatermarkOf: (log) => this.#highWatermarkOf(log),
      save: (name) => this.#save(name),
      drainJournal: () => this.#journal.drain(),
      fail: (cause) => void this.fail(cause),
    })
  }

  /**
   * Locks a data directory and opens every log in it.
   *
   * @throws {LogError} `LOG_DIRECTORY_MISMATCH`. @throws {FileError} Also `FILE_LOCKED`.
   */
  static async open(basePorts: LogManagerPorts, options: LogManagerOptions): Promise<LogManager> {
    const { directory: path, nodeId } = options
    const { clusterId = null, isUnused, onUnrecordedFailure } = options
    const reserve = new DiskReserve(basePorts, path, options.reserveBytes ?? 0)
    let isRecovering = true
    const files = hasReserve(options)
      ? withReserve(basePorts.files, reserve.file, path, () => isRecovering)
      : basePorts.files
    const ports = { ...basePorts, files }
    const dataDirectory = await LogDirectory.open(ports, {
      path,
      nodeId,
      clusterId,
      isUnused,
      onUnrecordedFailure,
    })
    let manager: LogManager | null = null
    try {
      manager = new LogManager(
        ports,
        options,
        dataDirectory,
        reserve,
        await dataDirectory.readCheckpoint(HIGH_WATERMARK_CHECKPOINT),
      )
      await manager.#openAll()
      if (hasReserve(options)) await manager.maintenance.maintainReserve()
      if (manager.#failure !== null) throw manager.#failure
      await dataDirectory.writeNoFailureMarker()
      isRecovering = false
      return manager
    } catch (error) {
      if (isDeviceFailure(error)) dataDirectory.recordFailure()
      await (manager === null ? dataDirectory.release() : manager.abandon())
      throw error
    }
  }

  /** Absolute path of the data directory. */
  get directory(): string {
    return this.dataDirectory.path
  }

  get directoryId(): string {
    return this.dataDirectory.directoryId
  }

  /** Whether topics whose names differ only in case would share directories here. */
  get isCaseInsensitive(): boolean {
    return this.dataDirectory.isCaseInsensitive
  }

  get clusterId(): string {
    return this.dataDirectory.clusterId
  }

  /** The broker epoch of the last shutdown; -1 if that was unclean. */
  get cleanBrokerEpoch(): number {
    return this.dataDirectory.cleanBrokerEpoch
  }

  /** Whether all logs are as the last clean shutdown left them. Read it before any log changes. @internal */
  get matchesCleanShutdown(): boolean {
    const { cleanLogsChecksum: expected, cleanBrokerEpoch } = this.dataDirectory
    return expected !== null && expected === logsChecksum(this.logs(), cleanBrokerEpoch)
  }

  /** `LOG_DIRECTORY_FAILED` once the directory is offline, otherwise null. */
  get failure(): LogError | null {
    return this.#failure
  }

  /** The logs that could not be opened, by directory name. Their files are unchanged. */
  get quarantined(): ReadonlyMap<string, LogError> {
    return this.#quarantine.errors
  }

  get(topic: string, partition: number): PartitionLog | undefined {
    return this.#logs.get(partitionKey(topic, partition))
  }

  /** All logs, unordered. The result is a copy, so it is safe to hold across an `await`. */
  logs(): PartitionLog[] {
    return [...this.#logs.values()]
  }

  /** The bytes that recovery and truncations have set aside, oldest first. @throws {FileError} */
  async listSetAside(): Promise<SetAsideRecords[]> {
    const found = await this.#shared.setAside.list(this.#ports.files)
    const { mayHaveLost = () => true } = this.#options
    const described = found.map((file) => {
      const key = file.path.slice(this.directory.length + 1, file.path.lastIndexOf('/'))
      const { topic = null, partition = null } = parseLogDirectoryName(key) ?? {}
      const log = this.#logs.get(key)
      const isHeld = log !== undefined && isRestored(file, log, this.#options)
      return { log, file: { ...file, topic, partition, isRestored: isHeld } }
    })
    const retried = await this.#retried.find(
      described.flatMap(({ log, file }) => {
        if (log === undefined || file.isRestored || file.startOffset === file.endOffset) return []
        const hasReached = (place: EpochOffset): boolean =>
          holdsUpTo(log, place) ||
          (place.endOffset <= log.logStartOffset && !mayHaveLost(log, place.leaderEpoch))
        return { file, log, hasReached, highWatermark: this.#highWatermarkOf(log) }
      }),
    )
    return described.map(({ file }) => (retried.has(file.path) ? { ...file, isRestored: true } : file))
  }

  /**
   * @internal Removes a set-aside file or a stray log directory. A directory is first renamed as deleted, so that a crash never
   * leaves a partial stray log.
   */
  async removeKept(path: string): Promise<void> {
    const { files } = this.#ports
    const deleted = path.replace(/-stray$/, DELETED_DIRECTORY_SUFFIX)
    await this.#guarded(() => (deleted === path ? files.remove(path) : files.rename(path, deleted)))
    if (deleted !== path) await this.#removeTree(files, deleted)
    this.#reserve.measureSoon()
  }

  /** The log's high watermark as checkpointed at startup, or 0. It is a lower bound (D6). */
  checkpointedHighWatermark(topic: string, partition: number): number {
    const saved = this.#highWatermarks.get(partitionKey(topic, partition)) ?? 0
    // Cap the result before a batch whose leader epoch contradicts the epoch checkpoint. If the batch's epoch is wrong, this
    // replica would claim a committed record that no other replica has, and block the election.
    return Math.min(saved, this.get(topic, partition)?.suspectEpoch?.offset ?? saved)
  }

  /** Size and free space of the volume, in bytes. */
  space(): Promise<DiskSpace> {
    return this.#reserve.measure()
  }

  /**
   * Wraps a file system for the metadata log. When a write finds the disk full, the wrapper shrinks the reserve file (a
   * placeholder that holds disk space) and retries.
   */
  withReserve(files: FileSystem): FileSystem {
    return hasReserve(this.#options)
      ? withReserve(files, this.#reserve.file, this.directory, () => false)
      : files
  }

  /**
   * Creates a log, or returns the existing one.
   *
   * @throws {LogError} `LOG_WRONG_TOPIC` if it exists with another topic id, `LOG_CORRUPT` if it is quarantined,
   *   `LOG_DIRECTORY_FAILED`. @throws {FileError} If the disk is full.
   */
  create(topic: string, partition: number, topicId: string, config: LogConfig): Promise<PartitionLog> {
    const create = async (): Promise<PartitionLog> => {
      if (this.#isClosed) throw new LogError('LOG_CLOSED', `Cannot use ${this.directory}: it is closed`)
      const key = partitionKey(topic, partition)
      const existing = this.#logs.get(key)
      if (existing?.topicId === topicId) return existing
      const directory = `${this.dataDirectory.path}/${logDirectoryName(topic, partition)}`
      if (existing !== undefined) {
        throw new LogError(
          'LOG_WRONG_TOPIC',
          `Cannot create the log ${directory}: it exists with topic id ${existing.topicId}, expected ${topicId}`,
        )
      }
      const quarantine = this.#quarantine.errors.get(key)
      if (quarantine !== undefined) throw quarantine
      const files = this.#filesFor(config)
      const isNew = (await files.stat(directory)) === null
      const conflict = isNew ? null : await findNameConflict(files, this.dataDirectory.path, key)
      if (conflict !== null)
        throw new LogError('LOG_DIRECTORY_MISMATCH', `Cannot create the log ${directory}: ${conflict}`)
      if (this.#hasStaleCheckpoints) await this.#rewriteCheckpoints()
      return this.#open(topic, partition, topicId, config, {
        recoveryPoint: 0,
        logStartOffset: 0,
        cleanedEndOffset: 0,
        trustedFromOffset: Infinity,
        isClean: false,
        isNew,
      })
    }
    return this.#changes.runCreation(topic, partition, () => this.#guarded(create))
  }

  /**
   * Tries again to open a log that could not be read at startup, if its backoff has passed.
   *
   * @returns Whether this call opened it.
   * @throws {LogError} `LOG_DIRECTORY_FAILED`. @throws {FileError} If the disk is full or no descriptor is available.
   */
  retryOpen(topic: string, partition: number): Promise<boolean> {
    return this.#change(async () => {
      const key = partitionKey(topic, partition)
      const retry = this.#quarantine.retries.get(key)
      if (this.#isClosed || retry === undefined || this.#ports.clock.monotonicMs() < retry.dueMs) return false
      await retry.run()
      return this.#logs.has(key)
    })
  }

  /**
   * Opens the valid prefix of a quarantined log as an incomplete log, and sets the rest aside as far as the free space allows.
   *
   * @param isStartOnly - Accept only the loss of the oldest segments. The log does not become incomplete.
   * @returns Whether this call opened it. A log that is missing or unreadable, or has lost its topic id, stays quarantined.
   * @throws {LogError} `LOG_DIRECTORY_FAILED`. @throws {FileError} If the disk is full or no descriptor is available.
   */
  salvage(topic: string, partition: number, isStartOnly = false): Promise<boolean> {
    return this.#change(async () => {
      const key = partitionKey(topic, partition)
      const salvage = this.#quarantine.salvages.get(key)
      if (this.#isClosed || salvage === undefined) return false
      await salvage(isStartOnly)
      if (!this.#logs.has(key)) return false
      // Save the lowered recovery point: with the old one, a restart would quarantine the log again.
      await this.#rewriteCheckpoints()
      return true
    })
  }

  /**
   * Deletes a log, if it exists. Its name is free when this resolves. Its files are removed after `fileDeleteDelayMs`,
   * or at once when disk space is low.
   *
   * @throws {LogError} `LOG_DIRECTORY_FAILED`. @throws {FileError} If the disk is full.
   */
  async remove(topic: string, partition: number, delayMs?: number): Promise<void> {
    const { directory, config } = await this.#change(async () => {
      const config = this.get(topic, partition)?.config ?? DEFAULT_LOG_CONFIG
      const name = deletedDirectoryName(topic, partition, uniqueDigits(this.#ports.random))
      return { directory: await this.#renameLog(topic, partition, name), config }
    })
    if (directory === null) return
    try {
      // Rewrite the checkpoints as a separate task, so that concurrent removals share one write. Skip that after `close`, which
      // writes them itself.
      await this.#change(async () => {
        if (this.#hasStaleCheckpoints && !this.#isClosed) await this.#rewriteCheckpoints()
      })
    } finally {
      const removal = (): Promise<void> =>
        this.#fileRemovals.run(async () => {
          if (!this.#delayedRemovals.delete(removal) || this.#isClosed) return
          await this.#removeTree(this.#filesFor(config), directory)
          this.#reserve.measureSoon()
        })
      this.#delayedRemovals.add(removal)
      this.maintenance.once(this.#reserve.state === 'ok' ? (delayMs ?? config.fileDeleteDelayMs) : 0, removal)
    }
  }

  /** Lists the partition and topic ID of every log whose topic ID is known, including quarantined logs. */
  owners(): { readonly topic: string; readonly partition: number; readonly topicId: string }[] {
    const quarantined = [...this.#quarantine.topicIds]
    return [
      ...this.logs(),
      ...quarantined.map(([key, topicId]) => ({ ...parseLogDirectoryName(key)!, topicId })),
    ]
  }

  /** @internal Closes a log and leaves its files as they are. Creating it fails with `error` until it is removed or set aside. */
  quarantine(log: PartitionLog, error: LogError): Promise<void> {
    return this.#change(async () => {
      this.#logs.delete(partitionKey(log.topic, log.partition))
      this.#quarantine.addOpen(log, error)
      await log.abandon()
    })
  }

  /**
   * @internal Closes a log whose last batch contradicts the leader epoch checkpoint, writes the checkpoint's epoch into that
   * batch, and reopens the log.
   * @throws {LogError | FileError} The log is then quarantined until `retryOpen` or `salvage` succeeds.
   */
  async repairEpoch(log: PartitionLog): Promise<void> {
    const { topic, partition, topicId, config, directory, suspectEpoch } = log
    const message = `Cannot open the log ${directory}: its last batch has a corrupt leader epoch`
    await this.quarantine(log, new LogError('LOG_CORRUPT', message))
    const run = async (): Promise<void> => {
      await restoreEpoch(this.#filesFor(config), directory, suspectEpoch!)
      await this.#open(topic, partition, topicId, config, {
        recoveryPoint: log.recoveryPoint,
        logStartOffset: log.logStartOffset,
        cleanedEndOffset: log.compaction.cleanedEndOffset,
        trustedFromOffset: log.timestamps.trustedFromOffset,
        isClean: false,
      })
    }
    const key = partitionKey(topic, partition)
    this.#quarantine.salvages.set(key, run)
    this.#quarantine.retries.set(key, { dueMs: -Infinity, run })
    await this.retryOpen(topic, partition)
  }

  /**
   * Closes a log and renames its directory as a stray, for an operator to inspect.
   *
   * @param featureLevel - The cluster's feature level. A stray log without a recorded level is removed only together with its topic.
   */
  setAside(topic: string, partition: number, featureLevel = 0): Promise<void> {
    return this.#change(async () => {
      const name = strayDirectoryName(topic, partition, uniqueDigits(this.#ports.random))
      const isOnDisk = this.get(topic, partition)?.config.durability !== 'memory'
      if ((await this.#renameLog(topic, partition, name)) !== null && isOnDisk) {
        this.keptLogs.adopt([name])
        if (featureLevel > 0) await this.keptLogs.recordLevel(name, featureLevel)
      }
      await this.#rewriteCheckpoints()
    })
  }

  /**
   * Closes all logs, then writes the checkpoints and, if nothing failed, the clean shutdown marker. Always releases the
   * lock.
   *
   * @param brokerEpoch - Stored in the marker, to show which broker incarnation's data is complete. Default: none.
   * @throws {LogError} `LOG_NOT_CLOSED_CLEANLY` if a write failed. No acknowledged record is lost: the next startup
   *   recovers the logs.
   */
  async close(brokerEpoch = -1): Promise<void> {
    if (this.#isClosed) return
    await this.#stopBackgroundWork()
    const faults: unknown[] = []
    const attempt = async (work: () => Promise<void>): Promise<void> => {
      try {
        await work()
      } catch (error) {
        faults.push(error)
      }
    }
    try {
      await attempt(() => this.#journal.close())
      await forEachInParallel(this.logs(), (log) => attempt(() => log.close()))
      await this.maintenance.idle()
      for (const name of CHECKPOINTS) await attempt(() => this.#save(name))
      await attempt(() => this.maintenance.saveTimestampTrust())
      // Keep the directory marked as using a journal while a log is quarantined, because that log may hold a copy of journal entries.
      if (faults.length === 0 && this.quarantined.size === 0)
        await attempt(() => this.dataDirectory.markJournal(false))
      // Keep the previous checksum of the logs if this process never registered with the controller. The process then could not
      // report any damage, and a new checksum would make the next startup treat damaged logs as intact.
      const hasRegistered = brokerEpoch !== this.cleanBrokerEpoch
      const checksum = hasRegistered
        ? logsChecksum(this.logs(), brokerEpoch)
        : this.dataDirectory.cleanLogsChecksum
      if (faults.length === 0)
        await attempt(() => this.dataDirectory.writeCleanShutdownMarker(brokerEpoch, checksum ?? undefined))
    } finally {
      await this.#reserve.file.stop()
      await this.dataDirectory.release()
    }
    if (faults.length === 0) return
    const [cause] = faults
    const found = cause instanceof Error ? cause.message : String(cause)
    throw new LogError(
      'LOG_NOT_CLOSED_CLEANLY',
      `Cannot close the data directory ${this.directory} cleanly, so the next start checks the logs: ${found}`,
      { cause },
    )
  }

  /** Closes all logs and releases the lock without writing anything, for a shutdown after a failure. */
  async abandon(): Promise<void> {
    if (this.#isClosed) return
    await this.#stopBackgroundWork()
    try {
      await this.#reserve.file.stop()
      await this.#journal.stop()
      await this.maintenance.forEach(this.logs(), (log) => log.abandon())
      await this.maintenance.idle()
    } finally {
      await this.dataDirectory.release()
    }
  }

  async #stopBackgroundWork(): Promise<void> {
    this.#isClosed = true
    this.maintenance.stop()
    await this.#changes.idle()
  }

  #openAll(): Promise<void> {
    return loadLogs(this.#ports, {
      dataDirectory: this.dataDirectory,
      quarantine: this.#quarantine,
      setAside: this.#shared.setAside,
      keptLogs: this.keptLogs,
      logs: this.#logs,
      highWatermarks: this.#highWatermarks,
      open: (topic, partition, topicId, startup) =>
        this.#open(
          topic,
          partition,
          topicId,
          this.#options.configFor?.(topic) ?? DEFAULT_LOG_CONFIG,
          startup,
        ),
      removeTree: (directory, busyMsMax) => this.#removeTree(this.#ports.files, directory, busyMsMax),
    })
  }

  async #open(
    topic: string,
    partition: number,
    topicId: string,
    config: LogConfig,
    startup: LogStartupState,
  ): Promise<PartitionLog> {
    const { clock, logger } = this.#ports
    const ports = { clock, logger, files: this.#filesFor(config) }
    const isInternal = this.#options.isInternalTopic?.(topic) === true
    const log = await PartitionLog.open(ports, {
      directory: `${this.dataDirectory.path}/${logDirectoryName(topic, partition)}`,
      topic,
      partition,
      topicId,
      config,
      recoveryPoint: startup.recoveryPoint,
      logStartOffset: startup.logStartOffset,
      isLogStartSaved: startup.acceptsMissingStart !== true,
      isTopicIdChecked: startup.isTopicIdChecked,
      syncParent: startup.isNew === true && config.durability !== 'memory' ? this.#syncDirectory : undefined,
      cleanedEndOffset: startup.cleanedEndOffset,
      trustedFromOffset: startup.trustedFromOffset,
      wasClosedCleanly: startup.isClean,
      names: startup.names,
      journaled: startup.journaled,
      isJournalDamaged: startup.isJournalDamaged,
      isSalvaged: startup.isSalvaged,
      shared: config.durability === 'memory' ? this.#memoryShared : this.#shared,
      space: config.durability === 'memory' ? undefined : new LogSpace(clock, this.#reserve, isInternal),
      producerBudget: this.producerBudget,
      checkpoints: {
        saveRecoveryPoint: async () => {
          await this.#save(RECOVERY_POINT_CHECKPOINT)
          // Also save the high watermark, which is capped at the recovery point and must be lowered with it.
          await this.#save(HIGH_WATERMARK_CHECKPOINT)
        },
        saveLogStart: () => this.#save(LOG_START_CHECKPOINT),
        deviceFailed: (cause) => {
          if (config.durability !== 'memory') this.fail(cause)
        },
      },
    })
    this.#logs.set(partitionKey(topic, partition), log)
    this.#quarantine.delete(partitionKey(topic, partition))
    this.maintenance.hasUntrustedLogs = true
    return log
  }

  /** @returns The new path, or null if the log has no directory. */
  async #renameLog(topic: string, partition: number, name: string): Promise<string | null> {
    const key = partitionKey(topic, partition)
    const log = this.#logs.get(key)
    const files = log === undefined ? this.#ports.files : this.#filesFor(log.config)
    const from = `${this.dataDirectory.path}/${logDirectoryName(topic, partition)}`
    const to = `${this.dataDirectory.path}/${name}`
    this.#logs.delete(key)
    this.#quarantine.delete(key)
    this.#highWatermarks.delete(key)
    await log?.abandon()
    if ((await files.stat(from)) === null) return null
    if (log === undefined && (await findNameConflict(files, this.dataDirectory.path, key)) !== null)
      return null
    await files.rename(from, to)
    this.#shared.setAside.forget(from)
    this.#hasStaleCheckpoints = true
    await files.syncDirectory(this.dataDirectory.path)
    return to
  }

  /** Rewrites the checkpoint files, so that a new log cannot inherit the entries of a deleted log with the same name. */
  async #rewriteCheckpoints(): Promise<void> {
    for (const name of CHECKPOINTS) await this.#save(name)
    // The cleaner and timestamp checkpoint files are optional, so rewrite them only if they may have entries.
    if (await this.#checkpoints.mayExist(CLEANER_CHECKPOINT)) await this.#save(CLEANER_CHECKPOINT)
    if (await this.#checkpoints.mayExist(TIMESTAMP_CHECKPOINT)) await this.#save(TIMESTAMP_CHECKPOINT)
    this.#hasStaleCheckpoints = false
  }

  /** Runs a task that creates or deletes a log, after all earlier such tasks. */
  #change<T>(task: () => Promise<T>): Promise<T> {
    return this.#changes.run(() => this.#guarded(task))
  }

  #save(name: CheckpointName): Promise<void> {
    return this.#guarded(() => this.#checkpoints.save(name))
  }

  /** Runs I/O on the directory unless it has failed. A device error in the task fails the directory. */
  async #guarded<T>(task: () => Promise<T>): Promise<T> {
    if (this.#failure !== null) throw this.#failure
    try {
      return await task()
    } catch (error) {
      throw isDeviceFailure(error) ? this.fail(error) : error
    }
  }

  /** If the error is a device failure, makes the next startup distrust the page cache. */
  noteFailure(error: unknown): void {
    if (findDeviceFailure(error) !== null) this.dataDirectory.recordFailure()
  }

  /** Takes the directory offline after a failed write or sync, including one of another component's files. */
  fail(cause: FileError): LogError {
    if (this.#failure !== null) return this.#failure
    this.dataDirectory.recordFailure()
    const message = `The data directory ${this.directory} has failed: ${cause.message}`
    const error = new LogError('LOG_DIRECTORY_FAILED', message, { cause })
    this.#failure = error
    void this.#journal.stop()
    void this.#reserve.file.stop()
    this.#ports.logger.error('Cannot use the data directory; it is offline until the next startup', {
      event: 'log.directory_offline',
      error,
    })
    for (const log of this.#logs.values()) if (log.config.durability !== 'memory') log.fail(error)
    this.onDirectoryFailed(error)
    return error
  }

  #highWatermarkOf(log: PartitionLog): number {
    const { highWatermarkOf } = this.#options
    if (highWatermarkOf === undefined) return log.durableEndOffset
    return highWatermarkOf(log) ?? this.checkpointedHighWatermark(log.topic, log.partition)
  }

  #filesFor(config: LogConfig): FileSystem {
    return config.durability === 'memory' ? this.#options.memoryFiles : this.#ports.files
  }

  async #removeTree(files: FileSystem, directory: string, busyMsMax = DELETED_BUSY_MS_MAX): Promise<void> {
    try {
      await removeTree(files, directory, busyMsMax)
      await this.#guarded(() => files.syncDirectory(this.dataDirectory.path))
    } catch (error) {
      this.#ports.logger.warn('Cannot remove a deleted log; retrying at the next startup', {
        event: 'log.removal_failed',
        directory,
        error: error as Error,
      })
    }
  }
}

/**
 * Whether the log holds the given leader epoch up to `endOffset`. Two logs that share a batch's offset and leader epoch are
 * identical up to that batch.
 */
function holdsUpTo(log: PartitionLog, { leaderEpoch, endOffset }: EpochOffset): boolean {
  return (
    log.epochEntries().some(({ epoch }) => epoch === leaderEpoch) &&
    log.endOffsetForEpoch(leaderEpoch)!.endOffset >= endOffset
  )
}

/** Whether replication has restored the records of a set-aside file. `RetriedBatches` covers records that producers have resent. */
function isRestored(
  { startOffset, endOffset, leaderEpoch, cause }: SetAsideFile,
  log: PartitionLog,
  { mayHaveLost = () => true }: LogManagerOptions,
): boolean {
  if (endOffset === startOffset) return false
  if (holdsUpTo(log, { leaderEpoch, endOffset })) return true
  // Offsets that retention has since removed also count as restored, unless a truncation or a data loss may have put different
  // records at those offsets.
  return endOffset <= log.logStartOffset && cause !== 'truncated' && !mayHaveLost(log, leaderEpoch)
}

function hasReserve({ reserveBytes = 0 }: LogManagerOptions): boolean {
  return reserveBytes > 0
}

function asFileError(cause: unknown, path: string): FileError {
  if (cause instanceof FileError) return cause
  return new FileError('FILE_IO', `Cannot use the journal of ${path}: ${String(cause)}`, path, { cause })
}
