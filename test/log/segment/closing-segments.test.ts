/** Segments that the writer lets go of while they are deleted, or while their indexes find no room (docs/faults.md D5). */
import { expect, it } from 'vitest'
import { FileError } from '../../../src/env/index.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { append, DIRECTORY, openLog, simulate, whenDurable } from '../support.ts'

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
