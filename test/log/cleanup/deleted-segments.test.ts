/** Deletion of segments that is cut short, or is to make room (docs/faults.md D2, ST-8). */
import { expect, it } from 'vitest'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { append, DIRECTORY, logConfig, openLog, simulate, TOPIC_ID, whenDurable } from '../support.ts'

/** Three batches a segment. */
const CONFIG = logConfig({ segmentBytes: 300, retentionMs: 1_000 })

it('D2: a power cut leaves no hole where several were removed, also in a log whose start is written nowhere', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const { simulation, env } = simulate(`holes ${seed}`)
    const node = simulation.node('a')
    const log = await simulation.runUntil(openLog(env, CONFIG))
    for (let index = 0; index < 20; index++) append(log)
    await simulation.runUntil(whenDurable(log, 20))
    await simulation.runUntil(log.checkpoint())
    let isOff = false
    node.disk.onOperation = (_number, kind, path) => {
      if (kind !== 'sync-directory' || path !== DIRECTORY) return
      isOff = true
      node.powerCut({ names: 'subset' })
    }
    void log.deleteRecordsBefore(20)
    await simulation.runUntil(() => isOff)
    node.disk.onOperation = () => undefined
    const again = await simulation.runUntil(openLog(node.restart(), CONFIG, { recoveryPoint: 20 }))
    expect(again.logEndOffset).toBe(20)
  }
})

it('ST-8: retention makes room on a disk that has none left', async () => {
  const { simulation, env } = simulate('no room for a log start')
  const { disk } = simulation.node('a')
  const memoryFiles = new MemoryFileSystem({ clock: env.clock })
  const manager = await simulation.runUntil(
    LogManager.open(env, { directory: '/data/log', nodeId: 1, memoryFiles }),
  )
  const log = await simulation.runUntil(manager.create('orders', 0, TOPIC_ID, CONFIG))
  for (let sequence = 0; sequence < 20; sequence++)
    append(log, { producerId: 1, baseSequence: sequence, timestampMs: 1 })
  await simulation.runUntil(whenDurable(log, 20))
  disk.freeBytes = 0
  await simulation.runUntil(manager.applyRetention())
  expect(disk.freeBytes).toBeGreaterThan(0)
  // What had to be kept for its producers, since there was no room to remember them elsewhere.
  await simulation.runUntil(manager.applyRetention())
  expect(log.segmentCount).toBe(1)
  expect(append(log, { producerId: 1, baseSequence: 20 })).toMatchObject({ kind: 'appended', baseOffset: 20 })
})

it.each(['has rotted', 'cannot be read'])(
  'ST-2 ST-10: retention goes on past a segment that %s, and so does the log',
  async (what) => {
    const { simulation, env } = simulate(what)
    const { disk } = simulation.node('a')
    const first = await simulation.runUntil(openLog(env, CONFIG))
    for (let index = 0; index < 20; index++) append(first, { timestampMs: 1 })
    await simulation.runUntil(whenDurable(first, 20))
    await simulation.runUntil(first.close())
    const log = await simulation.runUntil(openLog(env, CONFIG, { recoveryPoint: 20, wasClosedCleanly: true }))
    const path = `${DIRECTORY}/00000000000000000000.log`
    // In the length of the last of three batches.
    if (what === 'has rotted') disk.flipBit(path, (disk.contents(path)!.length / 3) * 2 + 8, 6)
    else disk.fail({ kind: 'read', path: (candidate) => candidate === path, isSticky: true })
    await simulation.runUntil(log.applyRetention(env.clock.wallTimeMs() + 10_000, 20))
    expect(log.logStartOffset).toBe(20)
    expect(append(log)).toMatchObject({ kind: 'appended' })
  },
)

it.each(['this life', 'the next start'])(
  'TX-5 P2: producers whose segments %s has deleted are remembered after a cut, too',
  async (who) => {
    const { simulation, env } = simulate(`cut after a deletion by ${who}`)
    const node = simulation.node('a')
    const first = await simulation.runUntil(openLog(env, CONFIG))
    for (let sequence = 0; sequence < 4; sequence++) append(first, { producerId: 1, baseSequence: sequence })
    for (let index = 4; index < 20; index++) append(first)
    await simulation.runUntil(whenDurable(first, 20))
    node.crash()
    // No snapshot above the recovery point is believed, so no segment has one any more.
    let log = await simulation.runUntil(openLog(node.restart(), CONFIG))
    if (who === 'this life') await simulation.runUntil(log.deleteRecordsBefore(10))
    else {
      await simulation.runUntil(log.checkpoint())
      node.crash()
      const options = { recoveryPoint: 20, logStartOffset: 10 }
      log = await simulation.runUntil(openLog(node.restart(), CONFIG, options))
    }
    expect(log.segmentCount).toBeLessThan(5)
    await simulation.runUntil(log.truncateTo(19))
    expect(append(log, { producerId: 1, baseSequence: 3 })).toMatchObject({
      kind: 'duplicate',
      baseOffset: 3,
    })
  },
)

it('ST-10: a start goes on past a deleted segment that cannot be read', async () => {
  const { simulation, env } = simulate('a start past a bad segment')
  const node = simulation.node('a')
  const first = await simulation.runUntil(openLog(env, CONFIG))
  for (let sequence = 0; sequence < 20; sequence++) append(first, { producerId: 1, baseSequence: sequence })
  await simulation.runUntil(whenDurable(first, 20))
  node.crash()
  const second = await simulation.runUntil(openLog(node.restart(), CONFIG))
  await simulation.runUntil(second.checkpoint())
  node.crash()
  const path = `${DIRECTORY}/${'0'.repeat(20)}.log`
  node.disk.fail({ kind: 'read', path: (candidate) => candidate === path, isSticky: true })
  const options = { recoveryPoint: 20, logStartOffset: 10 }
  const log = await simulation.runUntil(openLog(node.restart(), CONFIG, options))
  expect(append(log, { producerId: 1, baseSequence: 19 })).toMatchObject({
    kind: 'duplicate',
    baseOffset: 19,
  })
})
