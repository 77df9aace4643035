/**
 * The settings that an internal topic needs. A request for another value is refused. Whatever else would change one has no effect:
 * its removal, a default of the brokers, or a value that an earlier release stored.
 */
import { ConfigError, quote } from './config-table.ts'
import type { ConfigEntries } from './config-table.ts'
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

/** A tiered log cannot be compacted. If an earlier release let the topic be tiered, it keeps everything until that is turned off. */
const KEEPING_ALL: Values = {
  'cleanup.policy': 'delete',
  [REMOTE_STORAGE_ENABLE]: 'true',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'local.retention.ms': '-2',
  'local.retention.bytes': '-2',
}

/**
 * Every released lock leaves two tombstones, which each new coordinator replays. Only replicas read this log, and one that has
 * missed a tombstone fetches it again (replication/missed-tombstones.ts), so they need not stay for a day.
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

/** The internal topic's own settings as they take effect. */
export function protectedEntries(topic: string, stored: ConfigEntries): ConfigEntries {
  const entries = new Map([...stored].filter(([name]) => !Object.hasOwn(NOT_REMOTE, name)))
  const isTiered = enablesTiering(stored.get(REMOTE_STORAGE_ENABLE))
  for (const [name, value] of Object.entries({ ...requiredOf(topic), ...(isTiered ? KEEPING_ALL : {}) }))
    entries.set(name, value)
  // A log cannot move between memory and disk.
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
