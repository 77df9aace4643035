/** Settings of the transaction coordinator. Names and defaults are Kafka's, except for the number of partitions. */
import { intConfig } from '../../metadata/config-table.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../metadata/limits.ts'

export const transactionSettingsShape = {
  transactionTimeoutMsMax: intConfig({
    name: 'transaction.max.timeout.ms',
    min: 1,
    fallback: '900000',
    update: 'read-only',
    documentation: 'Largest transaction timeout that a producer may request.',
  }),
  transactionalIdExpirationMs: intConfig({
    name: 'transactional.id.expiration.ms',
    min: 1,
    fallback: '604800000',
    update: 'read-only',
    documentation:
      'How long an unused transactional id is kept. An id with an open transaction never expires.',
  }),
  transactionalIdExpirationCheckMs: intConfig({
    name: 'transaction.remove.expired.transaction.cleanup.interval.ms',
    min: 1,
    fallback: '3600000',
    update: 'read-only',
    documentation: 'Interval between checks for expired transactional ids.',
  }),
  transactionTopicPartitions: intConfig({
    name: 'transaction.state.log.num.partitions',
    min: 1,
    max: PARTITIONS_PER_TOPIC_MAX,
    fallback: '16',
    update: 'read-only',
    documentation:
      'Partitions of `__transaction_state`, which is created for the first transactional producer. Cannot be changed afterwards.',
  }),
  transactionTopicReplicationFactor: intConfig({
    name: 'transaction.state.log.replication.factor',
    min: 1,
    max: 32_767,
    fallback: '3',
    update: 'read-only',
    documentation:
      'Replication factor of `__transaction_state`, capped at the cluster size and raised as brokers join. Creation waits until that many brokers are up.',
  }),
  transactionTopicMinIsr: intConfig({
    name: 'transaction.state.log.min.isr',
    min: 1,
    fallback: '2',
    update: 'read-only',
    documentation:
      '`min.insync.replicas` of `__transaction_state`, capped at its replication factor and raised once it has more replicas than this.',
  }),
  transactionTopicSegmentBytes: intConfig({
    name: 'transaction.state.log.segment.bytes',
    min: 1_048_576,
    fallback: '104857600',
    update: 'read-only',
    documentation: 'Segment size of `__transaction_state` at creation.',
  }),
} as const
