/** Retention deletes nothing that was appended while it looked for what has expired (docs/faults.md R12, ST-15). */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { append, openLog, simulate } from '../support.ts'

const HOUR_MS = 3_600_000
/** Places at which records come, and the ms between them. */
const PLACES = 30
const STEP_MS = 0.1

it('R12: keeps a record that came into the last segment before the next one began', async () => {
  for (let place = 0; place < PLACES; place++) {
    const { simulation, env } = simulate(`appended at place ${place}`)
    simulation.node('a').disk.latency = { ...USUAL_LATENCY, names: [1, 2] }
    // Two batches a segment. Records without a timestamp go by the time at which the file was written.
    const log = await simulation.runUntil(openLog(env, { segmentBytes: 200, retentionMs: HOUR_MS }))
    append(log, { timestampMs: -1 })
    await simulation.run(simulation.nowMs + 50)
    const expired = log.applyRetention(env.clock.wallTimeMs() + 2 * HOUR_MS, 1)
    await simulation.run(simulation.nowMs + place * STEP_MS)
    for (let count = 0; count < 3; count++) append(log, { timestampMs: -1 })
    await simulation.runUntil(expired)
    expect(log.logStartOffset, `appended at place ${place}`).toBeLessThanOrEqual(1)
    await simulation.runUntil(log.close())
  }
})
