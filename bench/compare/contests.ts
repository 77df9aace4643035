/** Groups the results of a comparison by what was measured. */
import type { CaseResult } from '../runner.ts'
import { splitName } from './names.ts'

/** One thing that was measured of every system. */
export interface Contest {
  readonly what: string
  readonly results: readonly { readonly system: string; readonly result: CaseResult }[]
}

export function contestsOf(cases: readonly CaseResult[], workload: string): Contest[] {
  const contests = new Map<string, { system: string; result: CaseResult }[]>()
  for (const result of cases.filter((each) => each.workload === workload)) {
    const { system, what } = splitName(result.name)
    contests.set(what, [...(contests.get(what) ?? []), { system, result }])
  }
  return [...contests].map(([what, results]) => ({ what, results }))
}
