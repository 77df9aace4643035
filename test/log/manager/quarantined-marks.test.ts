/** A log that could not be opened stays what it was, however often its broker starts (docs/faults.md D3). */
import { expect, it } from 'vitest'
import type { Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { append, logConfig, simulate, TOPIC_ID, whenDurable } from '../support.ts'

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
  await simulation.runUntil(first.checkpoint())
  node.crash()
  // Committed records are missing.
  const path = `/data/log/orders-0/${offset.toString().padStart(20, '0')}.log`
  const sizeBytes = 0
  node.disk.cutOff(path, sizeBytes)

  for (let start = 1; start <= 3; start++) {
    const manager = await simulation.runUntil(open(node.restart()))
    expect([...manager.quarantined.keys()], `start ${start}`).toEqual(['orders-0'])
    expect(node.disk.contents(path)!.length).toBe(sizeBytes)
    await simulation.runUntil(manager.checkpoint())
    if (stop === 'clean') await simulation.runUntil(manager.close())
    node.crash()
  }
})
