/** The attempts of a queue, as its coordinator reports them for each partition. */

/**
 * What a queue has done since `sinceMs`. The counts are not stored: they start from zero when the queue's coordinator restarts or
 * moves. To get a rate, subtract two descriptions that have the same `sinceMs`.
 */
export interface QueueActivity {
  /** When the counting began, in ms since the Unix epoch. */
  readonly sinceMs: number
  /** The attempts that succeeded. */
  readonly completed: number
  /** The attempts that failed or lost their lock. A job that was returned unstarted or postponed does not count. */
  readonly failed: number
  /** The total time that `waitCount` jobs waited for their first attempt, from when they were added or due. */
  readonly waitMs: number
  readonly waitCount: number
  /** The total time that `runCount` attempts took, from their delivery to their end. */
  readonly runMs: number
  readonly runCount: number
  /** The time since an attempt last began or ended, or else since `sinceMs`. */
  readonly idleMs: number
  /** How long the oldest job that is ready to run has waited. 0 if there is none, and null if that is unknown. */
  readonly oldestReadyAgeMs: number | null
}

/** Combines the activities of partitions. @returns An empty object if none of them has one. */
export function totalActivity(partitions: readonly { readonly activity?: QueueActivity }[]): {
  activity?: QueueActivity
} {
  const known = partitions.flatMap(({ activity }) => activity ?? [])
  return known.length === 0 ? {} : { activity: known.reduce(combine) }
}

function combine(a: QueueActivity, b: QueueActivity): QueueActivity {
  const ageMs = Math.max(a.oldestReadyAgeMs ?? 0, b.oldestReadyAgeMs ?? 0)
  return {
    sinceMs: Math.min(a.sinceMs, b.sinceMs),
    completed: a.completed + b.completed,
    failed: a.failed + b.failed,
    waitCount: a.waitCount + b.waitCount,
    waitMs: a.waitMs + b.waitMs,
    runCount: a.runCount + b.runCount,
    runMs: a.runMs + b.runMs,
    idleMs: Math.min(a.idleMs, b.idleMs),
    oldestReadyAgeMs:
      ageMs === 0 && (a.oldestReadyAgeMs === null || b.oldestReadyAgeMs === null) ? null : ageMs,
  }
}
