/**
 * The logs of a data directory that could not be opened, and what the checkpoints said of them.
 *
 * Invariant: the checkpoints go on to say it for as long as the log is there. Without its recovery point the next start would take
 * what is missing or broken for what was never flushed, cut it off, and serve the rest (docs/development/faults.md D3).
 *
 * All but that of high watermarks, which has a line for each log that was closed. By that a start after a clean stop knows which logs
 * it need not check: of a damaged one perhaps only the middle is missing, and it ends where it should. Control plane.
 */
import { isUnreadable } from '../fs/atomic-file.ts'
import { type OffsetCheckpoint, partitionKey } from '../fs/checkpoint-file.ts'
import type { CheckpointName, OffsetEntry } from './log-directory.ts'
import { isMovedAway, parseLogDirectoryName, RECOVERY_POINT_CHECKPOINT } from '../fs/file-names.ts'
import { LogError } from '../log-error.ts'

interface OpenRetry {
  /** On the monotonic clock. */
  readonly dueMs: number
  readonly run: () => Promise<void>
}

export class Quarantine {
  /** Why, by the names of the logs' directories. */
  readonly errors = new Map<string, LogError>()
  /** The next attempt for each log that failed with a read error, which may be transient. */
  readonly retries = new Map<string, OpenRetry>()
  /** For each log that has a directory: opens its valid prefix. */
  readonly salvages = new Map<string, () => Promise<void>>()
  /** Of the logs whose `partition.metadata` could be read. */
  readonly topicIds = new Map<string, string>()
  readonly #entries = new Map<string, ReadonlyMap<CheckpointName, OffsetEntry>>()

  /**
   * @param error - What opening the log failed with. @param found - The checkpoints as the start found them, but that of high watermarks.
   * @returns What is wrong with the log. @throws `error`, if that says more than that this log is damaged or cannot be read.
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
   * Adds the logs that were flushed and are not here: somebody has removed them. An empty one in such a place could lead, and all
   * others would cut theirs to that. Not those that were being deleted or set aside: their marks go last.
   *
   * @param names - Of all that is in the data directory. @param here - The logs that could be opened.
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

  /** The log was opened, or its directory is gone. */
  delete(key: string): void {
    this.errors.delete(key)
    this.retries.delete(key)
    this.salvages.delete(key)
    this.topicIds.delete(key)
    this.#entries.delete(key)
  }

  /** Its lines of one checkpoint. */
  *entriesOf(name: CheckpointName): Iterable<OffsetEntry> {
    for (const entries of this.#entries.values()) {
      const entry = entries.get(name)
      if (entry !== undefined) yield entry
    }
  }
}
