/**
 * Moves all replicas off one broker, because it is being decommissioned or has been down for too long. Each replica goes to a
 * broker that has no replica of the partition. Racks and machines without such a replica are preferred, and then the broker with
 * the fewest replicas. If the only separate machine is down, the replica waits for it instead of sharing a machine with another
 * replica.
 */
import {
  liveBrokers,
  type BrokerImage,
  type ClusterImage,
  type PartitionImage,
} from '../metadata/cluster-image.ts'
import { isExcluded } from '../metadata/config-runtime.ts'
import { isInternalIn } from '../metadata/topic-name.ts'
import { PARTITIONS_PER_MOVE_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { Operation } from './operation.ts'
import { electionRules } from './elections.ts'
import { FailureDomains, FULL_OVERLAP } from './failure-domains.ts'
import { changeOf } from './partition-change.ts'
import { offlineBrokers } from './placement.ts'
import { hasLostLog, startReassignment } from './reassignments.ts'

export interface DrainBroker {
  readonly brokerId: number
}

export interface BrokerDrained {
  readonly error: ErrorName
  readonly errorMessage: string | null
  /** The number of reassignments that this decision starts. */
  readonly startedCount: number
  /**
   * The number of partitions that still have a replica on the broker, including those being reassigned. At 0, the broker can be
   * unregistered.
   */
  readonly leftCount: number
  /** The number of partitions in `leftCount` for which no other broker is available, or whose log is lost. */
  readonly stuckCount: number
}

/** Starts up to `PARTITIONS_PER_MOVE_MAX` reassignments. Repeat until no partition is left. */
export const drainBroker: Operation<DrainBroker, BrokerDrained> = {
  decide(request, context) {
    const { image } = context
    const { brokerId } = request
    if (!image.brokers.has(brokerId)) {
      const response = drainBroker.reject(
        request,
        'BROKER_ID_NOT_REGISTERED',
        `There is no broker ${brokerId}`,
      )
      return { records: [], response }
    }
    const loads = replicaCounts(image)
    const rulesOf = electionRules(context)
    const records: MetadataRecordInput[] = []
    let leftCount = 0
    let stuckCount = 0
    for (const topic of image.topicsById.values()) {
      for (const [partitionId, partition] of topic.partitions.entries()) {
        if (!partition.replicas.includes(brokerId)) continue
        leftCount++
        if (partition.removingReplicas.includes(brokerId)) continue
        const substitute = findSubstitute(partition, brokerId, image, loads)
        const kept = partition.replicas.filter((id) => !partition.removingReplicas.includes(id))
        const isStuck =
          hasLostLog(partition) ||
          (substitute === null &&
            !(isInternalIn(image, topic.name) && shrinksWithCluster(kept, brokerId, image)))
        if (isStuck) stuckCount++
        if (isStuck || records.length >= PARTITIONS_PER_MOVE_MAX) continue
        const replicas = kept.flatMap((id) => (id === brokerId ? (substitute ?? []) : id))
        const change = changeOf(partition, startReassignment(partition, replicas, image), rulesOf(topic))
        if (change === null) continue
        if (substitute !== null) loads.set(substitute, (loads.get(substitute) ?? 0) + 1)
        records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change })
      }
    }
    const startedCount = records.length
    return { records, response: { error: 'NONE', errorMessage: null, startedCount, leftCount, stuckCount } }
  },

  reject: (_request, error, errorMessage) => ({
    error,
    errorMessage,
    startedCount: 0,
    leftCount: 0,
    stuckCount: 0,
  }),
}

/** Whether the replica is dropped instead of moved: the broker is excluded, and every remaining broker already has a replica. */
function shrinksWithCluster(replicas: readonly number[], brokerId: number, image: ClusterImage): boolean {
  const staying = [...image.brokers.keys()].filter((id) => !isExcluded(image, id))
  return isExcluded(image, brokerId) && staying.length > 0 && staying.every((id) => replicas.includes(id))
}

function replicaCounts(image: ClusterImage): Map<number, number> {
  const counts = new Map<number, number>()
  for (const topic of image.topicsById.values())
    for (const { replicas } of topic.partitions)
      for (const id of replicas) counts.set(id, (counts.get(id) ?? 0) + 1)
  return counts
}

/** The broker to take over the replica of `brokerId`; null if no live broker is suitable. */
function findSubstitute(
  { replicas, removingReplicas }: PartitionImage,
  brokerId: number,
  image: ClusterImage,
  loads: ReadonlyMap<number, number>,
): number | null {
  const kept = replicas.filter((id) => id !== brokerId && !removingReplicas.includes(id))
  const domains = new FailureDomains(kept.flatMap((id) => image.brokers.get(id) ?? []))
  let best: { readonly id: number; readonly overlap: number; readonly load: number } | null = null
  for (const broker of liveBrokers(image)) {
    const { id } = broker
    if (id === brokerId || kept.includes(id) || isExcluded(image, id)) continue
    const candidate = { id, overlap: domains.overlap(broker), load: loads.get(id) ?? 0 }
    const isBetter =
      best === null ||
      (candidate.overlap === best.overlap ? candidate.load < best.load : candidate.overlap < best.overlap)
    if (isBetter) best = candidate
  }
  const isApart = (broker: BrokerImage): boolean =>
    broker.id !== brokerId && domains.overlap(broker) < FULL_OVERLAP
  if (best?.overlap === FULL_OVERLAP && offlineBrokers(image).some(isApart)) return null
  return best?.id ?? null
}
