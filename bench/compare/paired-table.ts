/** The results of the paired comparison: this build's CPU time per record, divided round by round by that of each other build. */
import { formatNumber } from '../core/format.ts'
import { findPairedRatio, geometricMean, type PairedRatio } from '../paired-ratio.ts'
import type { CaseResult } from '../runner.ts'
import { contestsOf } from './contests.ts'
import { PAIRED_WORKLOAD, SYSTEM } from './names.ts'
import { TITLES, valuesOf } from './sustained-table.ts'

export const PAIRED_LEGEND =
  'The CPU time of three brokers in µs per record, as the geometric mean of the rounds. The ratio divides this build by the other. ' +
  'Low and high are the ends of its 95 % confidence interval. “Millrace again” is a second cluster of this build, and shows the noise.'

export function pairedTable(cases: readonly CaseResult[]): { header: string[]; rows: string[][] } {
  const rows = contestsOf(cases, PAIRED_WORKLOAD).flatMap(({ what, results }) => {
    const own = valuesOf(results.find(({ system }) => system === SYSTEM.disk)?.result, 'brokers CPU')
    return results
      .filter(({ system }) => own.length > 0 && system !== SYSTEM.disk)
      .map(({ system, result }, index) => {
        const other = valuesOf(result, 'brokers CPU')
        const paired = findPairedRatio(own, other)
        return [
          index === 0 ? what : '',
          TITLES.get(system)!,
          ...[own, other].map((values) => formatNumber(geometricMean(values))),
          ...[paired?.ratio, paired?.interval?.[0], paired?.interval?.[1]].map(
            (value) => value?.toFixed(2) ?? '',
          ),
          verdictOf(paired?.interval ?? null),
        ]
      })
  })
  return { header: ['Case', 'Other', 'This build', 'The other', 'Ratio', 'Low', 'High', 'Verdict'], rows }
}

function verdictOf(interval: PairedRatio['interval']): string {
  if (interval === null) return 'too few rounds'
  if (interval[1] < 1) return 'less CPU'
  return interval[0] > 1 ? 'more CPU' : 'within the noise'
}
