/** The settings that nodes report to each other: those for which a mistake in one node's settings file could lose data. */
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import type { ExpiringState } from '../../broker/retention-port.ts'
import { explainConfig, type ConfigLayer } from '../../metadata/config-resolution.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import { topicConfigs } from '../../metadata/topic-config.ts'

const { shape } = topicConfigs

const TOPIC_DEFAULTS = [
  shape.cleanupPolicy,
  shape.retentionMs,
  shape.retentionBytes,
  shape.deleteRetentionMs,
  shape.minCompactionLagMs,
  shape.durability,
  shape.uncleanLeaderElectionEnable,
]

export const EXPIRY_SETTINGS = {
  'committed offsets': {
    name: 'offsets.retention.minutes',
    field: 'offsetsRetentionMinutes',
    unitMs: 60_000,
  },
  'transactional IDs': {
    name: 'transactional.id.expiration.ms',
    field: 'transactionalIdExpirationMs',
    unitMs: 1,
  },
  'restore points': {
    name: 'remote.log.restore.point.retention.ms',
    field: 'restorePointRetentionMs',
    unitMs: 1,
  },
} as const satisfies Record<ExpiringState, { name: string; field: keyof BrokerConfig; unitMs: number }>

/** The settings that take effect on a dedicated controller. */
export const CONTROLLER_SETTINGS: readonly string[] = [
  EXPIRY_SETTINGS['restore points'].name,
  shape.uncleanLeaderElectionEnable.name,
]

export function settingsOf(config: BrokerConfig): ConfigEntries {
  const settings = topicDefaultsIn([{ source: 'static broker', entries: config.given }])
  for (const { name, field } of Object.values(EXPIRY_SETTINGS)) settings.set(name, String(config[field]))
  return settings
}

/** The topic defaults that these config layers set. Names and values are normalized, so that equal settings have equal text. */
export function topicDefaultsIn(layers: readonly ConfigLayer[]): Map<string, string> {
  return new Map(
    TOPIC_DEFAULTS.map((definition) => {
      const words = explainConfig(definition, layers).value.toLowerCase().split(',')
      return [
        definition.synonyms[0]!.name,
        words
          .map((word) => word.trim())
          .sort()
          .join(),
      ]
    }),
  )
}
