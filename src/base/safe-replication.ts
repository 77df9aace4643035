/** The replication that survives the loss of one machine. The controller, health and the command share these rules. Pure. */
import { minOf } from './arrays.ts'

export const MIN_INSYNC_REPLICAS = 'min.insync.replicas'
export const MIN_ISR_ORIGIN = 'min.insync.replicas.origin'

/** The number of replicas, and of voters, that tolerates one failure. */
export const SAFE_REPLICA_COUNT = 3
const SAFE_MIN_ISR = 2

/** The distance between the node IDs of one machine's processes. Configured IDs must be below it, so IDs never collide across machines. */
export const NODE_ID_STRIDE = 10_000

/**
 * Where the cluster's stored `min.insync.replicas` came from.
 *
 *   file      the nodes' settings, or 1 on fewer than three machines. The controller raises it.
 *   default   nobody has set it, and it applies only to partitions with three replicas. The controller raises it.
 *   operator  it was set or accepted at run time, and stays.
 *   upgrade   an earlier release stored it, so it may have been meant. It stays until an operator decides.
 */
export const MIN_ISR_ORIGINS = ['file', 'default', 'operator', 'upgrade'] as const
export type MinIsrOrigin = (typeof MIN_ISR_ORIGINS)[number]

/** Counts the brokers, and those of one `start --processes` command as one. They share a host and a configured node ID. */
export function countMachines(brokers: readonly { readonly id: number; readonly host: string }[]): number {
  return new Set(brokers.map(({ id, host }) => `${id % NODE_ID_STRIDE}@${host}`)).size
}

export interface MinIsrGoal {
  readonly value: number
  readonly origin: 'file' | 'default'
}

/**
 * The minimum that every node asks for. The lowest counts, so that one mistaken file cannot stop the cluster's writes.
 *
 * @param given - Each node's own setting, or 0 if it has none. Not empty.
 */
export function minIsrGoalOf(given: readonly number[], machineCount: number): MinIsrGoal {
  const fallback = machineCount >= SAFE_REPLICA_COUNT ? SAFE_MIN_ISR : 1
  const value = minOf(given.map((one) => one || fallback))
  return { value, origin: value > 1 && given.includes(0) ? 'default' : 'file' }
}
