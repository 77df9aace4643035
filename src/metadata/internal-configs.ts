/**
 * The settings that an internal topic requires. A request for another value is rejected. Deleting such a setting, a broker
 * default, or a value stored by an earlier release has no effect on it.
 */
import { ConfigError, quote, type ConfigEntries } from './config-table.ts'
import { enablesTiering, REMOTE_STORAGE_ENABLE } from './remote-logs.ts'
import { TOPIC_CONFIGS, topicConfigs } from './topic-config.ts'
import { INTERNAL_TOPIC_RULES } from './topic-name.ts'
import { STRICTNESS } from './topic-config-use.ts'

type Values = Readonly<Record<string, string>>

const NOT_REMOTE: Values = Object.fromEntries(
  TOPIC_CONFIGS.flatMap(({ name, fallback, use }) =>
    use.internalTopic === 'default' ? [[name, fallback]] : [],
  ),
)

/**
 * The settings of an internal topic that an earlier release allowed to be tiered. A tiered log cannot be compacted, so it keeps
 * all records until tiering is turned off.
 */
const KEEPING_ALL: Values = {
  'cleanup.policy': 'delete',
  [REMOTE_STORAGE_ENABLE]: 'true',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'local.retention.ms': '-2',
  'local.retention.bytes': '-2',
}

/**
 * How long the key store's topic keeps tombstones, and its maximum compaction lag. Every released lock leaves two tombstones,
 * which each new coordinator replays. Kafka's default of a day is not needed: only replicas read this log, and a replica that has
 * missed a tombstone refetches the log (replication/missed-tombstones.ts).
 */
const KEYS_CLEANUP_MS = 300_000

/** Adds the key store's defaults for compaction to its topic's settings. */
export function withKeyStoreDefaults(entries: ConfigEntries): ConfigEntries {
  const lagMs = Math.max(KEYS_CLEANUP_MS, Number(entries.get('min.compaction.lag.ms') ?? 0))
  return new Map([
    ['delete.retention.ms', String(KEYS_CLEANUP_MS)],
    ['max.compaction.lag.ms', String(Math.min(lagMs, Number.MAX_SAFE_INTEGER))],
    ...entries,
  ])
}

/** An internal topic's own settings, with the required values applied over the stored ones. */
export function protectedEntries(topic: string, stored: ConfigEntries): ConfigEntries {
  const entries = new Map([...stored].filter(([name]) => !Object.hasOwn(NOT_REMOTE, name)))
  const isTiered = enablesTiering(stored.get(REMOTE_STORAGE_ENABLE))
  for (const [name, value] of Object.entries({ ...requiredOf(topic), ...(isTiered ? KEEPING_ALL : {}) }))
    entries.set(name, value)
  // Keep a stored `durability=memory`, because a log cannot move between memory and disk.
  if (isMemory(stored)) entries.set('durability', 'memory')
  return entries
}

/**
 * @param changed - Valid values that a request sets on the internal topic.
 * @throws {ConfigError} `CONFIG_INVALID`
 */
export function checkInternalEntries(topic: string, changed: ConfigEntries): void {
  const required = {
    ...requiredOf(topic),
    ...NOT_REMOTE,
    ...(isMemory(changed) ? { durability: 'disk' } : {}),
  }
  for (const [name, value] of Object.entries(required)) {
    const text = changed.get(name)
    const definition = topicConfigs.get(name)
    if (text === undefined || String(definition.parse(text.trim())) === value) continue
    throw new ConfigError(
      'CONFIG_INVALID',
      name,
      `Cannot set ${name} to ${quote(text)}: the internal topic ${topic} requires ${name}=${value}`,
    )
  }
}

function requiredOf(topic: string): Values {
  const level = STRICTNESS.indexOf(INTERNAL_TOPIC_RULES.get(topic)?.strictness ?? 'compacted')
  return Object.fromEntries(
    TOPIC_CONFIGS.flatMap(({ name, use: { internalTopic: rule } }) =>
      typeof rule !== 'string' && STRICTNESS.indexOf(rule.from) <= level ? [[name, rule.value]] : [],
    ),
  )
}

function isMemory(entries: ConfigEntries): boolean {
  return topicConfigs.shape.durability.parse(entries.get('durability')?.trim() ?? '') === 'memory'
}
