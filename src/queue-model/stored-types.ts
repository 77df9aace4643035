/** The parts of a share partition's stored state besides its ranges. The partition's leader writes them, and the coordinator keeps them. */

/** A delay span, in its stored form. */
export interface DelaySpan {
  readonly startOffset: number
  endOffset: number
  /**
   * The number of waiting records, excluding cancelled ones. Storing 0 removes the span. Records deleted from the log are counted
   * until the span is read again.
   */
  recordCount: number
  /** A lower bound on the due times of the waiting records, in wall-clock ms. */
  dueMs: number
  cutMs: number
  cutOffset: number
}

/** How many records of an ordered queue wait behind an earlier record of their key. */
export interface KeyOrderReport {
  readonly blockedCount: number
  readonly hotKeyOffset: number
  readonly hotKeyCount: number
}

export const NOTHING_BLOCKED: KeyOrderReport = { blockedCount: 0, hotKeyOffset: 0, hotKeyCount: 0 }

/** What a new leader needs to finish the cancellations of its predecessor. */
export interface StoredCancellations {
  /** The cancelled jobs whose outcomes may not be written yet, as packed `OffsetRuns`. */
  readonly unreported: Uint8Array
  /** Whether a user has been seen who may write those outcomes. */
  readonly isAuthorized: boolean
  /** The IDs of the last CancelJob requests that cancelled a job. */
  readonly requestIds: number[]
  /**
   * The unfinished jobs that have replaced others, each with the offset of the oldest of those. A write and an update hold only the
   * changes, in which a negative `firstOffset` removes the entry.
   */
  readonly replacements: { offset: number; firstOffset: number }[]
}

/** How many of a partition's newest replacements are kept. A snapshot has all of them, at 17 bytes each. */
export const REPLACEMENTS_MAX = 1000

export const NO_CANCELLATIONS: StoredCancellations = {
  unreported: new Uint8Array(),
  isAuthorized: false,
  requestIds: [],
  replacements: [],
}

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

/** Merges two sets of counts by taking the larger values.  */
export function largerCounts(a: JobCounts, b: JobCounts): JobCounts {
  return {
    droppedCount: Math.max(a.droppedCount, b.droppedCount),
    expiredCount: Math.max(a.expiredCount, b.expiredCount),
    cancelledCount: Math.max(a.cancelledCount, b.cancelledCount),
    lastLossMs: b.lastLossMs || a.lastLossMs,
  }
}
