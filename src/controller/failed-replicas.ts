/**
 * ResignReplicas, with which a live broker reports replicas whose log has failed, is corrupt or cannot be opened. They
 * are treated as fencing treats all of a broker's replicas (docs/development/faults.md ST-2, ST-7, D3).
 *
 *   in the ISR with other replicas    ──► leaves the ISR and the ELR; another replica leads
 *   the last electable replica        ──► stays, offline: any other leader would lack acknowledged records
 *   a leader that is still recovering ──► leaves too if the last known ELR has another replica, which has as much data
 *
 * Where logs are compared (log-comparison.ts), any other candidate can take over, now or when it returns. A replica
 * that keeps its log stays in the last known ELR, and an incomplete one resigns even if it is the only candidate.
 *
 * Invariants:
 * - A resigned replica is in neither the ISR nor the ELR, because the content of its log is unknown. It rejoins by
 *   catching up in a new leader epoch, since positions reported for the old log say nothing about its replacement
 *   (RP-10).
 * - A request for an old leader epoch is ignored. The broker retries with the current one.
 */
import type { PartitionImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { Operation } from './operation.ts'
import { electionRules, isAvailable } from './elections.ts'
import { candidatesOf, changeOf, type ElectionRules } from './partition-change.ts'

export interface ResignReplicas {
  readonly brokerId: number
  readonly brokerEpoch: number
  readonly partitions: readonly {
    readonly topicId: string
    readonly partitionId: number
    readonly leaderEpoch: number
    /** True if the broker keeps the replica's log. A later election can then compare that log with the other replicas' logs. */
    readonly hasLog?: boolean
    /** True if log recovery at startup found that data which had been synced to disk is missing. */
    readonly isIncomplete?: boolean
  }[]
}

export interface ReplicasResigned {
  readonly error: ErrorName
  readonly errorMessage: string | null
}

export const resignReplicas: Operation<ResignReplicas, ReplicasResigned> = {
  decide(request, context) {
    const { brokerId, brokerEpoch } = request
    const { image } = context
    const epoch = image.brokers.get(brokerId)?.epoch
    if (epoch !== brokerEpoch) {
      const message = `Stale broker epoch: broker ${brokerId} has epoch ${epoch ?? 'none'}, the request has ${brokerEpoch}`
      return { records: [], response: { error: 'STALE_BROKER_EPOCH', errorMessage: message } }
    }
    const rulesOf = electionRules(context, (id) => id !== brokerId && isAvailable(image, id))
    const records: MetadataRecordInput[] = []
    const seen = new Set<string>()
    for (const {
      topicId,
      partitionId,
      leaderEpoch,
      hasLog = false,
      isIncomplete = false,
    } of request.partitions) {
      const key = `${topicId}:${partitionId}`
      const topic = image.topicsById.get(topicId)
      const partition = topic?.partitions[partitionId]
      if (topic === undefined || partition?.leaderEpoch !== leaderEpoch || seen.has(key)) continue
      seen.add(key)
      const rules = rulesOf(topic)
      const { leader, replicas } = partition
      const candidates = rules.comparison === undefined ? [] : candidatesOf(partition)
      const isCandidate = candidates.includes(brokerId)
      if (leader === null && !isInIsrOrElr(partition, brokerId) && !isCandidate) continue
      const mayResign = isCandidate && (isIncomplete || candidates.length > 1)
      if (!replicas.includes(brokerId) || !(mayResign || hasSuccessor(partition, brokerId, rules))) continue
      const isr = partition.isr.filter((id) => id !== brokerId)
      const reports = context.reportsOf(image, topicId, partitionId)
      // If this replica is the only one that can still be elected, do not treat its log as lost, because the log may become
      // readable again.
      const hasLostLog = !isCandidate || (!hasLog && candidates.length > 1)
      const change = changeOf(partition, { isr, uncleanId: brokerId, hasLostLog, reports }, rules)
      if (change === null && leader === null) continue
      // A record that names the leader starts a new leader epoch, even if the leader is unchanged.
      const epoch = leader === null ? {} : { leader }
      records.push({ kind: 'partitionChange', topicId, partitionId, ...epoch, ...change })
    }
    return { records, response: { error: 'NONE', errorMessage: null } }
  },

  reject: (_request, error, errorMessage) => ({ error, errorMessage }),
}

function isInIsrOrElr({ isr, eligibleLeaderReplicas }: PartitionImage, brokerId: number): boolean {
  return isr.includes(brokerId) || eligibleLeaderReplicas.includes(brokerId)
}

/**
 * Whether another replica has every acknowledged record, or the topic allows unclean elections. If the leader was elected
 * uncleanly and has not used its log yet, a member of the last known ELR also qualifies, because it has at least as much data as
 * that leader. Replicas that left the ISR earlier have less.
 */
function hasSuccessor(
  { isr, eligibleLeaderReplicas, lastKnownEligibleLeaders, replicas, isRecovering }: PartitionImage,
  brokerId: number,
  { mayLead, allowsUnclean }: ElectionRules,
): boolean {
  const complete = [...isr, ...eligibleLeaderReplicas, ...(isRecovering ? lastKnownEligibleLeaders : [])]
  const candidates = allowsUnclean ? replicas : complete
  return candidates.some((id) => id !== brokerId && mayLead(id))
}
