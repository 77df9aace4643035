/** An outcome belongs to its job, and reaches its caller without a timer (J11 and J14 in docs/development/jobs-design.md). */
import { describe, expect, it, vi } from 'vitest'
import { BrokerLink } from '../../../../../src/client/cluster/broker-link.ts'
import { RejectError } from '../../../../../src/index.ts'
import { isOutcomeOf, outcomeRecord, parseOutcome } from '../../../../../src/records/job-outcomes.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'
import { OFFSETS_TOPIC } from '../../../support/raw-share.ts'

const NAMED = { name: 'n' }
const REPLACE = { name: 'n', ifExists: 'replace' }

/** The queue `r`. Each of its topics, and its coordinator, is on a broker of its own. */
async function start({ outcomes = true, settings = {} } = {}) {
  const world = await QueueWorld.start({
    brokers: 3,
    settings: { 'offsets.topic.replication.factor': '1', ...settings },
  })
  const { cluster, run } = world
  const [leader, outcomeLeader] = cluster.hosts.filter((host) => host !== cluster.leader(OFFSETS_TOPIC))
  const configs = { 'min.insync.replicas': '1' }
  await cluster.createTopic('r', { assignments: [[leader.id]], configs })
  await cluster.createTopic('r-outcomes', { assignments: [[outcomeLeader.id]], configs })
  await run(world.admin.createQueue('r', { outcomes }))
  const client = cluster.client('caller')
  const jobs = client.jobs('r')
  const held = new Map()
  const hold = (value) => new Promise((resolve, reject) => held.set(value, { resolve, reject }))
  const work = () =>
    void world
      .newClient()
      .jobs('r')
      .run(({ value }) => (value.startsWith('held') ? hold(value) : value), { onError: () => undefined })
  const add = (value, options) => run(jobs.add(value, options))
  const later = (options = NAMED) => ({ ...options, notBefore: world.nowMs() + DAY_MS })
  /** Calls `result()`, and notes how and when it settles. */
  const follow = (job) => {
    const seen = { end: 'pending' }
    const note = (end) => Object.assign(seen, { end, atMs: world.nowMs() })
    job.result().then(note, (error) => note(error.state ?? error.code))
    return seen
  }
  const store = (job, report) => {
    const { key, value, headers } = outcomeRecord(job, 1, report, world.nowMs())
    return { topic: 'r-outcomes', key, value, headers: headers.map((each) => [each.key, each.value]) }
  }
  return { world, cluster, run, leader, outcomeLeader, client, jobs, held, work, add, later, follow, store }
}

describe('after a change of leader, the outcome of a replacement', () => {
  it.each([
    ['completes', 0, 0],
    ['completes', 2, 0],
    ['completes', 0, 1],
    ['completes', 1, 1],
    ['is cancelled', 0, 0],
    ['is cancelled', 2, 1],
  ])(
    'that %s belongs only to the jobs that it replaced: %i before the change, %i after it',
    async (ending, countBefore, countAfter) => {
      const { world, cluster, run, leader, client, jobs, work, add } = await start()
      work()
      const old = await add('private', REPLACE)
      await run(old.result())
      const chain = []
      const soon = { ...REPLACE, notBefore: world.nowMs() + 60_000 }
      for (let count = 0; count <= countBefore; count++) chain.push(await add('last', soon))
      await world.pass(1000)
      await cluster.restart(leader, 'power cut')
      for (let count = 0; count < countAfter; count++) chain.push(await add('last', soon))
      await world.pass(1000)
      if (ending === 'is cancelled') await run(jobs.cancel('n'))
      await world.pass(70_000)
      const consumer = client.consumer({ topics: ['r-outcomes'], from: 'beginning', untilEnd: true })
      const outcomes = await run(Array.fromAsync(consumer, ({ value }) => parseOutcome(value)))
      const outcome = outcomes.find(({ offset }) => offset === chain.at(-1).offset)
      const readers = [old, ...chain].filter((job) => isOutcomeOf(job, outcome))
      expect(readers.map(({ offset }) => offset)).toEqual(chain.map(({ offset }) => offset))
    },
  )
})

