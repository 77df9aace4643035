/**
 * Derives the status of one broker's replica from a committed image: whether the cluster depends on that
 * replica.
 */
import { isAvailable } from '../../controller/elections.ts'
import { candidatesOf } from '../../controller/partition-change.ts'
import type { ClusterImage, PartitionImage } from '../../metadata/cluster-image.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { Partition } from '../../replication/partition.ts'

/** Whether another replica has every committed record and can lead now. */
export function hasSuccessor(image: ClusterImage, partition: PartitionImage, brokerId: number): boolean {
  if (partition.isr.some((id) => id !== brokerId)) return true
  return candidatesOf(partition).some((id) => id !== brokerId && isAvailable(image, id))
}

/** Whether another broker leads, and no election would rely on this broker's replica. */
export function isLedWithout(partition: PartitionImage, brokerId: number): boolean {
  return partition.leader !== null && !isCandidate(partition, brokerId)
}

/** Whether a broker's replica is in the ISR or the ELR, and so may be elected without checking its log. */
export function isCountedOn({ isr, eligibleLeaderReplicas }: PartitionImage, brokerId: number): boolean {
  return isr.includes(brokerId) || eligibleLeaderReplicas.includes(brokerId)
}

/** Whether an election may rely on the replica, including an election that compares the replicas' logs. */
export function isCandidate(partition: PartitionImage, brokerId: number): boolean {
  return candidatesOf(partition).includes(brokerId)
}

/**
 * Whether this replica, whose log is corrupt, must become leader with the records that it can still read. Only an unclean
 * election chooses such a replica, because a log that cannot be opened reports no log end. If unclean elections are automatic,
 * any other available replica gets the leadership first.
 */
export function isLossAccepted(
  image: ClusterImage,
  { leader, isRecovering, replicas }: PartitionImage,
  brokerId: number,
  config: Pick<TopicConfig, 'uncleanLeaderElectionEnable'>,
): boolean {
  if (leader !== brokerId || !isRecovering) return false
  return (
    !config.uncleanLeaderElectionEnable || !replicas.some((id) => id !== brokerId && isAvailable(image, id))
  )
}

/** Whether a read has found corruption in a replica whose remaining records are still served. */
export function isDamaged({ stopped, log }: Partition): boolean {
  return stopped === null && log.damage !== null
}
