/**
 * Keeps two writers with different partition counts from creating one key in two partitions.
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
  /** After the last batch that was placed by this count or a smaller one. */
  readonly endOffset: number
  /** After the last batch that was placed by a smaller count. */
  readonly earlierEndOffset: number
}

/** A new leader needs no entry: it reports no end offset until its predecessors' records are committed (KIP-207). */
const appends = new WeakMap<LeaderState, Appends>()

/** @param partitionCount - 0 if the writer named none. */
export function isCountStale(image: ClusterImage, partition: Partition, partitionCount: number): boolean {
  return partitionCount > 0 && partitionCount < countOf(image, partition)
}

/** Call in the turn of the append of a batch that named a count. */
export function noteCountedAppend(image: ClusterImage, partition: Partition): void {
  const { leaderState, log } = partition
  if (leaderState === null) return
  const partitionCount = countOf(image, partition)
  const earlierEndOffset = endOfSmallerCounts(partition, partitionCount)
  appends.set(leaderState, { partitionCount, endOffset: log.logEndOffset, earlierEndOffset })
}

/** Whether this leader refuses smaller counts, and what it accepted with them is below `endOffset`. */
export function isCountSettled(
  image: ClusterImage,
  partition: Partition,
  partitionCount: number,
  endOffset: number,
): boolean {
  if (partitionCount <= 0) return true
  // The log end is lower after a rollback.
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
