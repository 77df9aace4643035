/** A queue with `keyConcurrency`. */
import { expect, it } from 'vitest'
import { RetryError, text } from '../../../../../src/index.ts'
import { QueueWorld } from '../../../support/queue-world.ts'

const jobsOf = (key, length) => Array.from({ length }, () => ({ key, value: key ?? 'none' }))
const failureOf = (world, promise) =>
  world.run(
    promise.then(
      () => null,
      (error) => error.message,
    ),
  )

/** Starts a worker whose jobs of the key `busy` run until `open` is called. */
function startWorker(world, { concurrency = 32, jobMs = 5 } = {}) {
  const worker = { starts: [], running: new Map(), most: new Map() }
  const opened = new Promise((resolve) => (worker.open = resolve))
  const handler = async ({ value, offset, deliveryCount }) => {
    worker.starts.push({ value, offset, deliveryCount })
    worker.running.set(value, (worker.running.get(value) ?? 0) + 1)
    worker.most.set(value, Math.max(worker.most.get(value) ?? 0, worker.running.get(value)))
    if (value === 'busy') await opened
    await new Promise((resolve) => world.cluster.simulation.schedule(jobMs, 'a job', resolve))
    worker.running.set(value, worker.running.get(value) - 1)
  }
  worker.queue = world.newClient().queue({ group: 'q', topics: ['q'], value: text })
  void worker.queue.run(handler, { concurrency })
  worker.count = (value) => worker.starts.filter((start) => start.value === value).length
  return worker
}

it('Q16: a busy key holds back no other, and its jobs count as waiting and use no attempt', async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 2 } })
  await world.send([...jobsOf('busy', 25_000), ...jobsOf('other', 20), ...jobsOf(null, 20)])
  const worker = startWorker(world)
  await world.pass(5000)
  expect([worker.count('busy'), worker.count('other'), worker.count('none')], 'Q16').toEqual([2, 20, 20])
  expect([worker.most.get('other'), worker.most.get('none') > 2], 'Q16').toEqual([2, true])
  const queue = await world.describe()
  expect(queue).toMatchObject({ depth: 25_000, inFlight: 2, delayed: 0 })
  expect(queue.partitions[0].blocked).toBe(24_998)
  const jobs = await world.run(world.admin.listJobs('q', { states: ['waiting'], limit: 1 }))
  expect(jobs).toMatchObject([{ offset: 2, state: 'waiting', deliveryCount: 0 }])
}, 120_000)

it('Q16: a new leader counts the running jobs of a key, and finds the waiting ones', async () => {
  const world = await QueueWorld.start({ brokers: 3, queue: { keyConcurrency: 3 } })
  // The running jobs have higher offsets than the waiting ones, and are in another batch.
  await world.send(jobsOf('busy', 1500).map((job) => ({ ...job, dueMs: world.nowMs() + 3000 })))
  await world.send(jobsOf('busy', 3))
  const worker = startWorker(world)
  await world.pass(5000)
  await world.restart()
  await world.send(jobsOf('other', 1))
  await world.pass(10_000)
  expect([worker.count('busy'), worker.count('other')], 'Q16').toEqual([3, 1])
  worker.open()
  await world.pass(30_000)
  expect([worker.count('busy'), worker.most.get('busy'), (await world.describe()).depth], 'Q16').toEqual([
    1503, 3, 0,
  ])
  expect(worker.starts.filter(({ deliveryCount }) => deliveryCount !== 1)).toEqual([])
}, 120_000)

