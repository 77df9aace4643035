/** Judges the results of one program on two builds (docs/development/test-suites.md#comparison-with-the-last-release). */
import type { Program } from './programs.ts'

const MIB = 1024 * 1024
/** Results that no build may have, whatever the baseline did. */
const WRONG = ['crashed', 'lost', 'corrupt', 'duplicated', 'misordered'] as const

/**
 * Results of which more is worse, each with its floor: a baseline below the floor counts as the floor. The floors keep small numbers,
 * which any change of timing doubles, from failing. Those of memory are far above its variation between runs.
 */
export const FLOORS = {
  unfinished: 0,
  overtaken: 0,
  unabortedTasks: 0,
  failedCalls: 0,
  loggedErrors: 0,
  droppedPercent: 10,
  repeatedPercent: 25,
  quotaPercent: 100,
  durationMs: 5000,
  waitMs: 5000,
  connections: 2,
  dials: 100,
  requests: 200,
  heapBytes: 8 * MIB,
  memoryBytes: 32 * MIB,
}
const FACTOR = 2

export type Measure = (typeof WRONG)[number] | keyof typeof FLOORS

/** A key is a measure, which a space and the name of a client or topic may follow. A missing number is 0. */
export interface Results {
  readonly numbers: Readonly<Record<string, number>>
  /** For each writer whose stored records do not depend on timing, a hash of their partitions and order. */
  readonly digests: Readonly<Record<string, string>>
}

export class Tally implements Results {
  readonly numbers: Record<string, number> = {}
  readonly digests: Record<string, string> = {}

  add(measure: Measure, subject = '', count = 1): void {
    const key = `${measure} ${subject}`.trim()
    this.numbers[key] = (this.numbers[key] ?? 0) + count
  }

  raise(measure: Measure, subject: string, value: number): void {
    const key = `${measure} ${subject}`.trim()
    this.numbers[key] = Math.max(this.numbers[key] ?? 0, Math.round(value))
  }
}

export interface Finding {
  readonly key: string
  readonly measure: Measure | 'stored'
  readonly text: string
}

export interface AcceptedChange {
  readonly measure: Finding['measure']
  /** @param key - That of the finding, which names its client or topic. */
  readonly covers: (program: Program, key: string) => boolean
  readonly reason: string
  /** Part of its line in CHANGELOG.md. */
  readonly note: string
}

export function compareResults(baseline: Results, candidate: Results): Finding[] {
  const findings: Finding[] = []
  for (const [key, value] of Object.entries(candidate.numbers)) {
    const measure = key.split(' ')[0] as Measure
    const before = baseline.numbers[key] ?? 0
    const floor = FLOORS[measure as keyof typeof FLOORS]
    // A baseline that crashed has no numbers to compare with.
    const isWorse = baseline.numbers['crashed'] === undefined && value >= FACTOR * Math.max(before, floor)
    if (value > 0 && (isWrong({ measure }) || isWorse))
      findings.push({ key, measure, text: `${key}: ${before} became ${value}` })
  }
  for (const [name, digest] of Object.entries(candidate.digests))
    if (digest !== (baseline.digests[name] ?? digest))
      findings.push({
        key: `stored ${name}`,
        measure: 'stored',
        text: `stored ${name}: other records, partitions or order`,
      })
  return findings
}

/**
 * Compares up to `rounds` pairs of runs. A wrong result counts at once, and any other only if every pair shows it. If a result is a
 * coin toss on both builds, one pair in four shows it.
 */
export async function confirmFindings(
  rounds: number,
  runPair: () => Promise<readonly [Results, Results]>,
): Promise<Finding[]> {
  let findings = compareResults(...(await runPair()))
  for (let round = 1; round < rounds && findings.length > 0 && !findings.some(isWrong); round++) {
    const keys = new Set(findings.map(({ key }) => key))
    findings = compareResults(...(await runPair())).filter(
      (finding) => keys.has(finding.key) || isWrong(finding),
    )
  }
  return findings
}

function isWrong({ measure }: Pick<Finding, 'measure'>): boolean {
  return WRONG.some((wrong) => wrong === measure)
}

/**
 * Returns the changes that apply between two builds, given their upgrade notes. A change that the baseline's notes already state
 * has been released, and excuses nothing further.
 *
 * @throws {Error} If a change has no reason, or if neither build's notes state it.
 */
export function selectChanges(
  changes: readonly AcceptedChange[],
  baselineNotes: string,
  candidateNotes: string,
): AcceptedChange[] {
  const states = (notes: string, note: string) => notes.replace(/\s+/g, ' ').includes(note)
  const unreleased = changes.filter(({ note }) => note === '' || !states(baselineNotes, note))
  for (const { measure, reason, note } of unreleased) {
    if (reason === '') throw new Error(`Cannot accept a change of ${measure}: it has no reason`)
    if (note === '' || !states(candidateNotes, note))
      throw new Error(`Cannot accept a change of ${measure}: the upgrade notes lack "${note}"`)
  }
  return unreleased
}

export function findChange(changes: readonly AcceptedChange[], program: Program, { measure, key }: Finding) {
  return changes.find((change) => change.measure === measure && change.covers(program, key)) ?? null
}
