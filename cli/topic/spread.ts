/** `topic reassign --spread`: the balancer's planner, applied to the partitions of one topic. Pure. */
import type { PlanBroker } from '../../src/placement/layout.ts'
import { planReplicas } from '../../src/placement/plan-replicas.ts'

/**
 * @param current - Broker ids by partition, the preferred leader first.
 * @param brokers - The brokers that may hold replicas. There must be at least `replicationFactor` of them.
 * @returns Broker ids by partition, in the same order.
 */
export function spread(
  current: readonly (readonly number[])[],
  brokers: readonly PlanBroker[],
  replicationFactor: number,
): readonly (readonly number[])[] {
  return planReplicas(
    brokers,
    current.map((replicas) => ({ topic: '', replicas, replicationFactor, sizeBytes: 0 })),
    'counts',
  )
}

/** Brokers behind one host count as different machines if their racks differ. */
export function countMachines(brokers: readonly Pick<PlanBroker, 'rack' | 'host'>[]): number {
  return new Set(brokers.map(({ rack, host }) => `${host} ${rack}`)).size
}