it('the result of a replacement belongs to the replaced job, although the leader hangs when it ends', async () => {
  const { world, run, leader, client, held, work, add, later } = await start()
  const replaced = await add('first', later())
  await add('held', REPLACE)
  work()
  await world.pass(3000)
  leader.node.pause()
  held.get('held').resolve('done')
  await world.pass(5000)
  leader.node.resume()
  await world.pass(5000)
  const consumer = client.consumer({ topics: ['r-outcomes'], untilEnd: true })
  const outcomes = await run(Array.fromAsync(consumer, ({ value }) => parseOutcome(value)))
  expect(outcomes.filter((outcome) => isOutcomeOf(replaced, outcome))).toMatchObject([{ result: 'done' }])
})

it('stores each replacement once, and not with every later job', async () => {
  const { world, cluster, run, leader, client, jobs, work, add } = await start()
  const names = Array.from({ length: 300 }, (_, index) => `n${index}`)
  const notBefore = world.nowMs() + 600_000
  const addAll = () =>
    Promise.all(names.map((name) => jobs.add('x', { name, notBefore, ifExists: 'replace' })))
  const replaced = await run(addAll())
  await run(addAll())
  work()
  const read = async (topic) =>
    run(Array.fromAsync(client.consumer({ topics: [topic], untilEnd: true }), ({ value }) => value))
  const storedBytes = async () =>
    (await read(OFFSETS_TOPIC)).reduce((sum, value) => sum + (value?.length ?? 0), 0)
  await run((await add('first')).result())
  const startBytes = await storedBytes()
  for (let count = 0; count < 100; count++) await run((await add('plain')).result())
  expect(((await storedBytes()) - startBytes) / 100).toBeLessThan(1000)

  for (const host of new Set([leader, cluster.leader(OFFSETS_TOPIC)]))
    await cluster.restart(host, 'power cut')
  await world.pass(700_000)
  const outcomes = (await read('r-outcomes')).map(parseOutcome).filter(({ state }) => state === 'completed')
  expect(replaced.filter((job) => !outcomes.some((outcome) => isOutcomeOf(job, outcome)))).toEqual([])
})

