/** Partitions as the tables and the replica map show them. */
import type { PartitionDescription, TopicDescription } from '../../browser.ts'
import { formatCount } from '../ui/format.ts'
import type { PartitionUsage, Usage } from './usage.ts'

export interface PartitionRow extends PartitionDescription {
  readonly topic: string
  readonly usage: PartitionUsage | undefined
}

export type ReplicaState = 'leader' | 'in-sync' | 'out-of-sync' | 'offline'

export const REPLICA_LABELS: Readonly<Record<ReplicaState, string>> = {
  leader: 'Leader',
  'in-sync': 'In sync',
  'out-of-sync': 'Out of sync',
  offline: 'Offline',
}

/** Internal topics come last. */
export function partitionRows(topics: readonly TopicDescription[], usage: Usage | undefined): PartitionRow[] {
  const ordered = topics.toSorted((a, b) => Number(a.isInternal) - Number(b.isInternal))
  return ordered.flatMap(({ name, partitions }) =>
    partitions.map((one) => ({ ...one, topic: name, usage: usage?.topics.get(name)?.[one.partition] })),
  )
}

export function isUnderReplicated({ isr, replicas }: PartitionDescription): boolean {
  return isr.length < replicas.length
}

export function hasProblem(partition: PartitionDescription): boolean {
  return partition.leader === null || isUnderReplicated(partition)
}

export function replicaState(
  { leader, isr, offlineReplicas }: PartitionDescription,
  brokerId: number,
): ReplicaState {
  if (offlineReplicas.includes(brokerId)) return 'offline'
  if (leader === brokerId) return 'leader'
  return isr.includes(brokerId) ? 'in-sync' : 'out-of-sync'
}

export function replicaLag({ usage }: PartitionRow, brokerId: number): number | null {
  return usage?.replicas.get(brokerId)?.lag ?? null
}

export function describeReplica(row: PartitionRow, brokerId: number): string {
  const state = replicaState(row, brokerId)
  const lag = replicaLag(row, brokerId)
  const behind = lag === null ? '' : `, lag ${state === 'offline' ? 'about ' : ''}${formatCount(lag)}`
  return `${row.topic}-${row.partition} on broker ${brokerId}: ${REPLICA_LABELS[state].toLowerCase()}${behind}`
}
