/**
 * Which settings may be written to the metadata log at each `millrace.version`. A level 1 broker exits when it replays
 * a value or resource type that it cannot parse, and ignores a key that it does not know.
 *
 * The table describes released code and must not change. Anything it does not list needs level 2.
 */
import { BROKER_RESOURCE, TOPIC_RESOURCE, type ClusterImage } from './cluster-image.ts'
import { ConfigError, INT64_MAX, quote, splitList, type ConfigEntries } from './config-table.ts'
import { isVersionFinalized, upgradeRequired, VersionLevel } from './features.ts'
import { topicConfigs } from './topic-config.ts'
import { balancerConfigShape, excludedConfig, runtimeConfigShape } from './config-runtime.ts'
import { shareConfigShape } from './config-share.ts'

/** Whether level 1 accepts a value that is valid in this version. */
type ValueTest = (text: string) => boolean

const anyValue: ValueTest = () => true

const LEVEL_1_TOPIC_KEYS = new Map<string, ValueTest>([
  ['durability', anyValue],
  ['retention.ms', anyValue],
  ['segment.bytes', anyValue],
  ['segment.ms', anyValue],
  ['max.message.bytes', anyValue],
  ['message.timestamp.type', anyValue],
  ['message.timestamp.before.max.ms', anyValue],
  ['message.timestamp.after.max.ms', anyValue],
  ['unclean.leader.election.enable', anyValue],
  ['index.interval.bytes', anyValue],
  ['file.delete.delay.ms', anyValue],
  ['delete.retention.ms', anyValue],
  ['min.cleanable.dirty.ratio', anyValue],
  ['min.compaction.lag.ms', anyValue],
  ['max.compaction.lag.ms', anyValue],
  ['cleanup.policy', (text) => text !== '' && new Set(splitList(text)).size === splitList(text).length],
  ['retention.bytes', (text) => Number(text) >= -1],
  ['min.insync.replicas', (text) => Number(text) <= 32_767],
  ['segment.index.bytes', (text) => Number(text) >= 1024],
  ['compression.type', (text) => text === 'producer'],
  ['flush.messages', (text) => text === String(INT64_MAX)],
  ['flush.ms', (text) => text === String(INT64_MAX)],
  ['segment.jitter.ms', (text) => text === '0'],
  ['preallocate', (text) => text === 'false'],
  ['remote.storage.enable', (text) => text === 'false'],
])

/**
 * The broker settings that are dynamic at feature level 1: for each topic setting of that level, the main broker key that
 * supplies its default.
 */
const LEVEL_1_BROKER_KEYS = new Map(
  [...LEVEL_1_TOPIC_KEYS].flatMap(([key, test]) => {
    const synonym = topicConfigs.get(key).synonyms[0]
    return synonym === undefined ? [] : [[synonym.name, test] as const]
  }),
)

/**
 * The settings that each need a feature level, because a broker of a lower level would not enforce them. For example, its leaders
 * would append without checking.
 */
const CONDITION_CONFIGS = [
  [topicConfigs.shape.conditionalAppendEnable, VersionLevel.KEYS],
  [topicConfigs.shape.fencingLock, VersionLevel.KEYS],
  [topicConfigs.shape.keyConditionEnable, VersionLevel.KEY_CONDITIONS],
  [topicConfigs.shape.deduplicationWindowMs, VersionLevel.JOB_TOPICS],
  [topicConfigs.shape.keyPlacement, VersionLevel.KEY_PLACEMENT],
  [topicConfigs.shape.retentionShareGroups, VersionLevel.JOB_TOPICS],
  [topicConfigs.shape.queueOwner, VersionLevel.QUEUE_OWNERS],
  [shareConfigShape.ordersByKey, VersionLevel.JOB_TOPICS],
  [shareConfigShape.adaptsPrefetch, VersionLevel.JOB_TOPICS],
  [shareConfigShape.isPaused, VersionLevel.QUEUE_CONTROLS],
  [shareConfigShape.rateLimit, VersionLevel.QUEUE_CONTROLS],
  [shareConfigShape.rateLimitIntervalMs, VersionLevel.QUEUE_CONTROLS],
  [shareConfigShape.priorities, VersionLevel.NAMED_JOBS],
  [shareConfigShape.storesOutcomes, VersionLevel.NAMED_JOBS],
  [shareConfigShape.retryJitterPercent, VersionLevel.NAMED_JOBS],
] as const

