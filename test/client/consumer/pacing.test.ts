/** How loops share the event loop: time slices and the size of batches, on a clock that the test moves. */
import { expect, it } from 'vitest'
import { BatchLimit } from '../../../src/client/consumer/batch-limit.ts'
import { TimeSlice } from '../../../src/client/time-slice.ts'

function manualClock() {
  const clock = {
    nowMs: 0,
    turns: [],
    timer: null,
    monotonicMs: () => clock.nowMs,
    wallTimeMs: () => 0,
    endOfTurn: (task) => clock.turns.push(task),
    after: (_, task) => ((clock.timer = task), () => (clock.timer = null)),
  }
  return clock
}

function recordsPerSlice(isOver, clock, recordMs): number {
  let count = 0
  for (; !isOver(); count++) clock.nowMs += recordMs
  return count
}

it.each([
  [5, 2],
  [1000, 1],
  [0, 128],
])('a slice with records of %i ms has %i', (recordMs, count) => {
  for (const method of ['isOver', 'isOverSampled']) {
    const clock = manualClock()
    const slice = new TimeSlice(clock)
    expect(recordsPerSlice(() => slice[method](), clock, recordMs)).toBe(count)
  }
})

it('paused callers resume in order, one per turn', async () => {
  const clock = manualClock()
  const slice = new TimeSlice(clock)
  const resumed = []
  const pauses = ['a', 'b'].map((name) => slice.pause().then(() => resumed.push(name)))
  clock.turns.shift()()
  await pauses[0]
  expect(resumed).toEqual(['a'])
  clock.turns.shift()()
  await pauses[1]
  expect([resumed, clock.turns]).toEqual([['a', 'b'], []])
})

it.each([
  ['shrink when each record blocks', (clock, count) => (clock.nowMs += 5 * count), [500, 80, 80, 80]],
  [
    'grow again when the cost does not depend on their size',
    (clock) => (clock.nowMs += 2000),
    [500, 100, 2000, 2000],
  ],
  [
    'grow when slow work does not block',
    (clock) => {
      for (let tick = 0; tick < 50; tick++) {
        clock.nowMs += 100
        clock.timer()
      }
    },
    [500, 2000, 2000, 2000],
  ],
])('batches %s', (_, work, expected) => {
  const clock = manualClock()
  const limit = new BatchLimit(clock)
  const sizes = expected.map(() => {
    const count = Math.min(2000, limit.recordsMax)
    limit.begin(count)
    work(clock, count)
    limit.end()
    return count
  })
  expect(sizes).toEqual(expected)
})
