/** A start that fails lets go of all that it had begun (docs/faults.md D4, S1). */
import { expect, it } from 'vitest'
import type { Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { append, logConfig, simulate, TOPIC_ID, whenDurable } from '../support.ts'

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
