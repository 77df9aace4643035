/** The pause of a loop over buffered records. */
import { expect, it } from 'vitest'
import { TimeSlice } from '../../src/client/time-slice.ts'

it('ends although time passes and no timer fires, as under mocked timers', async () => {
  let [nowMs, resumedCount] = [0, 0]
  const turns = []
  const clock = {
    monotonicMs: () => nowMs,
    after: () => () => undefined,
    nextTurn: (task) => turns.push(task),
  }
  const slice = new TimeSlice(clock, () => true)
  for (let round = 0; round < 3; round++) {
    nowMs += 1_000
    void slice.pause().then(() => resumedCount++)
    for (let turn = 0; turn < 5; turn++) await turns.shift()?.()
  }
  expect(resumedCount).toBe(3)
})
