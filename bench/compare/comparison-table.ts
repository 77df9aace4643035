/** The results of a comparison as one table, with a row for each case and system. The JSON report has all other metrics. */
import { formatNumber, formatSpread } from '../core/format.ts'
import type { CaseResult, MetricResult } from '../runner.ts'
import { contestsOf } from './contests.ts'
import { NEIGHBOUR_RATE, SUITE_WORKLOADS } from './names.ts'

export const TABLE_LEGEND =
  'Medians, with minimum and maximum for rates and pauses. A ratio is the first row of a case divided by this row. CPU and RSS are ' +
  'those of the brokers, summed. Without a fixed rate, latency includes the wait behind the records in flight.'

interface Column {
  readonly title: string
  readonly cell: (result: CaseResult, first: CaseResult) => string
}

const CPU_UNIT = 's/M records'

function find({ metrics }: CaseResult, name: string, unit?: string): MetricResult | undefined {
  return metrics.find((metric) => metric.name === name && (unit === undefined || metric.unit === unit))
}

/** A fixed rate is a condition, not a result. */
function findRate(result: CaseResult, name: string): MetricResult | undefined {
  return result.conditions.ratePerSecond === null ? find(result, name) : undefined
}

const spread = (metric?: MetricResult): string => (metric === undefined ? '' : formatSpread(metric))
const median = (metric?: MetricResult, divisor = 1): string =>
  metric === undefined ? '' : formatNumber(metric.median / divisor)

function ratio(of: (result: CaseResult) => MetricResult | undefined): Column['cell'] {
  return (result, first) => {
    const own = of(result)?.median ?? 0
    return result === first || own === 0 ? '' : median(of(first), own)
  }
}

const findCpu = (result: CaseResult): MetricResult | undefined => find(result, 'brokers CPU', CPU_UNIT)

const besideNeighbour =
  (name: string) =>
  (result: CaseResult): MetricResult | undefined =>
    find(result, NEIGHBOUR_RATE) && find(result, name)

const COLUMNS: readonly Column[] = [
  { title: 'MB/s', cell: (result) => spread(findRate(result, 'throughput')) },
  { title: 'Records/s', cell: (result) => median(findRate(result, 'records')) },
  { title: 'Rate ratio', cell: ratio((result) => findRate(result, 'throughput')) },
  { title: 'CPU, µs/record', cell: (result) => median(findCpu(result)) },
  { title: 'CPU ratio', cell: ratio(findCpu) },
  {
    title: 'CPU by process',
    cell: ({ metrics }) =>
      metrics
        .filter(({ name }) => /^process \d+ CPU$/.test(name))
        .map((metric) => median(metric))
        .join(' + '),
  },
  { title: 'RSS, MB', cell: (result) => median(find(result, 'brokers RSS peak')) },
  { title: 'p50, ms', cell: (result) => median(find(result, 'p50'), 1e3) },
  { title: 'p99, ms', cell: (result) => median(find(result, 'p99'), 1e3) },
  { title: 'p50 ratio', cell: ratio(besideNeighbour('p50')) },
  { title: 'p99 ratio', cell: ratio(besideNeighbour('p99')) },
  { title: 'Neighbour, /s', cell: (result) => median(find(result, NEIGHBOUR_RATE)) },
  { title: 'Neighbour ratio', cell: ratio((result) => find(result, NEIGHBOUR_RATE)) },
  { title: 'Pause, ms', cell: (result) => spread(find(result, 'without acks')) },
  { title: 'Client cores', cell: (result) => median(find(result, 'client cores')) },
]

/** Columns without a figure are left out. */
export function comparisonTable(cases: readonly CaseResult[]): { header: string[]; rows: string[][] } {
  const contests = Object.values(SUITE_WORKLOADS).flatMap((workload) => contestsOf(cases, workload))
  const rows = contests.flatMap(({ what, results }) =>
    results.map(({ system, result }, index) => [
      index === 0 ? what : '',
      system,
      ...COLUMNS.map(({ cell }) => cell(result, results[0]!.result)),
    ]),
  )
  const isUsed = (_: string, index: number): boolean => rows.some((row) => row[index] !== '')
  return {
    header: ['Case', 'System', ...COLUMNS.map(({ title }) => title)].filter(isUsed),
    rows: rows.map((row) => row.filter(isUsed)),
  }
}
