/** Groups the results of a comparison by what was measured. */
import { findCaseDifferences, UnlikeError } from '../diff.ts'
import type { CaseResult } from '../runner.ts'
import { splitName, SUITE_WORKLOADS } from './names.ts'

/** One thing that was measured of every system. */
export interface Contest {
  readonly what: string
  readonly results: readonly { readonly system: string; readonly result: CaseResult }[]
}

/** @throws {UnlikeError} If the systems of the systems suite were measured under different conditions. */
export function contestsOf(cases: readonly CaseResult[], workload = SUITE_WORKLOADS.systems): Contest[] {
  const contests = new Map<string, { system: string; result: CaseResult }[]>()
  for (const result of cases.filter((each) => each.workload === workload)) {
    const { system, what } = splitName(result.name)
    contests.set(what, [...(contests.get(what) ?? []), { system, result }])
  }
  return [...contests].map(([what, results]) => {
    // The other suites compare different durabilities on purpose, and name them.
    if (workload === SUITE_WORKLOADS.systems) requireAlike(results.map(({ result }) => result))
    return { what, results }
  })
}

/** @throws {UnlikeError} If they differ in what must be alike. */
export function requireAlike([first, ...others]: readonly CaseResult[]): void {
  if (first === undefined) return
  const differences = others.flatMap((other) => {
    // Who acknowledges is told in the table; it may differ only if the first promises at least as much.
    const acks = first.conditions.acks === 'all' ? first.conditions.acks : other.conditions.acks
    return findCaseDifferences(first, { ...other, conditions: { ...other.conditions, acks } })
  })
  if (differences.length > 0)
    throw new UnlikeError(`Cannot compare unlike systems:\n  ${differences.join('\n  ')}`)
}
