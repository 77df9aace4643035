/** Settings of the log cleaner, producers, tiered storage and the balancer. From feature level 3 they can be changed at run time. */
import { MIN_ISR_ORIGIN, MIN_ISR_ORIGINS } from '../base/safe-replication.ts'
import { ALL_BROKERS, BROKER_RESOURCE, configsOf, type ClusterImage } from './cluster-image.ts'
import { brokerLayers, resolveConfigs } from './config-resolution.ts'
import {
  booleanConfig,
  doubleConfig,
  INT64_MAX,
  intConfig,
  longConfig,
  wordConfig,
  type ConfigEntries,
  type ConfigOf,
} from './config-table.ts'

const MIB = 2 ** 20

export const runtimeConfigShape = {
  cleanerIntervalMs: longConfig({
    name: 'log.cleaner.backoff.ms',
    min: 100,
    fallback: '15000',
    documentation: 'Interval between searches for a partition to compact.',
  }),
  cleanerMapBytes: longConfig({
    name: 'log.cleaner.dedupe.buffer.size',
    min: 4096,
    max: 2 ** 31,
    fallback: String(32 * MIB),
    documentation:
      'Maximum memory of a compaction pass, at 32 bytes per key. A partition with more dirty keys also uses a temporary file, of up to 24 bytes per record.',
  }),
  cleanerBytesPerSecond: doubleConfig({
    name: 'log.cleaner.io.max.bytes.per.second',
    min: 1024,
    max: Number.MAX_VALUE,
    fallback: '1.7976931348623157E308',
    documentation: 'Maximum read rate of compaction, which also bounds its writes.',
  }),
  producerIdExpirationMs: longConfig({
    name: 'producer.id.expiration.ms',
    min: 1000,
    fallback: '86400000',
    documentation: 'How long a partition keeps the state of an idle idempotent producer.',
  }),
  verifiesTransactionPartitions: booleanConfig({
    name: 'transaction.partition.verification.enable',
    fallback: 'true',
    documentation:
      'Whether writes of the older transaction protocol are verified with the coordinator. If not, a late write can leave a hanging transaction.',
  }),
  remoteCopyBytesPerSecond: longConfig({
    name: 'remote.log.manager.copy.max.bytes.per.second',
    min: 1,
    fallback: String(INT64_MAX),
    documentation: 'Maximum rate at which the broker uploads to the bucket.',
  }),
  remoteFetchBytesPerSecond: longConfig({
    name: 'remote.log.manager.fetch.max.bytes.per.second',
    min: 1,
    fallback: String(INT64_MAX),
    documentation: 'Maximum rate at which the broker downloads from the bucket for consumers.',
  }),
} as const

export type RuntimeConfig = ConfigOf<typeof runtimeConfigShape>

export function runtimeConfigOf(
  image: ClusterImage,
  nodeId: number,
  staticEntries: ConfigEntries,
): RuntimeConfig {
  return resolveConfigs(runtimeConfigShape, brokerLayers(image, nodeId, staticEntries))
}

/** The balancer's settings. They apply to the whole cluster, and cannot be set for one broker. */
export const balancerConfigShape = {
  isContinuous: booleanConfig({
    name: 'balancer.continuous.enable',
    fallback: 'false',
    documentation: 'Whether the controller starts the balancer whenever the cluster is uneven.',
  }),
  intervalMs: longConfig({
    name: 'balancer.interval.ms',
    min: 100,
    fallback: '60000',
    documentation:
      'Interval between the checks of the continuous balancer. It also checks when a broker joins.',
  }),
  throttleBytesPerSecond: longConfig({
    name: 'balancer.throttle.bytes.per.second',
    min: 1024,
    fallback: String(32 * MIB),
    documentation:
      'Rate at which each broker copies existing records for the balancer. Records that arrive meanwhile do not count.',
  }),
  movesPerBrokerMax: intConfig({
    name: 'balancer.max.moves.per.broker',
    min: 1,
    max: 1000,
    fallback: '2',
    documentation:
      'Partitions that a broker sends or receives at a time. One below 1 MiB counts as a sixteenth.',
  }),
  growsInternalTopics: booleanConfig({
    name: 'balancer.internal.topics.enable',
    fallback: 'true',
    documentation:
      'Whether internal topics gain replicas as brokers join, up to their configured replication factors.',
  }),
} as const

export type BalancerConfig = ConfigOf<typeof balancerConfigShape>

export function balancerConfigOf(image: ClusterImage, staticEntries: ConfigEntries): BalancerConfig {
  return resolveConfigs(balancerConfigShape, [
    {
      source: 'dynamic default broker',
      entries: configsOf(image, { type: BROKER_RESOURCE, name: ALL_BROKERS }),
    },
    { source: 'static broker', entries: staticEntries },
  ])
}

export const excludedConfig = booleanConfig({
  name: 'balancer.exclude',
  fallback: 'false',
  documentation: 'Whether the balancer empties this broker. It can only be set at run time, for one broker.',
})

export const minIsrOriginConfig = wordConfig({
  name: MIN_ISR_ORIGIN,
  words: MIN_ISR_ORIGINS,
  fallback: 'file',
  documentation:
    "Where the cluster's min.insync.replicas came from. The controller maintains it, and raises the minimum only for `file` and `default`. Reset it to undo `operator`.",
})

export function isExcluded(image: ClusterImage, brokerId: number): boolean {
  const text = configsOf(image, { type: BROKER_RESOURCE, name: String(brokerId) }).get(excludedConfig.name)
  return text !== undefined && excludedConfig.parse(text.trim()) === true
}
