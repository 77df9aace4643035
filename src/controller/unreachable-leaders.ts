/**
 * Moves leaderships from brokers that send heartbeats but that their followers cannot reach (docs/development/faults.md R23). Pure.
 *
 * Invariants:
 * - A leader stays while it and the live replicas that do not report it unreachable satisfy `min.insync.replicas`.
 * - Its successor is in the ISR or the ELR, or proves its log complete, so a false report loses no committed record.
 * - Enough replicas have reached the successor, so the same reports cannot remove it as leader too.
 */
import type { PartitionImage } from '../metadata/cluster-image.ts'
import { NO_LEADER } from '../metadata/partition-replay.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { electionRules } from './elections.ts'
import type { DecisionContext, Operation } from './operation.ts'
import { changeOf, type ElectionRules, type PartitionChange } from './partition-change.ts'
import { findSuccessor, reaches, yieldsToComparison } from './reachable-replicas.ts'

/** The results of one broker's reachability probes. Both lists are empty while the broker has no reason to probe. */
export interface Reach {
  readonly reachableIds: readonly number[]
  readonly unreachableIds: readonly number[]
}

export const NOT_PROBED: Reach = { reachableIds: [], unreachableIds: [] }

/**
 * Remembers, for each partition, the last time that an unreachable leader was removed to force an election by log comparison. The
 * value identifies that leader and the broker epochs. The same combination is never tried twice, so that leadership cannot flap.
 */
export type Comparisons = ReadonlyMap<string, string>

interface Replaced {
  /** The brokers that lost a leadership. */
  readonly brokerIds: readonly number[]
  /** The log-comparing elections that have been attempted so far. The caller passes them to the next round. */
  readonly comparisons: Comparisons
}

export const replaceUnreachableLeaders: Operation<Comparisons, Replaced> = {
  decide(earlier, context) {
    const { topicsById, brokers } = context.image
    const rulesOf = electionRules(context)
    const records: MetadataRecordInput[] = []
    const deposed = new Set<number>()
    const comparisons = new Map<string, string>()
    for (const topic of topicsById.values()) {
      for (const [partitionId, partition] of topic.partitions.entries()) {
        const key = `${topic.id}/${partitionId}`
        if (earlier.has(key)) comparisons.set(key, earlier.get(key)!)
        const change = deposeLeader(partition, rulesOf(topic), context)
        if (change === null) continue
        if (change.leader === NO_LEADER) {
          comparisons.set(
            key,
            [partition.leader, ...partition.replicas.map((id) => brokers.get(id)?.epoch)].join(),
          )
          if (comparisons.get(key) === earlier.get(key)) continue
        }
        records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change })
        deposed.add(partition.leader!)
      }
    }
    return { records, response: { brokerIds: [...deposed], comparisons } }
  },
  reject: (comparisons) => ({ brokerIds: [], comparisons }),
}

function deposeLeader(
  partition: PartitionImage,
  rules: ElectionRules,
  context: DecisionContext,
): PartitionChange | null {
  const { leader, eligibleLeaderReplicas } = partition
  if (leader === null) return null
  const ids = [...partition.isr, ...eligibleLeaderReplicas]
  const successor = findSuccessor(partition, { leader, ids }, rules, context)
  if (successor === undefined) {
    // Leave the partition without a leader to start a comparison of logs, because replicas report their logs only then.
    const yields = ids.every((id) => !rules.mayLead(id) || yieldsToComparison(partition, id, rules, context))
    return yields && rules.mayLead(leader)
      ? changeOf(partition, { isr: [] }, { ...rules, mayLead: () => false })
      : null
  }
  // Drop the ISR members that cannot reach the successor. They would block commits for `replica.lag.time.max.ms`.
  const isr = partition.isr.includes(successor)
    ? partition.isr.filter((id) => reaches(id, successor, context))
    : []
  const change = changeOf(partition, { isr }, { ...rules, mayLead: (id) => id === successor })
  // Discard the change if the successor does not end up as leader: the smaller ISR can complete a reassignment that removes it.
  return change?.leader === successor ? change : null
}
