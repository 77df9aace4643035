/** The narrow cases of J8 to J13 (docs/development/jobs-design.md), which random faults rarely reach. */
import { expect, it } from 'vitest'
import { RetryError } from '../../../../../src/index.ts'
import { outcomeRecord } from '../../../../../src/records/job-outcomes.ts'
import { QueueWorld } from '../../../support/queue-world.ts'
import { OFFSETS_TOPIC } from '../../../support/raw-share.ts'

const NAMED = { name: 'n' }
const REPLACE = { name: 'n', ifExists: 'replace' }
const PRIORITIES = { priorities: ['urgent', 'normal'] }

async function start(options = {}) {
  const world = await QueueWorld.start(options)
  const jobs = world.client.jobs('q')
  const work = (handler = () => undefined, runOptions = {}, handle = jobs) => {
    const ran = []
    const noting = (job) => (ran.push(job.value), handler(job))
    void handle.run(noting, { onError: () => undefined, reconnectGraceMs: 30_000, ...runOptions })
    return ran
  }
  return { world, jobs, work, add: (value, addOptions) => world.run(jobs.add(value, addOptions)) }
}

/** The job `old` runs until the test ends `held`. */
async function startRunning(options = {}) {
  const started = await start(options)
  const held = {}
  held.promise = new Promise((resolve, reject) => Object.assign(held, { resolve, reject }))
  const ran = started.work(({ value }) => (value === 'old' ? held.promise : undefined))
  await started.add('old', NAMED)
  await started.world.pass(3000)
  return { ...started, held, ran }
}

/** A queue `r` whose topics are on the given brokers, by priority and partition. */
async function placeQueue({ cluster, admin, run, client }, assignments) {
  await cluster.createTopic('r', { assignments: assignments.normal, configs: { 'min.insync.replicas': '1' } })
  await cluster.createTopic('r-priority-urgent', {
    assignments: assignments.urgent,
    configs: { 'min.insync.replicas': '1' },
  })
  await run(admin.createQueue('r', PRIORITIES))
  return client.jobs('r')
}

/** The partitions of `r` are on the two brokers that do not coordinate it, so that their faults stop no write of its state. */
async function startApart(settings = {}) {
  const started = await start({
    brokers: 3,
    settings: { 'offsets.topic.replication.factor': '1', ...settings },
  })
  const { cluster } = started.world
  const [first, second] = cluster.hosts.filter((host) => host !== cluster.leader(OFFSETS_TOPIC))
  return { ...started, cluster, first, second }
}

function fill(world, topic, partition, count, value) {
  return world.send(Array(count).fill({ topic, partition, value: JSON.stringify(value) }))
}

it('J8: runs a job whose replacement is never committed', async () => {
  const { world, work, cluster, first, second } = await startApart()
  const replicas = [[first.id, second.id]]
  const jobs = await placeQueue(world, { normal: replicas, urgent: replicas })
  const doomed = cluster.client('doomed').jobs('r')
  await world.run(doomed.add('old', NAMED))
  cluster.simulation.network.partition([first.name], [second.name])
  doomed.add('lost', REPLACE).catch(() => undefined)
  await world.pass(300)
  cluster.simulation.node('doomed').crash()
  cluster.kill(first, 'crash')
  cluster.simulation.network.heal()
  await world.pass(5000)
  const ran = work(undefined, {}, jobs)
  await world.pass(10_000)
  expect(ran).toEqual(['old'])
})

it('J8: reports no duplicate of a job that a reset of the offsets has skipped', async () => {
  const { world, add } = await start()
  await add('skipped', NAMED)
  await world.run(world.admin.alterQueueOffsets('q', [{ topic: 'q', partition: 0, offset: 1 }]))
  expect((await add('new', NAMED)).duplicate).toBeUndefined()
})

it('J9: a new leader delivers no replaced job before it has read the names', async () => {
  const { world, work } = await start()
  for (const value of ['"old"', '"new"']) await world.send([{ value, headers: { 'millrace-job-name': 'n' } }])
  await world.restart()
  const ran = work()
  await world.pass(5000)
  expect(ran).toEqual(['new'])
})

