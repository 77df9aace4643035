/** Rolling, closing and loading segments. */
import { describe, expect, it, vi } from 'vitest'
import { FileError } from '../../../src/env/index.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { IndexFile } from '../../../src/log/segment/index-file.ts'
import {
  DIRECTORY,
  TOPIC_ID,
  append,
  faultsIn,
  logConfig,
  openHome,
  openLog,
  simulate,
  whenDurable,
} from '../support.ts'

/** What is appended while a log that has expired as a whole begins a segment (docs/development/faults.md D1). */
describe('Rolling', () => {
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
})

/** Segments that the writer lets go of while they are deleted, or while their indexes find no room (docs/development/faults.md D5). */
describe('Closing', () => {
  const PLACES = 60
  const STEP_MS = 0.25

  it('leave no index behind', async () => {
    for (let place = 0; place < PLACES; place++) {
      const { simulation, env } = simulate(`deleted at place ${place}`)
      simulation.node('a').disk.latency = { ...USUAL_LATENCY, sync: [1, 2], names: [0.5, 1] }
      const log = await simulation.runUntil(openLog(env, { segmentBytes: 200 }))
      for (let count = 0; count < 5; count++) append(log)
      await simulation.run(simulation.nowMs + place * STEP_MS)
      await simulation.runUntil(log.deleteRecordsBefore(4))
      await simulation.runUntil(whenDurable(log, 5))
      await simulation.run(simulation.nowMs + 50)
      await simulation.runUntil(log.deleteRecordsBefore(4))
      const names = await simulation.runUntil(env.files.list(DIRECTORY))
      const bases = names
        .filter((name) => /\.(index|timeindex|log)$/.test(name))
        .map((name) => Number.parseInt(name, 10))
      expect(Math.min(...bases), `deleted at place ${place}: ${names.join(' ')}`).toBe(4)
      await simulation.runUntil(log.close())
    }
  })

  it('D5: a checkpoint beside a write that finds no room passes no index that is not on the disk', async () => {
    const { simulation, env } = simulate('indexes')
    const { disk } = simulation.node('a')
    const { files } = env
    const open = files.open.bind(files)
    files.open = (path, mode) =>
      path.endsWith('index')
        ? Promise.reject(new FileError('FILE_NO_SPACE', `Opened ${path}: no room`, path))
        : open(path, mode)
    const log = await simulation.runUntil(openLog(env, { segmentBytes: 300 }))
    for (let index = 0; index < 6; index++) append(log, { producerId: 1, baseSequence: index })
    await simulation.runUntil(whenDurable(log, 6))
    await simulation.run(simulation.nowMs + 1000)
    disk.onOperation = (_number, kind) => {
      if (kind !== 'rename' || disk.freeBytes === 0) return
      disk.freeBytes = 0
      append(log, { producerId: 1, baseSequence: 6 })
    }
    await simulation.runUntil(log.checkpoint())
    expect(disk.freeBytes).toBe(0)
    expect(log.recoveryPoint).toBe(0)
  })
})

/** Indexes that are made anew while others read by them (docs/development/faults.md D5). */
describe('Index rebuilds', () => {
  const HOME = '/data/log'
  /** Ten batches a segment. */
  const CONFIG = logConfig({ segmentBytes: 900 })
  const DELAYS = 40

  async function openDamaged(seed: string) {
    const { simulation, env } = simulate(seed)
    const first = await simulation.runUntil(openHome(env, HOME, CONFIG))
    const made = await simulation.runUntil(first.create('orders', 0, TOPIC_ID, CONFIG))
    for (let index = 0; index < 40; index++) append(made)
    await simulation.runUntil(whenDurable(made, 40))
    await simulation.runUntil(first.close())
    // The place that the entry for offset 13 names.
    simulation.node('a').disk.flipBit(`${HOME}/orders-0/00000000000000000010.index`, 20, 2)
    const manager = await simulation.runUntil(openHome(env, HOME, CONFIG))
    const log = manager.get('orders', 0)!
    return { simulation, env, manager, log, read: async () => log.read(13, 40, 1, true) }
  }

  it('an index is whole after two reads that find it damaged', async () => {
    for (let delay = 0; delay < DELAYS; delay++) {
      const { simulation, env, manager, log, read } = await openDamaged(`two reads ${delay}`)
      const reads = [read()]
      await simulation.run(simulation.nowMs + delay * 0.2)
      reads.push(read())
      await simulation.runUntil(Promise.all(reads))
      append(log) // so that there is something to write down
      await simulation.runUntil(manager.close())
      expect(await simulation.runUntil(faultsIn(env, HOME)), `the second after ${delay * 0.2} ms`).toEqual([])
    }
  })

  it('an index that many readers find damaged at the same time is made anew once', async () => {
    const counts: number[] = []
    for (const readerCount of [1, 20]) {
      const { simulation, read } = await openDamaged('many reads')
      const forgets = vi.spyOn(IndexFile.prototype, 'forgetFile')
      await simulation.runUntil(Promise.all(Array.from({ length: readerCount }, read)))
      counts.push(forgets.mock.calls.length)
      forgets.mockRestore()
    }
    expect(counts[0]).toBeGreaterThan(0)
    expect(counts[1]).toBe(counts[0])
  })
})
