/** The options of a log and its dependencies on the data directory. */
import { Lanes } from '../base/serial-queue.ts'
import type { FileError, FileSystem } from '../env/index.ts'
import { FilePool, type PooledDirectory } from './fs/file-pool.ts'
import type { Journal } from './journal/journal.ts'
import type { JournaledWrites } from './journal/journal-reader.ts'
import type { LogConfig, LogPorts } from './log-config.ts'
import { SetAsideStore } from './set-aside/set-aside-store.ts'
import type { LogSpace } from './space/log-space.ts'
import type { ProducerBudget } from './state/producer-budget.ts'
import { UnsyncedBudget } from './write/flush-policy.ts'
import type { TailCacheBudget } from './write/tail-cache.ts'

/**
 * A log's calls to its data directory. Each save writes a checkpoint file outside the log's own directory, and resolves
 * once the log's current value is durable.
 */
export interface LogCheckpoints {
  /** `recoveryPoint` was lowered for a truncation, and must be durable before bytes are removed (D6). */
  saveRecoveryPoint(): Promise<void>
  /** `logStartOffset` has moved, and must be durable before the segments below it are deleted. */
  saveLogStart(): Promise<void>
  /** A write, sync, rename or removal failed on the device: the whole data directory must go offline (D4). */
  deviceFailed(cause: FileError): void
}

/** For a log without a data directory, and therefore without checkpoint files. */
export const NO_CHECKPOINTS: LogCheckpoints = {
  saveRecoveryPoint: () => Promise.resolve(),
  saveLogStart: () => Promise.resolve(),
  deviceFailed: () => undefined,
}

/** A failover starts thousands at once. They would evict the segments' descriptors, and every other sync would wait behind them. */
const EPOCH_SAVES_MAX = 64

/** Resources that the logs of one process share. */
export interface LogShared {
  readonly pool: FilePool
  readonly cacheBudget: TailCacheBudget
  readonly unsyncedBudget: UnsyncedBudget
  readonly setAside: SetAsideStore
  /** @internal */
  readonly epochSaves: Lanes
  /** Absent: every log syncs its own segments. */
  readonly journal?: Journal
}

/** @param openFilesMax - Handles of cold segments and indexes kept open. */
export function createLogShared(
  files: FileSystem,
  openFilesMax: number,
  cacheBudget: TailCacheBudget,
): LogShared {
  const unsyncedBudget = new UnsyncedBudget(files.unsyncedBytesMax)
  return {
    pool: new FilePool(files, openFilesMax),
    cacheBudget,
    unsyncedBudget,
    setAside: new SetAsideStore(),
    epochSaves: new Lanes(EPOCH_SAVES_MAX),
  }
}

export interface LogDependencies extends LogPorts {
  readonly pool: PooledDirectory
  readonly cacheBudget: TailCacheBudget
  readonly unsyncedBudget: UnsyncedBudget
  readonly setAside: SetAsideStore
  /** @internal */
  readonly epochSaves: Lanes
  readonly journal?: Journal
  readonly directory: string
  readonly topicId: string
  readonly partition: number
}

export interface PartitionLogOptions {
  /** Absolute path of the log's directory; created if it is missing. */
  readonly directory: string
  readonly topic: string
  readonly partition: number
  readonly topicId: string
  /** The caller has just read `topicId` from the directory. Default: false. */
  readonly isTopicIdChecked?: boolean | undefined
  /** The directory's current listing, if the caller has it. @internal */
  readonly names?: readonly string[] | undefined
  /** Given if the directory does not exist: syncs its parent. @internal */
  readonly syncParent?: (() => Promise<void>) | undefined
  readonly config: LogConfig
  /** From the checkpoint: records below it were synced. 0 if unknown: recovery checks the whole log. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** Each change of `logStartOffset` was saved in a checkpoint, so the segments from there on must exist. */
  readonly isLogStartSaved?: boolean | undefined
  /** From the checkpoint: records below it are compacted. Default: 0. */
  readonly cleanedEndOffset?: number
  /** From the checkpoint: see `timestamp-trust.ts`. Default: no header is trusted. */
  readonly trustedFromOffset?: number
  readonly wasClosedCleanly: boolean
  /** This log's entries in the data directory's journal. */
  readonly journaled?: JournaledWrites | undefined
  /** A file of that journal is corrupt or unreadable. */
  readonly isJournalDamaged?: boolean | undefined
  /** The log is known to be corrupt: keep its valid prefix, even if the rest cannot be set aside. */
  readonly isSalvaged?: boolean | undefined
  readonly checkpoints?: LogCheckpoints
  readonly shared?: LogShared
  /** Absent: the log writes until the disk is full. */
  readonly space?: LogSpace | undefined
  /** Absent: only `producerCountMax` applies. */
  readonly producerBudget?: ProducerBudget
}
