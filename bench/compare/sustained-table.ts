/** The results of the sustained comparison as a table of figures, a table of ratios and the bars of a chart. */
import { formatNumber } from '../core/format.ts'
import type { CaseResult, MetricResult } from '../runner.ts'
import { contestsOf } from './contests.ts'
import { splitName, SUSTAINED_WORKLOAD, SYSTEM } from './names.ts'
import { findPairedRatio, geometricMean } from '../paired-ratio.ts'
import { MIXED_LOAD, thirdsOf, type WarmUpCurve } from '../warm-up.ts'

interface Row {
  readonly title: string
  readonly metric: string
  readonly divisor?: number
  /** Default: wherever the metric was measured. */
  readonly isShown?: (result: CaseResult) => boolean
}

const isPaced = (result: CaseResult): boolean =>
  result.conditions.ratePerSecond !== null || valuesOf(result, 'offered').length > 0
const isLong = (result: CaseResult): boolean => valuesOf(result, 'first period').length > 0
const isAtFullSpeed = (result: CaseResult): boolean =>
  !isPaced(result) && valuesOf(result, 'mean').length === 0

const ROWS: readonly Row[] = [
  {
    title: 'MB/s',
    metric: 'throughput',
    isShown: isAtFullSpeed,
  },
  { title: 'Offered MB/s', metric: 'offered' },
  { title: 'First minute, MB/s', metric: 'first period' },
  { title: 'Slowest minute, MB/s', metric: 'slowest period' },
  { title: 'Last minute, MB/s', metric: 'last period' },
  { title: 'End to end, mean ms', metric: 'mean', divisor: 1e3 },
  { title: 'End to end, p50 ms', metric: 'p50', divisor: 1e3, isShown: isPaced },
  { title: 'End to end, p99 ms', metric: 'p99', divisor: 1e3 },
  { title: 'CPU, µs/record', metric: 'brokers CPU' },
  { title: 'Peak RSS, MB', metric: 'brokers RSS peak' },
  { title: 'RSS after a minute, MB', metric: 'first RSS' },
  { title: 'RSS at the end, MB', metric: 'last RSS' },
]

/** In the order of the columns. */
export const TITLES: ReadonlyMap<string, string> = new Map([
  [SYSTEM.disk, 'Millrace'],
  [SYSTEM.again, SYSTEM.again],
  [SYSTEM.baselineDisk, 'Baseline'],
  [SYSTEM.kafka, 'Kafka, no fsync'],
  [SYSTEM.kafkaFlush, 'Kafka, flush.messages=1'],
  [SYSTEM.rabbitmq, SYSTEM.rabbitmq],
  [SYSTEM.diskAlone, SYSTEM.diskAlone],
])

/** By round. CPU time is also measured per GB, which the table leaves out. */
export function valuesOf(result: CaseResult | undefined, metric: string): readonly number[] {
  return result?.metrics.find(({ name, unit }) => name === metric && unit !== 's/GB')?.values ?? []
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0)

export function sustainedTable(cases: readonly CaseResult[]): { header: string[]; rows: string[][] } {
  const resultsOf = (system: string): CaseResult[] =>
    cases.filter(({ name }) => splitName(name).system === system)
  const systems = [...TITLES.keys()].filter((system) => resultsOf(system).length > 0)
  const rows = contestsOf(cases, SUSTAINED_WORKLOAD).flatMap(({ what, results }) => {
    const find = (system: string): CaseResult | undefined =>
      results.find((each) => each.system === system)?.result
    const any = results[0]!.result
    const shown = ROWS.filter(
      ({ metric, isShown }) => valuesOf(any, metric).length > 0 && (isShown?.(any) ?? true),
    )
    return shown.map((row, index) => [
      index === 0 ? what : '',
      row.title,
      ...systems.map((system) => cellOf(row, find(system))),
    ])
  })
  return {
    header: ['Case', 'Measure', ...systems.map((system) => TITLES.get(system)!)],
    rows,
  }
}

function cellOf({ metric, divisor = 1 }: Row, result?: CaseResult): string {
  const values = valuesOf(result, metric)
  return values.length === 0 ? '' : formatNumber(geometricMean(values) / divisor)
}

