/** Measures the memory that writes leave in partitions. */
import type { Partition } from '../../replication/partition.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import type { ChargedStateKind } from './state-accounts.ts'

const SEGMENT_BYTES = 2048
const ABORTED_BYTES = 160
const USUAL_LOG_BYTES = 4 * SEGMENT_BYTES

/** The replicas of topics with `durability=memory`. */
export function memoryPartitions(partitions: PartitionRegistry): ChargedStateKind<Partition> {
  return {
    sizeOf: ({ stopped, log }) => (stopped === null ? log.sizeBytes : 0),
    keys: () => [...partitions.partitions()].filter(({ log }) => log.config.durability === 'memory'),
    isLog: true,
  }
}

/** Partitions whose segments and aborted transactions take more heap than a partition is expected to. */
export function largePartitions(partitions: PartitionRegistry): ChargedStateKind<Partition> {
  return {
    sizeOf: (partition) => (partition.stopped === null ? excessBytes(partition) : 0),
    keys: () => [...partitions.partitions()].filter((partition) => excessBytes(partition) > 0),
    isLog: true,
  }
}

/**
 * The memory that a partition's segments and aborted transactions take beyond the usual amount. With `segment.ms=1`, for example,
 * every small batch becomes a segment. Data plane.
 */
export function excessBytes({ log }: Partition): number {
  return Math.max(0, log.segmentCount * SEGMENT_BYTES + log.aborted.count * ABORTED_BYTES - USUAL_LOG_BYTES)
}
