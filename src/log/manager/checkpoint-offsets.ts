/**
 * Maps logs to the entries of the checkpoint files (docs/development/formats.md). Logs with `memory` durability have no
 * entries, because they do not survive a restart.
 */
import {
  CLEANER_CHECKPOINT,
  HIGH_WATERMARK_CHECKPOINT,
  LOG_START_CHECKPOINT,
  RECOVERY_POINT_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
} from '../fs/file-names.ts'
import type { JournaledWrites } from '../journal/journal-reader.ts'
import type { CheckpointName, OffsetEntry } from './log-directory.ts'
import type { PartitionLog } from '../partition-log.ts'

/** What the checkpoints and the journal hold for a log at startup. */
export interface LogStartupState {
  readonly recoveryPoint: number
  readonly logStartOffset: number
  readonly cleanedEndOffset: number
  readonly trustedFromOffset: number
  readonly isClean: boolean
  readonly isTopicIdChecked?: boolean
  /** The log's directory does not exist. */
  readonly isNew?: boolean
  readonly names?: readonly string[] | undefined
  readonly journaled?: JournaledWrites | undefined
  readonly isJournalDamaged?: boolean
  readonly isSalvaged?: boolean
  /** The log starts at its first segment, even if older ones are missing. */
  readonly acceptsMissingStart?: boolean
}

/** The current entries of one checkpoint file. */
export function* entriesOf(
  name: CheckpointName,
  logs: Iterable<PartitionLog>,
  highWatermarkOf: (log: PartitionLog) => number,
): Iterable<OffsetEntry> {
  for (const log of logs) {
    if (log.config.durability === 'memory') continue
    const { topic, partition } = log
    if (name === CLEANER_CHECKPOINT && log.compaction.cleanedEndOffset === 0) continue
    if (name === TIMESTAMP_CHECKPOINT && log.timestamps.trustedFromOffset === Infinity) continue
    yield { topic, partition, offset: offsetOf(name, log, highWatermarkOf) }
  }
}

function offsetOf(
  name: CheckpointName,
  log: PartitionLog,
  highWatermarkOf: (log: PartitionLog) => number,
): number {
  switch (name) {
    case RECOVERY_POINT_CHECKPOINT:
      return log.recoveryPoint
    case LOG_START_CHECKPOINT:
      return log.logStartOffset
    case HIGH_WATERMARK_CHECKPOINT:
      // Cap the checkpointed high watermark at the recovery point, because only records below that point are certain to survive a
      // power cut.
      return Math.min(highWatermarkOf(log), log.recoveryPoint)
    case TIMESTAMP_CHECKPOINT:
      return log.timestamps.trustedFromOffset
    case CLEANER_CHECKPOINT:
      return log.compaction.cleanedEndOffset
  }
}
