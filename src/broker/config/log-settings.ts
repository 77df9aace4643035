/** Converts topic and broker settings into the options of logs. */
import { DEFAULT_LOG_CONFIG, SEGMENT_BYTES_MAX, type LogConfig } from '../../log/log-config.ts'
import type { LogManagerOptions } from '../../log/manager/log-manager-options.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { isInternalTopic } from '../../metadata/topic-name.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'

type MaintenanceOption =
  | 'reserveBytes'
  | 'isInternalTopic'
  | 'tailCacheBytes'
  | 'retentionCheckMs'
  | 'producerExpiryCheckMs'
  | 'checkpointMs'
  | 'cleanerIntervalMs'
  | 'cleanerMapBytes'
  | 'cleanerBytesPerSecond'

export function toLogConfig(
  topic: TopicConfig,
  broker: Pick<BrokerConfig, 'producerIdExpirationMs'>,
): LogConfig {
  const isTiered = topic.remoteStorageEnable === 'true'
  const localLimit = (local: number, total: number): number => {
    // Apply the local retention limit only while uploads to tiered storage are enabled, because the disk otherwise has the only
    // copy. Topic validation cannot ensure this: a cluster default can set a local limit after the topic was validated.
    if (isTiered && !topic.remoteLogCopyDisable && local !== -2) return local
    return isTiered && !topic.cleanupPolicy.includes('delete') ? -1 : total
  }
  // Do not spread the defaults here: V8 would give each result its own hidden class. With 512 partitions, the slower property
  // lookups took a seventh of the instructions of a write (bench/counts).
  return {
    tailCacheBytes: DEFAULT_LOG_CONFIG.tailCacheBytes,
    producerCountMax: DEFAULT_LOG_CONFIG.producerCountMax,
    durability: topic.durability,
    segmentBytes: Math.min(topic.segmentBytes, SEGMENT_BYTES_MAX),
    segmentMs: topic.segmentMs,
    segmentJitterMs: topic.segmentJitterMs,
    indexBytesMax: topic.segmentIndexBytes,
    flushMessages: boundOf(topic.flushMessages),
    flushMs: boundOf(topic.flushMs),
    retentionMs: localLimit(topic.localRetentionMs, topic.retentionMs),
    retentionBytes: localLimit(topic.localRetentionBytes, topic.retentionBytes),
    keepsUncopied: isTiered && !topic.remoteLogCopyDisable,
    indexIntervalBytes: topic.indexIntervalBytes,
    deletesOldSegments: isTiered || topic.cleanupPolicy.includes('delete'),
    // Never compact a tiered topic. Topic validation rejects that combination, but the cluster's default `cleanup.policy` can
    // change afterwards.
    isCompacted: !isTiered && topic.cleanupPolicy.includes('compact'),
    deleteRetentionMs: topic.deleteRetentionMs,
    minCleanableDirtyRatio: topic.minCleanableDirtyRatio,
    minCompactionLagMs: topic.minCompactionLagMs,
    maxCompactionLagMs: boundOf(topic.maxCompactionLagMs),
    fileDeleteDelayMs: topic.fileDeleteDelayMs,
    producerIdExpirationMs: broker.producerIdExpirationMs,
  }
}

/** Extracts the broker settings that all logs share: the cache and the periodic maintenance tasks. */
export function toMaintenanceOptions(broker: BrokerConfig): Pick<LogManagerOptions, MaintenanceOption> {
  const { tailCacheBytes, retentionCheckMs, checkpointMs } = broker
  const { cleanerIntervalMs, cleanerMapBytes, cleanerBytesPerSecond } = broker
  return {
    reserveBytes: broker.diskReserveBytes,
    isInternalTopic,
    tailCacheBytes,
    retentionCheckMs,
    producerExpiryCheckMs: Math.max(100, broker.producerExpiryCheckMs),
    checkpointMs,
    cleanerIntervalMs,
    cleanerMapBytes,
    cleanerBytesPerSecond,
  }
}

/**
 * Whether the batches that this replica receives have validated timestamps (see `LogManagerOptions`). That holds for an in-sync
 * replica: every leader validates timestamps, and the replica already has all older batches.
 */
export function receivesValidatedBatches(image: ClusterImage, nodeId: number, log: PartitionLog): boolean {
  const isr = image.topicsById.get(log.topicId)?.partitions[log.partition]?.isr ?? []
  return isr.includes(nodeId)
}

/** Converts Kafka's largest values, which mean "no limit", to Infinity. */
function boundOf(ms: number): number {
  return ms >= Number.MAX_SAFE_INTEGER ? Infinity : ms
}
