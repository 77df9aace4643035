/**
 * Handles disputes. In a dispute, a follower reports that its leader lacks records that the follower knows to be committed, and
 * whose loss no election has accepted (docs/development/faults.md R22). One of the two logs must be damaged. The partition loses
 * its leader, which stops commits, and the logs are compared again (log-comparison.ts).
 *
 * Invariant: no candidate is added. A dispute therefore never lets a replica decide an election that it could not decide before.
 */
import type { ClusterImage, PartitionImage } from '../metadata/cluster-image.ts'
import { NO_LEADER } from '../metadata/partition-replay.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { isAvailable } from './elections.ts'
import type { Operation } from './operation.ts'
import { candidatesOf, LAST_KNOWN_MAX } from './partition-change.ts'

export const disputeLeaders: Operation<RequestOf<'ResignReplicas'>, ErrorName> = {
  decide({ brokerId, brokerEpoch, disputes }, { image }) {
    if (image.brokers.get(brokerId)?.epoch !== brokerEpoch)
      return { records: [], response: 'STALE_BROKER_EPOCH' }
    const records: MetadataRecordInput[] = []
    const seen = new Set<PartitionImage>()
    for (const { topicId, partitionId, leaderEpoch } of disputes) {
      const partition = image.topicsById.get(topicId)?.partitions[partitionId]
      if (partition?.leaderEpoch !== leaderEpoch || seen.has(partition)) continue
      seen.add(partition)
      if (!reopensComparison(image, partition, brokerId)) continue
      records.push({
        kind: 'partitionChange',
        topicId,
        partitionId,
        leader: NO_LEADER,
        isr: [],
        eligibleLeaderReplicas: [],
        lastKnownElr: candidatesOf(partition).slice(0, LAST_KNOWN_MAX),
        isDisputed: true,
      })
    }
    return { records, response: 'NONE' }
  },
  reject: (_request, error) => error,
}

/**
 * Whether to hold a new election, by comparing the replicas' logs, after a follower has reported that its leader lacks committed
 * records. The report of a follower that cannot itself be elected is ignored while an electable replica other than the leader is
 * available. That replica either reports the same problem, or joins the ISR and so shows that the leader is complete.
 */
function reopensComparison(image: ClusterImage, partition: PartitionImage, brokerId: number): boolean {
  const { leader, replicas } = partition
  if (leader === null || !replicas.includes(brokerId)) return false
  const candidates = candidatesOf(partition)
  return candidates.includes(brokerId) || !candidates.some((id) => id !== leader && isAvailable(image, id))
}
