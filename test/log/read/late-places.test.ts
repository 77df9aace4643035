/** What a read that is late remembers of a log that was compacted beside it (docs/faults.md RP-20). */
import { expect, it } from 'vitest'
import type { Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { keyedBatch } from '../cleanup/compaction-model.ts'
import { logConfig, simulate, TOPIC_ID, whenDurable } from '../support.ts'

const CONFIG = logConfig({
  ...{ segmentBytes: 1_000, tailCacheBytes: 0 },
  ...{ isCompacted: true, deletesOldSegments: false, minCleanableDirtyRatio: 0 },
})
const RECORDS = 40
const PLACES = 40
const STEP_MS = 1

const pass = (env: Env, ms: number): Promise<void> => new Promise((resolve) => env.clock.after(ms, resolve))

it('RP-20: is not believed by the next one', async () => {
  for (let place = 0; place < PLACES; place++) {
    const { simulation, env } = simulate(`compacted at place ${place}`)
    const { disk } = simulation.node('a')
    await simulation.runUntil(
      (async () => {
        const memoryFiles = new MemoryFileSystem({ clock: env.clock })
        const manager = await LogManager.open(env, { directory: '/data/log', nodeId: 1, memoryFiles })
        const log = await manager.create('orders', 0, TOPIC_ID, CONFIG)
        for (let index = 0; index < RECORDS; index++) {
          const batch = keyedBatch([{ key: `${index % 3}`, value: 'x' }])
          log.appendAsLeader(batch, readBatchHeader(batch), 0)
        }
        await whenDurable(log, RECORDS)
        await pass(env, 50)
        disk.latency = { ...USUAL_LATENCY, read: [0.005, 20] }
        const compacted = manager.compact()
        await pass(env, place * STEP_MS)
        // Readers at all places of the first segments, some of them late, and again from where those ended.
        const readOn = async (offset: number): Promise<void> => {
          for (let next = offset; next < 12;) next = (await log.read(next, Infinity, 150, true)).endOffset
        }
        await Promise.all(Array.from({ length: 12 }, (_, offset) => readOn(offset)))
        await compacted
        for (let offset = 0; offset < RECORDS; offset++) {
          const slice = await log.read(offset, Infinity, 1e6, true)
          expect(slice.startOffset).toBeLessThanOrEqual(offset)
          expect(slice.endOffset).toBeGreaterThan(offset)
        }
        await manager.close()
      })(),
    )
  }
})
