/** More jobs wait for a retry than a snapshot's ranges can hold. */
import { PackedRetries } from '../../../../../src/queue-model/packed-retries.ts'
import { expect, it, vi } from 'vitest'
import { writeQueuePositions } from '../../../../../src/client/admin/admin-queues.ts'
import { Admin } from '../../../../../src/client/admin/admin.ts'
import { readGroupPositions } from '../../../../../src/client/backup/read-group-positions.ts'
import { ReadyLink } from '../../../../../src/client/cluster/broker-link.ts'
import { findQueueNotes } from '../../../../../src/health/queue-findings.ts'
import { ClientError, RetryError } from '../../../../../src/index.ts'
import { inspectJob } from '../../../../../src/inspection/inspect-job.ts'
import { clampPosition, fingerprintOf, isSamePosition } from '../../../../../src/transfer/queue-state.ts'
import { packRetries } from '../../../../support/pack-retries.ts'
import { QueueWorld } from '../../../support/queue-world.ts'

const HOUR_MS = 3_600_000

async function fail(world, count) {
  await world.send(
    Array.from({ length: count }, (_, index) => ({
      key: `${index}`,
      value: index % 10 === 9 ? 'up' : 'down',
    })),
  )
  const queue = world.client.queue({ group: 'q', topics: ['q'] })
  const handler = ({ offset, value }) => {
    if (value.length > 2) throw new RetryError('down', { afterMs: HOUR_MS + ((offset * 7919) % HOUR_MS) })
  }
  void queue.run(handler, { concurrency: 64, prefetch: 1000, onError: () => undefined })
  await world.run(queue.ready())
  await world.pass(10_000)
  return queue
}

it('Q13: retries keep their state and name through a power cut, a copy and a backup, and stop no other job', async () => {
  const world = await QueueWorld.start()
  await world.run((await fail(world, 12_000)).close())
  await world.run(world.client.jobs('q').add('down', { name: 'last' }))
  await world.run((await fail(world, 10)).close())
  const find = async () => {
    const { state, deliveryCount, dueMs, offset } = await world.run(world.client.jobs('q').get('last'))
    return { state, deliveryCount, dueMs, offset }
  }
  const named = await find()
  expect(named).toMatchObject({ state: 'delayed', offset: 12_000 })
  await world.restart()
  expect(await find(), 'Q13').toEqual(named)
  const requests = Admin.requestsOf(world.admin)
  const read = async () =>
    (await world.run(readGroupPositions(requests, { types: ['share'] }))).groups[0].offsets[0]
  const position = await read()
  await world.run(writeQueuePositions(requests, 'q', [clampPosition(position, 6000)], {}))
  expect([(await world.describe()).delayed, isSamePosition(await read(), position)]).toEqual([5400, false])
  await world.run(writeQueuePositions(requests, 'q', [position], {}))
  expect(isSamePosition(await read(), position)).toBe(true)
  await world.moveByBackup()
  expect([world.backup.manifest.version, (await world.describe()).delayed]).toEqual([6, 10_810])
  expect(await find(), 'Q13').toEqual(named)
  await world.send(['healthy'])
  expect(await world.work()).toEqual(['healthy'])
  await world.leap(2 * HOUR_MS)
  expect(await world.work(20_000, { concurrency: 64, prefetch: 1000 }), 'Q13').toHaveLength(10_810)
}, 120_000)

it('counts packed retries as waiting once they are due, although no worker takes them', async () => {
  const world = await QueueWorld.start()
  await world.run((await fail(world, 12_000)).close())
  expect(await world.describe()).toMatchObject({ depth: 10_800, delayed: 10_800 })
  await world.leap(2 * HOUR_MS)
  await world.pass(2000)
  expect(await world.describe()).toMatchObject({ depth: 10_800, delayed: 0 })
}, 120_000)

it('countLater() agrees with the due times from any offset, also when the clock goes back', () => {
  const retries = Array.from({ length: 1000 }, (_, offset) => ({
    offset,
    dueMs: 100 + ((offset * 7919) % 500),
    deliveryCount: 1,
    isSuspect: false,
    isMoved: true,
  }))
  const built = new PackedRetries()
  built.set({ startOffset: 0, endOffset: 1000 }, retries)
  const table = PackedRetries.unpack(built.pack())
  for (const nowMs of [0, 100, 101, 101, 102, 350, 599, 1000, 350, 99])
    for (const fromOffset of [0, 130, 1000])
      expect(table.countLater(fromOffset, nowMs)).toBe(
        retries.filter(({ offset, dueMs }) => offset >= fromOffset && dueMs > nowMs).length,
      )
})

it('result() of a packed job waits through a power cut, and returns what its retry returns', async () => {
  const world = await QueueWorld.start({ queue: { outcomes: true } })
  await world.run((await fail(world, 1500)).close())
  const jobs = world.client.jobs('q')
  const added = [await world.run(jobs.add('down')), await world.run(jobs.add('down', { name: 'last' }))]
  await world.run((await fail(world, 10)).close())
  const { groups } = await world.run(readGroupPositions(Admin.requestsOf(world.admin), { types: ['share'] }))
  const packed = PackedRetries.unpack(groups[0].offsets[0].delivery.retries)
  expect(packed.countWithin({ startOffset: 1500, endOffset: 1502 })).toBe(2)
  const results = Promise.all(added.map((job) => job.result().catch((error) => error)))
  await world.restart()
  await world.pass(10_000)
  for (const { offset } of added)
    await world.run(world.admin.runJobNow('q', { topic: 'q', partition: 0, offset }))
  void jobs.run(({ offset, deliveryCount }) => [offset, deliveryCount])
  expect(await world.run(results)).toEqual([
    [1500, 2],
    [1501, 2],
  ])
}, 120_000)

