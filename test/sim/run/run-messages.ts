/** What processes of a swarm say to each other: runs that are asked for, and what came of them. */
import type { Cuts } from '../generator/cluster-run.ts'

export interface RunTask extends Cuts {
  readonly seed: number
  readonly groupChance?: number
  readonly isCalm?: true
  /** Give the events that matter, as lines (timeline.ts). */
  readonly wantsTimeline?: boolean
}

/** A run as it is counted. */
export interface RunSummary {
  readonly seed: number
  /** Why it failed, the name of what was violated first; null: it did not. */
  readonly failure: string | null
  readonly phase: string
  /** Of all its events (S7). */
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  /** Of the processor, for this run. */
  readonly cpuMs: number
  readonly ackedCount: number
  /** Acts that happened, by kind. */
  readonly faults: ReadonlyMap<string, number>
  readonly marks: ReadonlyMap<string, number>
  /** Acts that the fault schedule had, cuts or not. */
  readonly actCount: number
  /** Fault schedule and state at the end, of a run that failed. */
  readonly story: Story | null
  readonly timeline: readonly string[] | null
}

export interface Story {
  readonly faultSchedule: string
  /** The numbers of the acts that happened. */
  readonly acts: readonly number[]
  readonly producers: number
  readonly consumers: number
  readonly hasGroup: boolean
  /** When the storm began and was to end, and when the run ended, in virtual ms. */
  readonly stormAtMs: number
  readonly stormEndMs: number
  readonly endMs: number
  readonly state: string
}

/** Executes runs somewhere. Never rejects: what goes wrong is the failure of a run. */
export type ExecuteRun = (task: RunTask) => Promise<RunSummary>

/** Of a run of which nothing came back. */
export function lostRun({ seed }: RunTask, failure: string): RunSummary {
  return {
    seed,
    failure,
    phase: 'start',
    hash: '',
    events: 0,
    virtualMs: 0,
    cpuMs: 0,
    ackedCount: 0,
    faults: new Map(),
    marks: new Map(),
    actCount: 0,
    story: null,
    timeline: null,
  }
}

/**
 * What failed, without its particulars: two runs with the same symptom are taken to fail for the same reason. The identifier of
 * what was violated (R2, S7, lost-write) if the message begins with one; else what was attempted, without numbers and addresses.
 */
export function symptomOf({ failure, phase }: Pick<RunSummary, 'failure' | 'phase'>): string | null {
  if (failure === null) return null
  const named = /^([A-Z]+-?\d+[a-z]?|[a-z]+(?:-[a-z]+)+|duplicate|unseen): /.exec(failure)
  if (named !== null) return named[1]!
  const [first = ''] = failure.split('\n')
  const text = first.replace(/^Cannot finish seed [^:]*: /, '').replace(/\b\w+:\d+(, )?/g, '')
  const [attempted = ''] = text.split(': ')
  return `${phase}: ${attempted.replace(/\d+(\.\d+)?/g, '#').trim()}`
}