describe('a cancellation', () => {
  it.each([false, true])('J14: gets its outcome after an outage; new leader: %s', async (restarts) => {
    const { world, cluster, run, leader, outcomeLeader, jobs, work, add, later, follow } = await start()
    work()
    await run((await add('yesterday', NAMED)).result())
    const job = await add('today', later())
    const seen = follow(job)
    cluster.kill(outcomeLeader, 'crash')
    expect(await run(jobs.cancel('n'))).toBe(true)
    if (restarts) await cluster.restart(leader, 'power cut')
    await world.pass(20_000)
    expect(seen.end).toBe('pending')
    const status = jobs.get('n', { timeoutMs: 60_000 })
    await cluster.run(cluster.revive(outcomeLeader))
    expect(await run(status)).toMatchObject({ state: 'cancelled', offset: job.offset })
    expect(await run((await add('tomorrow', REPLACE)).result())).toBe('tomorrow')
    const late = follow(job)
    await world.pass(3000)
    expect([seen.end, late.end]).toEqual(['cancelled', 'cancelled'])
  })

  it('J14: is not hidden by an earlier job while its outcome is on the way', async () => {
    const { world, cluster, run, leader, outcomeLeader, jobs, work, add, later, follow } = await start()
    work()
    await run((await add('yesterday', NAMED)).result())
    const job = await add('today', later())
    await world.pass(1000)
    cluster.simulation.network.clog(leader.name, outcomeLeader.name, 1700)
    await run(jobs.cancel('n'))
    const status = jobs.get('n').then(({ state }) => state)
    const seen = follow(job)
    expect(await run(status)).toBe('cancelled')
    await world.pass(3000)
    expect(seen.end).toBe('cancelled')
  })

  it.each([
    [true, 'connection'],
    [false, 'connection'],
    [false, 'leader'],
  ])('J14: returns true after a lost response; outcomes: %s, lost: %s', async (outcomes, lost) => {
    const { world, cluster, run, leader, client, add, later } = await start({ outcomes })
    const job = await add('job', later())
    const admin = client.admin()
    await run(admin.listJobs('r'))
    cluster.simulation.network.cut(leader.name, 'caller')
    const cancelled = admin.cancelJob('r', job)
    await world.pass(500)
    expect(await run(world.admin.listJobs('r'))).toEqual([])
    cluster.simulation.network.reset(leader.name, 'caller')
    cluster.simulation.network.heal()
    if (lost === 'leader') await cluster.restart(leader, 'power cut')
    expect(await run(cancelled)).toBe(true)
    expect(await run(admin.cancelJob('r', job))).toBe(false)
  })

  it('of 12,000 jobs succeeds during an outage, and each job gets its outcome', async () => {
    const { world, cluster, run, outcomeLeader } = await start()
    await world.send(Array(12_000).fill({ topic: 'r', value: '1' }))
    cluster.kill(outcomeLeader, 'crash')
    const tally = await run(world.admin.cancelJobs('r', { states: ['waiting'] }))
    expect(tally.cancelledCount).toBe(12_000)
    await cluster.run(cluster.revive(outcomeLeader))
    await world.pass(15_000)
    const [end] = await run(world.admin.listOffsets([{ topic: 'r-outcomes', partition: 0, at: 'latest' }]))
    expect(end.offset).toBe(12_000)
  })

  it('writes no outcome for a job that runs again after a reset of the offsets', async () => {
    const { world, cluster, run, outcomeLeader, jobs, work, add } = await start()
    await add('again', NAMED)
    cluster.kill(outcomeLeader, 'crash')
    await run(jobs.cancel('n'))
    await run(world.admin.alterQueueOffsets('r', [{ topic: 'r', partition: 0, offset: 0 }]))
    await cluster.run(cluster.revive(outcomeLeader))
    await world.pass(15_000)
    work()
    await world.pass(3000)
    const [end] = await run(world.admin.listOffsets([{ topic: 'r-outcomes', partition: 0, at: 'latest' }]))
    expect([end.offset, (await run(jobs.get('n'))).result]).toEqual([1, 'again'])
  })
})

