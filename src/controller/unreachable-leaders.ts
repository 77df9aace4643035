/**
 * Moves leaderships from brokers that send heartbeats but that their followers cannot reach (docs/development/faults.md R23). Pure.
 *
 * Invariants:
 * - A leader stays while it and the live replicas that do not report it unreachable satisfy `min.insync.replicas`.
 * - Its successor is in the ISR or the ELR, so a false report loses no committed record.
 * - Enough replicas have reached the successor, so the same reports cannot depose it in turn.
 */
import { minIsrWhileBalancing } from '../metadata/balanced-partitions.ts'
import type { PartitionImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { electionRules, isAvailable } from './elections.ts'
import type { DecisionContext, Operation } from './operation.ts'
import { changeOf } from './partition-change.ts'
import type { ElectionRules } from './partition-change.ts'

/** What one broker's probes have found. Both lists are empty while it has no reason to probe. */
export interface Reach {
  readonly reachableIds: readonly number[]
  readonly unreachableIds: readonly number[]
}

export const NOT_PROBED: Reach = { reachableIds: [], unreachableIds: [] }

/** The response lists the brokers that lost a leadership. */
export const replaceUnreachableLeaders: Operation<null, readonly number[]> = {
  decide(_request, context) {
    const rulesOf = electionRules(context)
    const records: MetadataRecordInput[] = []
    const deposed = new Set<number>()
    for (const topic of context.image.topicsById.values()) {
      for (const [partitionId, partition] of topic.partitions.entries()) {
        const rules = rulesOf(topic)
        const successor = findSuccessor(partition, rules, context)
        if (successor === undefined) continue
        // A member that cannot fetch from the successor would block commits for the lag time.
        const isr = partition.isr.includes(successor)
          ? partition.isr.filter((id) => reaches(id, successor, context))
          : []
        const change = changeOf(partition, { isr }, { ...rules, mayLead: (id) => id === successor })
        // The smaller ISR can complete a reassignment that removes the successor.
        if (change?.leader !== successor) continue
        records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change })
        deposed.add(partition.leader!)
      }
    }
    return { records, response: [...deposed] }
  },
  reject: () => [],
}

function findSuccessor(
  partition: PartitionImage,
  rules: ElectionRules,
  context: DecisionContext,
): number | undefined {
  const { leader, replicas, isr, eligibleLeaderReplicas } = partition
  if (leader === null) return undefined
  const live = replicas.filter((id) => context.image.brokers.get(id)?.isFenced === false)
  const cutOffCount = live.filter((id) => context.reachOf(id).unreachableIds.includes(leader)).length
  if (cutOffCount === 0) return undefined
  const minIsr =
    rules.isBalancing?.(partition) === true
      ? minIsrWhileBalancing(rules.minInsyncReplicas, partition)
      : rules.minInsyncReplicas
  const neededCount = Math.min(minIsr, replicas.length)
  if (live.length - cutOffCount >= neededCount) return undefined
  return [...isr, ...eligibleLeaderReplicas].find(
    (id) =>
      id !== leader &&
      isAvailable(context.image, id) &&
      live.filter((follower) => reaches(follower, id, context)).length >= neededCount,
  )
}

function reaches(fromId: number, toId: number, { reachOf }: DecisionContext): boolean {
  return fromId === toId || reachOf(fromId).reachableIds.includes(toId)
}
