/**
 * Per-group settings (resource type 32), with Kafka's keys. They are stored in the metadata log independently of the
 * group, so they can be set before it exists and remain after it is deleted.
 */
import { configsOf, GROUP_RESOURCE, type ClusterImage } from './cluster-image.ts'
import { resolveConfigs, type ConfigLayer } from './config-resolution.ts'
import { shareConfigShape } from './config-share.ts'
import {
  ConfigError,
  ConfigTable,
  intConfig,
  type ConfigDefinition,
  type ConfigEntries,
  type ConfigOf,
} from './config-table.ts'

const INERT = {
  isInert: true,
  documentation: 'No effect: streams groups are not supported.',
}

function inertInt(name: string, min: number, fallback: number): ConfigDefinition<number> {
  return intConfig({ ...INERT, name, min, fallback: String(fallback) })
}

export const groupConfigs = new ConfigTable('group', {
  consumerSessionTimeoutMs: intConfig({
    name: 'consumer.session.timeout.ms',
    min: 1,
    fallback: '45000',
    synonyms: ['group.consumer.session.timeout.ms'],
    documentation: 'Session timeout of members that use the consumer protocol.',
  }),
  consumerHeartbeatIntervalMs: intConfig({
    name: 'consumer.heartbeat.interval.ms',
    min: 1,
    fallback: '5000',
    synonyms: ['group.consumer.heartbeat.interval.ms'],
    documentation:
      'Heartbeat interval of members that use the consumer protocol. Must be below the session timeout.',
  }),
  consumerAssignmentIntervalMs: intConfig({
    name: 'consumer.assignment.interval.ms',
    min: 0,
    fallback: '1000',
    isInert: true,
    documentation: 'No effect: assignments are computed without delay.',
  }),
  shareSessionTimeoutMs: intConfig({
    name: 'share.session.timeout.ms',
    min: 1,
    fallback: '45000',
    synonyms: ['group.share.session.timeout.ms'],
    documentation: 'Session timeout of share group members.',
  }),
  shareHeartbeatIntervalMs: intConfig({
    name: 'share.heartbeat.interval.ms',
    min: 1,
    fallback: '5000',
    synonyms: ['group.share.heartbeat.interval.ms'],
    documentation: 'Heartbeat interval of share group members. Must be below the session timeout.',
  }),
  shareAssignmentIntervalMs: intConfig({
    name: 'share.assignment.interval.ms',
    min: 0,
    fallback: '1000',
    isInert: true,
    documentation: 'No effect: assignments are computed without delay.',
  }),
  ...shareConfigShape,
  streamsAssignmentIntervalMs: inertInt('streams.assignment.interval.ms', 0, 1000),
  streamsHeartbeatIntervalMs: inertInt('streams.heartbeat.interval.ms', 1, 5000),
  streamsInitialRebalanceDelayMs: inertInt('streams.initial.rebalance.delay.ms', 0, 3000),
  streamsNumStandbyReplicas: inertInt('streams.num.standby.replicas', 0, 0),
  streamsSessionTimeoutMs: inertInt('streams.session.timeout.ms', 1, 45000),
})

/** @param name - The group setting, such as `share.session.timeout.ms`. */
function boundConfig(
  bound: 'min' | 'max',
  name: string,
  fallback: number,
  range: { readonly min: number; readonly max?: number } = { min: 1 },
): ConfigDefinition<number> {
  return intConfig({
    name: `group.${name.replace('.', `.${bound}.`)}`,
    ...range,
    fallback: String(fallback),
    update: 'read-only',
    documentation: `${bound === 'min' ? 'Minimum' : 'Maximum'} of the group setting ${name}.`,
  })
}

