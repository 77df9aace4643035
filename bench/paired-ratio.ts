/** The ratio of two systems over rounds in which both ran, so that what slowed a whole round cancels out. */

export interface PairedRatio {
  /** The geometric mean of the rounds' ratios. */
  readonly ratio: number
  /** The 95 % confidence interval, by Student's t on their logarithms; null with one round. */
  readonly interval: readonly [low: number, high: number] | null
}

/** The 97.5th percentile of Student's t, for 1 to 10 degrees of freedom. */
const T = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228]

const meanOf = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length

export const geometricMean = (values: readonly number[]): number => Math.exp(meanOf(values.map(Math.log)))

/** Both are by round. A round that one of them lacks, or has as 0, is left out. @returns Null if no round is left. */
export function findPairedRatio(first: readonly number[], second: readonly number[]): PairedRatio | null {
  const logs = first.map((value, round) => Math.log(value / (second[round] ?? NaN))).filter(Number.isFinite)
  if (logs.length === 0) return null
  const mean = meanOf(logs)
  const degrees = logs.length - 1
  if (degrees === 0) return { ratio: Math.exp(mean), interval: null }
  // Beyond the table, the start of the Cornish-Fisher expansion is within 0.002.
  const t = T[degrees - 1] ?? 1.96 + 2.372 / degrees + 2.823 / degrees ** 2
  const margin = t * Math.sqrt(meanOf(logs.map((log) => (log - mean) ** 2)) / degrees)
  return { ratio: Math.exp(mean), interval: [Math.exp(mean - margin), Math.exp(mean + margin)] }
}
