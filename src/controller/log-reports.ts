/**
 * The log ends that brokers have reported for partitions without a leader. Not replicated: brokers repeat their reports
 * until a leader is elected, so a new controller collects them again.
 *
 * Invariant: a report counts only in the broker epoch and the leader epoch in which it was made. A restart can change the
 * log, and so can any leader.
 */
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { REPORTED_EPOCHS_MAX, type LogReport } from './log-comparison.ts'

interface StoredReport extends LogReport {
  readonly brokerEpoch: number
  readonly leaderEpoch: number
}

export class LogReports {
  /** The reports by topic ID, partition and broker ID. There is at most one for each replica of a leaderless partition. */
  readonly #topics = new Map<string, Map<number, Map<number, StoredReport>>>()

  add({ brokerId, brokerEpoch, logEnds }: RequestOf<'ResignReplicas'>, image: ClusterImage): void {
    if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) return
    for (const { topicId, partitionId, ...report } of logEnds) {
      const partition = image.topicsById.get(topicId)?.partitions[partitionId]
      if (partition?.leader !== null || partition.leaderEpoch !== report.leaderEpoch) continue
      if (!partition.replicas.includes(brokerId)) continue
      const topic = this.#topics.get(topicId) ?? new Map<number, Map<number, StoredReport>>()
      const reports = topic.get(partitionId) ?? new Map<number, StoredReport>()
      const epochs = report.epochs.slice(-REPORTED_EPOCHS_MAX)
      reports.set(brokerId, { ...report, epochs, brokerId, brokerEpoch })
      this.#topics.set(topicId, topic.set(partitionId, reports))
    }
  }

  /** The reports that are valid in `image`. */
  of(image: ClusterImage, topicId: string, partitionId: number): readonly LogReport[] {
    const partition = image.topicsById.get(topicId)?.partitions[partitionId]
    const reports = this.#topics.get(topicId)?.get(partitionId)
    if (reports === undefined || partition?.leader !== null) return []
    return [...reports.values()].filter(
      ({ brokerId, brokerEpoch, leaderEpoch }) =>
        leaderEpoch === partition.leaderEpoch &&
        brokerEpoch === image.brokers.get(brokerId)?.epoch &&
        partition.replicas.includes(brokerId),
    )
  }

  /** Drops the reports of partitions that have a leader or no longer exist. */
  prune(image: ClusterImage): void {
    for (const [topicId, topic] of this.#topics) {
      for (const partitionId of topic.keys())
        if (this.of(image, topicId, partitionId).length === 0) topic.delete(partitionId)
      if (topic.size === 0) this.#topics.delete(topicId)
    }
  }
}
