/**
 * The broker's counters and their rendering for Prometheus. Topic metrics have the names that kafka_exporter uses, so that
 * existing dashboards work. The broker's own metrics begin with `millrace_`.
 *
 * Labels come from the cluster image, so a client cannot inflate their number (docs/development/faults.md X25). Group labels are
 * limited in group-metrics.ts.
 */
import type { ProcessMonitor } from '../../env/process-monitor.ts'
import { liveBrokers, type ClusterImage, type PartitionImage } from '../../metadata/cluster-image.ts'
import type { Partition } from '../../replication/partition.ts'
import { IsrCounters } from './isr-metrics.ts'
import {
  labelsOf,
  renderFamily,
  singleFamily as single,
  type MetricFamily,
} from '../../base/metric-family.ts'
import { BUILD_FAMILY, diskFamilies, processFamilies } from './process-metrics.ts'
import { RequestDurations } from './request-metrics.ts'
import type { ScrapeSample } from './scrape-sampler.ts'
import { budgetFamilies, type BudgetUse } from '../limits/budget-use.ts'

/** Running totals since the broker started. Other components increment these fields directly. */
export class BrokerCounters {
  requestCount = 0
  /** The number of requests that failed because of a bug in the broker. */
  failureCount = 0
  /** The number of connections that were closed because the peer violated the protocol. */
  violationCount = 0
  /** The number of requests that were forwarded to another broker. */
  forwardedCount = 0
  producedBytes = 0
  fetchedBytes = 0
  readonly requestDurations = new RequestDurations()
  readonly isr = new IsrCounters()
}

/** Finds a partition's high watermark, whichever broker leads it. Returns null if it is unknown. */
export type FindEnd = (topic: string, index: number) => Pick<Partition, 'highWatermark'> | null

export interface MetricsSources {
  readonly image: ClusterImage
  readonly counters: BrokerCounters
  readonly connectionCount: number
  readonly requestBytes: number
  readonly responseBytes: number
  /** The number of partitions that this broker leads but cannot serve. */
  readonly offlineCount: number
  readonly hasDirectoryFailed: boolean
  readonly services: (findEnd: FindEnd) => readonly MetricFamily[]
  readonly findPartition: (topic: string, index: number) => Partition | null
  /** The metric values that need I/O, collected for this scrape. If null, those metrics are omitted. */
  readonly sample: ScrapeSample | null
  readonly monitor: ProcessMonitor | undefined
  readonly budgets: readonly BudgetUse[]
  readonly isReady: boolean
  readonly isActiveController: boolean
}

/** All metrics in Prometheus' text format 0.0.4. */
export function renderMetrics(sources: MetricsSources): string {
  const { counters, findPartition, sample, monitor } = sources
  const disk = sample?.disk ?? null
  const findEnd: FindEnd = (topic, index) => {
    const highWatermark =
      findPartition(topic, index)?.highWatermark ?? sample?.endOffsets.get(topic)?.get(index)
    return highWatermark === undefined ? null : { highWatermark }
  }
  return [
    ...brokerFamilies(sources),
    BUILD_FAMILY,
    counters.requestDurations.family(),
    ...counters.isr.families(),
    ...leaderFamilies(sources),
    ...(disk === null ? [] : diskFamilies(disk)),
    ...(monitor === undefined ? [] : processFamilies(monitor)),
    ...budgetFamilies(sources.budgets),
    ...sources.services(findEnd),
    ...topicFamilies(sources),
  ]
    .map(renderFamily)
    .join('')
}