describe('during a failover', () => {
  /** Gives the topic a replica on each broker, and a leader that is neither the coordinator nor the leader of the other topic. */
  async function replicate(topic) {
    const world = await QueueWorld.start({
      brokers: 3,
      settings: { 'offsets.topic.replication.factor': '1' },
    })
    const { cluster } = world
    const coordinator = cluster.leader(OFFSETS_TOPIC)
    const [leader, follower] = cluster.hosts.filter((host) => host !== coordinator)
    for (const name of ['r', 'r-outcomes']) {
      const replicas = name === topic ? [leader, follower, coordinator] : [coordinator]
      const configs = { 'min.insync.replicas': name === topic ? '2' : '1' }
      await cluster.createTopic(name, { assignments: [replicas.map(({ id }) => id)], configs })
    }
    await world.run(world.admin.createQueue('r', { outcomes: true }))
    const [writer, reader] = ['writer', 'reader'].map((name) => cluster.client(name).jobs('r'))
    await world.run(writer.add('old', NAMED))
    await world.run(writer.cancel('n'))
    await world.run(reader.get('n'))
    return { world, cluster, leader, follower, coordinator, writer, reader }
  }

  it('J11: a job is not found while another job could still get its offset', async () => {
    const { world, cluster, leader, follower, writer, reader } = await replicate('r')
    cluster.simulation.network.clog(leader.name, follower.name, 600)
    const adding = writer.add('new', NAMED)
    await world.pass(100)
    const found = vi.fn()
    void reader.get('n').then(found)
    await world.pass(300)
    expect(found).not.toHaveBeenCalled()
    const { offset } = await world.run(adding)
    await world.pass(300)
    expect(found.mock.calls).toMatchObject([[{ state: 'waiting', offset }]])
  })

  it('J11: a job that waits to be dead-lettered does not hide a newer job at a new leader', async () => {
    const world = await QueueWorld.start({
      brokers: 3,
      settings: { 'offsets.topic.replication.factor': '1' },
    })
    const { cluster, run } = world
    const [leader, other] = cluster.hosts.filter((host) => host !== cluster.leader(OFFSETS_TOPIC))
    const configs = { 'min.insync.replicas': '1' }
    for (const [name, { id }] of Object.entries({ r: leader, 'r-outcomes': leader, 'r-dead-letters': other }))
      await cluster.createTopic(name, { assignments: [[id]], configs })
    const jobs = cluster.client('caller').jobs('r', { outcomes: true })
    const handler = ({ value }) => (value === 'bad' ? Promise.reject(new RejectError('no')) : value)
    await run(jobs.get('n'))
    cluster.kill(other, 'crash')
    void jobs.run(handler, { onError: () => undefined })
    await run(jobs.add('bad', NAMED))
    await world.pass(5000)
    expect(await run(jobs.get('n'))).toMatchObject({ state: 'failed' })
    await run((await run(jobs.add('good', NAMED))).result())
    await cluster.restart(leader, 'crash')
    expect(await run(jobs.get('n', { timeoutMs: 30_000 }))).toMatchObject({ result: 'good' })
  })

  it('J11: a replaced leader of the outcome topic does not show an older job', async () => {
    const { world, cluster, leader, follower, coordinator, writer, reader } = await replicate('r-outcomes')
    const { offset } = await world.run(writer.add('new', NAMED))
    cluster.simulation.network.partition([leader.name], [follower.name, coordinator.name])
    await world.run(() => cluster.leader('r-outcomes') !== leader)
    await world.run(writer.cancel('n'))
    expect(await world.run(reader.get('n', { timeoutMs: 30_000 }))).toMatchObject({
      state: 'cancelled',
      offset,
    })
  })
})

describe('the jobs of one name', () => {
  it("J11: show the newest job after a stalled worker's progress and result", async () => {
    const { world, run, jobs, work, add, store } = await start()
    const old = await add('old', NAMED)
    const job = await add('new', REPLACE)
    await run(world.producer.send(store(job, { state: 'running', progress: 'new' })))
    work()
    await run(job.result())
    const progress = Array(20).fill(store(old, { state: 'running', progress: 'old' }))
    await run(world.producer.sendAll([...progress, store(old, { state: 'completed', result: 'old' })]))
    expect(await run(jobs.get('n'))).toMatchObject({ offset: job.offset, result: 'new', progress: 'new' })
  })

  it.each([
    ['returns', 'paid'],
    ['rejects', 'failed'],
    ['fails', 'cancelled'],
  ])('J11: wait for a replaced job that runs and %s', async (ending, expected) => {
    const { world, run, jobs, held, work, add, later, follow } = await start()
    const [first, running] = [await add('first', NAMED), await add('held', REPLACE)]
    const early = [follow(first), follow(running)]
    work()
    await world.pass(2000)
    const replacement = follow(await add('last', later(REPLACE)))
    await run(jobs.cancel('n'))
    await world.pass(12_000)
    expect([...early, replacement].map(({ end }) => end)).toEqual(['pending', 'pending', 'cancelled'])
    if (ending === 'returns') held.get('held').resolve('paid')
    else held.get('held').reject(ending === 'rejects' ? new RejectError('no') : new Error('busy'))
    await world.pass(1000)
    const late = [follow(first), follow(running)]
    await world.pass(1000)
    expect([...early, ...late].map(({ end }) => end)).toEqual(Array(4).fill(expected))
    expect(await run(jobs.get('n'))).toMatchObject({ state: 'cancelled' })
  })

  it('show the job of a recreated topic, although its offset is lower', async () => {
    const { world, run, jobs, work, add } = await start()
    work()
    for (const value of ['one', 'two']) await run((await add(value, NAMED)).result())
    await run(world.admin.deleteTopics(['r']))
    const job = await run(jobs.add('three', NAMED).catch(() => jobs.add('three', NAMED)))
    expect(await run(job.result())).toBe('three')
    expect(await run(jobs.get('n'))).toMatchObject({ offset: 0, result: 'three' })
  })
})

