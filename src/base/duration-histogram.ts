/**
 * Counts durations in fixed buckets, for Prometheus histograms. Data plane: recording allocates nothing, and short
 * durations, which are the frequent ones, take the fewest comparisons.
 */

/** Inclusive upper bounds in ms: from a request served from memory to a request that times out. */
export const DURATION_BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000,
]

export class DurationHistogram {
  /** The count of each bucket, not cumulative. The last element counts the durations above every bound. */
  readonly counts = new Float64Array(DURATION_BOUNDS_MS.length + 1)
  sumMs = 0

  record(durationMs: number): void {
    let index = 0
    while (index < DURATION_BOUNDS_MS.length && durationMs > DURATION_BOUNDS_MS[index]!) index++
    this.counts[index]!++
    this.sumMs += durationMs
  }
}
