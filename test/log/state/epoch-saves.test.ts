/** Saves of the epoch checkpoint that no batch waits for yet (docs/faults.md D4). */
import { expect, it } from 'vitest'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { EPOCH_CHECKPOINT } from '../../../src/log/fs/file-names.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { append, logConfig, simulate, TOPIC_ID } from '../support.ts'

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
