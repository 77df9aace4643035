/**
 * Replication throttle settings (KIP-73). A topic lists its throttled replicas, and a broker sets the rate that all its
 * throttled replicas share. `kafka-reassign-partitions --throttle` sets both.
 */
import { defineConfig, INT64_MAX, longConfig, splitList, type ConfigDefinition } from './config-table.ts'

export type ThrottleSide = 'leader' | 'follower'

/** All replicas, or a set of `partition:brokerId` pairs. */
export type ThrottledReplicas = '*' | ReadonlySet<string>

/**
 * The longest list of throttled replicas, which is the protocol's string limit. A reassignment lists every moving replica of a
 * topic in one value.
 */
const REPLICA_LIST_LENGTH_MAX = 32_767

export function throttledReplicasConfig(side: ThrottleSide): ConfigDefinition<ThrottledReplicas> {
  return defineConfig(
    {
      name: `${side}.replication.throttled.replicas`,
      fallback: '',
      lengthMax: REPLICA_LIST_LENGTH_MAX,
      documentation: `Replicas to which ${side}.replication.throttled.rate applies.`,
    },
    'list',
    'a list of PARTITION:BROKER, or *',
    parseThrottledReplicas,
  )
}

function parseThrottledReplicas(text: string): ThrottledReplicas | undefined {
  if (text === '*') return text
  const pairs = splitList(text)
  if (!pairs.every((pair) => /^\d+:\d+$/.test(pair))) return undefined
  return new Set(pairs.map((pair) => pair.split(':').map(Number).join(':')))
}

export function includesReplica(replicas: ThrottledReplicas, partition: number, brokerId: number): boolean {
  return replicas === '*' || (replicas.size > 0 && replicas.has(`${partition}:${brokerId}`))
}

/**
 * The keys of the replication throttle rates. DescribeConfigs lists them for Kafka's tools only while they are set, because those
 * tools take a listed key for an active throttle. It always lists them for Millrace's client, whose CLI refuses to set an
 * unlisted key.
 */
export const THROTTLE_RATE_KEYS: ReadonlySet<string> = new Set([
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
  'replica.alter.log.dirs.io.max.bytes.per.second',
])

export const throttleRateShape = {
  leaderThrottledRate: longConfig({
    name: 'leader.replication.throttled.rate',
    min: 0,
    fallback: String(INT64_MAX),
    documentation:
      'Bytes per second that the broker sends from its throttled leader replicas. In-sync followers count toward the rate but are never delayed.',
  }),
  followerThrottledRate: longConfig({
    name: 'follower.replication.throttled.rate',
    min: 0,
    fallback: String(INT64_MAX),
    documentation:
      'Bytes per second that the broker fetches for its throttled follower replicas. In-sync replicas count toward the rate but are never delayed.',
  }),
} as const
