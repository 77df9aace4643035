/**
 * Computes one partition's new state after a change to its ISR, its replicas or a broker: the leader, the ELR, and
 * whether a reassignment is complete. Pure; every decision about a partition ends here.
 *
 *   leader from the ISR ─► from the eligible leader replicas (ELR) ─► by comparing logs ─► unclean, where allowed ─► none
 *
 * For topics in memory, logs are not compared; the last known leader is elected instead.
 *
 * Invariants (KIP-966; docs/development/faults.md R2, R15, RP-11, RP-12):
 * - The high watermark advances only while the ISR has `min.insync.replicas` members. A replica whose removal leaves
 *   the ISR below that therefore has every committed record, and stays eligible until the ISR is large enough again.
 * - A replica that may have lost data in a restart is in neither the ISR nor the ELR.
 * - An election that may lose committed records notes that in its record (R22).
 * - A leader from outside both sets is flagged as recovering. After an unclean election no other replica stays a
 *   candidate, because its log may have nothing in common with the leader's.
 * - Where logs are compared, the high watermark does not move while the last known ELR has members, so each of them has
 *   acknowledged every committed record (R20).
 * - A commit point is kept across elections until a leader has recovered and has a sufficient ISR (R25).
 * - Every leader change and every replica removal bumps the leader epoch. A replica that is added again must fetch in
 *   the new epoch before it counts (RP-10).
 */
import { minIsrWhileBalancing } from '../metadata/balanced-partitions.ts'
import type { PartitionImage } from '../metadata/cluster-image.ts'
import { NO_LEADER } from '../metadata/partition-replay.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import {
  findBestReplica,
  findCompleteReplica,
  findProvenReplica,
  findSuccessorOfLoneCandidate,
  type LogReport,
  type Verdict,
} from './log-comparison.ts'
import { SAFE_REPLICA_COUNT } from '../base/safe-replication.ts'
import { defaultMinIsr } from '../metadata/replication-defaults.ts'

/** The size limit of the last known ELR. One change may touch every partition, and must fit in one batch (MQ-11). */
export const LAST_KNOWN_MAX = 5

/** The changed fields of a partition change record. */
export type PartitionChange = Partial<
  Omit<Extract<MetadataRecordInput, { kind: 'partitionChange' }>, 'kind' | 'topicId' | 'partitionId'>
>

/** The broker and topic state that an election depends on. */
export interface ElectionRules {
  /** Whether the broker may be elected: registered, unfenced and not in controlled shutdown. */
  readonly mayLead: (brokerId: number) => boolean
  readonly minInsyncReplicas: number
  /** Whether nobody has chosen the minimum, which then applies only to a partition with three replicas. */
  readonly isDefaultMinIsr?: boolean
  /** Whether the balancer moves the partition. Its new replicas then do not raise its minimum ISR. */
  readonly isBalancing?: (partition: PartitionImage) => boolean
  /** `unclean.leader.election.enable` of the topic. */
  readonly allowsUnclean: boolean
  /**
   * True while other candidates for leader may still be starting. The election then waits for them, because their logs may have
   * more `acks=1` records than the one log that is available.
   */
  readonly awaitsCandidates?: boolean
  /** The rules for an election that compares the replicas' logs (log-comparison.ts). Absent where such elections are not used. */
  readonly comparison?: ComparisonRules | undefined
}

export interface ComparisonRules {
  readonly machineOf: (brokerId: number) => string
  /** Whether the registered process of the broker has sent a heartbeat recently. */
  readonly isResponsive: (brokerId: number) => boolean
}

/** The requested state. Omitted fields stay unchanged. */
export interface PartitionTarget {
  readonly isr?: readonly number[]
  readonly replicas?: readonly number[]
  readonly addingReplicas?: readonly number[]
  readonly removingReplicas?: readonly number[]
  /** The leader has recovered from an unclean election (KIP-704). */
  readonly hasRecovered?: boolean
  /** A broker that may have lost data, and so is no longer eligible. */
  readonly uncleanId?: number
  /** True if the broker `uncleanId` also lost its log, so that any replica with a log is preferred to it. */
  readonly hasLostLog?: boolean
  /** True if the log of the broker `uncleanId` is unchanged since that broker's clean shutdown. */
  readonly isVerified?: boolean
  /** `preferred`: elect the first replica if it is in sync. `unclean`: elect any live replica if necessary. */
  readonly election?: 'preferred' | 'unclean'
  /**
   * The request comes from the leader, which is therefore alive. The last known ELR can then be cleared if the ISR is
   * large enough.
   */
  readonly isFromLeader?: boolean
  /**
   * True if the leader asks to resume committing. The leader may find the ISR large enough when the controller does not, because
   * its default `min.insync.replicas` may be lower.
   */
  readonly resumesCommits?: boolean
  /** The log ends that replicas have reported while the partition has had no leader. */
  readonly reports?: readonly LogReport[]
}

