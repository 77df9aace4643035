/** The records of a share partition that ended neither accepted nor dead-lettered. They are stored with the change that they count. */

export interface JobCounts {
  /** Failed without a dead-letter topic. */
  droppedCount: number
  /** Deleted from the log while unfinished. */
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

/** A leader of an earlier release sends zeros, which must not erase the counts. */
export function largerCounts(a: JobCounts, b: JobCounts): JobCounts {
  return {
    droppedCount: Math.max(a.droppedCount, b.droppedCount),
    expiredCount: Math.max(a.expiredCount, b.expiredCount),
    cancelledCount: Math.max(a.cancelledCount, b.cancelledCount),
    lastLossMs: b.lastLossMs || a.lastLossMs,
  }
}
