/** Invented run summaries, for the tests of reports. */
import type { RunSummary } from './run-messages.ts'

export function aRun(seed: number, changes: Partial<RunSummary> = {}): RunSummary {
  return {
    seed,
    failure: null,
    phase: 'end',
    hash: `hash of ${seed}`,
    events: 1000,
    virtualMs: 60_000,
    cpuMs: 500,
    ackedCount: 100,
    faults: new Map([['crash', 20]]),
    marks: new Map(),
    actCount: 20,
    story: null,
    timeline: null,
    ...changes,
  }
}

export function aFailure(seed: number, failure: string, changes: Partial<RunSummary> = {}): RunSummary {
  return aRun(seed, {
    failure,
    phase: 'faults',
    story: {
      faultSchedule: `weather of ${seed}`,
      acts: Array.from({ length: 20 }, (_, index) => index),
      producers: 2,
      consumers: 1,
      hasGroup: false,
      stormAtMs: 100,
      stormEndMs: 20_100,
      endMs: 5_000,
      state: 'state of it all',
    },
    timeline: ['    1.000  b1        dies'],
    ...changes,
  })
}
