/**
 * The logs of a data directory that could not be opened, and their checkpoint entries. Control plane.
 *
 * Invariant: a quarantined log keeps its checkpoint entries. Without its recovery point, the next startup would treat
 * lost or corrupt records as unflushed, truncate them and serve the rest (docs/development/faults.md D3).
 *
 * The high watermark entry is the exception. After a clean shutdown, startup skips recovery only for logs that have
 * one. A quarantined log must not skip it: its end offset may be right although a middle segment is missing.
 */
import { isUnreadable } from '../fs/atomic-file.ts'
import { type OffsetCheckpoint, partitionKey } from '../fs/checkpoint-file.ts'
import type { CheckpointName, OffsetEntry } from './log-directory.ts'
import { entriesOf } from './checkpoint-offsets.ts'
import {
  CLEANER_CHECKPOINT,
  isMovedAway,
  LOG_START_CHECKPOINT,
  parseLogDirectoryName,
  RECOVERY_POINT_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
} from '../fs/file-names.ts'
import { LogError } from '../log-error.ts'
import type { PartitionLog } from '../partition-log.ts'

const KEPT_CHECKPOINTS: readonly CheckpointName[] = [
  RECOVERY_POINT_CHECKPOINT,
  LOG_START_CHECKPOINT,
  CLEANER_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
]

interface OpenRetry {
  /** The monotonic time from which the next attempt may run. */
  readonly dueMs: number
  readonly run: () => Promise<void>
}

export class Quarantine {
  /** Why each log is quarantined, by directory name. */
  readonly errors = new Map<string, LogError>()
  /** The next attempt for each log that failed with a read error, which may be transient. */
  readonly retries = new Map<string, OpenRetry>()
  /**
   * A function for each log that still has a directory, which opens the log's valid prefix. With `isStartOnly`, it succeeds only
   * if nothing but the oldest segments is missing.
   */
  readonly salvages = new Map<string, (isStartOnly: boolean) => Promise<void>>()
  /** The topic IDs of the logs whose `partition.metadata` could be read. */
  readonly topicIds = new Map<string, string>()
  readonly #entries = new Map<string, ReadonlyMap<CheckpointName, OffsetEntry>>()

  /**
   * @param error - The error from opening the log.
   * @param found - The checkpoints read at startup, except the high watermarks.
   * @returns The log's fault. @throws `error`, if it is not limited to a corrupt or unreadable log.
   */
  add(
    topic: string,
    partition: number,
    error: unknown,
    found: ReadonlyMap<CheckpointName, OffsetCheckpoint>,
  ): LogError {
    const key = partitionKey(topic, partition)
    const fault = isUnreadable(error)
      ? new LogError('LOG_CORRUPT', `Cannot open the log ${key}: ${error.message}`, { cause: error })
      : error
    if (!(fault instanceof LogError)) throw error
    const entries = new Map<CheckpointName, OffsetEntry>()
    for (const [name, checkpoint] of found) {
      const offset = checkpoint.get(key)
      if (offset !== undefined) entries.set(name, { topic, partition, offset })
    }
    this.errors.set(key, fault)
    this.retries.delete(key)
    this.#entries.set(key, entries)
    return fault
  }

  /**
   * Quarantines the logs that have flushed records and whose directory is missing. If such a log were recreated empty
   * and became leader, its followers would truncate everything. Logs that were being deleted or renamed as strays are
   * excluded, because their checkpoint entries are removed last.
   *
   * @param names - All entries of the data directory. @param opened - The logs that were opened.
   */
  addMissing(
    directory: string,
    names: readonly string[],
    opened: ReadonlyMap<string, unknown>,
    found: ReadonlyMap<CheckpointName, OffsetCheckpoint>,
  ): readonly LogError[] {
    const errors: LogError[] = []
    for (const [key, offset] of found.get(RECOVERY_POINT_CHECKPOINT)!) {
      if (offset === 0 || opened.has(key) || this.errors.has(key)) continue
      const { topic, partition } = parseLogDirectoryName(key)!
      if (names.some((name) => isMovedAway(name, topic, partition))) continue
      const message = `Cannot open the log ${directory}/${key}: its directory is missing, although everything below ${offset} was flushed`
      const error = new LogError('LOG_GONE', message)
      this.add(topic, partition, error, found)
      errors.push(error)
    }
    return errors
  }

  /** Quarantines a log that is open. The caller closes it. */
  addOpen(log: PartitionLog, error: LogError): void {
    const { topic, partition } = log
    const key = partitionKey(topic, partition)
    const found = new Map<CheckpointName, OffsetCheckpoint>()
    for (const name of KEPT_CHECKPOINTS)
      for (const { offset } of entriesOf(name, [log], () => 0)) found.set(name, new Map([[key, offset]]))
    this.add(topic, partition, error, found)
    this.topicIds.set(key, log.topicId)
  }

  /** Removes a log from quarantine, after it was opened or its directory was removed. */
  delete(key: string): void {
    this.errors.delete(key)
    this.retries.delete(key)
    this.salvages.delete(key)
    this.topicIds.delete(key)
    this.#entries.delete(key)
  }

  /** The quarantined logs' entries for one checkpoint file. */
  *entriesOf(name: CheckpointName): Iterable<OffsetEntry> {
    for (const entries of this.#entries.values()) {
      const entry = entries.get(name)
      if (entry !== undefined) yield entry
    }
  }
}
