/**
 * Kafka's broker settings that Millrace does not define itself. Each is an alias, describes the node's roles and listeners
 * (kafka-topology.ts), is ignored, or is rejected because it promises a protection that Millrace lacks.
 */

export const KEY_ALIASES: ReadonlyMap<string, string> = new Map([
  ['broker.id', 'node.id'],
  ['log.dirs', 'log.dir'],
])

/** The description of each key that describes the topology. */
export const TOPOLOGY_KEYS: ReadonlyMap<string, string> = new Map([
  [
    'process.roles',
    'broker, controller or both. With controller alone the node stores no partitions. A voter needs the controller role.',
  ],
  [
    'controller.listener.names',
    'Listeners for traffic between nodes. They accept admin clients only with controller.listener.clients.enable, and are not opened on a standalone broker.',
  ],
  [
    'inter.broker.listener.name',
    'The listener that other nodes try first, unless controller.quorum.voters gives the address.',
  ],
  [
    'listener.security.protocol.map',
    'Security protocol of each listener, as NAME:PROTOCOL with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.',
  ],
  [
    'security.inter.broker.protocol',
    'Selects the listener between nodes by its protocol. Nodes authenticate with cluster.secret, never with SASL.',
  ],
  [
    'controller.quorum.bootstrap.servers',
    'Without controller.quorum.voters it may only name this node, which then runs standalone.',
  ],
])

interface UnsupportedKey {
  /** The values that leave the feature off, in lower case. */
  readonly harmless: readonly string[]
  readonly cause: string
}

const JAVA_PLUGIN = { harmless: [''], cause: 'Java plugins cannot be loaded, so it would not be enforced' }

export const UNSUPPORTED_KEYS: ReadonlyMap<string, UnsupportedKey> = new Map([
  [
    'principal.builder.class',
    {
      harmless: ['', 'org.apache.kafka.common.security.authenticator.defaultkafkaprincipalbuilder'],
      cause: JAVA_PLUGIN.cause,
    },
  ],
  ['ssl.engine.factory.class', JAVA_PLUGIN],
  ['alter.config.policy.class.name', JAVA_PLUGIN],
  ['create.topic.policy.class.name', JAVA_PLUGIN],
  ['client.quota.callback.class', JAVA_PLUGIN],
  [
    'config.providers',
    { harmless: [''], cause: 'placeholders are not resolved; pass such values in environment variables' },
  ],
  ['cordoned.log.dirs', { harmless: [''], cause: 'new replicas would still be placed on this broker' }],
  [
    'log.cleaner.enable',
    { harmless: ['true'], cause: 'compaction cannot be disabled for a whole broker; change cleanup.policy' },
  ],
  [
    'zookeeper.metadata.migration.enable',
    { harmless: ['false'], cause: 'nothing is read from ZooKeeper; copy the cluster with "millrace mirror"' },
  ],
])

/** The values that mean "unlimited" in Kafka, for settings where Millrace always has a limit. Millrace's default applies instead. */
export const UNLIMITED_VALUES: ReadonlyMap<string, string> = new Map([
  ['queued.max.request.bytes', '-1'],
  ['connections.max.idle.ms', '-1'],
  ['group.max.size', '2147483647'],
  ['group.consumer.max.size', '2147483647'],
])

/** The prefixes of ignored keys, which tune the JVM broker or a feature that is off. */
export const INERT_PREFIXES: readonly string[] = [
  'add.partitions.to.txn.',
  'alter.log.dirs.',
  'controller.performance.',
  'controller.quota.',
  'confluent.',
  'cruise.control.',
  'kafka.rest.',
  'ldap.',
  'password.encoder.',
  'delegation.token.',
  'group.coordinator.',
  'group.share.',
  'group.streams.',
  'internal.metadata.',
  'kafka.metrics.',
  'listener.name.',
  'metrics.',
  'remote.log.',
  'replica.fetch.',
  'replica.socket.',
  'replication.quota.',
  'sasl.',
  'share.',
  'ssl.',
  'transaction.',
  'unstable.',
  'zookeeper.',
]

