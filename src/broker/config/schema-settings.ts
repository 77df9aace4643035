/** Settings of the schema registry. */
import { intConfig, longConfig } from '../../metadata/config-table.ts'

export const schemaSettingsShape = {
  schemaTopicReplicationFactor: intConfig({
    name: 'schema.registry.replication.factor',
    min: 1,
    max: 32_767,
    fallback: '3',
    update: 'read-only',
    documentation:
      'Replication factor of `__millrace_schemas`, which the first write to the registry creates. Capped at the cluster size and raised as brokers join. Creation waits until that many brokers are up.',
  }),
  schemaTopicMinIsr: intConfig({
    name: 'schema.registry.min.isr',
    min: 1,
    fallback: '2',
    update: 'read-only',
    documentation:
      '`min.insync.replicas` of `__millrace_schemas` at creation, capped at its replication factor.',
  }),
  schemaBytesMax: longConfig({
    name: 'schema.registry.max.bytes',
    min: 0,
    fallback: '268435456',
    update: 'read-only',
    documentation: 'Memory for schemas, subjects and their settings, on the broker that leads the registry.',
  }),
} as const