function brokerFamilies({ image, counters, ...now }: MetricsSources): MetricFamily[] {
  return [
    single(
      'kafka_brokers',
      'gauge',
      'Brokers that are neither fenced nor shutting down.',
      liveBrokers(image).length,
    ),
    {
      name: 'millrace_feature_level',
      type: 'gauge',
      help: 'Finalized level of the feature.',
      samples: Array.from(image.features, ([feature, value]) => ({ labels: labelsOf({ feature }), value })),
    },
    single('millrace_ready', 'gauge', 'Whether /readyz responds with 200.', Number(now.isReady)),
    single(
      'millrace_active_controller',
      'gauge',
      'Whether this node is the active controller.',
      Number(now.isActiveController),
    ),
    single('millrace_connections', 'gauge', 'Open connections.', now.connectionCount),
    single('millrace_request_bytes', 'gauge', 'Bytes of requests in flight.', now.requestBytes),
    single(
      'millrace_response_bytes',
      'gauge',
      'Bytes of responses buffered for slow clients.',
      now.responseBytes,
    ),
    single(
      'millrace_offline_partitions',
      'gauge',
      'Partitions that are offline on this broker.',
      now.offlineCount,
    ),
    single(
      'millrace_offline_log_directories',
      'gauge',
      'Data directories that have failed.',
      Number(now.hasDirectoryFailed),
    ),
    single('millrace_requests_total', 'counter', 'Requests received.', counters.requestCount),
    single(
      'millrace_request_failures_total',
      'counter',
      'Requests that failed with an internal error.',
      counters.failureCount,
    ),
    single(
      'millrace_violations_total',
      'counter',
      'Connections closed for protocol violations.',
      counters.violationCount,
    ),
    single(
      'millrace_forwarded_requests_total',
      'counter',
      'Requests forwarded to another broker.',
      counters.forwardedCount,
    ),
    single('millrace_produced_bytes_total', 'counter', 'Bytes of batches appended.', counters.producedBytes),
    single(
      'millrace_fetched_bytes_total',
      'counter',
      'Bytes of batches returned by fetches.',
      counters.fetchedBytes,
    ),
  ]
}

function leaderFamilies({ image, findPartition }: MetricsSources): MetricFamily[] {
  let ledCount = 0
  let underMinIsrCount = 0
  for (const { name, partitions } of image.topicsByName.values()) {
    for (const index of partitions.keys()) {
      const partition = findPartition(name, index)
      if (partition === null) continue
      ledCount++
      if (partition.isUnderMinIsr) underMinIsrCount++
    }
  }
  return [
    single('millrace_leader_partitions', 'gauge', 'Partitions that this broker leads.', ledCount),
    single(
      'millrace_under_min_isr_partitions',
      'gauge',
      'Partitions that this broker leads and that reject writes with acks=all.',
      underMinIsrCount,
    ),
  ]
}

function topicFamilies({ image, findPartition }: MetricsSources): MetricFamily[] {
  const topics = [...image.topicsByName.values()]
  const places = topics.flatMap((topic) =>
    topic.partitions.map((partition, index) => ({
      labels: labelsOf({ partition: index, topic: topic.name }),
      image: partition,
      partition: findPartition(topic.name, index),
    })),
  )
  const perPartition = (
    name: string,
    help: string,
    valueOf: (image: PartitionImage, partition: Partition | null) => number | null,
  ): MetricFamily => ({
    name,
    type: 'gauge',
    help,
    samples: places.flatMap(({ labels, image, partition }) => {
      const value = valueOf(image, partition)
      return value === null ? [] : { labels, value }
    }),
  })
  return [
    {
      name: 'kafka_topic_partitions',
      type: 'gauge',
      help: 'Partitions of the topic.',
      samples: topics.map(({ name, partitions }) => ({
        labels: labelsOf({ topic: name }),
        value: partitions.length,
      })),
    },
    perPartition(
      'kafka_topic_partition_current_offset',
      'Offset after the last committed record.',
      (_, partition) => partition?.highWatermark ?? null,
    ),
    perPartition(
      'kafka_topic_partition_oldest_offset',
      'Log start offset.',
      (_, partition) => partition?.startOffset ?? null,
    ),
    perPartition(
      'millrace_partition_last_stable_offset_lag',
      'High watermark minus last stable offset. Omitted while it is 0.',
      (_, partition) => {
        const lag = partition === null ? 0 : partition.highWatermark - partition.lastStableOffset
        return lag === 0 ? null : lag
      },
    ),
    perPartition('kafka_topic_partition_leader', 'Broker id of the leader.', ({ leader }) => leader ?? -1),
    perPartition(
      'kafka_topic_partition_leader_is_preferred',
      'Whether the preferred replica leads.',
      ({ leader, replicas }) => Number(leader === replicas[0]),
    ),
    perPartition('kafka_topic_partition_replicas', 'Replicas.', ({ replicas }) => replicas.length),
    perPartition('kafka_topic_partition_in_sync_replica', 'In-sync replicas.', ({ isr }) => isr.length),
    perPartition(
      'kafka_topic_partition_under_replicated_partition',
      'Whether replicas are missing from the in-sync set.',
      ({ isr, replicas }) => Number(isr.length < replicas.length),
    ),
  ]
}
