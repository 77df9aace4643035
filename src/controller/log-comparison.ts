/**
 * Elects a leader by comparing logs when no available replica is known to be complete (compare KIP-966's unclean
 * recovery). Pure. docs/development/replication.md has the safety argument.
 *
 * Invariants (faults.md R20):
 * - Every candidate has acknowledged every committed record. Only a fault of its own machine can have removed such a record.
 * - With `durability=disk`, one of two candidates on different machines is therefore complete, and so is any log that
 *   ends later. With `os`, a power cut can shorten every log, so all candidates must report.
 * - No winner lacks a record that a candidate knows to be committed, unless two other candidates lack it (R22).
 * - A log that provably contains the partition's commit point is complete without a second log to compare with (R25). So is the
 *   log of a replica that was verified after a clean shutdown (R26).
 * - An election never proceeds merely because a report is overdue.
 */
import type { PartitionImage } from '../metadata/cluster-image.ts'
import type { CommitPoint } from '../metadata/commit-point.ts'

/**
 * The most leader epochs that a replica lists when it reports its log for an election. Two logs are presumed to match before the
 * oldest listed epoch.
 */
export const REPORTED_EPOCHS_MAX = 16

/** The end of one replica's log while the partition has no leader. */
export interface LogReport {
  readonly brokerId: number
  /** Leader epoch of the last valid batch; -1 if the log never had one. */
  readonly lastEpoch: number
  readonly endOffset: number
  /** True if log recovery at startup found that data which had been synced to disk is missing. */
  readonly isIncomplete: boolean
  /** The log is synced before an acknowledgement. */
  readonly isSynced: boolean
  /** The replica claims that its records below this offset are committed; 0 or absent if it claims none. */
  readonly committedEndOffset?: number
  /** The leader epoch of the last record below `committedEndOffset`. */
  readonly committedEpoch?: number
  /** Where the newest leader epochs of the log start, in ascending order. */
  readonly epochs?: readonly { readonly epoch: number; readonly startOffset: number }[]
  /** The broker started without a clean shutdown, and the replica has not been in the ISR since. */
  readonly isAfterCrash?: boolean
  /** The partition epoch in which the report was made. @internal */
  readonly partitionEpoch?: number
  /** The first readable offset. @internal */
  readonly startOffset?: number
  /** A read has found corruption. @internal */
  readonly isDamaged?: boolean
}

export interface Verdict {
  readonly leader: number
  /** The replicas that can no longer be elected, because the logs of two other electable replicas contradict theirs. */
  readonly overruled: readonly number[]
  /** True if every log may have lost records that were not synced. */
  readonly mayLoseRecords: boolean
}

export interface Electorate {
  /** The ISR, the ELR and the last known ELR, in order of preference. */
  readonly candidates: readonly number[]
  readonly mayLead: (brokerId: number) => boolean
  readonly machineOf: (brokerId: number) => string
}

/** @returns A candidate that has every committed record, or null while the reports cannot show one. */
export function findCompleteReplica(electorate: Electorate, reports: readonly LogReport[]): Verdict | null {
  const ofCandidates = inOrderOf(electorate.candidates, reports)
  // First compare the logs of all candidates for leader, then only those on brokers that may lead now. The longest log may be on
  // a fenced broker, and the other logs can be enough to choose a leader.
  for (const evidence of [
    ofCandidates,
    ofCandidates.filter(({ brokerId }) => electorate.mayLead(brokerId)),
  ]) {
    if (!isSufficient(electorate, evidence)) continue
    const verdict = chooseLongestLog(electorate, evidence, [])
    if (verdict !== null) return verdict
  }
  return null
}

/**
 * Finds a replica whose log is provably complete. Such a log is either verified as unchanged since a clean shutdown, or contains
 * the commit point (a recorded position that covers every committed record). It must also have every record that any replica
 * reports as committed.
 *
 * @returns The available replica with the longest such log, or null if there is none.
 * @internal
 */
