/** The dependencies and options of a `LogManager`. */
import type { FileSystem, Random } from '../../env/index.ts'
import type { JournalOptions } from '../journal/journal.ts'
import type { LogConfig, LogPorts } from '../log-config.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { ProducerLimits } from '../state/producer-budget.ts'

export interface LogManagerPorts extends LogPorts {
  readonly random: Random
}

export interface LogManagerOptions {
  /** Absolute path of the data directory. */
  readonly directory: string
  readonly nodeId: number
  /** The expected cluster ID. Default: the ID stored in the directory, or a new one for a new directory. */
  readonly clusterId?: string | null
  /**
   * Whether a directory that names another cluster or node has never been used, so that this node may adopt it. Called
   * with the directory locked. Default: the directory is rejected.
   */
  readonly isUnused?: () => Promise<boolean>
  /** Called if a failed write or sync cannot be recorded, so that the next startup would wrongly trust the page cache. */
  readonly onUnrecordedFailure?: ((markerPath: string) => void) | undefined
  /** The file system for logs with `memory` durability. */
  readonly memoryFiles: FileSystem
  /** The configuration of a log found at startup, until `updateConfig`. */
  readonly configFor?: (topic: string) => LogConfig
  /**
   * A log's high watermark, which bounds retention and is checkpointed. Null if it is unknown: the checkpointed value
   * is then used. Default: the durable end offset.
   */
  readonly highWatermarkOf?: (log: PartitionLog) => number | null
  /** Whether the log's partition may have lost committed records of this leader epoch. Default: yes. @internal */
  readonly mayHaveLost?: (log: PartitionLog, leaderEpoch: number) => boolean
  /** Whether every future batch of the log has a `maxTimestamp` that a leader validated. Default: no. */
  readonly receivesValidatedBatches?: (log: PartitionLog) => boolean
  /** The journal's settings. By default no journal is written, but an existing one is always replayed. */
  readonly journal?: JournalOptions
  /** Free space that client records may not take: see `disk-reserve.ts`. Default: 0. */
  readonly reserveBytes?: number
  /** Whether a topic holds the broker's own state, and may therefore use `reserveBytes`. Default: no topic does. */
  readonly isInternalTopic?: (topic: string) => boolean
  readonly producerLimits?: ProducerLimits
  /** The memory limit of the tail cache, for all logs together. */
  readonly tailCacheBytes?: number
  readonly retentionCheckMs?: number
  readonly producerExpiryCheckMs?: number
  readonly checkpointMs?: number
  /** The interval between checks for a log to compact. */
  readonly cleanerIntervalMs?: number
  /** The memory limit of the offset map of a compaction pass. */
  readonly cleanerMapBytes?: number
  /** The read rate limit of compaction. May be Infinity. */
  readonly cleanerBytesPerSecond?: number
}

export const DEFAULTS = {
  journal: { bytesMax: 0, activeLogsMin: Infinity },
  tailCacheBytes: 128 * 2 ** 20,
  retentionCheckMs: 300_000,
  producerExpiryCheckMs: 600_000,
  checkpointMs: 60_000,
  cleanerIntervalMs: 15_000,
  // The default offset map size is enough for a million keys. A compaction pass allocates only as much as it needs.
  cleanerMapBytes: 32 * 2 ** 20,
}
