/**
 * Resolves the effective value of a setting and its source. A topic's setting comes from the first of these layers that has it:
 *
 *   the topic itself > this broker, changed at run time > all brokers, changed at run time
 *     > this broker's configuration > the built-in default
 *
 * In the broker layers, a topic's setting is looked up by its synonyms (`retention.ms` is `log.retention.ms` there).
 *
 * Resolution never fails. The metadata log is replayed at every start, so a stored value that this version cannot parse
 * would stop the broker permanently; it is replaced by the setting's `failSafe` value, or else skipped.
 */
import {
  ALL_BROKERS,
  BROKER_RESOURCE,
  configsOf,
  TOPIC_RESOURCE,
  type ClusterImage,
} from './cluster-image.ts'
import {
  ConfigError,
  INT64_MAX,
  isValidConfig,
  parseConfig,
  type ConfigDefinition,
  type ConfigEntries,
  type ConfigOf,
  type ConfigShape,
  type ConfigSource,
} from './config-table.ts'
import { protectedEntries, withKeyStoreDefaults } from './internal-configs.ts'
import { topicConfigs, type TopicConfig } from './topic-config.ts'
import { isInternalIn, KEYS_TOPIC } from './topic-name.ts'

/** The settings from one source. Layers are passed in order of precedence, highest first. The `default` layer is implied. */
export interface ConfigLayer {
  readonly source: Exclude<ConfigSource, 'default'>
  readonly entries: ConfigEntries
}

/** A value for a setting from one source, whether or not it takes effect. */
export interface ConfigCandidate {
  /** The key it was found under: the setting's own or a synonym. */
  readonly name: string
  readonly value: string
  readonly source: ConfigSource
}

export interface ExplainedConfig {
  readonly definition: ConfigDefinition<unknown>
  /** The effective value, as text. */
  readonly value: string
  readonly source: ConfigSource
  /** Every value that was set, and the default, in order of precedence. The first is the effective one. */
  readonly candidates: readonly ConfigCandidate[]
}

/** Returns the effective value of a setting, and the values that would apply if it were removed. */
export function explainConfig(
  definition: ConfigDefinition<unknown>,
  layers: readonly ConfigLayer[],
): ExplainedConfig {
  const candidates: ConfigCandidate[] = []
  for (const { source, entries } of layers) {
    for (const { name, factor } of namesIn(definition, source)) {
      const text = entries.get(name)
      if (text === undefined) continue
      const stored = factor === 1 ? text.trim() : multiplied(text, factor)
      const value = isValidConfig(definition, stored) ? stored : definition.failSafe
      if (value !== undefined) candidates.push({ name, value, source })
    }
  }
  const defaultName = definition.synonyms[0]?.name ?? definition.name
  candidates.push({ name: defaultName, value: definition.fallback, source: 'default' })
  const { value, source } = candidates[0]!
  return { definition, value, source, candidates }
}

/** Reports `value` as the setting's default, where the state of the cluster decides it. */
export function asDefault({ definition }: ExplainedConfig, value: number): ExplainedConfig {
  const own = { value: String(value), source: 'default' } as const
  return { definition, ...own, candidates: [{ name: definition.name, ...own }] }
}

function namesIn(
  definition: ConfigDefinition<unknown>,
  source: ConfigSource,
): readonly { readonly name: string; readonly factor: number }[] {
  const isBrokerLayer = source !== 'dynamic topic' && source !== 'dynamic group'
  return isBrokerLayer && definition.synonyms.length > 0
    ? definition.synonyms
    : [{ name: definition.name, factor: 1 }]
}

/** Multiplies a number given as text by `factor`, for example to convert hours to ms. Any negative number becomes -1, "no limit". */
export function multiplied(text: string, factor: number): string {
  const trimmed = text.trim()
  if (!/^[+-]?\d{1,20}$/.test(trimmed)) return trimmed // Return invalid text unchanged, so that the parser rejects it.
  const count = BigInt(trimmed.replace('+', ''))
  const product = count < 0n ? -1n : count * BigInt(factor)
  return (product > INT64_MAX ? INT64_MAX : product).toString()
}