it('J9: a new leader does not retry a running job whose replacement was cancelled', async () => {
  const { world, jobs, add, held, ran } = await startRunning()
  await add('cancelled', REPLACE)
  expect(await world.run(jobs.cancel('n'))).toBe(true)
  await world.restart()
  await world.pass(5000)
  expect(await world.run(jobs.get('n'))).toBeNull()
  expect((await add('new', NAMED)).duplicate).toBeUndefined()
  await world.pass(5000)
  expect(ran).toEqual(['old'])
  held.reject(new Error('busy'))
  await world.pass(60_000)
  expect(ran).toEqual(['old', 'new'])
  expect(await world.describe()).toMatchObject({ depth: 0, cancelled: 2 })
})

it('J9: a restore does not bring back a running job whose replacement was cancelled', async () => {
  const { world, jobs, add } = await startRunning()
  await add('cancelled', REPLACE)
  await world.run(jobs.cancel('n'))
  await world.moveByBackup()
  expect(await world.work()).toEqual([])
})

it('J10: withholds the replacement of a running job until that job ends', async () => {
  const { world, add, held, ran } = await startRunning()
  await add('new', REPLACE)
  await world.pass(10_000)
  expect(ran).toEqual(['old'])
  held.resolve()
  await world.pass(500)
  expect(ran).toEqual(['old', 'new'])
})

it.each([false, true])(
  'J11: does not wait for a later job of the name that is no replacement; restart: %s',
  async (restarts) => {
    const { world, add } = await start({ queue: { outcomes: true } })
    const first = await add('first', NAMED)
    expect(await world.workWithoutOutcomes()).toEqual(['"first"'])
    await add('unrelated', NAMED)
    if (restarts) await world.restart()
    let state = 'pending'
    first.result().catch((error) => (state = error.state))
    await world.pass(10_000)
    expect(state).toBe('unknown')
  },
)

it('J11: does not return the result of a later job of the name that is no replacement', async () => {
  const { world, add, work } = await start({ queue: { outcomes: true } })
  const first = await add('first', NAMED)
  expect(await world.workWithoutOutcomes()).toEqual(['"first"'])
  work(() => 'of another job')
  await world.run((await add('unrelated', NAMED)).result())
  expect(await world.run(first.result().catch((error) => error))).toMatchObject({ state: 'unknown' })
})

it('J11: returns the result of a replacement only when that job has freed the name', async () => {
  const { world, add } = await start({ queue: { outcomes: true } })
  const [first, second] = [await add('old', NAMED), await add('new', REPLACE)]
  // As a worker that has stored the result, and has not yet acknowledged the job.
  const { key, value } = outcomeRecord(
    { ...second, headers: [{ key: 'millrace-job-replaces', value: null }] },
    1,
    { state: 'completed', result: 'done' },
    world.nowMs(),
  )
  await world.run(world.producer.send({ topic: 'q-outcomes', key, value }))
  let result = 'pending'
  void first.result().then((returned) => (result = returned))
  await world.pass(5000)
  expect(result).toBe('pending')
  await world.workWithoutOutcomes()
  expect(result).toBe('done')
})

it('J12: a new leader keeps the time that a RetryError chose', async () => {
  const { world, add, work } = await start()
  const ran = work(() => Promise.reject(new RetryError('HTTP 429', { afterMs: 60_000 })))
  await add('job')
  await world.pass(3000)
  await world.restart()
  await world.pass(40_000)
  expect(ran).toHaveLength(1)
  await world.pass(25_000)
  expect(ran).toHaveLength(2)
})

it.each([
  ['the same broker', 1],
  ['another broker', 2],
])('J13: urgent jobs overtake a backlog on %s', async (_, urgentId) => {
  const { world, work } = await start({ brokers: 3 })
  const jobs = await placeQueue(world, { normal: [[1]], urgent: [[urgentId]] })
  await fill(world, 'r', 0, 500, 'normal')
  const ran = work(() => world.mirrors.sleep(100), { concurrency: 1 }, jobs)
  await world.pass(3000)
  await fill(world, 'r-priority-urgent', 0, 30, 'urgent')
  await world.pass(1000)
  expect(ran).toContain('urgent')
  await world.pass(6000)
  const [firstIndex, lastIndex] = [ran.indexOf('urgent'), ran.lastIndexOf('urgent')]
  expect(ran.slice(firstIndex, lastIndex + 1)).toEqual(Array(30).fill('urgent'))
})