describe('a waiting result()', () => {
  it('needs few requests, delays no other one, and settles with its job', async () => {
    const { world, run, jobs, held, work, add, follow } = await start()
    work()
    const seen = follow(await add('held'))
    await world.pass(5000)
    const sent = vi.spyOn(BrokerLink.prototype, 'request')
    await world.pass(20_700)
    const pollCount = sent.mock.calls.filter(([api]) => api === 'FindJobs').length
    sent.mockRestore()
    expect([5, 6]).toContain(pollCount)
    const startMs = world.nowMs()
    await run(jobs.add('other'))
    expect(world.nowMs() - startMs).toBeLessThan(50)
    const endMs = world.nowMs()
    held.get('held').resolve('done')
    await world.pass(1000)
    expect(seen.end).toBe('done')
    expect(seen.atMs - endMs).toBeLessThan(120)
  })

  it('follows its job to a restarted leader', async () => {
    const { world, cluster, leader, work, add, follow } = await start()
    const seen = follow(await add('job'))
    await world.pass(4200)
    await cluster.restart(leader, 'power cut')
    work()
    await world.pass(8000)
    expect(seen.end).toBe('job')
  })

  it("leaves the last connection of its address to the client's worker", async () => {
    const world = await QueueWorld.start({ queue: { outcomes: true } })
    const client = world.cluster.client('limited')
    const jobs = client.jobs('q')
    const job = await world.run(jobs.add('done'))
    await world.pass(1000)
    const limit = client.stats().connections.open + 2
    await world.run(
      world.admin.alterConfigs([{ type: 'broker', name: '', set: { 'max.connections.per.ip': `${limit}` } }]),
    )
    const result = job.result()
    await world.pass(2000)
    expect(client.stats().connections.open).toBe(limit - 2)
    void jobs.run(({ value }) => value)
    expect(await world.run(result)).toBe('done')
  })

  it('polls if the leader refuses another connection', async () => {
    const { world, cluster, run, leader, jobs, held, work, add, follow } = await start()
    work()
    await run(jobs.get('none'))
    const job = await add('held')
    await world.pass(2000)
    cluster.simulation.network.refuse('caller', leader.name)
    const seen = follow(job)
    await world.pass(4300)
    held.get('held').resolve('done')
    await world.pass(700)
    expect(seen.end).toBe('done')
  })
})

it('lookups and cancellations work while the topics are below min.insync.replicas', async () => {
  const world = await QueueWorld.start({ brokers: 5, settings: { 'offsets.topic.replication.factor': '1' } })
  const { cluster, run } = world
  const coordinator = cluster.leader(OFFSETS_TOPIC)
  const followers = cluster.hosts.filter((host) => host !== coordinator).slice(-2)
  const placement = {
    assignments: [[coordinator, ...followers].map(({ id }) => id)],
    configs: { 'min.insync.replicas': '2' },
  }
  for (const topic of ['r', 'r-outcomes']) await cluster.createTopic(topic, placement)
  await run(world.admin.createQueue('r', { outcomes: true }))
  const jobs = world.client.jobs('r')
  void jobs.run(({ value }) => value)
  const done = await run(jobs.add('done', { name: 'done' }))
  await run(done.result())
  await run(jobs.add('later', { name: 'later', notBefore: world.nowMs() + DAY_MS }))
  for (const follower of followers) cluster.kill(follower, 'crash')
  await world.pass(30_000)
  const statuses = await run(Promise.all(['done', 'later', 'none'].map((name) => jobs.get(name))))
  expect(statuses.map((status) => status?.state)).toEqual(['completed', 'delayed', undefined])
  expect([await run(done.result()), await run(jobs.cancel('later'))]).toEqual(['done', true])
})
