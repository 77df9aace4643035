/** The limits of names and outcomes: memory, marks and a full disk. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PACKED_MARKS_MAX } from '../../../../../src/queue-model/record-ranges.ts'
import { OutcomeIndex } from '../../../../../src/services/queues/leader/outcome-index.ts'
import { queueService } from '../../../../../src/services/queues/service.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const range = (count) => Array.from({ length: count }, (_, at) => at)

async function start(options = {}) {
  const world = await QueueWorld.start(options)
  const jobs = world.client.jobs('q')
  const add = (value, name, ifExists = 'keep') => world.run(jobs.add(value, { name, ifExists }))
  return { world, jobs, add }
}

describe('the memory for names', () => {
  /** A sixteenth of the heap is for names, and one partition gets half of that: ten names of three characters. */
  async function startFull() {
    const { create } = queueService
    const monitor = { heapLimitBytes: 16 * 2 * 10 * 203 }
    const spy = vi
      .spyOn(queueService, 'create')
      .mockImplementation((env, node) => create({ ...env, monitor }, node))
    onTestFinished(() => spy.mockRestore())
    const started = await start()
    for (const at of range(10)) await started.add(at, `n-${at}`)
    return started
  }
  const FULL = { code: 'POLICY_VIOLATION', message: expect.stringContaining('memory for names is full') }

  it('J7: refuses only new names while it is full, also after a restart, and frees up as jobs finish', async () => {
    const { world, jobs, add } = await startFull()
    await expect(add(0, 'new')).rejects.toMatchObject(FULL)
    await world.restart()
    await expect(add(0, 'new')).rejects.toMatchObject(FULL)
    expect(await add(0, 'n-0')).toMatchObject({ duplicate: true, offset: 0 })
    expect(await add(0, 'n-0', 'replace')).toMatchObject({ offset: 10 })
    expect(await world.run(jobs.add('without a name'))).toMatchObject({ offset: 11 })
    expect(await world.work()).toHaveLength(11)
    expect(await add(0, 'new')).toMatchObject({ offset: 12 })
  })

  it('fails only the new names of a batch', async () => {
    const { world, jobs } = await startFull()
    const names = ['n-0', 'new', 'n-1', 'other', 'new', 'n-0']
    const adds = await world.run(
      Promise.allSettled(names.map((name) => jobs.add(name, { name, ifExists: 'replace' }))),
    )
    expect(adds.map(({ value, reason }) => value?.offset ?? reason)).toMatchObject([
      10,
      FULL,
      11,
      FULL,
      FULL,
      12,
    ])
  })

  it('is noted before it is full, until its jobs finish', async () => {
    const { world, jobs } = await startFull()
    const notes = async () => {
      await world.pass(1100)
      return (await world.run(world.admin.describeLogDirs())).flatMap(({ appendNotes = [] }) => appendNotes)
    }
    for (const name of ['n-0', 'n-1']) await world.run(jobs.cancel(name))
    expect(await notes()).toMatchObject([
      { message: expect.stringContaining('memory for names'), partitions: ['q-0'] },
    ])
    await world.run(jobs.cancel('n-2'))
    expect(await notes()).toEqual([])
  })

  it('has room for another queue, and gets back all of a deleted one', async () => {
    const { world } = await startFull()
    const other = world.client.jobs('other', { partitions: 1 })
    const add = (at) => world.run(other.add(at, { name: `o-${at}` }))
    for (const at of range(5)) await add(at)
    await expect(add(5)).rejects.toMatchObject(FULL)
    await world.run(world.admin.deleteTopics(['q']))
    await world.pass(35_000)
    for (const at of range(5)) await add(5 + at)
  })
})

it('refuses replacements while a partition has many marks, and loses none of the jobs', async () => {
  const { runCount } = PACKED_MARKS_MAX
  PACKED_MARKS_MAX.runCount = 20
  onTestFinished(() => void (PACKED_MARKS_MAX.runCount = runCount))
  const { world, add } = await start()
  for (const at of range(41)) await add('old', `n-${at}`)
  // Each replaced job lies between two that wait, so it needs a run of its own.
  for (const at of range(19)) await add('new', `n-${2 * at + 1}`, 'replace')
  await expect(add('new', 'n-39', 'replace')).rejects.toMatchObject({
    code: 'POLICY_VIOLATION',
    message: expect.stringContaining('too many replaced and cancelled jobs'),
  })
  await add('new', 'free', 'replace')
  expect((await world.work()).sort()).toEqual([...Array(20).fill('"new"'), ...Array(22).fill('"old"')])
  await add('old', 'n-39')
  await add('new', 'n-39', 'replace')
  expect(await world.work()).toEqual(['"new"'])
})

it('a full outcome index drops the oldest records of its largest topic', async () => {
  const { world } = await start({ queue: { outcomes: true } })
  await world.run(world.admin.createQueue('small', { outcomes: true }))
  const update = vi.spyOn(OutcomeIndex.prototype, 'update')
  onTestFinished(() => update.mockRestore())
  const fill = async (queue, count) => {
    await world.send(range(count).map((at) => ({ topic: `${queue}-outcomes`, key: `${at}`, value: '{}' })))
    await world.run(world.client.jobs(queue).get('n'))
    return update.mock.lastCall[0]
  }
  const [small, large] = [await fill('small', 10), await fill('q', 500)]
  const { clock, random } = world.cluster.host(1).node.env
  // An entry has 32 bytes.
  const index = new OutcomeIndex(clock, random, 100 * 32)
  const foundIn = async (partition, count) => {
    const query = (at) => ({ key: `${at}`, isProgress: false, endOffset: Infinity, sinceMs: 0 })
    const found = await world.run(Promise.all(range(count).map((at) => index.find(partition, query(at))())))
    return found.flatMap((record) => record?.offset ?? [])
  }
  for (const partition of [small, large]) expect(await world.run(index.update(partition))).toBe(true)
  expect(await foundIn(small, 10)).toEqual(range(10))
  const kept = await foundIn(large, 500)
  expect(kept).toEqual(range(500).slice(-kept.length))
  expect(kept.length).toBeGreaterThanOrEqual(78)
  expect(kept.length).toBeLessThanOrEqual(90)
  index.close()
})

it('J8: forgets the names and replacements that a full disk has rolled back', async () => {
  const { world, jobs, add } = await start({ settings: { 'log.disk.reserve.bytes': '0' } })
  const doomed = world.cluster.client('doomed').jobs('q')
  await world.run(doomed.add('old', { name: 'kept' }))
  const { disk } = world.cluster.host(1).node
  const { freeBytes } = disk
  disk.freeBytes = 0
  for (const name of ['kept', 'lost'])
    doomed
      .add('lost', { name, ifExists: 'replace', notBefore: world.nowMs() + DAY_MS })
      .catch(() => undefined)
  await world.pass(500)
  world.cluster.simulation.node('doomed').crash()
  await world.pass(500)
  disk.freeBytes = freeBytes
  await world.pass(10_000)
  // This job gets an offset that the table had for a name.
  expect(await world.run(jobs.add('plain'))).toMatchObject({ offset: 1 })
  expect(await world.run(jobs.get('lost'))).toBeNull()
  expect(await add('again', 'kept')).toMatchObject({ duplicate: true, offset: 0 })
  expect(await add('new', 'lost')).toMatchObject({ offset: 2 })
  expect(await world.work()).toEqual(['"old"', '"plain"', '"new"'])
})
