/** The recent values of a figure. Brokers keep no history, so a chart starts when its page is opened. */

export interface Sample {
  readonly timeMs: number
  /** Null leaves a gap in the chart. */
  readonly value: number | null
}

/** The number of samples kept: ten minutes at the usual polling interval. */
const SAMPLES_MAX = 300

export function withSample(
  history: readonly Sample[] | undefined,
  timeMs: number,
  value: number | null,
): readonly Sample[] {
  return [...(history ?? []), { timeMs, value }].slice(-SAMPLES_MAX)
}
