/** The recent rates and durations of a queue, from the differences between its descriptions. */
import type { QueueActivity } from '../../browser.ts'
import { withSample, type Sample } from '../ui/history.ts'

export interface ActivityHistory {
  /** The last few activities of one run of counting, oldest first. */
  readonly recent: readonly (QueueActivity & { readonly timeMs: number })[]
  readonly samples: Readonly<Record<'completed' | 'failed' | 'wait' | 'run' | 'oldest', readonly Sample[]>>
}

/** Rates and means span this many polls, so that a slow queue still has a line. */
const POLL_COUNT = 5

export function withActivity(
  history: ActivityHistory | undefined,
  timeMs: number,
  now: QueueActivity,
): ActivityHistory {
  // Start again if the counts were reset, or have lost a partition.
  const last = history?.recent.at(-1)
  const names = ['completed', 'failed', 'waitMs', 'runMs'] as const
  const continues = last?.sinceMs === now.sinceMs && names.every((name) => now[name] >= last[name])
  const recent = continues ? history!.recent.slice(-POLL_COUNT) : []
  const [first] = recent
  const ratio = (name: (typeof names)[number], divisor: number): number | null =>
    first === undefined || divisor <= 0 ? null : (now[name] - first[name]) / divisor
  const seconds = (timeMs - (first?.timeMs ?? 0)) / 1000
  const next = (name: keyof ActivityHistory['samples'], value: number | null): readonly Sample[] =>
    withSample(history?.samples[name], timeMs, value)
  return {
    recent: [...recent, { ...now, timeMs }],
    samples: {
      completed: next('completed', ratio('completed', seconds)),
      failed: next('failed', ratio('failed', seconds)),
      wait: next('wait', ratio('waitMs', now.waitCount - (first?.waitCount ?? 0))),
      run: next('run', ratio('runMs', now.runCount - (first?.runCount ?? 0))),
      oldest: next('oldest', now.oldestReadyAgeMs),
    },
  }
}
