/** The results of `millrace bench` as a table or as JSON. Names in JSON are stable. MB means 10^6 bytes of values. */
import { availableParallelism, cpus } from 'node:os'
import { formatBytes } from '../../bench/core/format.ts'
import { Histogram } from '../../bench/core/histogram.ts'
import { counted } from '../terminal/format.ts'
import { humanCount } from '../../src/base/human-count.ts'
import { formatJson, jsonLine, printRows, type Column, type OutputFormat } from '../terminal/output.ts'
import { printable, type Terminal } from '../terminal/terminal.ts'
import { packageVersion } from '../version.ts'
import type { Load, TestName } from './bench-options.ts'
import type { TestReading } from './bench-tests.ts'
import type { BenchTopicDescription } from './bench-topic.ts'

export interface BenchRun {
  readonly startedAt: string
  /** `address` is null for temporary local brokers. */
  readonly cluster: { readonly address: string | null; readonly clusterId: string; readonly brokers: number }
  readonly topic: BenchTopicDescription
  readonly load: Load
  readonly results: readonly TestReading[]
}

/** The result of one test. Latencies are null for `consume`, and for a percentile with too few records above it. */
export interface TestResult {
  readonly test: TestName
  readonly records: number
  readonly bytes: number
  readonly elapsedMs: number
  readonly recordsPerSecond: number
  readonly megabytesPerSecond: number
  readonly p50Ms: number | null
  readonly p95Ms: number | null
  readonly p99Ms: number | null
  readonly p999Ms: number | null
  readonly maxMs: number | null
  /** The CPU cores that this process used. */
  readonly clientCores: number
  readonly timeline: TestReading['timeline']
}

export interface BenchReport extends Omit<BenchRun, 'results'> {
  readonly version: 1
  readonly client: {
    readonly millrace: string
    readonly node: string
    readonly processor: string
    readonly cores: number
  }
  readonly results: readonly TestResult[]
  /** Caveats that limit how the results can be interpreted. */
  readonly notes: readonly string[]
}

/** The CPU use, in cores, from which the single-threaded load generator may be the bottleneck. */
const BUSY_CORES = 0.9
/** A run that reaches less than this fraction of `--rate` is reported as having missed the rate. */
const RATE_SHARE_MIN = 0.9

export const RESULT_COLUMNS: readonly Column<TestResult>[] = [
  { name: 'test', title: 'TEST', value: (row) => row.test },
  { name: 'records', title: 'RECORDS', value: (row) => row.records },
  { name: 'recordsPerSecond', title: 'RECORDS/s', value: (row) => row.recordsPerSecond },
  { name: 'megabytesPerSecond', title: 'MB/s', value: (row) => row.megabytesPerSecond },
  { name: 'p50Ms', title: 'p50 ms', value: (row) => row.p50Ms },
  { name: 'p95Ms', title: 'p95 ms', value: (row) => row.p95Ms },
  { name: 'p99Ms', title: 'p99 ms', value: (row) => row.p99Ms },
  { name: 'p999Ms', title: 'p99.9 ms', value: (row) => row.p999Ms },
  { name: 'maxMs', title: 'MAX ms', value: (row) => row.maxMs },
]

export function createReport({ results: readings, ...run }: BenchRun): BenchReport {
  const results = readings.map(resultOf)
  const client = {
    millrace: packageVersion(),
    node: process.versions.node,
    processor: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
  }
  return {
    version: 1,
    ...run,
    client,
    results,
    notes: results.flatMap((result) => notesOf(result, run.load)),
  }
}

export async function printReport(out: Terminal, format: OutputFormat, report: BenchReport): Promise<void> {
  if (format === 'json') await out.line(formatJson(report))
  else if (format === 'ndjson') for (const result of report.results) await out.line(jsonLine(result))
  else {
    if (format === 'table') {
      for (const [title, text] of describeRun(report))
        await out.line(`${out.style('dim', title.padEnd(9))}  ${printable(text)}`)
      await out.line()
    }
    await printRows(out, format, RESULT_COLUMNS, report.results)
  }
}

/** The conditions of a run, as titles and texts. */
export function describeRun({ cluster, topic, load, results }: BenchReport): (readonly [string, string])[] {
  const ran = (test: TestName): boolean => results.some((result) => result.test === test)
  const writes = topic.isCreated || ran('produce') || ran('end-to-end')
  const configs = Object.entries(topic.configs).map(([key, value]) => `${key}=${value}`)
  const keys = load.keys === 0 ? 'no keys' : counted(load.keys, 'key')
  const pace =
    load.ratePerSecond !== null
      ? [`${humanCount(load.ratePerSecond)} records/s`]
      : [
          ...(ran('produce') ? [`${formatBytes(load.inFlightBytes)} in flight`] : []),
          ...(ran('end-to-end') ? [`end-to-end at ${humanCount(load.endToEndRatePerSecond)} records/s`] : []),
        ]
  const lines = {
    Cluster: [cluster.address ?? 'temporary, on this machine', counted(cluster.brokers, 'broker')],
    Topic: [
      topic.name,
      counted(topic.partitions, 'partition'),
      counted(topic.replicationFactor, 'replica'),
      ...configs,
    ],
    ...(writes && {
      Records: [`${formatBytes(load.recordBytes)} ${load.values}`, keys, `compression ${load.compression}`],
      Producers: [humanCount(load.producers), `acks ${load.acks}`, ...pace],
    }),
    ...((ran('consume') || ran('end-to-end')) && {
      Consumers: [
        load.groups === 0
          ? `${humanCount(load.consumers)} without a group`
          : `${counted(load.groups, 'group')} of ${humanCount(load.consumers)}`,
      ],
    }),
  }
  return Object.entries(lines).map(([title, parts]) => [title, parts.join(', ')])
}

const rounded = (value: number): number => (value >= 100 ? Math.round(value) : Number(value.toPrecision(3)))

function resultOf({ test, records, bytes, elapsedMs, cpuMs, latency, timeline }: TestReading): TestResult {
  const histogram = latency === null ? new Histogram() : Histogram.fromData(latency)
  const percentile = (percent: number): number | null =>
    Math.round(histogram.count * (1 - percent / 100)) < 1
      ? null
      : rounded(histogram.percentile(percent) / 1e6)
  return {
    test,
    records,
    bytes,
    elapsedMs: rounded(elapsedMs),
    recordsPerSecond: rounded((records * 1e3) / elapsedMs),
    megabytesPerSecond: rounded(bytes / 1e3 / elapsedMs),
    p50Ms: percentile(50),
    p95Ms: percentile(95),
    p99Ms: percentile(99),
    p999Ms: percentile(99.9),
    maxMs: histogram.count === 0 ? null : rounded(histogram.maxNs / 1e6),
    clientCores: rounded(cpuMs / elapsedMs),
    timeline,
  }
}

function notesOf({ test, recordsPerSecond, clientCores }: TestResult, load: Load): string[] {
  const rate = { produce: load.ratePerSecond, consume: null, 'end-to-end': load.endToEndRatePerSecond }[test]
  const achieved = rounded(
    test === 'end-to-end' ? recordsPerSecond / Math.max(1, load.groups) : recordsPerSecond,
  )
  if (rate !== null && achieved < rate * RATE_SHARE_MIN)
    return [
      `${test} reached ${humanCount(achieved)} of ${humanCount(rate)} records/s, so its latencies include a growing queue`,
    ]
  if (rate === null && clientCores >= BUSY_CORES)
    return [
      `${test} used ${clientCores} cores in this process, so the client may be the limit rather than the cluster`,
    ]
  return []
}
