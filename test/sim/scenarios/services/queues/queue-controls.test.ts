/** What an operator does to a queue: cancelling, moving, pausing and limiting. Also how promptly jobs start. */
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../../../src/env/sim/prng.ts'
import { findQueueNotes } from '../../../../../src/health/queue-findings.ts'
import { text } from '../../../../../src/index.ts'
import { RecordState } from '../../../../../src/queue-model/record-ranges.ts'
import { queueKind } from '../../../../../src/transfer/state/positions.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'
import { configure, produce, RawMember, startShareCluster, ACCEPT } from '../../../support/raw-share.ts'

const range = (count) => Array.from({ length: count }, (_, at) => at)
const jobAt = (offset) => ({ topic: 'q', partition: 0, offset })
const sorted = (values) => values.map(Number).sort((a, b) => a - b)

async function withReminders(count, options = {}) {
  const world = await QueueWorld.start(options)
  const dueMs = world.nowMs() + DAY_MS
  await world.send(range(count).map((at) => ({ value: `${at}`, dueMs: dueMs + at })))
  return world
}

describe('cancelling', () => {
  it.each([true, false])(
    'Q9: holds for 9,600 jobs through a restart and a copy; a worker saw them: %s',
    async (isRead) => {
      const world = await withReminders(12_000)
      await world.run(world.admin.deleteRecords([{ topic: 'q', partition: 0, before: 1 }]))
      if (isRead) await world.work()
      const paid = range(12_000).filter((at) => at % 5 !== 0)
      expect(await world.run(world.admin.cancelJobs('q', [0, ...paid].map(jobAt)))).toEqual({
        cancelledCount: 9600,
        missing: [jobAt(0)],
        started: [],
      })
      await world.restart()
      expect(await world.run(world.admin.cancelJob('q', jobAt(11_999)))).toBe(false)
      expect(await world.describe()).toMatchObject({ depth: 2399, cancelled: 9600 })
      await world.moveByBackup()
      const { version, groups } = world.backup.manifest
      const { marks, ranges } = groups.find(({ groupId }) => groupId === 'q').offsets[0].delivery
      expect([version, marks.length > 0]).toEqual([6, true])
      expect(ranges.filter(({ state }) => state === RecordState.CANCELLED)).toEqual([])
      await world.leap(DAY_MS + 20_000)
      expect(sorted(await world.work(8000, { concurrency: 200 }))).toEqual(
        range(2400)
          .map((at) => 5 * at)
          .slice(1),
      )
      expect(await world.describe()).toMatchObject({ depth: 0, partitions: [{ startOffset: 11_999 }] })
    },
  )

  it('Q9: leaves a bounded state if it splits one batch into 12,000 parts', async () => {
    const world = await QueueWorld.start()
    await world.send(range(24_000).map(() => ''))
    await world.run(
      world.admin.cancelJobs(
        'q',
        range(12_000).map((at) => jobAt(2 * at + 1)),
      ),
    )
    const stuck = world.client.queue({ group: 'q', topics: ['q'] })
    void stuck.run(() => new Promise(() => undefined), { concurrency: 1, prefetch: 0 })
    await world.pass(2000)
    const [{ offsets }] = await world.run(queueKind.list(world.client, {}))
    expect(offsets[0].delivery.ranges.length).toBeLessThan(6000)
    expect(await world.work(6000, { concurrency: 500 })).toHaveLength(11_999)
  })

  it.each(['commit', 'abort'])(
    'Q9: reaches jobs in and behind an open transaction that will %s',
    async (end) => {
      const world = await QueueWorld.start()
      const { ran } = world.worker()
      const transaction = await world.run(world.client.producer({ transactionalId: 't' }).beginTransaction())
      await world.run(
        transaction.sendAll(['0', '1', '2'].map((value) => ({ topic: 'q', value: value.padEnd(3000) }))),
      )
      await world.send(['3', '4'])
      for (const offset of [1, 3, 0])
        expect(await world.run(world.admin.cancelJob('q', jobAt(offset)))).toBe(true)
      const moving = world.admin.rescheduleJob('q', jobAt(4), world.nowMs() + DAY_MS, { timeoutMs: 300 })
      await expect(world.run(moving)).rejects.toThrow('behind an open transaction')
      await world.run(transaction[end]())
      await world.pass(2000)
      expect(sorted(ran)).toEqual(end === 'commit' ? [2, 4] : [4])
      expect(await world.describe()).toMatchObject({ depth: 0 })
    },
  )

  it('Q9: waits for a job that is not yet replicated', async () => {
    const world = await QueueWorld.start({ brokers: 3 })
    await world.send(['0'])
    await world.work()
    const { cluster } = world
    const follower = cluster.hosts.find(
      (host) => ![cluster.leader('q'), cluster.leader('__consumer_offsets')].includes(host),
    )
    const producer = world.client.producer({ acks: 1, idempotent: false })
    await world.run(producer.send({ topic: 'q', value: '1' }))
    follower.node.pause()
    const job = await world.run(producer.send({ topic: 'q', value: '2' }))
    const cancelling = world.admin.cancelJob('q', job)
    await world.pass(300)
    follower.node.resume()
    expect(await world.run(cancelling)).toBe(true)
    expect(await world.work()).toEqual(['1'])
  })

  it('selects jobs by state, and names those that have started', async () => {
    const world = await withReminders(1500)
    await world.send(['runs', 'waits'])
    void world.client
      .queue({ group: 'q', topics: ['q'] })
      .run(() => new Promise(() => undefined), { concurrency: 1, prefetch: 0 })
    await world.pass(2000)
    const cancel = (jobs) => world.run(world.admin.cancelJobs('q', jobs))
    expect(await cancel({ states: ['delayed'] })).toMatchObject({ cancelledCount: 1500 })
    expect(await cancel([1500, 1501].map(jobAt))).toEqual({
      cancelledCount: 1,
      missing: [],
      started: [jobAt(1500)],
    })
    for (const bad of [{}, null, { states: ['running'] }, [{ offset: 1 }]])
      await expect(cancel(bad)).rejects.toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
  })

  it('does not report success for a queue of which it sees no partition', async () => {
    const world = await withReminders(1)
    await world.run(world.admin.deleteQueueOffsets('q', ['q']))
    await expect(world.run(world.admin.cancelJobs('q', { states: ['delayed'] }))).rejects.toThrow(
      'no partition',
    )
  })
})

