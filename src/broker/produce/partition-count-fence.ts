/**
 * Prevents two writers that assume different partition counts from creating the same key in two partitions.
 *
 * Invariant: once a leader has reported an end offset for a partition count, every record that was placed by a smaller count is
 * below that offset.
 *
 * @see docs/development/coordination-design.md#added-partitions
 */
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { LeaderState } from '../../replication/leader-state.ts'
import type { Partition } from '../../replication/partition.ts'

interface Appends {
  readonly partitionCount: number
  /** The offset after the last batch that was partitioned with this count or a smaller one. */
  readonly endOffset: number
  /** The offset after the last batch that was partitioned with a smaller count. */
  readonly earlierEndOffset: number
}

/**
 * For each leader, the offsets of its latest appends whose producer specified the topic's partition count. A new leader needs no
 * entry, because it reports no end offset until its predecessors' records are committed (KIP-207).
 */
const appends = new WeakMap<LeaderState, Appends>()

/** @param partitionCount - The count that the writer assumed, or 0 if it specified none. */
export function isCountStale(image: ClusterImage, partition: Partition, partitionCount: number): boolean {
  return partitionCount > 0 && partitionCount < countOf(image, partition)
}

/** Records the append of a batch that specified a partition count. Call it in the same event-loop turn as the append. */
export function noteCountedAppend(image: ClusterImage, partition: Partition): void {
  const { leaderState, log } = partition
  if (leaderState === null) return
  const partitionCount = countOf(image, partition)
  const earlierEndOffset = endOfSmallerCounts(partition, partitionCount)
  appends.set(leaderState, { partitionCount, endOffset: log.logEndOffset, earlierEndOffset })
}

/**
 * Whether writers that assume fewer than `partitionCount` partitions can add nothing from `endOffset` on: this leader now rejects
 * them, and all their accepted batches are below `endOffset`.
 */
export function isCountSettled(
  image: ClusterImage,
  partition: Partition,
  partitionCount: number,
  endOffset: number,
): boolean {
  if (partitionCount <= 0) return true
  // Cap the offset at the log end, which is lower after a rollback.
  const awaitedOffset = Math.min(endOfSmallerCounts(partition, partitionCount), partition.log.logEndOffset)
  return countOf(image, partition) >= partitionCount && endOffset >= awaitedOffset
}

function endOfSmallerCounts({ leaderState }: Partition, partitionCount: number): number {
  const last = leaderState === null ? undefined : appends.get(leaderState)
  if (last === undefined) return 0
  return last.partitionCount < partitionCount ? last.endOffset : last.earlierEndOffset
}

function countOf(image: ClusterImage, { topic }: Partition): number {
  return image.topicsByName.get(topic)?.partitions.length ?? 0
}
