/**
 * Counts of a share partition's records that were neither accepted nor dead-lettered. The counts are stored together with the
 * state change that raised them.
 */

export interface JobCounts {
  /** Records that failed when there was no dead-letter topic. */
  droppedCount: number
  /** Records that were deleted from the log while unfinished. */
  expiredCount: number
  cancelledCount: number
  /** Wall clock: when a record was last dropped or found expired; 0 if none was. */
  lastLossMs: number
}

export const NO_COUNTS: Readonly<JobCounts> = {
  droppedCount: 0,
  expiredCount: 0,
  cancelledCount: 0,
  lastLossMs: 0,
}

/** Merges two sets of counts by taking the larger values. A leader of an earlier release sends zeros, which must not erase the counts. */
export function largerCounts(a: JobCounts, b: JobCounts): JobCounts {
  return {
    droppedCount: Math.max(a.droppedCount, b.droppedCount),
    expiredCount: Math.max(a.expiredCount, b.expiredCount),
    cancelledCount: Math.max(a.cancelledCount, b.cancelledCount),
    lastLossMs: b.lastLossMs || a.lastLossMs,
  }
}
