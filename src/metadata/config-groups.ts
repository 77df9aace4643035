/**
 * Per-group settings (resource type 32), with Kafka's keys. They are stored in the metadata log independently of the
 * group, so they can be set before it exists and remain after it is deleted.
 */
import { configsOf, GROUP_RESOURCE } from './cluster-image.ts'
import type { ClusterImage } from './cluster-image.ts'
import { resolveConfigs } from './config-resolution.ts'
import type { ConfigLayer } from './config-resolution.ts'
import {
  booleanConfig,
  ConfigError,
  ConfigTable,
  defineConfig,
  intConfig,
  wordConfig,
} from './config-table.ts'
import type { ConfigDefinition, ConfigEntries, ConfigOf } from './config-table.ts'

const INERT = {
  isInert: true,
  documentation: 'No effect: share groups and streams groups are not supported.',
}
const OFFSET_RESET = /^(latest|earliest|by_duration:P(?=.)(\d+D)?(T(?=.)(\d+H)?(\d+M)?(\d+(\.\d+)?S)?)?)$/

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
  shareAutoOffsetReset: defineConfig(
    { ...INERT, name: 'share.auto.offset.reset', fallback: 'latest' },
    'string',
    'latest, earliest or by_duration:PnDTnHnMn.nS',
    (text) => (OFFSET_RESET.test(text) ? text : undefined),
  ),
  shareIsolationLevel: wordConfig({
    ...INERT,
    name: 'share.isolation.level',
    words: ['read_committed', 'read_uncommitted'],
    fallback: 'read_uncommitted',
  }),
  shareRenewAcknowledgeEnable: booleanConfig({
    ...INERT,
    name: 'share.renew.acknowledge.enable',
    fallback: 'true',
  }),
  shareAssignmentIntervalMs: inertInt('share.assignment.interval.ms', 0, 1000),
  shareDeliveryCountLimit: inertInt('share.delivery.count.limit', 2, 5),
  shareHeartbeatIntervalMs: inertInt('share.heartbeat.interval.ms', 1, 5000),
  sharePartitionMaxRecordLocks: inertInt('share.partition.max.record.locks', 100, 2000),
  shareRecordLockDurationMs: inertInt('share.record.lock.duration.ms', 1000, 30000),
  shareSessionTimeoutMs: inertInt('share.session.timeout.ms', 1, 45000),
  streamsAssignmentIntervalMs: inertInt('streams.assignment.interval.ms', 0, 1000),
  streamsHeartbeatIntervalMs: inertInt('streams.heartbeat.interval.ms', 1, 5000),
  streamsInitialRebalanceDelayMs: inertInt('streams.initial.rebalance.delay.ms', 0, 3000),
  streamsNumStandbyReplicas: inertInt('streams.num.standby.replicas', 0, 0),
  streamsSessionTimeoutMs: inertInt('streams.session.timeout.ms', 1, 45000),
})

function boundConfig(bound: 'min' | 'max', key: string, fallback: number): ConfigDefinition<number> {
  return intConfig({
    name: `group.consumer.${bound}.${key}`,
    min: 1,
    fallback: String(fallback),
    update: 'read-only',
    documentation: `${bound === 'min' ? 'Minimum' : 'Maximum'} of the group setting consumer.${key}.`,
  })
}

/** Broker settings that bound the values a group may set. */
export const groupBoundShape = {
  consumerSessionTimeoutMsMin: boundConfig('min', 'session.timeout.ms', 45_000),
  consumerSessionTimeoutMsMax: boundConfig('max', 'session.timeout.ms', 60_000),
  consumerHeartbeatIntervalMsMin: boundConfig('min', 'heartbeat.interval.ms', 5000),
  consumerHeartbeatIntervalMsMax: boundConfig('max', 'heartbeat.interval.ms', 15_000),
} as const

/** A group's own settings; undefined where the broker's value applies. */
export interface GroupOverrides {
  readonly consumerSessionTimeoutMs: number | undefined
  readonly consumerHeartbeatIntervalMs: number | undefined
}

export function groupOverridesOf(image: ClusterImage, groupId: string): GroupOverrides {
  const entries = configsOf(image, { type: GROUP_RESOURCE, name: groupId })
  const read = ({ name, parse }: ConfigDefinition<number>): number | undefined =>
    parse(entries.get(name)?.trim() ?? '')
  return {
    consumerSessionTimeoutMs: read(groupConfigs.shape.consumerSessionTimeoutMs),
    consumerHeartbeatIntervalMs: read(groupConfigs.shape.consumerHeartbeatIntervalMs),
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
  for (const property of ['consumerSessionTimeoutMs', 'consumerHeartbeatIntervalMs'] as const) {
    const { name } = groupConfigs.shape[property]
    if (!entries.has(name)) continue
    const value = config[property]
    const invalid = (rule: string): ConfigError =>
      new ConfigError('CONFIG_INVALID', name, `Cannot set ${name} to ${value}: ${rule}`)
    const min = `${property}Min` as const
    const max = `${property}Max` as const
    if (value < bounds[min])
      throw invalid(`it must be at least ${groupBoundShape[min].name} (${bounds[min]})`)
    if (value > bounds[max]) throw invalid(`it must be at most ${groupBoundShape[max].name} (${bounds[max]})`)
    if (config.consumerSessionTimeoutMs <= config.consumerHeartbeatIntervalMs)
      throw invalid('the session timeout must be longer than the heartbeat interval')
  }
}