/** The minimum ISR of a partition once it has `assignment`. Its leader must compute the same (partition-registry.ts). */
export function minIsrOf(
  partition: PartitionImage,
  { minInsyncReplicas, isDefaultMinIsr, isBalancing }: ElectionRules,
  assignment: Pick<PartitionImage, 'replicas' | 'addingReplicas'> = partition,
): number {
  if (isDefaultMinIsr === true) return defaultMinIsr(minInsyncReplicas, assignment)
  return isBalancing?.(partition) === true
    ? minIsrWhileBalancing(minInsyncReplicas, assignment)
    : minInsyncReplicas
}

/** @returns The changed fields, or null if there are none. */
export function changeOf(
  before: PartitionImage,
  target: PartitionTarget,
  topicRules: ElectionRules,
): PartitionChange | null {
  const assignment = completeReassignment(
    {
      replicas: target.replicas ?? before.replicas,
      addingReplicas: target.addingReplicas ?? before.addingReplicas,
      removingReplicas: target.removingReplicas ?? before.removingReplicas,
      isr: target.isr ?? before.isr,
    },
    before.leader,
    topicRules,
  )
  const minInsyncReplicas = minIsrOf(before, topicRules, assignment)
  const rules =
    minInsyncReplicas === topicRules.minInsyncReplicas ? topicRules : { ...topicRules, minInsyncReplicas }
  const { replicas } = assignment
  const elected = elect(before, assignment, target, rules)
  const { leader, isr, isUnclean } = elected
  const elr = isUnclean ? [] : eligibleAfter(before, assignment.replicas, isr, target, rules)
  const lastKnown = lastKnownOf(before, { ...assignment, isr }, { ...elected, elr }, target, rules)
  const isRecovering = isUnclean || (before.isRecovering && target.hasRecovered !== true)
  const hasLostReplica = before.replicas.some((id) => !replicas.includes(id))
  const raisesEpoch = leader !== before.leader || isUnclean || (hasLostReplica && leader !== null)
  // A sole replica that has lost its log leads again with an empty one, because there is no other replica to wait for.
  const startsEmpty = target.hasLostLog === true && replicas.length === 1
  const mayLoseRecords = startsEmpty || (isUnclean && (elected.verdict?.mayLoseRecords ?? true))
  const canCommit =
    leader !== null && !isRecovering && isr.length >= Math.min(rules.minInsyncReplicas, replicas.length)
  const voidsPoint = before.commitPoint !== undefined && (canCommit || target.resumesCommits === true)
  const change: PartitionChange = {
    ...verificationOf(before, lastKnown, target),
    ...(voidsPoint ? { commitPoints: [] } : {}),
    ...(startsEmpty ? { unacceptedLoss: 1 } : {}),
    ...(mayLoseRecords ? { lossEpoch: before.leaderEpoch + 1 } : {}),
    ...(raisesEpoch ? { leader: leader ?? NO_LEADER } : {}),
    ...(isSame(isr, before.isr) ? {} : { isr }),
    ...(isSame(replicas, before.replicas) ? {} : { replicas }),
    ...(isSame(assignment.addingReplicas, before.addingReplicas)
      ? {}
      : { addingReplicas: assignment.addingReplicas }),
    ...(isSame(assignment.removingReplicas, before.removingReplicas)
      ? {}
      : { removingReplicas: assignment.removingReplicas }),
    ...(isRecovering === before.isRecovering ? {} : { leaderRecoveryState: isRecovering ? 1 : 0 }),
    ...(isSame(elr, before.eligibleLeaderReplicas) ? {} : { eligibleLeaderReplicas: elr }),
    ...(isSame(lastKnown, before.lastKnownEligibleLeaders) ? {} : { lastKnownElr: lastKnown }),
  }
  return Object.keys(change).length === 0 ? null : change
}

/**
 * Records whether a restarted replica's log is verified, that is, known to be complete. That requires a log that was complete
 * before the restart and is unchanged since (R26).
 */
function verificationOf(
  before: PartitionImage,
  lastKnown: readonly number[],
  { uncleanId: id, isVerified = false }: PartitionTarget,
): PartitionChange {
  if (id === undefined || !lastKnown.includes(id)) return {}
  if (!isVerified) return before.verifiedReplicas?.includes(id) === true ? { unverifiedReplica: id } : {}
  const wasComplete = before.isr.includes(id) || before.eligibleLeaderReplicas.includes(id)
  return wasComplete ? { verifiedReplica: id } : {}
}

interface Assignment {
  readonly replicas: readonly number[]
  readonly addingReplicas: readonly number[]
  readonly removingReplicas: readonly number[]
  readonly isr: readonly number[]
}

