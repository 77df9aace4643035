/** The comparison with Kafka as tables: a row per case and a column per system. The JSON report has all other metrics. */
import { formatNumber, formatSpread } from '../core/format.ts'
import type { CaseResult } from '../runner.ts'
import { splitName, SYSTEM, VERSUS_WORKLOAD } from './names.ts'

export interface VersusTable {
  readonly header: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

export const VERSUS_LEGEND =
  'Throughput is the median in MB/s, with minimum and maximum. Latency is the median p50 / p99.'

/** Cases that the baseline ran are in a table of their own, which keeps the first one narrow. */
export function versusTables(all: readonly CaseResult[]): VersusTable[] {
  const cells = all
    .filter(({ workload }) => workload === VERSUS_WORKLOAD)
    .map((result) => ({ ...splitName(result.name), text: cellOf(result) }))
  const { disk, os, kafka, kafkaFlush, rabbitmq, skeleton, baselineDisk, baselineOs } = SYSTEM
  const tableOf = (systems: readonly string[], deciding: readonly string[]): VersusTable => {
    const whats = [
      ...new Set(cells.filter(({ system }) => deciding.includes(system)).map(({ what }) => what)),
    ]
    const find = (system: string, what: string): string =>
      cells.find((cell) => cell.system === system && cell.what === what)?.text ?? ''
    const columns = systems.filter((system) => whats.some((what) => find(system, what) !== ''))
    return {
      header: ['Case', ...columns],
      rows: whats.map((what) => [what, ...columns.map((system) => find(system, what))]),
    }
  }
  const systems = [disk, os, kafka, kafkaFlush, rabbitmq, skeleton]
  return [
    tableOf(systems, systems),
    tableOf([disk, baselineDisk, os, baselineOs], [baselineDisk, baselineOs]),
  ].filter(({ rows }) => rows.length > 0)
}

function cellOf({ metrics }: CaseResult): string {
  const [throughput, p50, p99] = ['throughput', 'p50', 'p99'].map((wanted) =>
    metrics.find(({ name }) => name === wanted),
  )
  const percentiles = [p50, p99].flatMap((metric) =>
    metric === undefined ? [] : [formatNumber(metric.median / 1e3)],
  )
  return [
    ...(throughput === undefined ? [] : [formatSpread(throughput)]),
    ...(percentiles.length === 0 ? [] : [`${percentiles.join(' / ')} ms`]),
  ].join('; ')
}
