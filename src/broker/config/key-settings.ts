/** Settings of the key store. */
import { intConfig, longConfig } from '../../metadata/config-table.ts'

export const keySettingsShape = {
  keysBytesMax: longConfig({
    name: 'keys.max.bytes',
    min: 0,
    fallback: '134217728',
    update: 'read-only',
    documentation:
      'Memory for all keys and leases. Above it, only writes that do not grow the store succeed.',
  }),
  keysHistoryBytesMax: longConfig({
    name: 'keys.history.max.bytes',
    min: 0,
    fallback: '16777216',
    update: 'read-only',
    documentation: 'Memory for recent changes of keys, from which watches resume.',
  }),
  keysTopicReplicationFactor: intConfig({
    name: 'keys.topic.replication.factor',
    min: 1,
    max: 32_767,
    fallback: '3',
    update: 'read-only',
    documentation:
      'Replication factor of `__millrace_keys`, capped at the cluster size and raised as brokers join. Creation waits until that many brokers are up.',
  }),
} as const
