import { expect, it } from 'vitest'
import { JobWatches } from '../../../src/services/queues/partition/job-watches.ts'

const CONNECTION = { isEnding: false, watchEnd() {}, unwatchEnd() {} }
const PARTITION = {}
const ALL = [{ startOffset: 0, endOffset: Infinity }]

/** Watches with a budget of 100 entries. */
function start() {
  let nowMs = 0
  const timers = new Set()
  const clock = {
    monotonicMs: () => nowMs,
    after(delayMs, task) {
      const timer = { atMs: nowMs + delayMs, task }
      timers.add(timer)
      return () => timers.delete(timer)
    },
  }
  const pass = (seconds) => {
    for (let second = 0; second < seconds; second++) {
      nowMs += 1000
      for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.task()
    }
  }
  const watches = new JobWatches(clock, 100 * 400 * 64)
  const fill = (watchId, start = 0) =>
    Array.from({ length: 200 }, (_, index) => watches.add(watchId, 1, PARTITION, start + index)).filter(
      Boolean,
    ).length
  return { watches, pass, fill, timers }
}

it('leaves half of the free budget to other clients, and renews the jobs that it has', () => {
  const { fill } = start()
  expect([fill('a'), fill('b'), fill('a')]).toEqual([50, 24, 50])
})

it('frees the budget when a client takes its notices', async () => {
  const { watches, fill } = start()
  fill('a')
  const waiting = watches.wait('a', 5000, CONNECTION)
  watches.finish(PARTITION, ALL, (offset) => offset === 0)
  expect(await waiting).toHaveLength(49)
  expect(fill('a', 1000)).toBe(49)
})

it('forgets the jobs and the notices of a client that is gone', () => {
  const { watches, pass, fill, timers } = start()
  fill('a')
  watches.finish(PARTITION, [{ startOffset: 0, endOffset: 10 }], () => false)
  pass(21)
  expect(timers.size).toBe(0)
  expect(fill('b')).toBe(50)
})

it('drops the notices of a client that adds jobs and never waits', () => {
  const { watches, pass, fill } = start()
  for (let second = 0; second < 25; second++) {
    fill('a', 1000 * second)
    watches.finish(PARTITION, ALL, () => false)
    pass(1)
    if (second === 19) expect(fill('a', 100_000)).toBe(50)
  }
})

it('does not report a job of a closed partition as finished', async () => {
  const { watches } = start()
  watches.add('a', 7, PARTITION, 3)
  watches.abandon(PARTITION)
  expect(await watches.wait('a', 5000, CONNECTION)).toEqual([{ label: 7, offset: 3, isFinished: false }])
})
