/** The clock of embedded brokers, over a base clock that the test advances. */
import { expect, it } from 'vitest'
import { RunningClock } from '../../../src/env/memory/running-clock.ts'

function setUp() {
  const timers = new Set<{ dueMs: number; task: () => void }>()
  let nowMs = 0
  const clock = new RunningClock({
    wallTimeMs: () => nowMs,
    monotonicMs: () => nowMs,
    endOfTurn: () => undefined,
    after(delayMs, task) {
      const timer = { dueMs: nowMs + delayMs, task }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
  })
  const block = (ms) => (nowMs += ms)
  function run(ms) {
    for (let step = 0; step < ms; step++) {
      nowMs++
      for (const timer of [...timers]) if (timer.dueMs <= nowMs && timers.delete(timer)) timer.task()
    }
  }
  return { clock, timers, block, run }
}

it('keeps real time while the event loop runs', () => {
  const { clock, run } = setUp()
  const fired = []
  clock.after(800, () => fired.push(clock.monotonicMs()))
  run(900)
  expect(fired).toEqual([800])
})

it('does not let a blocked event loop expire a timeout', () => {
  const { clock, block, run } = setUp()
  const fired = []
  clock.after(800, () => fired.push([clock.monotonicMs(), clock.wallTimeMs()]))
  block(5000)
  run(600)
  expect(fired).toEqual([])
  run(200)
  expect(fired).toEqual([[800, 5701]])
})

it('does not count a long turn in which the clock is read all the time', () => {
  const { clock, block, run } = setUp()
  const fired = []
  clock.after(800, () => fired.push([clock.monotonicMs(), clock.wallTimeMs()]))
  const readings = Array.from({ length: 500 }, () => block(10) && clock.monotonicMs())
  expect(readings).toEqual(readings.map((_, index) => Math.min(10 * (index + 1), 100)))
  run(800)
  expect(fired).toEqual([[800, 5701]])
})

it('advances while no timer is pending', () => {
  const { clock, block } = setUp()
  expect([80, 80, 5000, 80].map((ms) => block(ms) && clock.monotonicMs())).toEqual([80, 160, 260, 340])
})

it('leaves no timer behind after the last one has fired or was cancelled', () => {
  const { clock, timers, run } = setUp()
  const cancel = clock.after(800, () => expect.unreachable())
  const cancelFired = clock.after(10, () => undefined)
  run(50)
  cancelFired()
  expect(timers.size).toBeGreaterThan(0)
  cancel()
  cancel()
  expect(timers.size).toBe(0)
})