it('J13: a slot goes to the urgent job that its slow handler added on another broker', async () => {
  const { world, work } = await start({ brokers: 3 })
  const jobs = await placeQueue(world, { normal: [[1]], urgent: [[2]] })
  await fill(world, 'r', 0, 100, 'normal')
  let [waitingCount, overtakenCount] = [0, 0]
  const handler = async ({ value }) => {
    if (value === 'urgent') return void waitingCount--
    if (waitingCount > 0) overtakenCount++
    await world.mirrors.sleep(200)
    await jobs.add('urgent', { priority: 'urgent' })
    waitingCount++
  }
  const ran = work(handler, { concurrency: 1, prefetch: 0 }, jobs)
  await world.pass(5000)
  expect(ran.length).toBeGreaterThan(20)
  expect(overtakenCount).toBe(0)
})

it.each([
  ['have names', 1, true],
  ['have names', 2, true],
  ['lie behind delayed ones', 1, false],
  ['lie behind delayed ones', 2, false],
])(
  'J13: the first slots after a restart go to urgent jobs that %s, on broker %i',
  async (_, urgentId, hasNames) => {
    const { world, work } = await start({ brokers: 3 })
    const jobs = await placeQueue(world, { normal: [[1]], urgent: [[urgentId]] })
    await fill(world, 'r', 0, 20, 'normal')
    const later = {
      topic: 'r-priority-urgent',
      value: `"${'x'.repeat(1000)}"`,
      dueMs: world.nowMs() + 86_400_000,
    }
    for (let round = 0; round < (hasNames ? 0 : 100); round++) await world.send(Array(30).fill(later))
    for (const at of [0, 1, 2, 3])
      await world.run(jobs.add('urgent', { priority: 'urgent', ...(hasNames && { name: `n-${at}` }) }))
    await world.cluster.restart(world.cluster.host(urgentId), 'power cut')
    await world.cluster.untilWhole()
    const ran = work(
      () => world.mirrors.sleep(60_000),
      { concurrency: 4, prefetch: 0 },
      world.newClient().jobs('r'),
    )
    await world.pass(10_000)
    expect(ran).toEqual(Array(4).fill('urgent'))
  },
)

it('J13: an urgent partition that stays unavailable holds back a new worker only briefly', async () => {
  const { world, work, first, second } = await startApart({ 'broker.session.timeout.ms': '30000' })
  const jobs = await placeQueue(world, { normal: [[first.id]], urgent: [[second.id]] })
  await fill(world, 'r', 0, 500, 'normal')
  await world.run(jobs.get('none'))
  second.node.pause()
  const ran = work(() => world.mirrors.sleep(200), { concurrency: 1, prefetch: 0 }, jobs)
  await world.pass(7000)
  expect(ran.length).toBeGreaterThanOrEqual(20)
})

it('J13: a broker that hangs with urgent jobs does not hold back the other jobs', async () => {
  // The broker stays the leader, so that the worker keeps its session.
  const { world, work, first, second } = await startApart({ 'broker.session.timeout.ms': '30000' })
  const jobs = await placeQueue(world, { normal: [[first.id]], urgent: [[second.id]] })
  await fill(world, 'r', 0, 500, 'normal')
  await fill(world, 'r-priority-urgent', 0, 500, 'urgent')
  const ran = work(() => world.mirrors.sleep(100), { concurrency: 2 }, jobs)
  await world.pass(3000)
  expect(ran.at(-1)).toBe('urgent')
  second.node.pause()
  // A fetch reserves its slots for 3 s.
  await world.pass(4000)
  expect(ran.at(-1)).toBe('normal')
  second.node.resume()
  await world.pass(8000)
  expect(ran.slice(-10)).toEqual(Array(10).fill('urgent'))
})

it.each(PRIORITIES.priorities)(
  'J13: three brokers with jobs of priority %s share a worker',
  async (priority) => {
    const { world, work } = await start({ brokers: 3 })
    const jobs = await placeQueue(world, { normal: [[1], [2], [3]], urgent: [[1], [2], [3]] })
    const topic = priority === 'urgent' ? 'r-priority-urgent' : 'r'
    for (const partition of [0, 1, 2]) await fill(world, topic, partition, 500, partition)
    const ran = work(() => world.mirrors.sleep(100), { concurrency: 1 }, jobs)
    await world.pass(15_000)
    for (const partition of [0, 1, 2])
      expect(ran.slice(-90).filter((each) => each === partition).length).toBeGreaterThanOrEqual(20)
  },
)
