/**
 * Elects a leader by comparing logs when no available replica is known to be complete (compare KIP-966's unclean
 * recovery). Pure. docs/development/replication.md has the safety argument.
 *
 * Invariants (faults.md R20):
 * - Every candidate has acknowledged every committed record. Only a fault of its own machine can have removed one.
 * - With `durability=disk`, one of two candidates on different machines is therefore complete, and so is any log that
 *   ends later. With `os`, a power cut can shorten every log, so all candidates must report.
 * - Time never replaces a report.
 */

/** The end of one replica's log while the partition has no leader. */
export interface LogReport {
  readonly brokerId: number
  /** Leader epoch of the last valid batch; -1 if the log never had one. */
  readonly lastEpoch: number
  readonly endOffset: number
  /** Recovery found that synced data is missing. */
  readonly isIncomplete: boolean
  /** The log is synced before an acknowledgement. */
  readonly isSynced: boolean
}

export interface Electorate {
  /** The ISR, the ELR and the last known ELR, in order of preference. */
  readonly candidates: readonly number[]
  readonly mayLead: (brokerId: number) => boolean
  readonly machineOf: (brokerId: number) => string
}

/** @returns A candidate that has every committed record, or null while the reports cannot show one. */
export function findCompleteReplica(electorate: Electorate, reports: readonly LogReport[]): number | null {
  const ofCandidates = inOrderOf(electorate.candidates, reports)
  // The longest log may be on a fenced broker. The others can still suffice without it.
  for (const evidence of [
    ofCandidates,
    ofCandidates.filter(({ brokerId }) => electorate.mayLead(brokerId)),
  ]) {
    if (!isSufficient(electorate, evidence)) continue
    const winner = longest(evidence).find(({ brokerId }) => electorate.mayLead(brokerId))
    if (winner !== undefined) return winner.brokerId
  }
  return null
}

/** The available replica that an unclean election should prefer; null if none has reported. */
export function findBestReplica(electorate: Electorate, reports: readonly LogReport[]): number | null {
  const available = reports.filter(({ brokerId }) => electorate.mayLead(brokerId))
  const ofCandidates = inOrderOf(electorate.candidates, available)
  // A replica that left the ISR earlier can have a later epoch and still lack committed records.
  const hasIntactCandidate = ofCandidates.some(({ isIncomplete }) => !isIncomplete)
  return longest(hasIntactCandidate ? ofCandidates : available)[0]?.brokerId ?? null
}

function isSufficient({ candidates, machineOf }: Electorate, reports: readonly LogReport[]): boolean {
  if (reports.every(({ isIncomplete }) => isIncomplete)) return false
  if (reports.length === candidates.length) return true
  if (reports.length < 2 || reports.some(({ isSynced }) => !isSynced)) return false
  const reportingCount = new Set(reports.map(({ brokerId }) => machineOf(brokerId))).size
  return reportingCount >= Math.min(2, new Set(candidates.map(machineOf)).size)
}

/** The reports that no other exceeds, complete logs first. */
function longest(reports: readonly LogReport[]): LogReport[] {
  if (reports.length === 0) return []
  const best = reports.reduce((a, b) => (endsAfter(b, a) ? b : a))
  return reports
    .filter((report) => !endsAfter(best, report))
    .sort((a, b) => Number(a.isIncomplete) - Number(b.isIncomplete))
}

/** A log that restarted at its leader's log start offset has no epoch, so only its end can be compared. */
function endsAfter(a: LogReport, b: LogReport): boolean {
  const haveEpochs = a.lastEpoch >= 0 && b.lastEpoch >= 0
  return haveEpochs && a.lastEpoch !== b.lastEpoch ? a.lastEpoch > b.lastEpoch : a.endOffset > b.endOffset
}

function inOrderOf(ids: readonly number[], reports: readonly LogReport[]): LogReport[] {
  return ids.flatMap((id) => reports.filter(({ brokerId }) => brokerId === id))
}