describe('moving a job', () => {
  it.each([false, true])(
    'Q10: runs it once, at its last due time, wherever it waits; ordered: %s',
    async (orderByKey) => {
      const random = new Prng(seedFromEnv('moves'), 'moves')
      const world = await withReminders(3000, { queue: { orderByKey } })
      const days = new Map(range(3000).map((at) => [at, 1]))
      const startMs = world.nowMs()
      for (let step = 0; step < 120; step++) {
        const offset =
          step === 0
            ? 2600
            : random.pick([random.below(3000), 2250 + random.below(12), 2990 + random.below(10)])
        const [day, job, { admin }] = [random.pick([null, 0, 2, 2]), jobAt(offset), world]
        const call = {
          null: () => admin.cancelJob('q', job),
          0: () => admin.runJobNow('q', job),
          2: () => admin.rescheduleJob('q', job, startMs + 2 * DAY_MS),
        }[day]
        expect(await world.run(call())).toBe(days.get(offset) !== null)
        if (days.get(offset) !== null) days.set(offset, day)
        if (step === 60) await world.restart()
      }
      const due = (day) => [...days.keys()].filter((at) => days.get(at) === day)
      expect(await world.describe()).toMatchObject({ depth: 3000 - due(null).length })
      await world.moveByBackup()
      for (const day of [0, 1, 2]) {
        expect(sorted(await world.work(5000, { concurrency: 200 }))).toEqual(due(day))
        await world.leap(DAY_MS)
      }
      expect(await world.describe()).toMatchObject({ depth: 0, partitions: [{ startOffset: 3000 }] })
    },
  )

  it('Q10: postpones a retry beyond its backoff, through a restart and a copy, and shows its ID and error', async () => {
    const world = await QueueWorld.start({ queue: { retryBackoffMs: 5000 } })
    const job = await world.run(world.producer.send({ topic: 'q', value: 'a' }, { id: 'invoice-17' }))
    const queue = world.client.queue({ group: 'q', topics: ['q'] })
    void queue.run(() => Promise.reject(new Error('HTTP 503')), { onError: () => undefined })
    await world.pass(2000)
    await world.run(queue.close())
    const dueMs = world.nowMs() + DAY_MS
    await expect(world.run(world.admin.rescheduleJob('q', job, 60))).rejects.toThrow('notBefore')
    await world.run(world.admin.rescheduleJob('q', job, new Date(dueMs)))
    await world.restart()
    expect(await world.run(world.admin.listJobs('q'))).toMatchObject([
      { state: 'delayed', dueMs, deliveryCount: 1, id: 'invoice-17', error: 'HTTP 503' },
    ])
    await world.moveByBackup()
    expect(await world.work(7000)).toEqual([])
    await world.run(world.admin.runJobNow('q', job))
    expect(await world.work()).toEqual(['a'])
  })
})

