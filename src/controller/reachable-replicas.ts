/** What the brokers' probes say about the replicas of one partition (docs/development/faults.md R23). Pure. */
import { minIsrWhileBalancing } from '../metadata/balanced-partitions.ts'
import type { PartitionImage } from '../metadata/cluster-image.ts'
import { findProvenReplica } from './log-comparison.ts'
import type { LogReport } from './log-comparison.ts'
import type { DecisionContext } from './operation.ts'
import { candidatesOf } from './partition-change.ts'
import type { ElectionRules } from './partition-change.ts'

type ReachContext = Pick<DecisionContext, 'image' | 'reachOf' | 'isMetadataStalled'>

/** The first of `ids` that could commit in place of `leader`; undefined if there is none, or if `leader` can commit. */
export function findSuccessor(
  partition: PartitionImage,
  { leader, ids }: { readonly leader: number; readonly ids: readonly number[] },
  rules: ElectionRules,
  context: ReachContext,
): number | undefined {
  if (!isCutOff(partition, leader, rules, context)) return undefined
  const live = liveReplicas(partition, context)
  const neededCount = countToCommit(partition, rules)
  return ids.find(
    (id) =>
      id !== leader &&
      rules.mayLead(id) &&
      !context.isMetadataStalled(id) &&
      live.filter((follower) => reaches(follower, id, context)).length >= neededCount,
  )
}

/** The rules for a leader that hands over by choice. An unreachable successor would be deposed at once, perhaps in favour of that leader. */
export function withoutUnreachable(
  partition: PartitionImage,
  rules: ElectionRules,
  context: ReachContext,
): ElectionRules {
  return { ...rules, mayLead: (id) => rules.mayLead(id) && !isCutOff(partition, id, rules, context) }
}

/** Whether so many replicas report `leader` unreachable that it cannot commit. */
function isCutOff(
  partition: PartitionImage,
  leader: number,
  rules: ElectionRules,
  context: ReachContext,
): boolean {
  const live = liveReplicas(partition, context)
  const cutOffCount = live.filter((id) => context.reachOf(id).unreachableIds.includes(leader)).length
  return cutOffCount > 0 && live.length - cutOffCount < countToCommit(partition, rules)
}

function liveReplicas({ replicas }: PartitionImage, { image }: ReachContext): number[] {
  return replicas.filter((id) => image.brokers.get(id)?.isFenced === false)
}

function countToCommit(partition: PartitionImage, rules: ElectionRules): number {
  const minIsr =
    rules.isBalancing?.(partition) === true
      ? minIsrWhileBalancing(rules.minInsyncReplicas, partition)
      : rules.minInsyncReplicas
  return Math.min(minIsr, partition.replicas.length)
}

/** Whether a replica is too hard to reach to lead, while a restarted candidate could prove its log complete and commit (R25, R26). */
export function yieldsToComparison(
  partition: PartitionImage,
  leader: number,
  rules: ElectionRules,
  context: ReachContext,
): boolean {
  if (rules.comparison === undefined) return false
  const { commitPoint, lastKnownEligibleLeaders, verifiedReplicas = [] } = partition
  const ids = commitPoint === undefined ? verifiedReplicas : lastKnownEligibleLeaders
  return findSuccessor(partition, { leader, ids }, rules, context) !== undefined
}

/**
 * The rules for a partition without a leader. A replica that yields has every committed record, so its successor needs proof. If the
 * candidates have reported without one, it leads again.
 */
export function withoutYielding(
  partition: PartitionImage,
  reports: readonly LogReport[],
  rules: ElectionRules,
  context: ReachContext,
): ElectionRules {
  const { eligibleLeaderReplicas: elr } = partition
  const leader = elr.find((id) => rules.mayLead(id) && yieldsToComparison(partition, id, rules, context))
  if (leader === undefined) return rules
  const mayLead = (id: number): boolean =>
    findSuccessor(partition, { leader, ids: [id] }, rules, context) === id
  const candidates = candidatesOf(partition)
  const verdict = findProvenReplica({ ...rules.comparison!, candidates, mayLead }, partition, reports)
  if (verdict !== null || elr.some(mayLead)) return { ...rules, mayLead, awaitsCandidates: false }
  const haveReported = candidates
    .filter(mayLead)
    .every((id) => reports.some(({ brokerId }) => brokerId === id))
  return haveReported ? rules : { ...rules, mayLead: () => false }
}

export function reaches(fromId: number, toId: number, { reachOf }: ReachContext): boolean {
  return fromId === toId || reachOf(fromId).reachableIds.includes(toId)
}
