/** What a log is opened with, and what it asks of the data directory it is in. */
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
 * What a log asks of the data directory it is in. The two saves write marks that lie outside the log's own directory;
 * each resolves once the log's present value survives a power cut.
 */
export interface LogCheckpoints {
  /** The log is about to be cut: `recoveryPoint` has been lowered, and must be on disk before the bytes go (D6). */
  saveRecoveryPoint(): Promise<void>
  /** `logStartOffset` has moved, and must be on disk before the segments below it go. */
  saveLogStart(): Promise<void>
  /** A write, a sync or a change of names failed, and no lack of room: the whole directory is in doubt (D4). */
  deviceFailed(cause: FileError): void
}

/** For a log that stands alone: its opener keeps no marks. */
export const NO_CHECKPOINTS: LogCheckpoints = {
  saveRecoveryPoint: () => Promise.resolve(),
  saveLogStart: () => Promise.resolve(),
  deviceFailed: () => undefined,
}

/** What the logs of one process share. */
export interface LogShared {
  readonly pool: FilePool
  readonly cacheBudget: TailCacheBudget
  readonly unsyncedBudget: UnsyncedBudget
  readonly setAside: SetAsideStore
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
  }
}

/** Everything a log stands on. */
export interface LogDependencies extends LogPorts {
  readonly pool: PooledDirectory
  readonly cacheBudget: TailCacheBudget
  readonly unsyncedBudget: UnsyncedBudget
  readonly setAside: SetAsideStore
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
  readonly config: LogConfig
  /** From the checkpoint: all below was synced. 0 when unknown: the whole log is checked. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** Each change of `logStartOffset` was saved in a checkpoint, so the segments from there on must exist. */
  readonly isLogStartSaved?: boolean | undefined
  /** From the checkpoint: compaction has judged all below. Default: nothing. */
  readonly cleanedEndOffset?: number
  /** From the checkpoint: see `timestamp-trust.ts`. Default: no header is trusted. */
  readonly trustedFromOffset?: number
  readonly wasClosedCleanly: boolean
  /** What the data directory's journal holds of this log. */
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
