/** The writer under slow syncs and continuous load. */
import { describe, expect, it } from 'vitest'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { EPOCH_CHECKPOINT } from '../../../src/log/fs/file-names.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import type { PartitionLog } from '../../../src/log/partition-log.ts'
import { batchSizeAt, leaderEpochAt } from '../../../src/records/batch-header.ts'
import { TOPIC_ID, append, logConfig, openLog, readAll, simulate, whenDurable } from '../support.ts'

/** A sync that ends after the log was cut, and what it may say then (docs/development/faults.md RP-18, D8). */
describe('A sync that completes late', () => {
  const SYNC_MS = 2

  /** Cuts from 10 to 5 while a sync of all 10 is under way, appends five others, and loses power after `lifeMs`. */
  async function live(lifeMs: number): Promise<{ claimed: number; epochs: number[] }> {
    const { simulation, env } = simulate(`late sync ${lifeMs}`)
    const node = simulation.node('a')
    node.disk.latency = { ...USUAL_LATENCY, sync: [SYNC_MS, SYNC_MS] }
    const log = await simulation.runUntil(openLog(env, { durability: 'disk' }))
    for (let count = 0; count < 10; count++) append(log, { tag: 1 }, 1)
    await simulation.run(simulation.nowMs + SYNC_MS / 4)
    expect(log.durableEndOffset, 'the sync is under way').toBe(0)
    let most = 0
    simulation.checks.push(() => {
      if (node.isUp) most = Math.max(most, log.latestEpoch === 2 ? log.durableEndOffset : 0)
    })
    const writing = log.truncateTo(5).then(() => {
      expect(log.durableEndOffset).toBeLessThanOrEqual(5)
      for (let count = 0; count < 5; count++) append(log, { tag: 2 }, 2)
      expect(log.durableEndOffset).toBeLessThanOrEqual(5)
    })
    let failure: unknown = null
    writing.catch((error: unknown) => (failure = error))
    await simulation.run(simulation.nowMs + lifeMs)
    if (failure !== null) throw failure as Error
    const claimed = most
    node.powerCut()
    node.restart()
    const again = await simulation.runUntil(openLog(node.env, { durability: 'disk' }))
    const bytes = await simulation.runUntil(readAll(again))
    const epochs: number[] = []
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) epochs.push(leaderEpochAt(bytes, at))
    return { claimed, epochs }
  }

  it('RP-18 D8: a sync that was under way when the log was cut vouches for nothing that was appended after', async () => {
    const claims = new Set<number>()
    for (let step = 0; step < 60; step++) {
      const { claimed, epochs } = await live(step / 2)
      claims.add(claimed)
      expect(epochs.length, `step ${step}: what was called durable is there`).toBeGreaterThanOrEqual(claimed)
      // Of the second life if anything of it was vouched for.
      if (claimed > 5) expect(epochs.slice(5, claimed), `step ${step}`).toEqual(Array(claimed - 5).fill(2))
    }
    expect(
      [...claims].sort((a, b) => a - b),
      'before, between and after the syncs',
    ).toEqual([0, 5, 10])
  })

  it('RP-18 D8: a stalled sync of the segment does not cover what is written after a truncation', async () => {
    const { simulation, env } = simulate('stalled sync')
    const { disk } = simulation.node('a')
    const log = await simulation.runUntil(openLog(env, { durability: 'disk' }))
    append(log, {}, 1)
    await simulation.runUntil(whenDurable(log, 1))
    disk.latency = { ...USUAL_LATENCY, sync: [200, 200] }
    for (let count = 1; count < 10; count++) append(log, {}, 1)
    await simulation.run(simulation.nowMs + 5)
    expect(log.durableEndOffset).toBe(1)
    disk.latency = USUAL_LATENCY
    await simulation.runUntil(log.truncateTo(5))
    disk.latency = { ...USUAL_LATENCY, sync: [5000, 5000] }
    for (let count = 0; count < 5; count++) append(log, {}, 1)
    await simulation.run(simulation.nowMs + 1000)
    expect(log.durableEndOffset).toBe(5)
  })

  it('D8: a log that is to sync its writes from now on does not begin with one while it is cut', async () => {
    const { simulation, env } = simulate('a switch beside a cut')
    const { disk } = simulation.node('a')
    const log = await simulation.runUntil(openLog(env, { durability: 'os' }))
    for (let count = 0; count < 10; count++) append(log)
    await simulation.run(simulation.nowMs + 50)
    disk.onOperation = (_number, kind) => {
      if (kind !== 'sync') return
      disk.onOperation = () => undefined
      log.updateConfig(logConfig({ durability: 'disk' }))
    }
    await simulation.runUntil(log.truncateTo(5))
    await simulation.run(simulation.nowMs + 50)
    expect(log.config.durability).toBe('disk')
    expect(log.pendingBytes, 'nothing is owed, and nothing was paid twice').toBe(0)
  })
})

