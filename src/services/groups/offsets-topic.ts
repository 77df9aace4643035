/** The settings of `__consumer_offsets`, which stores groups and committed offsets. */
import { CONSUMER_OFFSETS_TOPIC } from '../../metadata/topic-name.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import type { InternalTopicSpec } from '../../broker/coordinator/internal-topic.ts'

/**
 * The topic's batch size limit. A classic group's record, a target assignment and a protocol migration are each written as
 * one batch. That takes 2 to 6 MB for the maximum of 10,000 members of about 500 bytes; the usual 1 MiB would hold 2,000.
 * A group that would exceed the limit rejects new members.
 */
export const OFFSETS_BATCH_BYTES_MAX = 8_388_608

export function offsetsTopicSpec(config: BrokerConfig): InternalTopicSpec {
  return {
    name: CONSUMER_OFFSETS_TOPIC,
    partitions: config.offsetsTopicPartitions,
    replicationFactor: config.offsetsTopicReplicationFactor,
    replicationFactorSetting: 'offsets.topic.replication.factor',
    configs: {
      'cleanup.policy': 'compact',
      'max.message.bytes': String(OFFSETS_BATCH_BYTES_MAX),
      'segment.bytes': String(config.offsetsTopicSegmentBytes),
    },
  }
}
