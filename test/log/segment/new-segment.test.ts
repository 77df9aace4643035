/** What is appended while a log that has expired as a whole begins a segment (docs/faults.md D1). */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { append, openLog, simulate } from '../support.ts'

/** Appends after retention has begun, one a millisecond, until one of these moments. */
const LAST_MS_MAX = 25

it('D1: is on the disk when the log says so', async () => {
  for (let lastMs = 1; lastMs <= LAST_MS_MAX; lastMs++) {
    const { simulation, env } = simulate(`expired, last append after ${lastMs} ms`)
    const node = simulation.node('a')
    node.disk.latency = { ...USUAL_LATENCY, sync: [2, 3] }
    const log = await simulation.runUntil(openLog(env, { retentionMs: 1_000 }))
    append(log)
    await simulation.run(simulation.nowMs + 50)
    const expired = log.applyRetention(1e6, 1)
    for (let ms = 1; ms <= lastMs; ms++) {
      await simulation.run(simulation.nowMs + 1)
      append(log)
    }
    await simulation.runUntil(expired)
    await simulation.run(simulation.nowMs + 50)
    const { logStartOffset, durableEndOffset } = log
    expect(durableEndOffset).toBe(lastMs + 1)
    node.powerCut({ data: 'lost', names: 'lost' })
    node.restart()
    const again = await simulation.runUntil(openLog(node.env, {}, { logStartOffset }))
    expect(again.logEndOffset, `last append after ${lastMs} ms`).toBe(durableEndOffset)
  }
})

it('D1: is on the disk when the log says so, also when a write found no room meanwhile', async () => {
  for (let place = 0; place < 20; place++) {
    const { simulation, env } = simulate(`expired, full at place ${place}`)
    const node = simulation.node('a')
    node.disk.latency = { ...USUAL_LATENCY, sync: [2, 3] }
    const log = await simulation.runUntil(openLog(env, { retentionMs: 1_000 }))
    append(log)
    await simulation.run(simulation.nowMs + 50)
    node.disk.freeBytes = 50
    const expired = log.applyRetention(1e6, 1)
    await simulation.run(simulation.nowMs + place * 0.2)
    append(log)
    await simulation.runUntil(expired)
    node.disk.freeBytes = 2 ** 30
    await simulation.run(simulation.nowMs + 500)
    for (let count = 0; count < 12; count++) {
      expect(append(log).kind, `place ${place}`).toBe('appended')
      await simulation.run(simulation.nowMs + 1)
    }
    await simulation.run(simulation.nowMs + 50)
    const { logStartOffset, durableEndOffset, logEndOffset } = log
    expect(durableEndOffset).toBe(logEndOffset)
    node.powerCut({ data: 'lost', names: 'lost' })
    node.restart()
    const again = await simulation.runUntil(openLog(node.env, {}, { logStartOffset }))
    expect(again.logEndOffset, `full at place ${place}`).toBe(durableEndOffset)
  }
})
