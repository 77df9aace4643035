/**
 * The minimum ISR of a partition that the balancer moves (docs/development/faults.md B8).
 *
 * `min.insync.replicas` is capped at the number of replicas. If new replicas counted, a partition with a single replica
 * would reject writes for the whole of a throttled copy. The leader and the controller must apply the same cap: otherwise
 * the ELR could keep a replica that lacks committed records.
 */
import type { ClusterImage, PartitionImage } from './cluster-image.ts'

const balancedByImage = new WeakMap<ClusterImage, ReadonlySet<PartitionImage | undefined>>()

/**
 * Whether the balancer has a move of the partition in progress. @param partition - Must be the partition object from `image`,
 * because it is compared by identity.
 */
export function isBalancing(image: ClusterImage, partition: PartitionImage): boolean {
  const moves = image.balanceRun?.moves ?? []
  if (moves.length === 0) return false
  let balanced = balancedByImage.get(image)
  if (balanced === undefined) {
    balanced = new Set(
      moves.map(({ topicId, partitionId }) => image.topicsById.get(topicId)?.partitions[partitionId]),
    )
    balancedByImage.set(image, balanced)
  }
  return balanced.has(partition)
}

export function minIsrWhileBalancing(
  minInsyncReplicas: number,
  { replicas, addingReplicas }: Pick<PartitionImage, 'replicas' | 'addingReplicas'>,
): number {
  return Math.min(minInsyncReplicas, replicas.length - addingReplicas.length)
}

/**
 * Finds the topics in which another reassignment has replaced a balancer move. No partition record marks the end of such a move,
 * but the lower minimum ISR that applied during the move must end too.
 */
export function topicsWithEndedMoves(before: ClusterImage, after: ClusterImage): string[] {
  if (before.balanceRun === after.balanceRun) return []
  return (before.balanceRun?.moves ?? []).flatMap(({ topicId, partitionId }) => {
    const topic = after.topicsById.get(topicId)
    const partition = topic?.partitions[partitionId]
    const isStillMoving = partition !== undefined && partition.addingReplicas.length > 0
    return isStillMoving && !isBalancing(after, partition) ? [topic!.name] : []
  })
}
