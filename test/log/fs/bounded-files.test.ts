/** Logs under a descriptor limit and under Windows' rename rule. */
import { expect, it, vi } from 'vitest'
import { BoundedFileSystem } from '../../../src/log/fs/bounded-files.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { keyedBatch, readRecords } from '../cleanup/compaction-model.ts'
import { COMPACTED, HOME, LogFixture } from '../fixture.ts'
import { append, makeBatch, readAll, simulate, whenDurable } from '../support.ts'

async function manyLogs(config) {
  const f = new LogFixture({ tailCacheBytes: 0, ...config })
  f.node.disk.openFilesMax = 8
  await f.open()
  for (let partition = 1; partition < 20; partition++) await f.create('orders', partition)
  return f
}

it.each(['disk', 'os'])('D1 ST-9: 20 logs share 8 descriptors with durability %s', async (durability) => {
  const f = await manyLogs({ durability, segmentBytes: 300 })
  const contents = () =>
    f.run(Promise.all(Array.from({ length: 20 }, (_, index) => readAll(f.manager.get('orders', index)))))
  for (let round = 1; round <= 5; round++) {
    for (const log of f.manager.logs()) {
      log.startEpoch(round, log.logEndOffset)
      append(log, { tag: log.partition }, round)
    }
    await f.pass(1000)
    expect(f.manager.logs().map((log) => log.durableEndOffset)).toEqual(Array(20).fill(round))
  }
  if (durability === 'os') await f.run(f.manager.maintenance.checkpoint())
  const before = await contents()
  await f.restart('power cut')
  expect(await contents()).toEqual(before)
  await f.run(f.manager.close())
  expect(f.node.openFiles).toEqual([])
})

it('D1: an overwrite is synced when its descriptor is evicted, and can follow an eviction', async () => {
  const { simulation, env } = simulate('evicted overwrite')
  const node = simulation.node('a')
  node.disk.openFilesMax = 8
  const files = new BoundedFileSystem(env.files, (error) => expect.unreachable(error.message))
  const evict = async (): Promise<void> => {
    for (let index = 0; index < 4; index++) await files.open(`/data/other-${index}`, 'append')
  }
  const write = async (): Promise<void> => {
    const file = await files.open('/data/f', 'create')
    await files.syncDirectory('/data')
    await file.append([new Uint8Array(4)])
    await evict()
    await file.writeAt!(1, Uint8Array.of(7))
    await evict()
    await file.sync()
  }
  await simulation.runUntil(write())
  node.powerCut({ data: 'lost', names: 'lost' })
  expect([...node.disk.contents('/data/f')!]).toEqual([0, 7, 0, 0])
})

it('D4: a sync that fails during eviction fails the directory', async () => {
  const f = await manyLogs({ durability: 'os' })
  await f.append(makeBatch())
  f.node.disk.fail({ kind: 'sync', path: (path) => path.includes('orders-0/') })
  for (const log of f.manager.logs().slice(1)) append(log)
  await f.pass(1000)
  expect(f.manager.failure?.code).toBe('LOG_DIRECTORY_FAILED')
})

it('does not append to a segment that shrank while its descriptor was closed', async () => {
  const f = await manyLogs({})
  for (const log of f.manager.logs()) {
    append(log)
    await f.run(whenDurable(log, 1))
  }
  f.node.disk.cutOff(`${f.log.directory}/${'0'.repeat(20)}.log`, 0)
  append(f.log)
  await f.pass(1000)
  expect(f.log.failure?.message).toContain('size changed')
  expect(f.log.durableEndOffset).toBe(1)
})

it.each([Infinity, 8])(
  'compacts, recovers and deletes beside readers on Windows with %d descriptors',
  async (limit) => {
    const f = new LogFixture({ ...COMPACTED, tailCacheBytes: 0 })
    f.node.disk.rejectsRenameOverOpenFiles = true
    f.node.disk.openFilesMax = limit
    await f.open()
    await f.append(...Array.from({ length: 7 }, (_, index) => keyedBatch([{ key: 'k', value: `${index}` }])))
    await f.pass(200)
    let isReading = true
    const readers = Array.from({ length: 6 }, async (_, offset) => {
      while (isReading) expect((await f.log.read(offset, 7, 1, true)).endOffset).toBe(offset + 1)
    })
    expect(await f.run(f.manager.maintenance.compact())).toBe(1)
    isReading = false
    await f.run(Promise.all(readers))
    // Without this file the next start replaces the last segments by copies.
    await f.run(f.node.env.files.remove(`${HOME}/.millrace_no_failure`))
    await f.restart()
    expect((await f.run(readRecords(f.log, new CodecSet()))).map(({ value }) => value)).toEqual(['5', '6'])
    f.node.disk.latency = { ...f.node.disk.latency, read: [50, 50] }
    const late = Promise.allSettled([f.log.read(0, 7, 1e6, true)])
    await f.pass(10)
    await f.run(f.manager.remove('orders', 0))
    await f.run(late)
    expect(f.manager.failure).toBeNull()
  },
)

it('keeps to the descriptors that connections leave', async () => {
  const { simulation, env } = simulate('few descriptors left')
  env.files.descriptorsLeft = () => 6
  const files = new BoundedFileSystem(env.files, (error) => expect.unreachable(error.message))
  const openAll = async () => {
    for (let index = 0; index < 20; index++) await files.open(`/data/f${index}`, 'create')
  }

  await simulation.runUntil(openAll())

  expect(simulation.node('a').openFiles).toHaveLength(6)
})

it('names descriptors, and not the disk, as the cause when they run out', async () => {
  const f = new LogFixture({ tailCacheBytes: 0, segmentBytes: 300 })
  await f.open()
  const warn = vi.spyOn(f.node.env.logger, 'warn')
  const errors = []
  f.log.onRolledBack = (_, error) => errors.push(error.message, f.log.shortage)
  await f.append(makeBatch({}))
  f.node.disk.openFilesMax = 0
  for (let count = 0; count < 10; count++) append(f.log, {})
  await f.pass(100)
  f.node.disk.openFilesMax = Infinity
  await f.pass(5000)
  expect(warn.mock.calls.map(([, { event }]) => event)).toContain('log.too_many_open_files')
  expect(warn.mock.calls.join()).not.toContain('disk is full')
  expect(errors).toEqual(Array(2).fill(expect.stringContaining('too many files are open')))
})