it('follows a change of the limit, and cancels, moves and copies jobs that wait for their key', async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 1 } })
  await world.send(jobsOf('busy', 20))
  const worker = startWorker(world)
  await world.pass(2000)
  await world.run(world.admin.cancelJob('q', { topic: 'q', partition: 0, offset: 1 }))
  await world.run(
    world.admin.rescheduleJob('q', { topic: 'q', partition: 0, offset: 2 }, world.nowMs() + 3_600_000),
  )
  await world.run(world.admin.configureQueue('q', { keyConcurrency: 3 }))
  await world.pass(2000)
  expect(worker.starts.map(({ offset }) => offset)).toEqual([0, 3, 4])
  const source = world.admin
  await world.moveByBackup()
  expect(await world.describe()).toMatchObject({ depth: 19, delayed: 1, settings: { keyConcurrency: 3 } })
  const copy = startWorker(world)
  copy.open()
  await world.run(source.configureQueue('q', { keyConcurrency: null }))
  await world.pass(5000)
  expect([worker.count('busy'), copy.count('busy'), copy.most.get('busy')]).toEqual([18, 18, 3])
}, 120_000)

it("Q15: keys take turns, and a retry does not wait for its key's backlog", async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 1 } })
  await world.send([...jobsOf('a', 500), ...jobsOf('b', 5)])
  const offsets = []
  const queue = world.client.queue({ group: 'q', topics: ['q'] })
  const handler = ({ offset, deliveryCount }) => {
    offsets.push(offset)
    if (offset === 0 && deliveryCount === 1) throw new RetryError('down', { afterMs: 1 })
  }
  void queue.run(handler, { concurrency: 1, prefetch: 0, onError: () => undefined })
  await world.run(() => offsets.length === 506)
  expect(Math.max(offsets.lastIndexOf(0), offsets.indexOf(504)), 'Q15').toBeLessThan(100)
})

it('a job that waits for its key spends no permit of a rate limit', async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 1, rateLimit: 10 } })
  await world.send([...jobsOf('busy', 12_000), ...jobsOf(null, 100)])
  const worker = startWorker(world)
  await world.run(() => worker.count('none') > 0)
  await world.pass(5000)
  expect(Math.abs(worker.count('none') - 50)).toBeLessThan(6)
}, 120_000)

it('does not limit a named job, although its record has its name as the key', async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 1 } })
  const jobs = world.client.jobs('q')
  await world.send(jobsOf('busy', 2))
  await world.run(jobs.add('named', { name: 'busy' }))
  const worker = startWorker(world)
  await world.pass(3000)
  expect(worker.starts.map(({ offset }) => offset)).toEqual([0, 2])
})

it('refuses a key at another priority, where the limit would not hold', async () => {
  const settings = { keyConcurrency: 2, priorities: ['urgent', 'normal'] }
  const world = await QueueWorld.start({ queue: settings })
  const add = (options) =>
    failureOf(world, world.client.jobs('q', options).add('job', { key: 'k', priority: 'urgent' }))
  expect(await add({})).toContain('has keyConcurrency, which holds only within one priority')
  expect(await add({ nameScope: 'priority' })).toBeNull()
})

it('excludes orderByKey, and has its rules for handles, partitions and placement', async () => {
  const world = await QueueWorld.start({ queue: { keyConcurrency: 2, partitions: 2 } })
  const { admin } = world
  const both = /^Cannot .*keyConcurrency.* together with orderByKey/
  expect(await failureOf(world, admin.configureQueue('q', { orderByKey: true }))).toMatch(both)
  expect(await failureOf(world, admin.createQueue('r', { orderByKey: true, keyConcurrency: 1 }))).toMatch(
    both,
  )
  expect(await failureOf(world, admin.createPartitions([{ name: 'q', count: 3 }]))).toContain(
    'share.key.concurrency',
  )
  const send = (partition) =>
    failureOf(world, world.producer.send({ topic: 'q', partition, key: 'k', value: '' }))
  expect([await send(0), await send(1)].filter(Boolean)).toEqual([
    expect.stringContaining('belongs in partition'),
  ])
  const limitAfter = async (keyConcurrency) => {
    await world.run(world.newClient().jobs('q', { keyConcurrency }).add('job'))
    return (await world.describe()).settings.keyConcurrency
  }
  expect([await limitAfter(0), await limitAfter(5)]).toEqual([2, 5])
  await world.run(admin.configureQueue('q', { orderByKey: true, keyConcurrency: 0 }))
})