export const INERT_KEYS: ReadonlySet<string> = new Set([
  'controlled.shutdown.enable',
  'advertised.host.name',
  'advertised.port',
  'auto.include.jmx.reporter',
  'broker.id.generation.enable',
  'controlled.shutdown.max.retries',
  'controlled.shutdown.retry.backoff.ms',
  'host.name',
  'leader.imbalance.per.broker.percentage',
  'log.message.downconversion.enable',
  'offsets.commit.required.acks',
  'port',
  'reserved.broker.max.id',
  'controller.quorum.append.linger.ms',
  'controller.quorum.auto.join.enable',
  'controller.quorum.election.backoff.max.ms',
  'controller.quorum.fetch.max.bytes',
  'controller.quorum.fetch.snapshot.max.bytes',
  'controller.quorum.request.timeout.ms',
  'controller.quorum.retry.backoff.ms',
  'controller.socket.timeout.ms',
  'delete.records.purgatory.purge.interval.requests',
  'early.start.listeners',
  'fetch.purgatory.purge.interval.requests',
  'follower.fetch.last.tiered.offset.enable',
  'group.consumer.assignment.interval.ms',
  'group.consumer.max.assignment.interval.ms',
  'group.consumer.min.assignment.interval.ms',
  'initial.broker.registration.timeout.ms',
  'inter.broker.protocol.version',
  'log.dir.failure.timeout.ms',
  'log.flush.start.offset.checkpoint.interval.ms',
  'log.initial.task.delay.ms',
  'log.message.format.version',
  'max.request.partition.size.limit',
  'metadata.log.dir',
  'metadata.log.max.snapshot.interval.ms',
  'metadata.log.segment.bytes',
  'metadata.log.segment.ms',
  'metadata.max.idle.interval.ms',
  'metadata.max.retention.bytes',
  'metadata.max.retention.ms',
  'metric.reporters',
  'num.replica.alter.log.dirs.threads',
  'offsets.load.buffer.size',
  'offsets.topic.compression.codec',
  'producer.purgatory.purge.interval.requests',
  'queued.max.requests',
  'replica.high.watermark.checkpoint.interval.ms',
  'replica.selector.class',
  'request.timeout.ms',
  'security.providers',
  'server.max.startup.time.ms',
  'socket.connection.setup.timeout.max.ms',
  'socket.connection.setup.timeout.ms',
  'socket.listen.backlog.size',
  'socket.receive.buffer.bytes',
  'socket.send.buffer.bytes',
  'telemetry.max.bytes',
  'unclean.leader.election.interval.ms',
])

export function isKafkaKey(name: string): boolean {
  if ([KEY_ALIASES, TOPOLOGY_KEYS, UNSUPPORTED_KEYS, INERT_KEYS].some((keys) => keys.has(name))) return true
  return INERT_PREFIXES.some((prefix) => name.startsWith(prefix))
}

export function isVendorKey(name: string): boolean {
  return /^(confluent|ldap)\./.test(name)
}

/**
 * Matches the settings of Kafka vendors' features that are unsafe to ignore: authentication, authorization, auditing, encryption,
 * validation, replica placement and tiered storage.
 */
const VENDOR_PROTECTION =
  /^ldap\.|^confluent\.(authorizer|security|oauth|oidc|metadata\.server|tier|.*(encrypt|placement|validation))/

/** Why it is not safe to ignore a Kafka setting, or null if it is. */
export function findUnsupported(name: string, value: string): string | null {
  const key = name.replace(/^listener\.name\.[^.]+\./, '')
  if (key !== name && key.startsWith('max.connection'))
    return `limits for a single listener are not supported; set ${key}`
  if (
    VENDOR_PROTECTION.test(key) &&
    !/^(false)?$/i.test(value) &&
    !/\.(replicas|replication\.factor)$/.test(key)
  )
    return 'it concerns security or data, and this vendor feature would not be enforced'
  const unsupported = UNSUPPORTED_KEYS.get(key)
  return unsupported === undefined || unsupported.harmless.includes(value.toLowerCase())
    ? null
    : unsupported.cause
}

/**
 * Settings that earlier Millrace releases ignored. An invalid value causes only a warning, so that a broker still starts after an
 * upgrade.
 */
export const ONCE_INERT_KEYS: ReadonlySet<string> = new Set(['producer.id.expiration.check.interval.ms'])
