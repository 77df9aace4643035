/** Selects the charts of a report. `core/svg-charts.ts` draws them. */
import { cpuBars } from './compare/sustained-table.ts'
import { drawBars, drawLatency, LINES_MAX } from './core/svg-charts.ts'
import type { Report } from './report.ts'
import type { MetricResult } from './runner.ts'

export interface Chart {
  /** For the file's name. */
  readonly name: string
  readonly svg: string
}

/** Workloads whose throughput is drawn side by side, with the limits of the machine among them. */
const THROUGHPUT_WORKLOADS = ['produce', 'consume-tail', 'consume-cold']

/**
 * The pictures that say most: how much goes through, and how long a record takes; of the sustained comparison, its
 * CPU time.
 */
export function drawPictures(report: Report): Chart[] {
  const foot = footOf(report)
  const costs = cpuBars(report.cases)
  if (costs.length > 0)
    return [{ name: 'cpu', svg: drawBars('CPU time of three brokers, µs per record', costs, foot) }]
  const rows = report.cases
    .filter(({ workload }) => THROUGHPUT_WORKLOADS.includes(workload))
    .flatMap(({ workload, name, conditions, metrics }) =>
      metrics
        .filter((metric) => metric.name === 'throughput')
        .map((metric) => ({ name: `${conditions.replicas === null ? 'limit' : workload}: ${name}`, metric })),
    )
  const timed = report.cases.filter(({ workload, latency }) => workload === 'end-to-end' && latency !== null)
  const latencies = timed.slice(0, LINES_MAX)
  return [
    ...(rows.length === 0
      ? []
      : [{ name: 'throughput', svg: drawBars('Throughput, MB/s of values', rows, foot) }]),
    ...(latencies.length === 0
      ? []
      : [
          {
            name: 'latency',
            svg: drawLatency('Latency at a fixed rate, from the time due', latencies, foot),
          },
        ]),
  ]
}

/** Every chart that a report gives: one per workload and kind of rate, and the latencies of each workload. */
export function drawCharts(report: Report): Chart[] {
  const foot = footOf(report)
  return [...new Set(report.cases.map(({ workload }) => workload))].flatMap((workload) => {
    const cases = report.cases.filter((each) => each.workload === workload)
    const rates = new Set(
      cases.flatMap(({ metrics }) => metrics.filter(({ better }) => better === 'higher').map(rateKey)),
    )
    const bars = [...rates].map((key) => {
      const rows = cases.flatMap(({ name, metrics }) =>
        metrics.filter((metric) => rateKey(metric) === key).map((metric) => ({ name, metric })),
      )
      return { name: slug(`${workload} ${key}`), svg: drawBars(`${workload}: ${key}`, rows, foot) }
    })
    const timed = cases.filter(({ latency }) => latency !== null)
    const lines = Array.from({ length: Math.ceil(timed.length / LINES_MAX) }, (_, index) => {
      const group = timed.slice(index * LINES_MAX, (index + 1) * LINES_MAX)
      const suffix = index === 0 ? '' : ` ${index + 1}`
      return {
        name: slug(`${workload} latency${suffix}`),
        svg: drawLatency(`${workload}: latency${suffix}`, group, foot),
      }
    })
    return [...bars, ...lines]
  })
}

function footOf({ environment, isToy }: Report): string {
  const { processor, cores, volume, node, packageVersion, commit } = environment
  return `${processor}, ${cores} cores, ${volume}, Node ${node}, Millrace ${packageVersion} (${commit ?? 'no commit'})${isToy ? ', toy sizes' : ''}`
}

const rateKey = ({ name, unit }: MetricResult): string => `${name}, ${unit}`
const slug = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-|-$/g, '')