export const RATIO_LEGEND =
  'The next table divides Millrace’s figure by the other’s. Low and high are the ends of the 95 % confidence interval of the paired rounds.'

export function sustainedRatios(cases: readonly CaseResult[]): { header: string[]; rows: string[][] } {
  const rows = contestsOf(cases, SUSTAINED_WORKLOAD).flatMap(({ what, results }) => {
    const millrace = results.find(({ system }) => system === SYSTEM.disk)?.result
    if (millrace === undefined) return []
    return results
      .filter(({ result }) => result !== millrace)
      .map(({ system, result }, index) => [
        index === 0 ? what : '',
        TITLES.get(system)!,
        ...['throughput', 'brokers CPU'].flatMap((metric) => {
          const paired = findPairedRatio(valuesOf(millrace, metric), valuesOf(result, metric))
          return [paired?.ratio, paired?.interval?.[0], paired?.interval?.[1]].map(
            (value) => value?.toFixed(2) ?? '',
          )
        }),
      ])
  })
  return { header: ['Case', 'Other', 'Throughput', 'Low', 'High', 'CPU', 'Low', 'High'], rows }
}

/** The first warm-up of each cluster. The legend counts those of the cases too. */
export function warmUpTable(curves: readonly WarmUpCurve[]): {
  legend: string
  header: string[]
  rows: string[][]
} {
  const rows = curves
    .filter(({ load }) => load.startsWith(MIXED_LOAD))
    .map(({ system, load, points }) => {
      const costs = points.map(([, cpu]) => cpu)
      return [
        TITLES.get(system) ?? system,
        load,
        String(points.at(-1)![0]),
        ...[costs[0]!, ...thirdsOf(costs)].map(formatNumber),
      ]
    })
  return {
    legend:
      'The last table has the CPU time per record, in µs, while each cluster warmed up before its first case. ' +
      `Counting those of the cases, ${curves.filter(({ isFlat }) => isFlat).length} of ${curves.length} warm-ups ended with a flat curve.`,
    header: ['System', 'Load', 'Seconds', 'First turn', 'First third', 'Middle third', 'Last third'],
    rows,
  }
}

/** Millrace beside Kafka, in the cases that run at full speed. Single records cost a hundred times as much. */
export function cpuBars(cases: readonly CaseResult[]): { name: string; metric: MetricResult }[] {
  return contestsOf(cases, SUSTAINED_WORKLOAD).flatMap(({ what, results }) =>
    results.flatMap(({ system, result }) => {
      const metric = result.metrics.find(({ name, unit }) => name === 'brokers CPU' && unit !== 's/GB')
      if (metric === undefined || !isAtFullSpeed(result) || isLong(result)) return []
      if (system === SYSTEM.disk)
        return [{ name: `${what.replace(/^franz-go, (read a )?|^kafka-producer-/, '')}: Millrace`, metric }]
      return system === SYSTEM.kafka ? [{ name: TITLES.get(system)!, metric }] : []
    }),
  )
}

/** How to read the table, how long the load lasted, and whether retention deleted meanwhile. */
export function sustainedNotes(all: readonly CaseResult[]): string[] {
  const cases = all.filter((result) => valuesOf(result, 'load').length > 0 && !isLong(result))
  if (cases.length === 0) return []
  const seconds = Math.min(...cases.map((result) => sumOf(valuesOf(result, 'load'))))
  const rounds = Math.min(...cases.map(({ repetitions }) => repetitions))
  const deleted = cases.flatMap((result) => valuesOf(result, 'deleted'))
  const without = cases
    .filter((result) => Math.max(...valuesOf(result, 'deleted')) === 0)
    .map(({ name }) => name)
  return [
    'A cell has the geometric mean of the rounds. ' +
      `CPU and RSS are the sums of three brokers. Every figure of a cluster covers at least ${Math.floor(seconds)} s of load in ${rounds} ${rounds === 1 ? 'round' : 'rounds'}. ` +
      `Retention deleted records during ${deleted.filter((records) => records > 0).length} of ${deleted.length} measurements.`,
    ...(without.length === 0
      ? []
      : [`**Retention deleted nothing during the rounds of ${without.join('; ')}.**`]),
  ]
}