it('names the limit on waiting keys in a health note, and as what a job waits for', async () => {
  const world = await QueueWorld.start({ queue: { orderByKey: true } })
  await fail(world, 12_000)
  const queue = await world.describe()
  expect(findQueueNotes([queue]).map(({ message }) => message)).toEqual([
    expect.stringContaining('limit of 10,000 jobs'),
  ])
  const job = await world.run(
    inspectJob(world.client, queue, { topic: 'q', partition: 0, offset: 11_999 }, {}),
  )
  expect(job.waitsFor).toEqual([expect.stringContaining('limit of 10,000 jobs')])
}, 120_000)

it('Q13: a mirror copies the retries', async () => {
  const world = await QueueWorld.start()
  await world.run((await fail(world, 12_000)).close())
  const mirror = world.mirrors.follow()
  await world.pass(30_000)
  const read = async (cluster) => {
    const requests = Admin.requestsOf(world.mirrors.admin(cluster))
    return (await world.run(readGroupPositions(requests, { types: ['share'] }))).groups[0].offsets[0]
  }
  const [original, copy] = [await read(world.mirrors.east), await read(world.mirrors.west)]
  expect([mirror.errors(), isSamePosition(original, copy)], 'Q13').toEqual([[], true])
  expect(PackedRetries.unpack(copy.delivery.retries).count).toBeGreaterThan(9000)
  await mirror.stop()
}, 120_000)

it('refuses the delivery state to a client of 0.7.0 only while it has packed retries', async () => {
  const world = await QueueWorld.start()
  const query = { groupId: 'q', topics: null, includeDelivery: true, acceptsPackedMarks: true }
  const describe = async () => {
    const raw = await world.cluster.rawClient(world.cluster.hosts[0])
    const { groups } = await world.run(raw.call('DescribeShareGroupOffsets', 1, { groups: [query] }))
    return groups[0].errorMessage
  }
  await world.pass(1000)
  expect(await describe()).toBeNull()
  await world.run((await fail(world, 4000)).close())
  expect(await describe()).toContain('Upgrade the client')
})

it('the text by which a mirror notices changed positions follows the packed retries, and stays short', () => {
  const textOf = (dueMs) => {
    const delivery = { nextOffset: 5000, ranges: [], spans: [], retries: packRetries(5000, dueMs) }
    return fingerprintOf({ topic: 'q', partition: 0, offset: 0, metadata: '', delivery })
  }
  expect([textOf(1) === textOf(1), textOf(1) === textOf(2), textOf(1).length < 200]).toEqual([
    true,
    false,
    true,
  ])
})

it('counts the delayed jobs of a paused queue, except cancelled ones', async () => {
  const world = await QueueWorld.start({ brokers: 3, queue: { paused: true } })
  const delayed = { value: 'later', dueMs: world.nowMs() + HOUR_MS }
  await world.send(['ready', delayed, delayed, delayed, { value: 'due', dueMs: 1 }])
  await world.run(world.admin.cancelJob('q', { topic: 'q', partition: 0, offset: 2 }))
  expect(await world.describe()).toMatchObject({ depth: 4, delayed: 2 })
  for (const job of [...Array(3).fill('x'.repeat(500_000)), delayed]) await world.send([job])
  expect((await world.describe()).delayed).toBe(3)
})

it('retries that are due for their last attempt need few fetches, and so do not hold back a new job', async () => {
  const world = await QueueWorld.start()
  await world.send(Array.from({ length: 1200 }, (_, index) => (index % 2 === 0 ? 'down' : 'up')))
  const queue = world.client.queue({ group: 'q', topics: ['q'] })
  let failedCount = 0
  const handler = ({ value, deliveryCount }) => {
    if (value.length === 2) return
    failedCount++
    throw new RetryError('down', { afterMs: deliveryCount < 9 ? 0 : HOUR_MS })
  }
  void queue.run(handler, { concurrency: 128, onError: () => undefined })
  await world.run(() => failedCount === 9 * 600)
  await world.run(queue.close())
  await world.leap(2 * HOUR_MS)
  await world.send(['healthy'])
  const next = world.client.queue({ group: 'q', topics: ['q'] })
  const startedMs = []
  void next.run(() => void startedMs.push(world.nowMs()), { concurrency: 128 })
  await world.run(() => startedMs.length === 601)
  // The jobs of one fetch start at the same simulated time.
  expect(new Set(startedMs).size).toBeLessThan(45)
}, 120_000)

it('a lost response exhausts none of the jobs that are due for their last attempt', async () => {
  const world = await QueueWorld.start({ queue: { deliveryLimit: 3 } })
  await world.send(Array.from({ length: 400 }, (_, index) => (index % 2 === 0 ? 'down' : 'up')))
  const queue = world.client.queue({ group: 'q', topics: ['q'] })
  let failedCount = 0
  const handler = ({ value, deliveryCount }) => {
    if (value.length === 2) return
    failedCount++
    throw new RetryError('down', { afterMs: deliveryCount < 2 ? 0 : 60_000 })
  }
  void queue.run(handler, { concurrency: 128, onError: () => undefined })
  await world.run(() => failedCount === 400)
  await world.run(queue.close())
  await world.pass(70_000)
  const { request } = ReadyLink.prototype
  const spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
    const response = await request.call(this, api, ...rest)
    if (api !== 'ShareFetch' || !response.responses[0]?.partitions[0].acquiredRecords.length) return response
    spy.mockRestore()
    throw new ClientError('CLIENT_TIMED_OUT', 'The response is lost', { retriable: true })
  })
  expect(await world.work(5000, { concurrency: 128 })).toHaveLength(200)
})