/**
 * Completes a reassignment when all added replicas are in sync, the remaining ISR satisfies `min.insync.replicas`, and
 * one of its members can lead. Only then may the removed replicas, and their copies of acknowledged records, be
 * dropped.
 */
function completeReassignment(
  assignment: Assignment,
  leader: number | null,
  rules: ElectionRules,
): Assignment {
  const { addingReplicas, removingReplicas } = assignment
  if (addingReplicas.length === 0 && removingReplicas.length === 0) return assignment
  const replicas = assignment.replicas.filter((id) => !removingReplicas.includes(id))
  const isr = assignment.isr.filter((id) => !removingReplicas.includes(id))
  const isSmall = Math.max(replicas.length, oldReplicas(assignment).length) < SAFE_REPLICA_COUNT
  const needed = rules.isDefaultMinIsr === true && isSmall ? 1 : rules.minInsyncReplicas
  const isDone =
    addingReplicas.every((id) => isr.includes(id) || removingReplicas.includes(id)) &&
    isr.length >= Math.min(needed, replicas.length)
  if (!isDone || !isr.some((id) => id === leader || rules.mayLead(id))) return assignment
  return { replicas, isr, addingReplicas: [], removingReplicas: [] }
}

interface Elected {
  readonly leader: number | null
  readonly isr: readonly number[]
  /** The leader is from outside the ISR and the ELR. */
  readonly isUnclean: boolean
  /** Set if the leader was chosen by comparing logs. */
  readonly verdict?: Verdict
}

function elect(
  before: PartitionImage,
  assignment: Assignment,
  target: PartitionTarget,
  rules: ElectionRules,
): Elected {
  const { replicas, isr } = assignment
  const clean = (leader: number, within = isr): Elected => ({ leader, isr: within, isUnclean: false })
  const mayLeadFrom = (set: readonly number[]) => (id: number) => set.includes(id) && rules.mayLead(id)
  const current = before.leader !== null && isr.includes(before.leader) ? before.leader : null
  if (target.election === 'preferred' && mayLeadFrom(isr)(replicas[0]!)) return clean(replicas[0]!)
  if (current !== null && rules.mayLead(current)) return clean(current)
  const inSync = replicas.find(mayLeadFrom(isr))
  if (inSync !== undefined) return clean(inSync)
  // The leader is shutting down, but no other ISR member can lead. It continues until it is fenced.
  if (current !== null) return clean(current)
  const elr = eligibleAfter(before, replicas, isr, target, rules)
  const eligible = replicas.find(mayLeadFrom(elr))
  if (eligible !== undefined) return clean(eligible, [eligible])

  const { comparison, mayLead } = rules
  let known: readonly number[]
  if (comparison === undefined) known = lastKnownAfter(before, assignment, target, rules)
  else {
    const { reports = [] } = target
    const electorate = { ...comparison, mayLead, candidates: candidatesAfter(before, replicas, target) }
    const hasReported = (id: number): boolean =>
      mayLead(id) && reports.some(({ brokerId }) => brokerId === id)
    const mayProve =
      rules.awaitsCandidates !== true ||
      target.election === 'unclean' ||
      rules.allowsUnclean ||
      electorate.candidates.every(hasReported)
    const verdict =
      (mayProve ? findProvenReplica(electorate, { ...before, replicas }, reports) : null) ??
      (before.isDisputed === true && electorate.candidates.length === 1
        ? findSuccessorOfLoneCandidate(electorate, replicas, reports)
        : findCompleteReplica(electorate, reports))
    if (verdict !== null) return { leader: verdict.leader, isr: [verdict.leader], isUnclean: true, verdict }
    const best = findBestReplica(electorate, reports)
    known = best === null ? electorate.candidates : [best]
  }
  // If the election cannot compare the replicas' logs and no replica is known to be complete, the last leader is the best guess.
  const electsLastKnown = comparison === undefined && isr.length === 0 && elr.length === 0
  const mayBeUnclean = rules.allowsUnclean || target.election === 'unclean'
  // Rank the replicas that are being added last: such a replica may be empty, and all others would truncate to match it.
  const candidates = mayBeUnclean
    ? [...known, ...oldReplicas(assignment), ...replicas]
    : known.slice(0, electsLastKnown ? 1 : 0)
  const chosen = candidates.find(rules.mayLead)
  if (chosen === undefined) return { leader: null, isr, isUnclean: false }
  return { leader: chosen, isr: [chosen], isUnclean: true }
}

function oldReplicas({ replicas, addingReplicas }: Assignment): readonly number[] {
  return replicas.filter((id) => !addingReplicas.includes(id))
}

