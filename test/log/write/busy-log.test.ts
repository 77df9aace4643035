/** Work on a log that never rests does not wait for a pause of its producers: others wait for it, on all logs. */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { append, openLog, simulate } from '../support.ts'

/** Ms between two appends: less than a sync takes, so that there is always something to sync. */
const APPEND_MS = 0.5
const LIFE_MS = 500

it('a checkpoint ends, and retention behind it, while records keep coming', async () => {
  const { simulation, env } = simulate('busy')
  simulation.node('a').disk.latency = { ...USUAL_LATENCY, sync: [1, 2] }
  const log = await simulation.runUntil(openLog(env))
  let isBusy = true
  const produce = (): void => {
    if (!isBusy) return
    append(log)
    env.clock.after(APPEND_MS, produce)
  }
  produce()
  await simulation.run(simulation.nowMs + LIFE_MS)
  const done: string[] = []
  void log.checkpoint().then(() => done.push('checkpoint'))
  void log.applyRetention(0, 0).then(() => done.push('retention'))
  await simulation.run(simulation.nowMs + LIFE_MS)
  expect(done).toEqual(['checkpoint', 'retention'])
  expect(log.recoveryPoint).toBeGreaterThan(0)
  isBusy = false
  await simulation.runUntil(log.close())
})