export function findProvenReplica(
  { candidates, mayLead }: Electorate,
  { commitPoint: point, verifiedReplicas = [], replicas, partitionEpoch, lossEpoch = 0 }: PartitionImage,
  reports: readonly LogReport[],
): Verdict | null {
  const usable = inOrderOf([...new Set([...candidates, ...replicas])], reports)
    .filter(
      ({ brokerId, isIncomplete, isDamaged = false }) => mayLead(brokerId) && !isIncomplete && !isDamaged,
    )
    .filter((report) => reports.every((reporter) => holdsClaim(report, reporter)))
  const holders = usable.filter((report) => {
    const { brokerId, startOffset = 0 } = report
    if (verifiedReplicas.includes(brokerId)) return true
    if (point === undefined || !holdsPoint(report, point)) return false
    // Skip a log whose tail the partition has dropped on purpose, in an unclean election or a mirror's truncation.
    if (report.endOffset > point.endOffset && report.lastEpoch < lossEpoch) return false
    if (candidates.includes(brokerId)) return true
    // A replica outside the ISR, the ELR and the last known ELR needs more checks: it may have missed a DeleteRecords, or been
    // removed and added again with an empty log since it reported its log.
    return startOffset >= point.startOffset && report.partitionEpoch === partitionEpoch
  })
  // Prefer a candidate for leader whose log contains the provably complete log and continues beyond it. That log is complete too,
  // and keeps more `acks=1` records.
  const [proven] = longest(holders)
  if (proven === undefined) return null
  const extensions = inOrderOf(candidates, usable).filter((report) =>
    provablyContains(report, proven.lastEpoch, proven.endOffset),
  )
  const [winner] = longest([...extensions, proven])
  return { leader: winner!.brokerId, overruled: [], mayLoseRecords: false }
}

/**
 * Chooses a leader after a follower has reported that the only electable replica lacks committed records. Any other replica may
 * lack records too, so all of them must report their logs, and no log counts as evidence against another.
 *
 * @returns A replica that has the electable replica's whole log and every record that is known to be committed; null if there is none.
 */
export function findSuccessorOfLoneCandidate(
  { candidates, mayLead }: Electorate,
  replicas: readonly number[],
  reports: readonly LogReport[],
): Verdict | null {
  const all = inOrderOf([...new Set([...candidates, ...replicas])], reports)
  if (all.length < replicas.length) return null
  const { lastEpoch, endOffset, isIncomplete } = all[0]!
  const winner = longest(all).find(({ brokerId }) => mayLead(brokerId))
  if (isIncomplete || winner === undefined || !contains(winner, lastEpoch, endOffset)) return null
  if (all.some((report) => lacksCommitted(winner, report))) return null
  return { leader: winner.brokerId, overruled: [], mayLoseRecords: false }
}

/** The available replica that an unclean election should prefer; null if none has reported. */
export function findBestReplica(electorate: Electorate, reports: readonly LogReport[]): number | null {
  const available = reports.filter(({ brokerId }) => electorate.mayLead(brokerId))
  const ofCandidates = inOrderOf(electorate.candidates, available)
  // Prefer an undamaged member of the ISR, the ELR or the last known ELR. A replica that left the ISR earlier can have a later
  // leader epoch and still lack committed records.
  const hasIntactCandidate = ofCandidates.some(
    (candidate) => !candidate.isIncomplete && !reports.some((other) => lacksCommitted(candidate, other)),
  )
  return longest(hasIntactCandidate ? ofCandidates : available)[0]?.brokerId ?? null
}

/**
 * Chooses the longest log. If it lacks records that another replica reports as committed, one of the two logs is damaged. The log
 * of a third electable replica shows which, because that replica has acknowledged every committed record.
 */
function chooseLongestLog(
  electorate: Electorate,
  reports: readonly LogReport[],
  overruled: readonly number[],
): Verdict | null {
  const winner = longest(reports).find(({ brokerId }) => electorate.mayLead(brokerId))
  if (winner === undefined) return null
  const reporter = reports.find((report) => lacksCommitted(winner, report))
  if (reporter === undefined) {
    const mayLoseRecords = reports.every(({ isSynced, isAfterCrash }) => !isSynced && isAfterCrash === true)
    return { leader: winner.brokerId, overruled, mayLoseRecords }
  }
  const intact = reports.filter((report) => report !== reporter && !report.isIncomplete)
  const lacking = intact.filter((report) => lacksCommitted(report, reporter))
  const isSupported = intact.length > lacking.length
  const loser = areIndependent(electorate, lacking) ? reporter : isSupported ? winner : null
  if (loser === null) return null
  const rest = reports.filter((report) => report !== loser)
  return chooseLongestLog(electorate, rest, [...overruled, loser.brokerId])
}