describe('a pause', () => {
  it("Q11: stops Kafka's clients too, takes their acknowledgements, and ends a waiting fetch when it ends", async () => {
    const cluster = await startShareCluster()
    const member = await RawMember.join(cluster, 'a')
    await produce(cluster, 3)
    expect(await member.fetch({ maxRecords: 1 })).toBe('0-0#1')
    await configure(cluster, { 'share.paused': 'true' })
    expect(await member.fetch({ maxWaitMs: 500, acks: [[0, 0, ACCEPT]] })).toBe('')
    const fetching = member.startFetch({ maxWaitMs: 60_000 })
    await cluster.pass(500)
    await configure(cluster, { 'share.paused': 'false' })
    expect(await cluster.run(fetching, 500)).toBe('1-2#1')
  })

  it('Q11: outlasts createQueue, a restart and a copy, and health names it', async () => {
    const world = await QueueWorld.start()
    await expect(world.run(world.admin.pauseQueue('misspelt'))).rejects.toMatchObject({
      code: 'GROUP_ID_NOT_FOUND',
    })
    await world.run(world.admin.pauseQueue('q'))
    await world.send(['a'])
    await world.run(world.admin.createQueue('q'))
    await world.restart()
    await world.moveByBackup()
    expect(await world.work()).toEqual([])
    expect(findQueueNotes([await world.describe()])).toMatchObject([
      { message: 'Queue q is paused, with 1 job unfinished' },
    ])
    await world.run(world.admin.resumeQueue('q'))
    expect(await world.work()).toEqual(['a'])
  })
})

/** Notes when each job starts. */
function startTimes(world, options = {}, handle = () => undefined) {
  const starts = []
  const handler = (job) => (starts.push({ ...job, atMs: world.nowMs() }), handle(job))
  void world
    .newClient()
    .queue({ group: 'q', topics: ['q'], value: text })
    .run(handler, options)
  return starts
}

describe('a rate limit', () => {
  it.each([
    { rateLimit: 20, busyCount: 6 },
    { rateLimit: 20, busyCount: 1 },
    { rateLimit: 400, busyCount: 6, orderByKey: true },
  ])(
    'Q12: holds and is reached over all brokers, partitions and workers: %j',
    async ({ busyCount, ...queue }) => {
      const { rateLimit } = queue
      const world = await QueueWorld.start({ brokers: 3, queue: { partitions: 6, ...queue } })
      await world.send(range(8 * rateLimit).map((at) => ({ value: '', partition: at % busyCount })))
      const workers = range(3).map(() => startTimes(world))
      await world.pass(6000)
      const times = sorted(workers.flat().map(({ atMs }) => atMs))
      const countIn = (fromMs, ms) => times.filter((time) => time >= fromMs && time < fromMs + ms).length
      expect(Math.max(...times.map((time) => countIn(time, 1000)))).toBeLessThanOrEqual(1.15 * rateLimit)
      expect(countIn(times[0] + 500, 4000)).toBeGreaterThanOrEqual(0.9 * 4 * rateLimit)
      expect(new Set(workers.flat().map(({ partition }) => partition)).size).toBe(busyCount)
    },
  )

  it.each([
    [200, 1],
    [30, 1],
    [200, 6],
  ])('Q12: of %i a second is reached in %i partitions over slow links', async (rateLimit, partitions) => {
    const world = await QueueWorld.start({ queue: { partitions, rateLimit } })
    await world.send(range(12 * rateLimit).map((at) => ({ value: '', partition: at % partitions })))
    world.cluster.simulation.network.latencyMs = [50, 51]
    const starts = startTimes(world, { concurrency: 100 })
    await world.pass(10_000)
    const times = sorted(starts.map(({ atMs }) => atMs))
    const countIn = (fromMs, ms) => times.filter((time) => time >= fromMs && time < fromMs + ms).length
    expect(countIn(times[0] + 2000, 5000)).toBeGreaterThanOrEqual(0.85 * 5 * rateLimit)
    expect(Math.max(...times.map((time) => countIn(time, 3000)))).toBeLessThanOrEqual(1.15 * 3 * rateLimit)
  })

  it('Q12: can be slow, spends nothing on delayed jobs, and follows a change at once', async () => {
    const world = await QueueWorld.start({
      queue: { partitions: 2, rateLimit: 6, rateLimitIntervalMs: 60_000 },
    })
    const starts = startTimes(world)
    await world.send([{ value: '', partition: 1, dueMs: world.nowMs() + DAY_MS }])
    await world.pass(2000)
    await world.send(range(20).map(String))
    await world.pass(25_000)
    expect(starts.map(({ atMs }) => Math.round((atMs - starts[0].atMs) / 1000))).toEqual([0, 10, 20])
    await world.run(world.admin.configureQueue('q', { rateLimit: 6000 }))
    await world.pass(1500)
    expect(starts).toHaveLength(20)
  })

  it("Q12: cuts the whole batch that one of Kafka's clients asks for", async () => {
    const cluster = await startShareCluster({ configs: { 'share.rate.limit.records': '1' } })
    const member = await RawMember.join(cluster, 'a')
    await produce(cluster, 10)
    const fetch = (maxWaitMs) => member.fetch({ shareAcquireMode: 0, maxWaitMs })
    expect([await fetch(0), await fetch(500), await fetch(800)]).toEqual(['0-0#1', '', '1-1#1'])
  })
})

