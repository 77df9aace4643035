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
 * The callbacks through which a log reaches its data directory. Each save writes a checkpoint file outside the log's own
 * directory, and resolves once the log's current value is durable.
 */
export interface LogCheckpoints {
  /** Saves a recovery point that was lowered for a truncation. It must be durable before bytes are removed (D6). */
  saveRecoveryPoint(): Promise<void>
  /** Saves the new log start offset. It must be durable before the segments below it are deleted. */
  saveLogStart(): Promise<void>
  /** A write, sync, rename or removal failed on the device: the whole data directory must go offline (D4). */
  deviceFailed(cause: FileError): void
}

/** No-op callbacks for a log that has no data directory, and therefore no checkpoint files. */
export const NO_CHECKPOINTS: LogCheckpoints = {
  saveRecoveryPoint: () => Promise.resolve(),
  saveLogStart: () => Promise.resolve(),
  deviceFailed: () => undefined,
}

/**
 * The limit on concurrent saves of leader epoch checkpoints. A failover starts thousands at once, which would evict the segments'
 * file descriptors and delay every other sync.
 */
const EPOCH_SAVES_MAX = 64

/** Resources that the logs of one process share. */
export interface LogShared {
  readonly pool: FilePool
  readonly cacheBudget: TailCacheBudget
  readonly unsyncedBudget: UnsyncedBudget
  readonly setAside: SetAsideStore
  /** @internal */
  readonly epochSaves: Lanes
  /** The data directory's write-ahead journal. If absent, every log syncs its own segments. */
  readonly journal?: Journal
}

/** @param openFilesMax - How many read handles of segments and indexes are kept open for reuse. */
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
  /** Whether the caller has just read `topicId` from the directory, so that it need not be checked again. Default: false. */
  readonly isTopicIdChecked?: boolean | undefined
  /** The directory's current listing, if the caller has it. @internal */
  readonly names?: readonly string[] | undefined
  /** Syncs the parent directory. Set only if the log's directory does not exist yet. @internal */
  readonly syncParent?: (() => Promise<void>) | undefined
  readonly config: LogConfig
  /** From the checkpoint: records below it were synced. 0 if unknown: recovery checks the whole log. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** Whether every change of `logStartOffset` was checkpointed. If so, all segments from that offset on must exist. */
  readonly isLogStartSaved?: boolean | undefined
  /** From the checkpoint: records below it are compacted. Default: 0. */
  readonly cleanedEndOffset?: number
  /** From the checkpoint: batch header timestamps are trusted from this offset on (`timestamp-trust.ts`). Default: none are trusted. */
  readonly trustedFromOffset?: number
  readonly wasClosedCleanly: boolean
  /** This log's entries in the data directory's journal. */
  readonly journaled?: JournaledWrites | undefined
  /** Whether a file of the data directory's journal is corrupt or unreadable. */
  readonly isJournalDamaged?: boolean | undefined
  /** The log is known to be corrupt: keep its valid prefix, even if the rest cannot be set aside. */
  readonly isSalvaged?: boolean | undefined
  readonly checkpoints?: LogCheckpoints
  readonly shared?: LogShared
  /** Tracks and reserves free disk space. If absent, the log writes until the disk is full. */
  readonly space?: LogSpace | undefined
  /** Limits the producer state of all logs together. If absent, only `producerCountMax` applies. */
  readonly producerBudget?: ProducerBudget
}
