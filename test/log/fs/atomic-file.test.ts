/** Small files that are replaced whole, on a disk without room (docs/development/faults.md ST-8, D7). */
import { expect, it } from 'vitest'
import { writeAtomically } from '../../../src/log/fs/atomic-file.ts'
import { writeSnapshot } from '../../../src/raft/snapshot-file.ts'
import { SnapshotReceiver } from '../../../src/raft/snapshot-install.ts'
import { simulate } from '../support.ts'

it.each(['small file', 'snapshot of metadata'])(
  'ST-8: a %s that finds no room gives back what it took',
  async (what) => {
    const { simulation, env } = simulate(what)
    const { disk } = simulation.node('a')
    disk.freeBytes = 1_000
    const content = new Uint8Array(5_000)
    const snapshot = { endOffset: 7, epoch: 1, records: [content] }
    const written =
      what === 'small file'
        ? writeAtomically(env.files, '/data', 'checkpoint', content)
        : writeSnapshot(env.files, '/data', snapshot, 0, null)
    await expect(simulation.runUntil(written)).rejects.toMatchObject({ code: 'FILE_NO_SPACE' })
    expect(disk.freeBytes).toBe(1_000)
    expect(await simulation.runUntil(env.files.list('/data'))).toEqual([])
  },
)

it('ST-8: a snapshot that is received in the place of another leaves nothing of that one', async () => {
  const { simulation, env } = simulate('received')
  const receiver = new SnapshotReceiver(env.files, '/data')
  await simulation.runUntil(receiver.write({ endOffset: 7, epoch: 1 }, 0, new Uint8Array(100)))
  await simulation.runUntil(receiver.write({ endOffset: 9, epoch: 1 }, 0, new Uint8Array(100)))
  expect(await simulation.runUntil(env.files.list('/data'))).toEqual([
    '00000000000000000009-0000000001.checkpoint.part',
  ])
  await simulation.runUntil(receiver.abort())
  expect(await simulation.runUntil(env.files.list('/data'))).toEqual([])
})
