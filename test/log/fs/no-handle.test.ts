/** A process that has no file handle left to sync a directory by (docs/development/faults.md ST-9, D1). */
import { expect, it } from 'vitest'
import { FileError, type Env, type FileSystem } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { append, logConfig, openLog, simulate, TOPIC_ID, whenDurable } from '../support.ts'

const HOME = '/data/log'

/** `isOut` says for which directories there is no handle now. */
function scarce(files: FileSystem, isOut: (directory: string) => boolean): FileSystem {
  return new Proxy(files, {
    get(target, name) {
      if (name === 'syncDirectory')
        return (path: string) =>
          isOut(path)
            ? Promise.reject(new FileError('FILE_TOO_MANY_OPEN', `Synced ${path}: no handle is left`, path))
            : target.syncDirectory(path)
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? (value.bind(target) as unknown) : value
    },
  })
}

it.each([
  ['as soon as there is one', 20],
  ['also when a write finds no room meanwhile', 0],
])('ST-9 D1: a log that has begun a segment goes on %s', async (what, records) => {
  const { simulation, env } = simulate(what)
  const node = simulation.node('a')
  let isOut = false
  const files = scarce(env.files, () => isOut)
  const log = await simulation.runUntil(openLog({ ...env, files }, { segmentBytes: 300 }))
  append(log)
  await simulation.runUntil(whenDurable(log, 1))
  isOut = true
  for (let index = 1; index < 5; index++) append(log)
  await simulation.run(simulation.nowMs + 1_000)
  expect(log.durableEndOffset).toBeLessThan(5)
  if (records === 0) {
    node.disk.freeBytes = 10
    append(log)
    await simulation.run(simulation.nowMs + 1_000)
    node.disk.freeBytes = 2 ** 30
  }
  for (let index = 0; index < records; index++) append(log)
  isOut = false
  await simulation.runUntil(whenDurable(log, 5 + records))
  await simulation.run(simulation.nowMs + 1_000)
  expect(append(log)).toMatchObject({ kind: 'appended', baseOffset: 5 + records })
  await simulation.runUntil(whenDurable(log, 6 + records))
  node.powerCut({ data: 'lost', names: 'lost' })
  expect((await simulation.runUntil(openLog(node.restart()))).logEndOffset).toBe(6 + records)
})

it('ST-9 D1: a log that was made at the second try is on the disk when it says so', async () => {
  const { simulation, env } = simulate('second try')
  const node = simulation.node('a')
  const open = (ports: Env) =>
    LogManager.open(ports, {
      directory: HOME,
      nodeId: 1,
      memoryFiles: new MemoryFileSystem({ clock: env.clock }),
    })
  let isOut = false
  const files = scarce(env.files, (path) => isOut && path === HOME)
  const manager = await simulation.runUntil(open({ ...env, files }))
  await simulation.runUntil(manager.create('first', 0, TOPIC_ID, logConfig()))
  isOut = true
  const create = () => simulation.runUntil(manager.create('orders', 0, TOPIC_ID, logConfig()))
  await expect(create()).rejects.toMatchObject({ code: 'FILE_TOO_MANY_OPEN' })
  isOut = false
  const log = await create()
  append(log)
  await simulation.runUntil(whenDurable(log, 1))
  node.powerCut({ names: 'lost' })
  const again = await simulation.runUntil(open(node.restart()))
  expect(again.get('orders', 0)?.logEndOffset).toBe(1)
})

it('ST-9 D2: a log has no hole after a deletion that found no handle for half a minute', async () => {
  const { simulation, env } = simulate('given up')
  let isOut = false
  const files = scarce(env.files, () => isOut)
  const config = logConfig({ segmentBytes: 300 })
  const log = await simulation.runUntil(openLog({ ...env, files }, config))
  for (let index = 0; index < 20; index++) append(log)
  await simulation.runUntil(whenDurable(log, 20))
  isOut = true
  const deletion = simulation.runUntil(log.deleteRecordsBefore(10))
  await expect(deletion).rejects.toMatchObject({ code: 'FILE_TOO_MANY_OPEN' })
  isOut = false
  await simulation.runUntil(log.deleteRecordsBefore(20))
  await simulation.runUntil(log.close())
  // As of the metadata log, the start is written nowhere.
  const again = await simulation.runUntil(openLog(env, config, { recoveryPoint: 20 }))
  expect(again.logEndOffset).toBe(20)
})