/** The settings that can be changed at run time only from level 3, because a broker of level 2 would ignore the change. */
const RUNTIME_CONFIGS = [
  ...Object.values(runtimeConfigShape),
  ...Object.values(balancerConfigShape),
  excludedConfig,
]

/** Matches the keys added in Kafka 4.4, which a broker of level 4 would report as unreadable. */
const KAFKA_4_4_KEY =
  /^((log\.)?remote\.copy\.lag|max\.decompressed|errors\.deadletterqueue\.(group|auto)|\w+\.coordinator\.cached)\./

const LEVEL_1_KEYS = new Map([
  [TOPIC_RESOURCE, LEVEL_1_TOPIC_KEYS],
  [BROKER_RESOURCE, LEVEL_1_BROKER_KEYS],
])

/**
 * Checks that every broker that may join the cluster can read these settings, which must already be validated.
 *
 * @throws {ConfigError} `CONFIG_INVALID`, with the upgrade step.
 */
export function checkConfigLevel(image: ClusterImage, resourceType: number, entries: ConfigEntries): void {
  for (const [{ name, fallback }, level] of CONDITION_CONFIGS) {
    const value = entries.get(name) ?? fallback
    if (isVersionFinalized(image, level) || value.trim().toLowerCase() === fallback) continue
    const cause = upgradeRequired(image, level)
    throw new ConfigError('CONFIG_INVALID', name, `Cannot set ${name} to ${quote(value)}: ${cause}`)
  }
  const limit = shareConfigShape.deliveryCountLimit.name
  if (Number(entries.get(limit)) === 1 && !isVersionFinalized(image, VersionLevel.QUEUE_CONTROLS))
    throw new ConfigError(
      'CONFIG_INVALID',
      limit,
      `Cannot set ${limit} to 1: ${upgradeRequired(image, VersionLevel.QUEUE_CONTROLS)}`,
    )
  for (const { name } of isVersionFinalized(image, VersionLevel.BALANCER) ? [] : RUNTIME_CONFIGS) {
    if (resourceType !== BROKER_RESOURCE || !entries.has(name)) continue
    throw new ConfigError(
      'CONFIG_INVALID',
      name,
      `Cannot change ${name} at run time: ${upgradeRequired(image, VersionLevel.BALANCER)}`,
    )
  }
  const recent = [...entries.keys()].find((name) => KAFKA_4_4_KEY.test(name))
  if (recent !== undefined && !isVersionFinalized(image, VersionLevel.KAFKA_4_4_CONFIGS))
    throw new ConfigError(
      'CONFIG_INVALID',
      recent,
      `Cannot set ${recent}: ${upgradeRequired(image, VersionLevel.KAFKA_4_4_CONFIGS)}`,
    )
  const validation = [...entries.keys()].find((name) => name.endsWith('.schema.validation'))
  if (validation !== undefined && !isVersionFinalized(image, VersionLevel.SCHEMA_REGISTRY))
    throw new ConfigError(
      'CONFIG_INVALID',
      validation,
      `Cannot set ${validation}: ${upgradeRequired(image, VersionLevel.SCHEMA_REGISTRY)}`,
    )
  if (isVersionFinalized(image, VersionLevel.KAFKA_CONFIGS)) return
  for (const [name, value] of entries) {
    if (LEVEL_1_KEYS.get(resourceType)?.get(name)?.(value.trim()) === true) continue
    const cause = upgradeRequired(image, VersionLevel.KAFKA_CONFIGS)
    throw new ConfigError('CONFIG_INVALID', name, `Cannot set ${name} to ${quote(value)}: ${cause}`)
  }
}
