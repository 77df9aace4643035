/**
 * Uses the brokers' reachability probes to decide which replicas of a partition could commit as its leader
 * (docs/development/faults.md R23). Pure.
 */
import type { PartitionImage } from '../metadata/cluster-image.ts'
import { findProvenReplica, type LogReport } from './log-comparison.ts'
import type { DecisionContext } from './operation.ts'
import { candidatesOf, minIsrOf, type ElectionRules } from './partition-change.ts'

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

/**
 * Returns election rules that exclude unreachable replicas, for a voluntary change of leader. An unreachable successor would be
 * replaced at once, perhaps by the previous leader.
 */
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
  return Math.min(minIsrOf(partition, rules), partition.replicas.length)
}

/**
 * Whether `leader` should step down so that an election can compare the replicas' logs. That is the case if too few replicas can
 * reach it, and a restarted candidate could prove its own log complete and then commit (R25, R26).
 */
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
 * Returns the election rules for a leaderless partition, in which an ELR member that other replicas cannot reach is passed over
 * in favour of a restarted replica. The ELR member has every committed record, so the restarted replica must prove its own log
 * complete. If the reported logs give no such proof, the ELR member leads again.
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
