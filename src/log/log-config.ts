/** The configuration of one log, with every default of the log layer, and the ports that a log depends on. */
import type { Clock, FileSystem, Logger } from '../env/index.ts'

export interface LogPorts {
  readonly clock: Clock
  readonly files: FileSystem
  readonly logger: Logger
}

export interface LogConfig {
  /**
   * When an append counts as durable and may be acknowledged. `disk`: once it is synced. `os`: once it is written.
   * `memory`: once it is written to an in-memory file system.
   */
  readonly durability: 'disk' | 'os' | 'memory'
  /** Largest segment in bytes; a larger batch gets a segment of its own. At most 2^31 - 1: positions are int32 in the index. */
  readonly segmentBytes: number
  /** A segment is rolled at this age, which restarts do not reset. */
  readonly segmentMs: number
  /** Each segment rolls up to this many ms before `segmentMs`. */
  readonly segmentJitterMs: number
  /** With `os` durability, the append that leaves this many records unsynced waits for a sync. Infinity: no limit. */
  readonly flushMessages: number
  /** With `os` durability, a sync starts at most this many ms after a write; with 0, appends wait for it. Infinity: no limit. */
  readonly flushMs: number
  /** Age in ms at which a segment is deleted; -1: never. */
  readonly retentionMs: number
  /** Size in bytes above which the oldest segments are deleted; -1: unlimited. */
  readonly retentionBytes: number
  /** Whether retention must keep the segments that tiered storage has not copied yet: those from `LogExport.copiedEndOffset` on. */
  readonly keepsUncopied?: boolean
  /** Bytes of log between two index entries. */
  readonly indexIntervalBytes: number
  /** Largest index file in bytes; a full index rolls its segment. */
  readonly indexBytesMax: number
  /** `cleanup.policy` includes `delete`: retention applies. */
  readonly deletesOldSegments: boolean
  /** `cleanup.policy` includes `compact`: only the newest record of each key is kept. */
  readonly isCompacted: boolean
  /** How long compaction keeps a tombstone after it has removed the older records of its key. */
  readonly deleteRetentionMs: number
  /** The share of the cleanable bytes that must be dirty before the log is compacted: 0 to 1. */
  readonly minCleanableDirtyRatio: number
  /** The minimum age of a record before it is compacted. */
  readonly minCompactionLagMs: number
  /** The age at which a record is compacted regardless of the dirty ratio. Infinity: no limit. */
  readonly maxCompactionLagMs: number
  /** Ms between a topic's deletion and the removal of its files. */
  readonly fileDeleteDelayMs: number
  /**
   * Bytes of written batches that stay in memory. A larger cache lowers throughput: batches that survive two
   * young-generation collections are freed only by full collections.
   */
  readonly tailCacheBytes: number
  /** Ms without an append after which a producer's state expires. */
  readonly producerIdExpirationMs: number
  /** The most producers whose state is kept. Beyond that, the longest idle ones are evicted (docs/development/faults.md X25). */
  readonly producerCountMax: number
}

const MIB = 2 ** 20
const DAY_MS = 86_400_000

export const DEFAULT_LOG_CONFIG: LogConfig = {
  durability: 'disk',
  segmentBytes: 1024 * MIB,
  segmentMs: 7 * DAY_MS,
  segmentJitterMs: 0,
  flushMessages: Infinity,
  flushMs: Infinity,
  retentionMs: 7 * DAY_MS,
  retentionBytes: -1,
  indexIntervalBytes: 4096,
  indexBytesMax: 10 * MIB,
  deletesOldSegments: true,
  isCompacted: false,
  deleteRetentionMs: DAY_MS,
  minCleanableDirtyRatio: 0.5,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Infinity,
  fileDeleteDelayMs: 60_000,
  tailCacheBytes: 4 * MIB,
  producerIdExpirationMs: DAY_MS,
  // This limit is higher than the count at which a leader starts to reject new producers (`producer-budget.ts`).
  producerCountMax: 250_000,
}

/** The largest possible segment, because the index stores file positions as int32. */
export const SEGMENT_BYTES_MAX = 2 ** 31 - 1

/** The largest offset distance within a segment, because the index stores offsets in 31 bits relative to the base offset. */
export const RELATIVE_OFFSET_MAX = 2 ** 31 - 1
