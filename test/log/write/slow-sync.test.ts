/** A log whose disk takes seconds for a sync, while records keep coming (docs/faults.md F-SLOW). */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { append, openLog, simulate } from '../support.ts'

const APPENDS = 15_000
const APPEND_MS = 0.2

it('goes on, also when its index waits for that to be written', async () => {
  const { simulation, env } = simulate('slow sync')
  const log = await simulation.runUntil(openLog(env, { durability: 'os' }))
  append(log)
  await simulation.run(simulation.nowMs + 50)
  simulation.node('a').disk.latency = { ...USUAL_LATENCY, sync: [APPENDS * APPEND_MS, APPENDS * APPEND_MS] }
  append(log)
  const saved = log.checkpoint()
  for (let count = 0; count < APPENDS; count++) {
    append(log)
    await simulation.run(simulation.nowMs + APPEND_MS)
  }
  expect(log.failure).toBeNull()
  simulation.node('a').disk.latency = USUAL_LATENCY
  await simulation.runUntil(saved)
  await simulation.runUntil(log.close())
})
