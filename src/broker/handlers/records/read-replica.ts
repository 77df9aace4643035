/**
 * Chooses the preferred read replica (KIP-392): a replica in the consumer's rack, if the leader is in another
 * rack. Among several, the one with the highest log end offset wins. The replica must be in sync and must
 * have the consumer's fetch offset, or the consumer would return to the leader at once.
 */
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import type { Partition } from '../../../replication/partition.ts'

const NONE = -1

/** @returns A broker ID, or -1 if the consumer should keep reading from this broker. */
export function findCloserReplica(
  image: ClusterImage,
  ownId: number,
  partition: Partition,
  rack: string,
  fetchOffset: number,
): number {
  const leader = partition.leaderState
  if (leader === null || image.brokers.get(ownId)?.rack === rack) return NONE
  let closest = NONE
  let farthest = NONE
  for (const { brokerId, endOffset, logStartOffset } of leader.positions()) {
    const broker = image.brokers.get(brokerId)
    const isThere = broker?.rack === rack && !broker.isFenced && leader.isr.includes(brokerId)
    if (!isThere || fetchOffset > endOffset || fetchOffset < logStartOffset || endOffset <= farthest) continue
    closest = brokerId
    farthest = endOffset
  }
  return closest
}
