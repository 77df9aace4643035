/**
 * Records the commit points that leaders report. A commit point is a log position that covers every committed record
 * (docs/development/faults.md R25). partition-change.ts clears commit points, and log-comparison.ts uses them in elections.
 *
 * Invariant: a report is recorded in the partition epoch that it names, or never. Its sender commits nothing until it has applied
 * a later partition epoch, so a report for the current epoch is always recorded, even if the ISR is large enough again by now.
 */
import type { PartitionImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { Operation } from './operation.ts'

export const recordCommitPoints: Operation<RequestOf<'ResignReplicas'>, ErrorName> = {
  decide({ brokerId, brokerEpoch, commitPoints }, { image }) {
    if (image.brokers.get(brokerId)?.epoch !== brokerEpoch)
      return { records: [], response: 'STALE_BROKER_EPOCH' }
    const records: MetadataRecordInput[] = []
    const seen = new Set<PartitionImage>()
    for (const { topicId, partitionId, partitionEpoch, endOffset, epoch, startOffset } of commitPoints) {
      const partition = image.topicsById.get(topicId)?.partitions[partitionId]
      if (partition?.partitionEpoch !== partitionEpoch || seen.has(partition)) continue
      seen.add(partition)
      const { leader, eligibleLeaderReplicas } = partition
      if (leader === null ? !eligibleLeaderReplicas.includes(brokerId) : leader !== brokerId) continue
      records.push({
        kind: 'partitionChange',
        topicId,
        partitionId,
        commitPoints: [{ endOffset, epoch, startOffset }],
      })
    }
    return { records, response: 'NONE' }
  },
  reject: (_request, error) => error,
}