/** Broker settings that bound the values a group may set. */
export const groupBoundShape = {
  consumerSessionTimeoutMsMin: boundConfig('min', 'consumer.session.timeout.ms', 45_000),
  consumerSessionTimeoutMsMax: boundConfig('max', 'consumer.session.timeout.ms', 60_000),
  consumerHeartbeatIntervalMsMin: boundConfig('min', 'consumer.heartbeat.interval.ms', 5000),
  consumerHeartbeatIntervalMsMax: boundConfig('max', 'consumer.heartbeat.interval.ms', 15_000),
  shareSessionTimeoutMsMin: boundConfig('min', 'share.session.timeout.ms', 45_000),
  shareSessionTimeoutMsMax: boundConfig('max', 'share.session.timeout.ms', 60_000),
  shareHeartbeatIntervalMsMin: boundConfig('min', 'share.heartbeat.interval.ms', 5000),
  shareHeartbeatIntervalMsMax: boundConfig('max', 'share.heartbeat.interval.ms', 15_000),
  lockDurationMsMin: boundConfig('min', 'share.record.lock.duration.ms', 15_000, { min: 1000, max: 30_000 }),
  lockDurationMsMax: boundConfig('max', 'share.record.lock.duration.ms', 60_000, {
    min: 30_000,
    max: 3_600_000,
  }),
  deliveryCountLimitMin: boundConfig('min', 'share.delivery.count.limit', 2, { min: 2, max: 5 }),
  deliveryCountLimitMax: boundConfig('max', 'share.delivery.count.limit', 100, { min: 5, max: 100 }),
  recordLocksMaxMin: boundConfig('min', 'share.partition.max.record.locks', 100, { min: 100, max: 2000 }),
  recordLocksMaxMax: boundConfig('max', 'share.partition.max.record.locks', 4000, { min: 2000, max: 10_000 }),
} as const

const BOUNDED_PROPERTIES = [
  'consumerSessionTimeoutMs',
  'consumerHeartbeatIntervalMs',
  'shareSessionTimeoutMs',
  'shareHeartbeatIntervalMs',
  'lockDurationMs',
  'deliveryCountLimit',
  'recordLocksMax',
] as const

/** A group's own settings; undefined where the broker's value applies. */
export interface GroupOverrides {
  readonly consumerSessionTimeoutMs: number | undefined
  readonly consumerHeartbeatIntervalMs: number | undefined
  readonly shareSessionTimeoutMs: number | undefined
  readonly shareHeartbeatIntervalMs: number | undefined
}

export function groupOverridesOf(image: ClusterImage, groupId: string): GroupOverrides {
  const entries = configsOf(image, { type: GROUP_RESOURCE, name: groupId })
  const read = ({ name, parse }: ConfigDefinition<number>): number | undefined =>
    parse(entries.get(name)?.trim() ?? '')
  return {
    consumerSessionTimeoutMs: read(groupConfigs.shape.consumerSessionTimeoutMs),
    consumerHeartbeatIntervalMs: read(groupConfigs.shape.consumerHeartbeatIntervalMs),
    shareSessionTimeoutMs: read(groupConfigs.shape.shareSessionTimeoutMs),
    shareHeartbeatIntervalMs: read(groupConfigs.shape.shareHeartbeatIntervalMs),
  }
}

/** The sources of a group's settings, highest precedence first. */
export function groupLayers(entries: ConfigEntries, staticEntries: ConfigEntries): readonly ConfigLayer[] {
  return [
    { source: 'dynamic group', entries },
    { source: 'static broker', entries: staticEntries },
  ]
}

/** @throws {ConfigError} `CONFIG_INVALID` if a value is outside the broker's bounds, or sessions would expire between heartbeats. */
export function checkGroupConstraints(
  entries: ConfigEntries,
  staticEntries: ConfigEntries,
  bounds: ConfigOf<typeof groupBoundShape>,
): void {
  const config = resolveConfigs(groupConfigs.shape, groupLayers(entries, staticEntries))
  for (const property of BOUNDED_PROPERTIES) {
    const { name } = groupConfigs.shape[property]
    if (!entries.has(name)) continue
    const value = config[property]
    const invalid = (rule: string): ConfigError =>
      new ConfigError('CONFIG_INVALID', name, `Cannot set ${name} to ${value}: ${rule}`)
    const min = `${property}Min` as const
    const max = `${property}Max` as const
    // A group may set a delivery count limit of 1, which Kafka's default minimum forbids. So check that minimum only if an
    // operator has set it.
    const hasMin = property !== 'deliveryCountLimit' || staticEntries.has(groupBoundShape[min].name)
    if (hasMin && value < bounds[min])
      throw invalid(`it must be at least ${groupBoundShape[min].name} (${bounds[min]})`)
    if (value > bounds[max]) throw invalid(`it must be at most ${groupBoundShape[max].name} (${bounds[max]})`)
    for (const type of ['consumer', 'share'] as const) {
      const isTooShort = config[`${type}SessionTimeoutMs`] <= config[`${type}HeartbeatIntervalMs`]
      if (isTooShort && property.startsWith(type))
        throw invalid('the session timeout must be longer than the heartbeat interval')
    }
  }
}
