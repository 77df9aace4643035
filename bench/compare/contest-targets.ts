/**
 * What Millrace set out to reach beside other systems: to be ahead of each of them in everything that is compared, at the median
 * of one run.
 */
import { contestsOf, type Contest } from './contests.ts'
import { formatNumber } from '../core/format.ts'
import type { CaseResult } from '../runner.ts'
import type { TargetResult } from '../target.ts'

/** What decides: all of those that were measured. */
const DECIDING = [
  ['records', '1/s'],
  ['p50', 'µs'],
  ['p99', 'µs'],
] as const

/** One for each figure of each thing that was compared; none where Millrace was measured alone. */
export function findComparisonTargets(cases: readonly CaseResult[]): TargetResult[] {
  return contestsOf(cases).flatMap((contest) =>
    DECIDING.flatMap(([metric, unit]) => findLead(contest, metric, unit) ?? []),
  )
}

function findLead({ what, results }: Contest, metric: string, unit: string): TargetResult | null {
  const figures = results.flatMap(({ system, result }) => {
    const found = result.metrics.find((each) => each.name === metric && each.unit === unit)
    // Millrace driven by another system's client is not the one that is to lead, and no other system.
    const isCounted = system === results[0]!.system || !system.startsWith(results[0]!.system)
    return found !== undefined && isCounted ? [{ system, ...found }] : []
  })
  const [own, ...others] = figures
  if (own === undefined || others.length === 0) return null
  const sign = own.better === 'higher' ? 1 : -1
  const best = others.reduce((a, b) => (sign * b.median > sign * a.median ? b : a))
  return {
    target: `${what}, ${metric}: ahead of every other system`,
    measured: `${formatNumber(own.median)} ${unit}; the best other, ${best.system}: ${formatNumber(best.median)}`,
    isReached: sign * own.median > sign * best.median,
  }
}
