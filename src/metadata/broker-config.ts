/**
 * The broker settings that concern topics and the cluster: the defaults of all topic settings under their Kafka names, and the
 * settings for topic creation. The broker layer adds its own table (listeners, directories, limits) to this one.
 *
 * Topic defaults, connection limits, throttles and the settings of config-runtime.ts can be changed at run time, for one broker
 * or, with an empty resource name, for all. The other settings are read when the broker starts.
 */
import { groupBoundShape } from './config-groups.ts'
import { connectionLimitShape } from './config-limits.ts'
import {
  booleanConfig,
  ConfigTable,
  defineConfig,
  doubleConfig,
  INT64_MAX,
  intConfig,
  longConfig,
  wordConfig,
  type ConfigDefinition,
  type ConfigOf,
} from './config-table.ts'
import { throttleRateShape } from './config-throttles.ts'
import {
  balancerConfigShape,
  excludedConfig,
  minIsrOriginConfig,
  runtimeConfigShape,
} from './config-runtime.ts'
import { PARTITIONS_PER_TOPIC_MAX } from './limits.ts'
import { topicConfigs } from './topic-config.ts'

/** Settings that concern the whole cluster. The controller reads most of them. */
export const clusterConfigShape = {
  numPartitions: intConfig({
    name: 'num.partitions',
    min: 1,
    max: PARTITIONS_PER_TOPIC_MAX,
    fallback: '1',
    update: 'read-only',
    documentation: 'Default partition count of new topics.',
  }),
  defaultReplicationFactor: intConfig({
    name: 'default.replication.factor',
    min: 1,
    max: 32_767,
    fallback: '3',
    update: 'read-only',
    documentation:
      'Default replication factor of new topics. Unless set, it is capped at the number of brokers, with those of one `--processes` command as one.',
  }),
  autoCreateTopicsEnable: booleanConfig({
    name: 'auto.create.topics.enable',
    fallback: 'true',
    update: 'read-only',
    documentation: 'Whether a Metadata request creates a missing topic, if the client allows it.',
  }),
  deleteTopicEnable: booleanConfig({
    name: 'delete.topic.enable',
    fallback: 'true',
    update: 'read-only',
    documentation: 'Whether topics can be deleted.',
  }),
  brokerSessionTimeoutMs: intConfig({
    name: 'broker.session.timeout.ms',
    min: 100,
    fallback: '9000',
    update: 'read-only',
    documentation:
      'Time without a heartbeat after which the controller fences a broker and elects new leaders.',
  }),
  brokerHeartbeatIntervalMs: intConfig({
    name: 'broker.heartbeat.interval.ms',
    min: 10,
    fallback: '2000',
    update: 'read-only',
    documentation: 'Interval between heartbeats to the controller. Keep it well below the session timeout.',
  }),
  autoLeaderRebalanceEnable: booleanConfig({
    name: 'auto.leader.rebalance.enable',
    fallback: 'true',
    update: 'read-only',
    documentation: 'Whether leadership returns to the preferred replica once it is in sync.',
  }),
  leaderImbalanceCheckIntervalSeconds: intConfig({
    name: 'leader.imbalance.check.interval.seconds',
    min: 1,
    fallback: '300',
    update: 'read-only',
    documentation:
      'Interval between preferred leader checks. A check skips brokers that started within a fifth of it, or a minute if that is less.',
  }),
  brokerReplacementDelayMs: longConfig({
    name: 'broker.replacement.delay.ms',
    min: -1,
    fallback: '-1',
    update: 'read-only',
    documentation:
      'How long a broker must be down before its replicas are reassigned automatically; -1 disables this.',
  }),
  deadLetterTopicPrefix: defineConfig(
    {
      name: 'errors.deadletterqueue.topic.name.prefix',
      fallback: '',
      update: 'read-only',
      documentation: 'Prefix that the controller requires when a group sets its dead-letter topic.',
    },
    'string',
    'text',
    String,
  ),
  ...groupBoundShape,
} as const

export type ClusterConfig = ConfigOf<typeof clusterConfigShape>