/** A log whose disk takes seconds for a sync, while records keep coming (docs/development/faults.md F-SLOW). */
describe('Slow syncs', () => {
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
})

/** Work on a log that never rests does not wait for a pause of its producers: others wait for it, on all logs. */
describe('Continuous appends', () => {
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
})

/** As on a real disk while it is fast. The simulated disk always completes later. */
describe('A write that completes within the call', () => {
  async function opened() {
    const { simulation, env } = simulate('synchronous write')
    const files = new MemoryFileSystem({ clock: env.clock })
    await files.makeDirectory('/data')
    const open = files.open.bind(files)
    files.open = async (path, mode) => {
      const file = await open(path, mode)
      const write = file.append.bind(file)
      return Object.assign(file, { append: (chunks: readonly Uint8Array[]) => void write(chunks) })
    }
    const log = await simulation.runUntil(openLog({ ...env, files }, { durability: 'os' }))
    append(log)
    await simulation.runUntil(whenDurable(log, 1))
    return { simulation, log }
  }

  it.each([
    ['a checkpoint', (log: PartitionLog) => log.checkpoint(), 3],
    ['a truncation', (log: PartitionLog) => log.truncateTo(2), 2],
    ['a close', (log: PartitionLog) => log.close(), 3],
  ])('wakes the operation that started it: %s', async (_name, operation, endOffset) => {
    const { simulation, log } = await opened()
    append(log)
    append(log)
    let isDone = false
    void operation(log).then(() => (isDone = true))
    await simulation.run(simulation.nowMs + 100)
    expect({ isDone, endOffset: log.durableEndOffset }).toEqual({ isDone: true, endOffset })
  })

  it('is followed by the batches that its callback appends', async () => {
    const { simulation, log } = await opened()
    const reported: number[] = []
    log.onDurable = (endOffset) => {
      if (reported.push(endOffset) < 4) append(log)
    }
    append(log)
    await simulation.run(simulation.nowMs + 100)
    expect(reported).toEqual([2, 3, 4, 5])
  })
})

/** Saves of the epoch checkpoint that no batch waits for yet (docs/development/faults.md D4). */
describe('Epoch checkpoint writes', () => {
  it('D4: one that fails ends the directory, also when nothing is appended in the new epoch', async () => {
    const { simulation, env } = simulate('failing save')
    const memoryFiles = new MemoryFileSystem({ clock: env.clock })
    const manager = await simulation.runUntil(
      LogManager.open(env, { directory: '/data/log', nodeId: 1, memoryFiles }),
    )
    const log = await simulation.runUntil(manager.create('orders', 0, TOPIC_ID, logConfig()))
    const other = await simulation.runUntil(manager.create('orders', 1, TOPIC_ID, logConfig()))
    simulation.node('a').disk.fail({ kind: 'sync', path: (path) => path.includes(EPOCH_CHECKPOINT) })
    log.startEpoch(3, 0)
    await simulation.run(simulation.nowMs + 50)
    expect(manager.failure?.code).toBe('LOG_DIRECTORY_FAILED')
    expect(append(other).kind).toBe('rejected')
    await simulation.runUntil(manager.abandon())
  })
})
