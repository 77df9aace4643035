/** Startup with logs that cannot be opened. */
import { describe, expect, it } from 'vitest'
import { type Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { TOPIC_ID, append, logConfig, simulate, whenDurable } from '../support.ts'

/** A start that fails lets go of all that it had begun (docs/development/faults.md D4, S1). */
describe('A failed start', () => {
  const LOGS = 6
  const CONFIG = logConfig({ segmentBytes: 300 })

  const open = (env: Env): Promise<LogManager> =>
    LogManager.open(env, {
      ...{ directory: '/data/log', nodeId: 1, configFor: () => CONFIG },
      memoryFiles: new MemoryFileSystem({ clock: env.clock }),
    })

  it('writes nothing and has no file open once it has given the directory back', async () => {
    for (let after = 0; after < 20; after++) {
      const { simulation, env } = simulate(`failed after ${after}`)
      const node = simulation.node('a')
      const manager = await simulation.runUntil(open(env))
      for (let partition = 0; partition < LOGS; partition++) {
        const log = await simulation.runUntil(manager.create('orders', partition, TOPIC_ID, CONFIG))
        for (let count = 0; count < 10; count++) append(log)
        await simulation.runUntil(whenDurable(log, 10))
      }
      node.crash()
      const again = node.restart()
      node.disk.fail({ kind: 'sync', after, path: (path) => path.endsWith('.log') })
      const failure = await simulation.runUntil(
        open(again).then(
          () => null,
          (error: unknown) => error,
        ),
      )
      if (failure === null) continue
      const late: string[] = []
      node.disk.onOperation = (_number, kind, path) => late.push(`${kind} ${path}`)
      await simulation.run(simulation.nowMs + 500)
      expect(late, `failed after ${after}`).toEqual([])
      expect(node.openFiles, `failed after ${after}`).toEqual([])
    }
  })
})

/** A log that could not be opened stays what it was, however often its broker starts (docs/development/faults.md D3). */
describe('Quarantined logs', () => {
  const CONFIG = logConfig({ segmentBytes: 400 })
  const open = (env: Env): Promise<LogManager> =>
    LogManager.open(env, {
      ...{ directory: '/data/log', nodeId: 1, configFor: () => CONFIG },
      memoryFiles: new MemoryFileSystem({ clock: env.clock }),
    })

  it.each([
    ['clean', 12],
    ['unclean', 12],
    ['clean', 4],
    ['unclean', 4],
  ])('D3: also after a %s stop, if what is missing begins at offset %i of 16', async (stop, offset) => {
    const { simulation, env } = simulate(`quarantined, ${stop}, ${offset}`)
    const node = simulation.node('a')
    const first = await simulation.runUntil(open(env))
    const log = await simulation.runUntil(first.create('orders', 0, TOPIC_ID, CONFIG))
    for (let count = 0; count < 16; count++) append(log)
    await simulation.runUntil(whenDurable(log, 16))
    await simulation.runUntil(first.maintenance.checkpoint())
    node.crash()
    // Committed records are missing.
    const path = `/data/log/orders-0/${offset.toString().padStart(20, '0')}.log`
    const sizeBytes = 0
    node.disk.cutOff(path, sizeBytes)

    for (let start = 1; start <= 3; start++) {
      const manager = await simulation.runUntil(open(node.restart()))
      expect([...manager.quarantined.keys()], `start ${start}`).toEqual(['orders-0'])
      expect(node.disk.contents(path)!.length).toBe(sizeBytes)
      await simulation.runUntil(manager.maintenance.checkpoint())
      if (stop === 'clean') await simulation.runUntil(manager.close())
      node.crash()
    }
  })
})