/**
 * The broker keys that supply topic defaults, one for each synonym of a topic setting. Each reuses the topic setting's definition
 * under the broker's key. A synonym in another unit (`log.retention.hours`) has no default, because the key in ms has it.
 */
export const topicDefaultDefinitions: readonly ConfigDefinition<unknown>[] = topicConfigs.definitions.flatMap(
  (definition) =>
    definition.synonyms.map(({ name, factor }): ConfigDefinition<unknown> => {
      const documentation = `Default of the topic setting ${definition.name}.`
      if (factor === 1) return { ...definition, name, documentation, synonyms: [] }
      return {
        ...longConfig({
          name,
          min: -1,
          fallback: '-1',
          update: 'read-only',
          documentation: `${documentation} In units of ${factor} ms; the key in ms takes precedence.`,
        }),
        fallback: '',
      }
    }),
)

/**
 * The default durability cannot be `memory`, which only a topic's own config can set, at creation. A default can differ between
 * brokers and change while logs exist, but the controller must know which topics lose their records when a process exits.
 */
const defaultDurability = wordConfig({
  name: 'log.durability',
  words: ['disk', 'os'],
  failSafe: 'disk',
  fallback: topicConfigs.shape.durability.fallback,
  documentation: 'Default of the topic setting durability. Only a topic itself can select memory.',
})

/** Kafka's dynamic tuning keys that tools and runbooks set. They are accepted and have no effect. */
const inertDefinitions: readonly ConfigDefinition<unknown>[] = [
  ...Object.entries({
    'background.threads': '10',
    'num.io.threads': '8',
    'num.network.threads': '3',
    'num.recovery.threads.per.data.dir': '2',
    'num.replica.fetchers': '1',
    'log.cleaner.threads': '1',
  }).map(([name, fallback]) =>
    intConfig({
      name,
      min: 1,
      fallback,
      isInert: true,
      documentation: 'No effect: a broker runs on one event loop.',
    }),
  ),
  booleanConfig({
    name: 'errors.deadletterqueue.auto.create.topics.enable',
    fallback: 'false',
    isInert: true,
    documentation: 'No effect: create the dead-letter topic before you use it.',
  }),
  intConfig({
    name: 'log.cleaner.io.buffer.size',
    min: 0,
    fallback: '524288',
    isInert: true,
    documentation: 'No effect: the cleaner sizes its own buffers.',
  }),
  ...['group', 'share'].map((coordinator) =>
    defineConfig(
      {
        name: `${coordinator}.coordinator.cached.buffer.max.bytes`,
        fallback: '1048588',
        isInert: true,
        documentation: 'No effect: coordinators size their own buffers.',
      },
      'string',
      'text',
      String,
    ),
  ),
  doubleConfig({
    name: 'log.cleaner.io.buffer.load.factor',
    min: 0,
    max: 1,
    fallback: '0.9',
    isInert: true,
    documentation: 'No effect: the cleaner sizes its own buffers.',
  }),
  longConfig({
    name: 'replica.alter.log.dirs.io.max.bytes.per.second',
    min: 0,
    fallback: String(INT64_MAX),
    isInert: true,
    documentation: 'No effect: a broker has one data directory.',
  }),
]

/** Builds the broker config table from the settings of this file and the further settings in `own`. */
export function brokerConfigTable(
  own: Readonly<Record<string, ConfigDefinition<unknown>>> = {},
): ConfigTable {
  const definitions = [...topicDefaultDefinitions, defaultDurability, ...inertDefinitions]
  const byName = Object.fromEntries(definitions.map((each) => [each.name, each]))
  return new ConfigTable('broker', {
    ...clusterConfigShape,
    ...byName,
    ...connectionLimitShape,
    ...throttleRateShape,
    ...runtimeConfigShape,
    ...balancerConfigShape,
    excludedConfig,
    minIsrOriginConfig,
    ...own,
  })
}

/** The settings of this file alone; AlterConfigs of a broker is checked against it. */
export const brokerConfigs: ConfigTable = brokerConfigTable()