/** The replicas that have acknowledged every committed record, the last leader first. */
export function candidatesOf(partition: PartitionImage): readonly number[] {
  const { leader, isr, eligibleLeaderReplicas, lastKnownEligibleLeaders } = partition
  const last = leader === null ? [] : [leader]
  return [...new Set([...last, ...lastKnownEligibleLeaders, ...isr, ...eligibleLeaderReplicas])]
}

/**
 * The replicas that can be elected after the change, because they have acknowledged every committed record. A replica that has
 * lost its log is left out, unless it is the partition's only replica.
 */
function candidatesAfter(
  before: PartitionImage,
  replicas: readonly number[],
  { uncleanId, hasLostLog }: PartitionTarget,
): readonly number[] {
  const lostId = hasLostLog === true && replicas.length > 1 ? uncleanId : undefined
  return candidatesOf(before).filter((id) => replicas.includes(id) && id !== lostId)
}

function lastKnownOf(
  before: PartitionImage,
  assignment: Assignment,
  { leader, isUnclean, verdict, elr }: Elected & { readonly elr: readonly number[] },
  target: PartitionTarget,
  rules: ElectionRules,
): readonly number[] {
  const { replicas, isr } = assignment
  const { comparison, minInsyncReplicas } = rules
  if (comparison === undefined) {
    const known = lastKnownAfter(before, assignment, target, rules)
    return leader === null ? known : known.filter((id) => !elr.includes(id))
  }
  if (isUnclean && verdict === undefined) return []
  // Decide whether replicas that left the ISR can stop being candidates for leader. After an outage, the ISR can look large
  // enough although its members are dead. So they stay candidates until the leader asks to commit without them, or until all ISR
  // members are responsive. The latter is safe too, and saves the leader's request in a normal failover.
  const isLargeEnough = isr.length >= Math.min(minInsyncReplicas, replicas.length)
  if (isLargeEnough && (target.isFromLeader === true || isr.every(comparison.isResponsive))) return []
  return candidatesAfter(before, replicas, target)
    .filter((id) => !isr.includes(id) && !elr.includes(id) && verdict?.overruled.includes(id) !== true)
    .slice(0, LAST_KNOWN_MAX)
}

/**
 * Returns the last known ELR for a partition whose elections do not compare logs, best first: the last leader, then the replicas
 * that would be eligible but for an unclean shutdown. A replica with a log comes before one that has lost its log.
 */
function lastKnownAfter(
  before: PartitionImage,
  assignment: Assignment,
  { uncleanId, hasLostLog }: PartitionTarget,
  { minInsyncReplicas }: ElectionRules,
): readonly number[] {
  const { replicas, isr } = assignment
  if (isr.length >= Math.min(minInsyncReplicas, replicas.length)) return []
  const eligible = [...before.isr, ...before.eligibleLeaderReplicas]
  const stopped = eligible.filter((id) => id === uncleanId)
  const last = before.leader === null ? [] : [before.leader]
  let known = [...last, ...before.lastKnownEligibleLeaders, ...stopped]
  if (hasLostLog === true) {
    const others = isr.length === 0 ? [...eligible, ...oldReplicas(assignment)] : []
    const isLost = (id: number): boolean => id === uncleanId
    known = [...[...known, ...others].filter((id) => !isLost(id)), ...others.filter(isLost)]
  }
  return [...new Set(known)]
    .filter((id) => replicas.includes(id) && !isr.includes(id))
    .slice(0, LAST_KNOWN_MAX)
}

function eligibleAfter(
  before: PartitionImage,
  replicas: readonly number[],
  isr: readonly number[],
  target: PartitionTarget,
  { minInsyncReplicas }: ElectionRules,
): readonly number[] {
  if (isr.length >= Math.min(minInsyncReplicas, replicas.length)) return []
  const candidates = new Set([...before.eligibleLeaderReplicas, ...before.isr])
  return [...candidates].filter((id) => replicas.includes(id) && !isr.includes(id) && id !== target.uncleanId)
}

/** The partition's state after `change`, limited to the fields of an AlterPartition response. */
export function stateAfter(
  before: PartitionImage,
  change: PartitionChange | null,
): Pick<PartitionImage, 'leader' | 'leaderEpoch' | 'isr' | 'isRecovering' | 'partitionEpoch'> {
  if (change === null) return before
  const { leader, isr, leaderRecoveryState } = change
  return {
    leader: leader === undefined ? before.leader : leader === NO_LEADER ? null : leader,
    leaderEpoch: before.leaderEpoch + (leader === undefined ? 0 : 1),
    isr: isr ?? before.isr,
    isRecovering: leaderRecoveryState === undefined ? before.isRecovering : leaderRecoveryState === 1,
    partitionEpoch: before.partitionEpoch + 1,
  }
}

function isSame(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index])
}
