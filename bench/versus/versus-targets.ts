/** The speed targets of a cluster. Each is a ratio of two medians of one run. */
import { formatNumber } from '../core/format.ts'
import type { CaseResult, MetricResult } from '../runner.ts'
import { atLeastTimes, atMostTimes, type TargetResult } from '../target.ts'
import { caseName, splitName, SYSTEM, VERSUS_WORKLOAD, WHAT, type SystemName } from './names.ts'

/** The figures that are held against the baseline. */
const BASELINE_METRICS: readonly string[] = ['throughput', 'p50', 'p99']
const BASELINE_SHARE = 0.9

export function findVersusTargets(all: readonly CaseResult[]): TargetResult[] {
  const cases = all.filter(({ workload }) => workload === VERSUS_WORKLOAD)
  const get = (system: SystemName, what: string, metric = 'throughput'): number | null =>
    findMetric(cases, system, what, metric)?.median ?? null
  const { disk, os, kafka, rabbitmq, skeleton } = SYSTEM
  const [one, many, most] = [WHAT.produce(1), WHAT.produce(128), WHAT.produce(1280)]
  const rss = 'brokers RSS peak'
  return [
    atLeastTimes(
      'disk, 128 partitions, throughput',
      "Kafka's default",
      1,
      'MB/s',
      get(disk, many),
      get(kafka, many),
    ),
    atLeastTimes(
      'disk, 128 partitions, throughput',
      'one partition',
      0.7,
      'MB/s',
      get(disk, many),
      get(disk, one),
    ),
    ...['p50', 'p99'].map((metric) =>
      atMostTimes(
        `disk, 128 partitions, ack ${metric}`,
        'one partition',
        2,
        'µs',
        get(disk, WHAT.ack(128), metric),
        get(disk, WHAT.ack(1), metric),
      ),
    ),
    atLeastTimes(
      'disk, 1,280 partitions, throughput',
      '128 partitions',
      0.5,
      'MB/s',
      get(disk, most),
      get(disk, many),
    ),
    atMostTimes(
      'disk, 1,280 partitions, RSS',
      "Kafka's",
      1 / 3,
      'MB',
      get(disk, most, rss),
      get(kafka, most, rss),
    ),
    atLeastTimes('consume', 'Kafka', 1.2, 'MB/s', get(disk, WHAT.consume), get(kafka, WHAT.consume)),
    atLeastTimes(
      'consume with librdkafka',
      'Kafka',
      1.2,
      'MB/s',
      get(disk, WHAT.consumeByLibrdkafka),
      get(kafka, WHAT.consumeByLibrdkafka),
    ),
    atLeastTimes(
      'consume',
      'RabbitMQ Streams',
      0.8,
      'MB/s',
      get(disk, WHAT.consume),
      get(rabbitmq, WHAT.consume),
    ),
    ...(
      [
        ['p50', 1.7],
        ['p99', 2.5],
      ] as const
    ).map(([metric, factor]) =>
      atMostTimes(
        `os, ack ${metric}`,
        'the skeleton',
        factor,
        'µs',
        get(os, WHAT.smallAck, metric),
        get(skeleton, WHAT.smallAck, metric),
      ),
    ),
    baselineTarget(cases),
  ]
}

/** One row for all figures. It names each that fell short, or else the worst. A latency counts by its inverse. */
function baselineTarget(cases: readonly CaseResult[]): TargetResult {
  const successors = new Map<string, SystemName>([
    [SYSTEM.baselineDisk, SYSTEM.disk],
    [SYSTEM.baselineOs, SYSTEM.os],
  ])
  const shares = cases
    .flatMap(({ name, metrics }) => {
      const { system, what } = splitName(name)
      const successor = successors.get(system)
      return metrics.flatMap((before) => {
        const now =
          successor === undefined || !BASELINE_METRICS.includes(before.name)
            ? undefined
            : findMetric(cases, successor, what, before.name)
        if (now === undefined) return []
        const share = now.better === 'higher' ? now.median / before.median : before.median / now.median
        return [{ share, text: `${formatNumber(share)} times (${successor!}, ${what}, ${now.name})` }]
      })
    })
    .sort((a, b) => a.share - b.share)
  const short = shares.filter(({ share }) => share < BASELINE_SHARE)
  const shown = (short.length > 0 ? short : shares.slice(0, 1)).map(({ text }) => text)
  return {
    target: `every single-partition figure: at least ${formatNumber(BASELINE_SHARE)} times as good as the baseline`,
    measured: shares.length === 0 ? null : `worst of ${shares.length}: ${shown.join('; ')}`,
    isReached: shares.length > 0 && short.length === 0,
  }
}

function findMetric(
  cases: readonly CaseResult[],
  system: SystemName,
  what: string,
  metric: string,
): MetricResult | undefined {
  return cases
    .find(({ name }) => name === caseName(system, what))
    ?.metrics.find(({ name }) => name === metric)
}