/** The typed settings of a topic. */
export function resolveTopicConfig(layers: readonly ConfigLayer[]): TopicConfig {
  return resolveConfigs(topicConfigs.shape, layers)
}

/**
 * Whether a topic's own settings have `durability=memory`. A default cannot select that (broker-config.ts), and it never changes
 * (controller/configs.ts), so all nodes agree on it for the topic's lifetime.
 */
export function isInMemory(entries: ConfigEntries): boolean {
  const { durability } = topicConfigs.shape
  const text = entries.get(durability.name)
  return text !== undefined && durability.parse(text.trim()) === 'memory'
}

/** The typed settings of any table. */
export function resolveConfigs<S extends ConfigShape>(shape: S, layers: readonly ConfigLayer[]): ConfigOf<S> {
  const resolved = Object.entries(shape).map(([property, definition]) => {
    const { candidates } = explainConfig(definition, layers)
    const { name, value } = candidates[0]!
    return [property, parseConfig(definition, value, name)]
  })
  return Object.fromEntries(resolved) as ConfigOf<S>
}

/**
 * Checks a topic's own settings, alone and against each other.
 *
 * @throws {ConfigError} `CONFIG_UNKNOWN`, `CONFIG_INVALID`.
 */
export function checkTopicConfig(entries: ConfigEntries, brokerLayers: readonly ConfigLayer[]): TopicConfig {
  for (const [name, value] of entries) topicConfigs.check(name, value)
  return checkTopicConstraints(resolveTopicConfig([{ source: 'dynamic topic', entries }, ...brokerLayers]))
}

/** @throws {ConfigError} `CONFIG_INVALID` if two settings contradict each other. */
export function checkTopicConstraints(config: TopicConfig): TopicConfig {
  const deduplicates = config.deduplicationWindowMs > 0
  if (config.cleanupPolicy.includes('compact') && (deduplicates || config.retentionShareGroups.length > 0)) {
    const name = deduplicates ? 'deduplication.window.ms' : 'retention.share.groups'
    const message = `Cannot combine ${name} with cleanup.policy=compact: compaction would delete the records that it relies on`
    throw new ConfigError('CONFIG_INVALID', name, message)
  }
  if (config.minCompactionLagMs > config.maxCompactionLagMs) {
    throw new ConfigError(
      'CONFIG_INVALID',
      'min.compaction.lag.ms',
      `Cannot set min.compaction.lag.ms to ${config.minCompactionLagMs}: it must be at most max.compaction.lag.ms, which is ${config.maxCompactionLagMs}`,
    )
  }
  return config
}

/** A topic's own settings, with the required values and defaults of internal topics applied. */
export function topicEntries(image: ClusterImage, topic: string): ConfigEntries {
  const stored = configsOf(image, { type: TOPIC_RESOURCE, name: topic })
  if (!isInternalIn(image, topic)) return stored
  const entries = protectedEntries(topic, stored)
  return topic === KEYS_TOPIC ? withKeyStoreDefaults(entries) : entries
}

/** The layers from which a topic's settings are resolved, highest precedence first. */
export function topicLayers(
  topic: string,
  image: ClusterImage,
  nodeId: number,
  staticEntries: ConfigEntries,
): readonly ConfigLayer[] {
  return [
    { source: 'dynamic topic', entries: topicEntries(image, topic) },
    ...brokerLayers(image, nodeId, staticEntries),
  ]
}

/** The layers from which a broker's settings, including the topic defaults, are resolved, highest precedence first. */
export function brokerLayers(
  image: ClusterImage,
  nodeId: number,
  staticEntries: ConfigEntries,
): readonly ConfigLayer[] {
  return [
    { source: 'dynamic broker', entries: configsOf(image, { type: BROKER_RESOURCE, name: String(nodeId) }) },
    {
      source: 'dynamic default broker',
      entries: configsOf(image, { type: BROKER_RESOURCE, name: ALL_BROKERS }),
    },
    { source: 'static broker', entries: staticEntries },
  ]
}