/** Whether `reporter` would have to drop records that it knows to be committed in order to follow `report`. */
function lacksCommitted(report: LogReport, reporter: LogReport): boolean {
  const { lastEpoch, endOffset, committedEpoch = -1, committedEndOffset = 0 } = reporter
  if (committedEndOffset === 0 || contains(report, lastEpoch, endOffset)) return false
  return !contains(report, committedEpoch, committedEndOffset)
}

/** Whether the log's record before `endOffset` has this leader epoch. If so, the log also has all earlier records (R4). */
function contains(report: LogReport, epoch: number, endOffset: number): boolean {
  if (report.endOffset < endOffset) return false
  const entry = report.epochs?.findLast(({ startOffset }) => startOffset < endOffset)
  return entry === undefined || epoch < 0 || entry.epoch === epoch
}

/** As `contains`, but an unknown epoch is no match. */
function provablyContains(report: LogReport, epoch: number, endOffset: number): boolean {
  if (endOffset === 0) return true
  const known = report.epochs?.findLast(({ startOffset }) => startOffset < endOffset)
  return report.endOffset >= endOffset && known?.epoch === epoch
}

/**
 * Whether a log contains the commit point (a recorded position that covers every committed record). A log that was replicated after
 * all records were deleted has no epoch, and counts if the leader had deleted those records too.
 */
function holdsPoint(report: LogReport, { startOffset, endOffset, epoch }: CommitPoint): boolean {
  if (Math.min(startOffset, report.startOffset ?? 0) >= endOffset) return true
  return provablyContains(report, epoch, endOffset)
}

/**
 * Whether a provably complete log has the records that another replica reports as committed. Records before the log's start, or
 * before all its reported epochs, count as present.
 */
function holdsClaim(report: LogReport, { committedEpoch = -1, committedEndOffset = 0 }: LogReport): boolean {
  if (committedEndOffset <= (report.startOffset ?? 0)) return true
  if (provablyContains(report, committedEpoch, committedEndOffset)) return true
  const oldest = report.epochs?.[0]
  return oldest !== undefined && committedEpoch < oldest.epoch && committedEndOffset <= oldest.startOffset
}

function isSufficient(electorate: Electorate, reports: readonly LogReport[]): boolean {
  if (reports.every(({ isIncomplete }) => isIncomplete)) return false
  if (reports.length === electorate.candidates.length) return true
  return reports.every(({ isSynced }) => isSynced) && areIndependent(electorate, reports)
}

/**
 * Whether the reports come from at least two machines, so that one damaged machine cannot affect them all. If all candidates
 * share a machine, any two reports suffice.
 */
function areIndependent({ candidates, machineOf }: Electorate, reports: readonly LogReport[]): boolean {
  if (reports.length < 2) return false
  const reportingCount = new Set(reports.map(({ brokerId }) => machineOf(brokerId))).size
  return reportingCount >= Math.min(2, new Set(candidates.map(machineOf)).size)
}

/** The reports of the longest logs, with complete logs first. */
function longest(reports: readonly LogReport[]): LogReport[] {
  if (reports.length === 0) return []
  const best = reports.reduce((a, b) => (endsAfter(b, a) ? b : a))
  return reports
    .filter((report) => !endsAfter(best, report))
    .sort((a, b) => Number(a.isIncomplete) - Number(b.isIncomplete))
}

/**
 * Whether log `a` ends after log `b`. A log that restarted at its leader's log start offset has no epoch, so only its end offset
 * can be compared.
 */
function endsAfter(a: LogReport, b: LogReport): boolean {
  const haveEpochs = a.lastEpoch >= 0 && b.lastEpoch >= 0
  return haveEpochs && a.lastEpoch !== b.lastEpoch ? a.lastEpoch > b.lastEpoch : a.endOffset > b.endOffset
}

function inOrderOf(ids: readonly number[], reports: readonly LogReport[]): LogReport[] {
  return ids.flatMap((id) => reports.filter(({ brokerId }) => brokerId === id))
}
