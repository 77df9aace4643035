/** Warms a system until its CPU time per record has stopped falling. On two cores, a JVM's compiler needs many minutes for that. */
import type { Measurement } from './workload.ts'
import { geometricMean } from './paired-ratio.ts'

export interface WarmUpCurve {
  readonly system: string
  readonly load: string
  /** After each turn: the seconds since the start, and the brokers' CPU time in µs per record. */
  readonly points: readonly (readonly [seconds: number, cpu: number])[]
  /** False if it still fell when the time was up. */
  readonly isFlat: boolean
}

/** The `load` of a cluster's first warm-up. Each case adds its own. */
export const MIXED_LOAD = 'mixed'

/** Three for each third of a curve. */
const POINTS_MIN = 9
/** Smaller gains are within the noise of a turn. */
const FLAT_RATIO = 0.95
/** How long a curve that still falls may extend the warm-up. */
const EXTENSION_MS_MAX = 15 * 60_000

/** The geometric means of the first, middle and last third. */
export function thirdsOf(values: readonly number[]): [number, number, number] {
  const third = Math.max(1, Math.floor(values.length / 3))
  const meanOf = (start: number, end?: number): number => geometricMean(values.slice(start, end))
  return [meanOf(0, third), meanOf(-2 * third, -third), meanOf(-third)]
}

/** Compares the last third with the middle one. A compiler's gains come ever more slowly, so the window grows with the curve. */
export function hasStoppedFalling(values: readonly number[]): boolean {
  const [, middle, last] = thirdsOf(values)
  return values.length >= POINTS_MIN && last >= FLAT_RATIO * middle
}

/**
 * @param turn - Runs each load once. If it measures no CPU time, the warm-up ends after `durationMsMin`.
 * @param durationMsMin - 0 skips the warm-up.
 */
export async function warmUntilFlat(
  turn: () => Promise<readonly Measurement[]>,
  durationMsMin: number,
): Promise<Pick<WarmUpCurve, 'points' | 'isFlat'>> {
  const points: [number, number][] = []
  const startMs = performance.now()
  let isFlat = true
  for (let elapsedMs = 0; elapsedMs < durationMsMin + (isFlat ? 0 : EXTENSION_MS_MAX);) {
    const costs = (await turn())
      .flatMap(({ metrics }) => metrics)
      .filter(({ name, unit, value }) => name === 'brokers CPU' && unit !== 's/GB' && value > 0)
    elapsedMs = performance.now() - startMs
    if (costs.length > 0)
      points.push([Math.round(elapsedMs / 1e3), geometricMean(costs.map(({ value }) => value))])
    isFlat = points.length === 0 || hasStoppedFalling(points.map(([, cpu]) => cpu))
  }
  return { points, isFlat }
}
