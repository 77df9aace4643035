/** Settings that limit the memory and other resources that clients can use on a broker (docs/reference/limits.md). */
import { intConfig, longConfig, type ConfigDefinition } from '../../metadata/config-table.ts'

/** The setting value that makes the broker derive the limit itself. */
export const DERIVED = -1

function memoryConfig(name: string, subject: string): ConfigDefinition<number> {
  const documentation = `${subject} -1: a quarter of the heap limit.`
  return longConfig({ name, min: DERIVED, fallback: String(DERIVED), update: 'read-only', documentation })
}

export const limitSettingsShape = {
  stateBytesMax: memoryConfig(
    'memory.state.max.bytes',
    'Memory for groups, committed offsets, transactional IDs, keys and share sessions. Partitions, segments and configs have budgets in proportion to it.',
  ),
  producerBytesMax: longConfig({
    name: 'memory.producers.max.bytes',
    min: DERIVED,
    fallback: String(DERIVED),
    update: 'read-only',
    documentation:
      'Memory for idempotent producers. -1: a quarter of the heap limit, or memory.state.max.bytes if that is more.',
  }),
  inFlightBytesMax: memoryConfig(
    'memory.in.flight.max.bytes',
    'Memory for the requests in progress of restricted users, and as much again for their unsent responses.',
  ),
  memoryTopicBytesMax: memoryConfig(
    'memory.topics.max.bytes',
    'Size of the topics with durability=memory above which restricted users cannot write to them.',
  ),
  userMemoryPercent: intConfig({
    name: 'memory.per.user.percent',
    min: 1,
    max: 100,
    fallback: '50',
    update: 'read-only',
    documentation: 'How much a restricted user can take of what other users leave of each memory budget.',
  }),
  userConnectionsMax: intConfig({
    name: 'max.connections.per.user',
    min: DERIVED,
    fallback: String(DERIVED),
    update: 'read-only',
    documentation: 'Maximum connections of a restricted user per listener. -1: 90 % of max.connections.',
  }),
  userGroupsMax: intConfig({
    name: 'max.groups.per.user',
    min: DERIVED,
    fallback: String(DERIVED),
    update: 'read-only',
    documentation:
      'Maximum groups of a restricted user that one broker coordinates. -1: as many as fit its share of memory.state.max.bytes.',
  }),
  userPartitionsMax: intConfig({
    name: 'max.partitions.per.user',
    min: DERIVED,
    fallback: String(DERIVED),
    update: 'read-only',
    documentation:
      'Maximum partitions of all topics that a restricted user may create or alter. -1: as many as fit its share of memory.state.max.bytes on each broker.',
  }),
  failedLoginsPerSecondMax: intConfig({
    name: 'sasl.failed.logins.per.second',
    min: 1,
    fallback: '50',
    update: 'read-only',
    documentation: 'Maximum rate at which wrong PLAIN and HTTP passwords from one address are rejected.',
  }),
  responseSizeMax: intConfig({
    name: 'socket.response.max.bytes',
    min: 1_048_576,
    fallback: '67108864',
    update: 'read-only',
    documentation:
      'Maximum response size, apart from fetched records. A larger response is replaced by an error.',
  }),
} as const
