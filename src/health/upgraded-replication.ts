/** The finding for a cluster that an earlier release left with less replication than a new one would have. */
import { humanCount } from '../base/human-count.ts'
import {
  countMachines,
  MIN_INSYNC_REPLICAS,
  MIN_ISR_ORIGIN,
  minIsrGoalOf,
  SAFE_REPLICA_COUNT,
  type MinIsrOrigin,
} from '../base/safe-replication.ts'
import type { Admin, BrokerDescription } from '../client.ts'
import type { Finding } from './finding.ts'
import type { ExposedPartition } from './single-failures.ts'

/** The most partitions that a message lists by name. */
const NAMED_MAX = 4

/** The cluster's `min.insync.replicas`. */
export interface ClusterMinimum {
  readonly stored: number
  readonly origin: MinIsrOrigin
  /** What the brokers' settings ask for. */
  readonly wanted: number
  readonly machineCount: number
}

/** @returns Null if the cluster does not report the origin: it is Kafka, or its upgrade is not finalized. */
export async function readClusterMinimum(
  admin: Pick<Admin, 'describeConfigs'>,
  brokers: readonly BrokerDescription[],
  unresponsiveIds: readonly number[] = [],
  options: { readonly timeoutMs?: number } = {},
): Promise<ClusterMinimum | null> {
  const described = await admin.describeConfigs(
    brokers
      .filter(({ id, isFenced }) => !isFenced && !unresponsiveIds.includes(id))
      .map(({ id }) => ({ type: 'broker', name: String(id) })),
    { ...options, keys: [MIN_INSYNC_REPLICAS, MIN_ISR_ORIGIN], includeSynonyms: true },
  )
  const entries = described.flatMap(({ configs }) => configs)
  const origin = entries.find(({ name }) => name === MIN_ISR_ORIGIN)?.value
  const minimums = entries.filter(({ name }) => name === MIN_INSYNC_REPLICAS)
  if (origin === undefined || minimums.length === 0) return null
  const given = minimums.map(({ synonyms }) =>
    Number(synonyms.find(({ source }) => source === 'static')?.value ?? 0),
  )
  const machineCount = countMachines(brokers)
  const { value: wanted } = minIsrGoalOf(given, machineCount)
  return { stored: Number(minimums[0]!.value), origin: origin as MinIsrOrigin, wanted, machineCount }
}

export function findUpgradedReplication(
  minimum: ClusterMinimum | null | undefined,
  partitions: readonly ExposedPartition[],
): Finding[] {
  if (minimum?.origin !== 'upgrade' || minimum.machineCount < SAFE_REPLICA_COUNT) return []
  const { stored, wanted } = minimum
  const single = partitions.filter(({ replicas }) => replicas.length === 1).map(({ name }) => name)
  const named = `${single.slice(0, NAMED_MAX).join(', ')}${single.length > NAMED_MAX ? ', …' : ''}`
  const subject =
    single.length === 1 ? `${named} has` : `${humanCount(single.length)} partitions (${named}) have`
  const causes = [
    ...(single.length > 0 ? [`${subject} one replica`] : []),
    ...(stored < wanted ? [`the cluster keeps min.insync.replicas=${stored} instead of ${wanted}`] : []),
  ]
  if (causes.length === 0) return []
  return [
    {
      status: 'degraded',
      name: 'low-replication',
      message: `Replication is as an earlier release left it: ${causes.join(', and ')}`,
      advice:
        'Raise it with `millrace cluster grow`, or accept it with `millrace cluster grow --keep-replication`',
      partitions: single,
    },
  ]
}
