/** Translates a topic's configuration into the rules for one produced batch. */
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { Placement } from '../../records/append-conditions.ts'
import { codecId, type BatchHeader } from '../../records/batch-header.ts'
import { CODEC_NAMES } from '../../records/compression/codec.ts'
import type { Recompression, RecordsJob } from '../../records/produced-records.ts'
import { checksOf } from './conditional-append.ts'

export function recordsJob(
  batch: Uint8Array,
  header: BatchHeader,
  config: TopicConfig,
  nowMs: number,
  placement: Placement | undefined,
): RecordsJob {
  const rules = {
    usesAppendTime: config.messageTimestampType === 'LogAppendTime',
    timestampMsMin: nowMs - config.messageTimestampBeforeMaxMs,
    timestampMsMax: nowMs + config.messageTimestampAfterMaxMs,
    requiresKeys: config.cleanupPolicy.includes('compact'),
  }
  return {
    batch,
    header,
    rules,
    recompression: recompressionOf(header, config),
    checks: checksOf(config),
    placement,
  }
}

/**
 * Returns how to recompress a batch, or null to keep it. As in Kafka, a batch that already has the topic's codec is kept,
 * whatever its level.
 */
function recompressionOf(header: BatchHeader, config: TopicConfig): Recompression | null {
  const type = config.compressionType
  if (type === 'producer') return null
  const target = type === 'uncompressed' ? 0 : CODEC_NAMES.indexOf(type)
  if (target === codecId(header.attributes)) return null
  const levels: Partial<Record<typeof type, number>> = {
    gzip: config.compressionGzipLevel,
    lz4: config.compressionLz4Level,
    zstd: config.compressionZstdLevel,
  }
  return { codecId: target, level: levels[type], batchBytesMax: config.maxMessageBytes }
}