it('a job with one attempt becomes a dead letter at its first failure, unless the brokers forbid that', async () => {
  const world = await QueueWorld.start({ queue: { deliveryLimit: 1 } })
  await world.send(['a'])
  const starts = startTimes(world, { onError: () => undefined }, () => Promise.reject(new Error('no')))
  await world.pass(4000)
  expect(starts).toHaveLength(1)
  expect(await world.run(world.admin.listDeadLetters('q'))).toMatchObject([{ deliveryCount: 1, error: 'no' }])
  const settings = { 'group.share.min.delivery.count.limit': '2' }
  await expect(QueueWorld.start({ settings, queue: { deliveryLimit: 1 } })).rejects.toThrow('at least')
})

describe('in simulated time', () => {
  it.each([
    { brokers: 1, jobMs: 2 },
    { brokers: 3, jobMs: 2 },
    { brokers: 1, jobMs: 65 },
  ])('the next job of a key starts a round trip after the last: %j', async ({ brokers, jobMs }) => {
    const world = await QueueWorld.start({ brokers, queue: { orderByKey: true, partitions: brokers } })
    const starts = startTimes(world, {}, () => world.mirrors.sleep(jobMs))
    await world.send(range(40).map((at) => ({ key: 'account', value: `${at}` })))
    await world.pass(6000)
    const pauses = sorted(starts.slice(1).map(({ atMs }, at) => atMs - starts[at].atMs - jobMs))
    expect(pauses).toHaveLength(39)
    expect(pauses[30]).toBeLessThan(25)
  })

  it('a job of another key starts while one key has a backlog', async () => {
    const world = await QueueWorld.start({ queue: { orderByKey: true } })
    const starts = startTimes(world, {}, () => world.mirrors.sleep(5000))
    await world.send(['a', 'a'].map((key) => ({ key, value: key })))
    await world.pass(2000)
    await world.send([{ key: 'b', value: 'b' }])
    await world.pass(60)
    expect(starts.map(({ value }) => value)).toEqual(['a', 'b'])
  })

  it('delayed jobs in spans start less than 200 ms late', async () => {
    const world = await withReminders(2100)
    const starts = startTimes(world)
    const times = range(60).map((at) => world.nowMs() + 3000 + 37 * at)
    await world.send(times.map((dueMs) => ({ value: `${dueMs}`, dueMs })))
    await world.pass(7000)
    const lateness = sorted(starts.map(({ value, atMs }) => atMs - Number(value)))
    expect(lateness).toHaveLength(60)
    expect(lateness[0]).toBeGreaterThanOrEqual(0)
    expect(lateness.at(-1)).toBeLessThan(200)
  })
})
