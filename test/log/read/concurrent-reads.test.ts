/** Reads that overlap truncation, deletion or compaction. */
import { describe, expect, it } from 'vitest'
import { type Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { LogError } from '../../../src/log/log-error.ts'
import { writeAtomically } from '../../../src/log/fs/atomic-file.ts'
import { FilePool } from '../../../src/log/fs/file-pool.ts'
import { removeLogFiles } from '../../../src/log/segment/log-files.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { type PartitionLog } from '../../../src/log/partition-log.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { keyedBatch } from '../cleanup/compaction-model.ts'
import { TOPIC_ID, append, logConfig, openLog, readAll, simulate, whenDurable } from '../support.ts'

/**
 * Reads that are under way while the files below them go (docs/development/faults.md RP-20, RP-21): whatever a read opens late, nobody else
 * ever reads by it, and it is closed with the log.
 */
describe('File handles', () => {
  const OTHER_TOPIC_ID = 'b3RoZXItdG9waWMtaWQtLQ'
  /** Four batches a segment, and all reads go to the files. */
  const CONFIG = logConfig({ segmentBytes: 400, tailCacheBytes: 0, fileDeleteDelayMs: 0 })
  /** Places at which the files go, from the first step of a read past its last, and the ms between them. */
  const PLACES = 60
  const STEP_MS = 0.03

  const OLD = 1
  const NEW = 2

  async function fill(log: PartitionLog, tag: number, leaderEpoch: number, toOffset: number): Promise<void> {
    while (log.logEndOffset < toOffset) append(log, { tag }, leaderEpoch)
    await whenDurable(log, toOffset)
  }

  /** Reads again and again until told to end, or the log is cut below it or gone. What it gets does not matter. */
  function readOn(env: Env, log: PartitionLog, offset: number): () => Promise<void> {
    const end = new AbortController()
    const reading = (async () => {
      while (!end.signal.aborted) {
        await log.read(offset, Infinity, 1e6, true)
        await pass(env, 0.01)
      }
    })().catch((error: unknown) => {
      if (!(error instanceof LogError)) throw error
    })
    return async () => {
      end.abort()
      await reading
    }
  }

  function pass(env: Env, ms: number): Promise<void> {
    return new Promise((resolve) => env.clock.after(ms, resolve))
  }

  function countOf(bytes: Uint8Array, tag: number): number {
    return Buffer.from(bytes).toString('latin1').split(String.fromCharCode(tag).repeat(20)).length - 1
  }

  it('RP-21: a new log never reads the files of a deleted one of its name, whoever still read there', async () => {
    for (let place = 0; place < PLACES; place++) {
      const { simulation, env } = simulate(`deleted at place ${place}`)
      await simulation.runUntil(
        (async () => {
          const memoryFiles = new MemoryFileSystem({ clock: env.clock })
          const manager = await LogManager.open(env, { directory: '/data/log', nodeId: 1, memoryFiles })
          const old = await manager.create('orders', 0, TOPIC_ID, CONFIG)
          await fill(old, OLD, 0, 16)
          const ends = [0, 5, 9].map((offset) => readOn(env, old, offset))
          await pass(env, place * STEP_MS)
          await manager.remove('orders', 0)
          const log = await manager.create('orders', 0, OTHER_TOPIC_ID, CONFIG)
          await fill(log, NEW, 0, 16)
          for (const end of ends) await end()
          const bytes = await readAll(log)
          expect([countOf(bytes, OLD), countOf(bytes, NEW)]).toEqual([0, 16])
          await manager.close()
        })(),
      )
      expect(simulation.node('a').openFiles).toEqual([])
    }
  })

  it('RP-20: a read during the removal of a segment leaves no handle for its successor', async () => {
    const { simulation, env } = simulate('read during removal')
    const { files } = env
    const [pool, path] = [new FilePool(files, 8), '/data/0.log']
    const write = (tag) => writeAtomically(files, '/data', '0.log', Uint8Array.of(tag))
    const read = () => pool.withFile(path, (file) => file.read(0, 1))
    const ports = {
      pool,
      directory: '/data',
      files: {
        remove: (name) => read().then(() => files.remove(name)),
        syncDirectory: () => files.syncDirectory('/data'),
      },
    }
    await simulation.runUntil(files.makeDirectory('/data').then(() => write(OLD)))
    await simulation.runUntil(removeLogFiles(ports, [{ paths: [path] }], []))
    expect([...(await simulation.runUntil(write(NEW).then(read)))]).toEqual([NEW])
  })

  it('RP-20: what is appended after a cut is never read from a file that the cut removed', async () => {
    for (let place = 0; place < PLACES; place++) {
      const { simulation, env } = simulate(`cut at place ${place}`)
      simulation.node('a').disk.latency = { ...USUAL_LATENCY, read: [0.005, 5] }
      await simulation.runUntil(
        (async () => {
          const log = await openLog(env, CONFIG)
          await fill(log, OLD, 0, 16)
          const ends = [2, 5, 9].map((offset) => readOn(env, log, offset))
          await pass(env, place * STEP_MS)
          await log.truncateTo(2)
          await fill(log, NEW, 1, 16)
          const bytes = await readAll(log)
          expect([countOf(bytes, OLD), countOf(bytes, NEW)]).toEqual([2, 14])
          for (const end of ends) await end()
          await log.close()
        })(),
      )
      expect(simulation.node('a').openFiles).toEqual([])
    }
  })
})

/** What a read that is late remembers of a log that was compacted beside it (docs/development/faults.md RP-20). */
describe('Cached positions', () => {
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
          const compacted = manager.maintenance.compact()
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
})
