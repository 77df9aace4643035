/** How the rest of the cluster restricts the retention and compaction of a log (docs/development/retention-design.md). */
import type { LogConfig } from '../log-config.ts'

/** The retention settings and the current time of one node. */
export interface RetentionRule extends Pick<
  LogConfig,
  'deletesOldSegments' | 'retentionMs' | 'retentionBytes'
> {
  readonly nowMs: number
}

/**
 * Limits that the cluster puts on retention. A segment is deleted only if it has expired under both the log's own settings and at
 * least one of `rules`.
 */
export interface RetentionBounds {
  /**
   * Returns the other nodes' rules. Called only if a segment has expired under the log's own settings. Absent if no other node
   * must agree.
   */
  readonly rules?: () => readonly RetentionRule[]
  /**
   * Called if a segment has expired under this node's settings, but the other nodes' `rules` keep it and would still keep it
   * after `CLOCK_TOLERANCE_MS`.
   */
  readonly onHeldBack?: () => void
  /**
   * Exempts the records from `offset` on from time-based retention. `onExpired` receives the offset up to which retention would
   * otherwise delete.
   */
  readonly hold?: { readonly offset: number; readonly onExpired: (endOffset: number) => void }
}

/** Bounds on the removal of tombstones and transaction markers, in wall time. */
export interface TombstoneBounds {
  /** The current time as confirmed by the cluster. A delete horizon after this time counts as not yet reached. */
  readonly confirmedNowMs: number
  /**
   * The earliest delete horizon (the time after which a tombstone may be removed) that compaction may set. Infinity means that no
   * horizon may be set.
   */
  readonly horizonMsMin: number
}

export interface CleanupGuard<Log> {
  /**
   * Runs retention by calling `apply` with the cluster's limits, or with no argument if there are none. @returns The sum of the
   * results of `apply`.
   */
  retain(log: Log, apply: (clusterBounds?: RetentionBounds) => Promise<number>): Promise<number>
  /** @returns Null if the log must not be compacted now. */
  allowCompaction(log: Log): Promise<TombstoneBounds | null>
}

export const UNRESTRICTED: TombstoneBounds = { confirmedNowMs: Infinity, horizonMsMin: -Infinity }

/** Clock differences below this value are neither reported nor corrected. The value is far above the latency of a response. */
export const CLOCK_TOLERANCE_MS = 60_000
