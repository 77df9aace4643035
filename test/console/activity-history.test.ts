/** The rates and means that the console charts for a queue. */
import { expect, it } from 'vitest'
import { withActivity } from '../../src/console/queues/activity-history.ts'

it('leaves a gap instead of a wrong rate when the counts start again', () => {
  const polls = [
    [1, 100],
    [1, 120],
    [2, 4],
    [2, 10],
    [3, 500],
    [3, 400],
  ]
  const { samples } = polls.reduce((history, [sinceMs, count], index) => {
    const counts = { completed: count, failed: 0, waitCount: 0, waitMs: 0, runCount: count, runMs: 7 * count }
    return withActivity(history, 2000 * index, { sinceMs, ...counts, oldestReadyAgeMs: 0 })
  }, undefined)
  expect(samples.completed.map(({ value }) => value)).toEqual([null, 10, null, 3, null, null])
  expect(samples.run.map(({ value }) => value)).toEqual([null, 7, null, 7, null, null])
  expect(samples.wait.every(({ value }) => value === null)).toBe(true)
})
