/** What the calls of a queue cost in requests and bytes, and that a burst of them keeps nothing else waiting. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ReadyLink } from '../../../../../src/client/cluster/broker-link.ts'
import { ClientError, RejectError } from '../../../../../src/index.ts'
import { inspectJob } from '../../../../../src/inspection/inspect-job.ts'
import { findDeadLetter } from '../../../../../src/inspection/search-dead-letters.ts'
import { simulate } from '../../../../../src/testing.ts'
import { destroyQueues } from '../../../../../src/transfer/queue-commands.ts'
import { ClientChannel } from '../../../../../src/rpc/client-channel.ts'

const many = (length, call) => Promise.all(Array.from({ length }, (_, index) => call(index)))

async function start({ brokers = 1, count = 0, value = 'job', ...settings } = {}) {
  const world = await simulate({ brokers })
  onTestFinished(() => world.close())
  const client = world.client('app')
  const jobs = client.jobs('q', { partitions: 1, outcomes: true, ...settings })
  await world.run(jobs.configure())
  await world.run(many(count, (index) => jobs.add(value, { name: `job-${index}` })))
  return { world, client, jobs }
}

/** Runs a call, and returns its result, how often it sent each API, and the bytes of records that it fetched. */
async function costOf(world, call) {
  const spy = vi.spyOn(ClientChannel.prototype, 'call')
  const result = await world.run(call())
  const [sent, { settledResults }] = [{}, spy.mock]
  for (const [api] of spy.mock.calls) sent[api] = (sent[api] ?? 0) + 1
  const previews = settledResults
    .flatMap(({ value }) => value?.jobs ?? [])
    .filter(({ value }) => value !== null)
  const partitions = settledResults
    .flatMap(({ value }) => value?.responses ?? [])
    .flatMap((one) => one.partitions ?? [])
  spy.mockRestore()
  return {
    result,
    sent,
    previewCount: previews.length,
    bytes: partitions.reduce((sum, { records }) => sum + (records?.length ?? 0), 0),
  }
}

describe('cancel', () => {
  it('shares its requests, and gives each caller its own result', async () => {
    const { world, jobs } = await start({ count: 200 })
    const started = []
    void jobs.run(({ name }) => (started.push(name), new Promise(() => undefined)), {
      concurrency: 1,
      prefetch: 0,
      drainTimeoutMs: 0,
    })
    await world.run(() => started.length === 1)
    const cancel = (name) => jobs.cancel(name).catch(({ code }) => code)
    const names = [
      'job-0',
      'job-1',
      'absent',
      ...Array.from({ length: 199 }, (_, index) => `job-${index + 1}`),
    ]
    const { result, sent } = await costOf(world, () => Promise.all(names.map(cancel)))
    expect(result).toEqual(['INVALID_RECORD_STATE', true, false, false, ...Array(198).fill(true)])
    expect((sent.CancelJob ?? 0) + sent.ChangeJobs).toBeLessThan(5)
  })

  it.each([1, 2, 3, 4, 5, 6, 8, 11, 15])(
    'is true for each job if its leader crashes after %i ms',
    async (ms) => {
      const { world, jobs } = await start({ brokers: 3, count: 600 })
      const cancelling = many(300, (index) => jobs.cancel(`job-${2 * index}`))
      await world.clock.advance(ms)
      world.broker(world.leaderOf('q')).kill()
      expect(await world.run(cancelling)).toEqual(Array(300).fill(true))
      expect((await world.run(jobs.counts())).waiting).toBe(300)
    },
  )
})

it('cancel is true for the callers whose timeouts outlast a lost response', async () => {
  const { world, jobs } = await start({ count: 12 })
  const cancel = (index) => jobs.cancel(`job-${index}`, { timeoutMs: 5000 }).catch(({ code }) => code)
  const { request } = ReadyLink.prototype
  let [changeCount, isDown] = [0, false]
  // The first request is slow, so that calls of different ages share the second. Its response is lost.
  const spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
    if (api !== 'ChangeJobs') return request.call(this, api, ...rest)
    const response = await request.call(this, api, ...rest)
    if (++changeCount === 1) await world.machine('app').clock.sleep(3000)
    isDown ||= changeCount === 2
    if (isDown) throw new ClientError('CLIENT_DISCONNECTED', 'lost', { retriable: true })
    return response
  })
  onTestFinished(() => spy.mockRestore())
  const calls = []
  for (const [index, ms] of [100, 2500, 4000].entries()) {
    calls.push(cancel(index))
    await world.clock.advance(ms)
  }
  isDown = false
  expect(await world.run(Promise.all(calls))).toEqual([true, 'CLIENT_TIMED_OUT', true])
})

describe('a cancel that its caller has given up', () => {
  const cancel = (jobs, index, options) => jobs.cancel(`job-${index}`, options).catch(({ code }) => code)
  const namesLeft = async ({ world, jobs }) => {
    await world.clock.advance(10_000)
    return (await world.run(jobs.list())).map(({ name }) => name)
  }
  /** Holds the first ChangeJobs for 3 s before the connection gets it. */
  function holdFirst(world) {
    const { request } = ReadyLink.prototype
    let count = 0
    const spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
      if (api === 'ChangeJobs' && count++ === 0) await world.machine('app').clock.sleep(3000)
      return request.call(this, api, ...rest)
    })
    onTestFinished(() => spy.mockRestore())
    return () => count
  }

  it('is not sent after its timeout', async () => {
    const started = await start({ count: 2 })
    const { world, jobs } = started
    const countRequests = holdFirst(world)
    const first = cancel(jobs, 0, { timeoutMs: 1000 })
    await world.clock.advance(100)
    const second = cancel(jobs, 1, { timeoutMs: 1000 })
    expect(await world.run(Promise.all([first, second]))).toEqual(['CLIENT_TIMED_OUT', 'CLIENT_TIMED_OUT'])
    expect(await namesLeft(started)).toEqual(['job-0', 'job-1'])
    expect(countRequests()).toBe(1)
  })

  it('is left out of a request that waits, which still serves the other callers', async () => {
    const started = await start({ count: 3 })
    const { world, jobs } = started
    holdFirst(world)
    const stop = new AbortController()
    const { signal } = stop
    const calls = [cancel(jobs, 0, { signal }), cancel(jobs, 1, { signal }), cancel(jobs, 1), cancel(jobs, 2)]
    await world.clock.advance(1000)
    stop.abort()
    expect(await world.run(Promise.all(calls))).toEqual(['CLIENT_ABORTED', 'CLIENT_ABORTED', true, true])
    expect(await namesLeft(started)).toEqual(['job-0'])
  })
})

describe('a burst of calls', () => {
  const place = (offset) => ({ topic: 'q', partition: 0, offset })
  const BURSTS = {
    cancelJob: ({ client }, index) => client.admin().cancelJob('q', place(index)),
    runJobNow: ({ client }, index) => client.admin().runJobNow('q', place(index)),
    listJobs: ({ client }) => client.admin().listJobs('q', { limit: 1 }),
    configureQueue: ({ client }, index) => client.admin().configureQueue('q', { rateLimit: index + 1 }),
    createTopics: ({ client }, index) =>
      client.admin().createTopics([{ name: `topic-${index}`, partitions: 1 }]),
  }

  it.each(Object.keys(BURSTS))('of %s does not hold a send', async (kind) => {
    const started = await start({ count: 300 })
    const { world, jobs } = started
    const addMs = async () => {
      const startMs = world.clock.now()
      await world.run(jobs.add('urgent'))
      return world.clock.now() - startMs
    }
    const aloneMs = await addMs()
    let endedCount = 0
    const burst = many(300, (index) => BURSTS[kind](started, index).then(() => endedCount++))
    await world.run(() => endedCount > 10)
    expect(await addMs(), 'virtual ms').toBeLessThan(5 * aloneMs + 100)
    expect(endedCount).toBeLessThan(150)
    await world.run(burst)
  })

  it.each([5, 17, 40])('keeps the order of %i writes', async (count) => {
    const { world, client } = await start()
    const [admin, topic] = [client.admin(), { type: 'topic', name: 'q' }]
    await world.run(many(40, () => admin.describeConfigs([topic])))
    await world.run(
      many(count, (index) => admin.alterConfigs([{ ...topic, set: { 'max.message.bytes': 1000 + index } }])),
    )
    const [{ configs }] = await world.run(admin.describeConfigs([topic], { keys: ['max.message.bytes'] }))
    expect(configs[0].value).toBe(String(999 + count))
  })

  it('ends at its timeout if the broker hangs', async () => {
    const { world, client } = await start()
    world.broker(1).pause()
    const calls = many(40, () =>
      client
        .admin()
        .describeConfigs([{ type: 'topic', name: 'q' }], { timeoutMs: 1000 })
        .catch(() => 'failed'),
    )
    expect(await world.run(calls, { limitMs: 2000 })).toEqual(Array(40).fill('failed'))
    world.broker(1).resume()
  })

  it('fills a long link with writes', async () => {
    const { world, client } = await start({ count: 1000 })
    world.delay([world.broker(1).name], ['app'], [150, 150])
    const moving = many(1000, (index) => client.admin().runJobNow('q', place(index)))
    expect(await world.run(moving, { limitMs: 6000 })).toHaveLength(1000)
  })

  it.each([[[150]], [[2, 3, 5, 8, 12, 18, 27, 40, 60, 90, 150]]])(
    'fills a link whose delay rises to %j ms during the writes',
    async (delaysMs) => {
      const { world, client } = await start({ count: 2600 })
      let endedCount = 0
      const moving = many(2600, (index) =>
        client
          .admin()
          .runJobNow('q', place(index))
          .then(() => endedCount++),
      )
      for (const [step, ms] of delaysMs.entries()) {
        await world.run(() => endedCount > 40 * (step + 1))
        world.delay([world.broker(1).name], ['app'], [ms, ms])
      }
      expect(await world.run(moving, { limitMs: 10_000 })).toHaveLength(2600)
    },
  )

  it('keeps few writes ahead of a send if the broker is slow, and after it has stalled', async () => {
    const { world, client, jobs } = await start({ count: 2000 })
    await world.run(jobs.add('first'))
    world.broker(1).slowDisk({ readMs: [0, 0], writeMs: [0, 0], syncMs: [5, 5] })
    let endedCount = 0
    const moving = many(2000, (index) =>
      client
        .admin()
        .cancelJob('q', place(index), { timeoutMs: 120_000 })
        .then(() => endedCount++),
    )
    for (const stallMs of [0, 300, 1000, 3000]) {
      world.broker(1).pause()
      await world.clock.advance(stallMs)
      world.broker(1).resume()
      const resumedCount = endedCount
      await world.run(() => endedCount > resumedCount + 300)
      const before = endedCount
      await world.run(jobs.add('urgent'))
      expect(endedCount - before, `after ${stallMs} ms`).toBeLessThan(40)
    }
    await world.run(moving)
  })

  it('takes about one round trip after the link has become slow', async () => {
    const { world, client } = await start({ count: 1 })
    const call = () => client.admin().listOffsets([{ topic: 'q', partition: 0, at: 'latest' }])
    await world.run(many(10, call))
    world.delay([world.broker(1).name], ['app'], [100, 100])
    expect(await world.run(many(500, call), { limitMs: 2000 })).toHaveLength(500)
  })
})

describe('reading jobs', () => {
  const value = 'x'.repeat(1000)

  it('downloads about their batches, on open connections', async () => {
    const { world, client, jobs } = await start()
    for (let round = 0; round < 10; round++) {
      await world.run(jobs.add(value, { name: `later-${round}`, notBefore: world.clock.now() + 1e7 }))
      await world.run(many(500, () => jobs.add(value)))
    }
    await world.run(jobs.get('later-0', { withValue: true }))
    await world.run(jobs.counts())
    const { opened } = client.stats().connections
    const got = await costOf(world, () => jobs.get('later-3', { withValue: true }))
    const listed = await costOf(world, () => jobs.list({ states: ['delayed'] }))
    expect([got.result, ...listed.result].map((job) => job.value)).toEqual(Array(11).fill(value))
    expect(got.sent).not.toHaveProperty('FindOutcome')
    expect(got.bytes).toBeLessThan(2000)
    expect(listed.bytes).toBeLessThan(50_000)
    expect(client.stats().connections.opened).toBe(opened)
  })

  it('takes few fetches for neighbours in batches of their own', async () => {
    const { world, jobs } = await start()
    for (let index = 0; index < 100; index++) await world.run(jobs.add(`${index} ${value}`))
    const { result, sent } = await costOf(world, () => jobs.list())
    expect(result.map((job) => Number.parseInt(job.value))).toEqual([...Array(100).keys()])
    expect(sent.Fetch).toBeLessThan(4)
  })

  it.each([
    ['drain', ({ jobs }) => jobs.drain({ delayed: true })],
    ['promoteAll', ({ jobs }) => jobs.promoteAll()],
    ['list', async ({ jobs }) => (await jobs.list()).length],
  ])('%s downloads no previews of values', async (_, call) => {
    const started = await start()
    const { world, jobs } = started
    await world.run(many(50, () => jobs.add(value, { notBefore: world.clock.now() + 1e7 })))
    expect(await costOf(world, () => call(started))).toMatchObject({ result: 50, previewCount: 0 })
  })

  it.each([
    ['in order', { deliveryLimit: 1 }],
    ['in shuffled order', { deliveryLimit: 2, retryBackoffMs: 20 }],
  ])('finds any dead letter of a mass failure %s in a few batches', async (_, settings) => {
    const { world, client, jobs } = await start({ count: 2000, value: value.repeat(10), ...settings })
    void jobs.run(() => Promise.reject(new Error('bad')), { concurrency: 1000, onError: () => undefined })
    await world.run(jobs.untilIdle())
    const [queue] = await world.run(client.admin().describeQueues(['q']))
    const find = async (offset) => {
      const place = { topic: 'q', partition: 0, offset }
      const { outcomeOffset } = await world.run(inspectJob(client, queue, place, {}))
      const { result, bytes } = await costOf(world, () =>
        findDeadLetter(client, { groupId: 'q', topic: 'q-dead-letters' }, place, {}, outcomeOffset),
      )
      expect(bytes, `of 20 MB, for job ${offset}`).toBeLessThan(4_000_000)
      return result
    }
    for (const offset of [0, 150, 450, 990, 1500, 1999])
      expect((await find(offset)).name).toBe(`job-${offset}`)
    const { partition, offset } = await find(450)
    await world.run(jobs.discard({ only: [{ partition, offset }] }))
    expect(await find(450)).toBeNull()
  })

  it('finds a dead letter although older jobs have failed after it', async () => {
    const { world, client, jobs } = await start({ deliveryLimit: 1 })
    const notBefore = world.clock.now() + 10_000
    await world.run(many(1500, () => jobs.add(value.repeat(10), { notBefore })))
    await world.run(many(200, () => jobs.add(value.repeat(10))))
    void jobs.run(() => Promise.reject(new Error('bad')), { concurrency: 1000, onError: () => undefined })
    await world.run(jobs.untilIdle())
    const [queue] = await world.run(client.admin().describeQueues(['q']))
    for (const offset of [1550, 1600, 1650, 1699]) {
      const place = { topic: 'q', partition: 0, offset }
      const { outcomeOffset } = await world.run(inspectJob(client, queue, place, {}))
      const { result, bytes } = await costOf(world, () =>
        findDeadLetter(client, { groupId: 'q', topic: 'q-dead-letters' }, place, {}, outcomeOffset),
      )
      expect(result.origin).toEqual(place)
      expect(bytes, `of 17 MB, for job ${offset}`).toBeLessThan(6_000_000)
    }
  })

  it('finds an old dead letter without the later ones', async () => {
    const { world, client, jobs } = await start({ count: 1, value })
    void jobs.run(() => Promise.reject(new RejectError('bad')), { onError: () => undefined })
    for (const count of [0, 6000]) {
      await world.run(many(count, () => jobs.add(value.repeat(2))))
      await world.run(jobs.untilIdle())
      await world.clock.advance(1000)
    }
    const [queue] = await world.run(client.admin().describeQueues(['q']))
    const place = { topic: 'q', partition: 0, offset: 0 }
    const { outcomeOffset } = await world.run(inspectJob(client, queue, place, {}))
    const letters = { groupId: 'q', topic: queue.settings.deadLetterTopic }
    const { result, sent } = await costOf(world, () =>
      findDeadLetter(client, letters, place, {}, outcomeOffset),
    )
    expect(result).toMatchObject({ name: 'job-0' })
    expect(sent.Fetch).toBeLessThan(5)
    expect((await costOf(world, () => jobs.deadLetters({ limit: 1 }))).bytes).toBeLessThan(500_000)
  })
})

it('counts a queue without dead letters in two requests', async () => {
  const { world, jobs } = await start({ count: 100 })
  await world.run(jobs.counts())
  await world.run(jobs.counts())
  const spy = vi.spyOn(ReadyLink.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  expect((await world.run(jobs.counts())).waiting).toBe(100)
  expect(spy.mock.calls.length).toBeLessThanOrEqual(2)
})

it('does not count 0 dead letters while a partition of their topic is unavailable', async () => {
  const { world, client, jobs } = await start({ brokers: 3 })
  const admin = client.admin()
  const [{ coordinator, deadLetters }] = await world.run(admin.describeQueues(['q']))
  expect(deadLetters).toBe(0)
  const other = (coordinator % 3) + 1
  await world.run(admin.createPartitions([{ name: 'q-dead-letters', count: 2 }]))
  await world.run(
    admin.alterPartitionReassignments([
      { topic: 'q', partition: 0, replicas: [coordinator] },
      { topic: 'q-dead-letters', partition: 0, replicas: [coordinator] },
      { topic: 'q-dead-letters', partition: 1, replicas: [other] },
    ]),
  )
  await world.clock.advance(20_000)
  world.broker(other).kill()
  expect(await world.run(jobs.counts({ timeoutMs: 2000 }))).toMatchObject({ waiting: 0, deadLetters: null })
})

describe('deleting many queues', () => {
  async function startQueues(count) {
    const { world, client } = await start()
    const names = await world.run(
      many(count, async (index) => {
        await client.admin().createQueue(`q${index}`, { partitions: 1 })
        return `q${index}`
      }),
    )
    return { world, client, names }
  }

  it('describes each group once', async () => {
    const { world, client, names } = await startQueues(20)
    const { result, sent } = await costOf(world, () => Array.fromAsync(destroyQueues(client, names)))
    expect(result.map(({ deletedTopics }) => deletedTopics.length)).toEqual(Array(20).fill(2))
    expect(sent.ListGroups).toBe(1)
    expect(sent.DescribeShareGroupOffsets).toBeLessThanOrEqual(20)
  })

  it('deletes a shared topic only with its last user', async () => {
    const { world, client } = await startQueues(2)
    for (const name of ['q0', 'q1'])
      await world.run(client.admin().createQueue(`${name}-user`, { deadLetterTopic: `${name}-dead-letters` }))
    const names = ['q0', 'q1-user', 'q1']
    const destroyed = await world.run(Array.fromAsync(destroyQueues(client, names)))
    expect(destroyed.map(({ deletedTopics }) => deletedTopics)).toEqual([
      ['q0'],
      ['q1-user'],
      ['q1', 'q1-dead-letters'],
    ])
  })

  it('notices a group that has begun to read a topic meanwhile', async () => {
    const { world, client, names } = await startQueues(2)
    const destroying = destroyQueues(client, names)
    await world.run(destroying.next())
    await world.run(client.admin().alterGroupOffsets('audit', [{ topic: 'q1', partition: 0, offset: 0 }]))
    await world.clock.advance(5000)
    expect((await world.run(destroying.next())).value.keptTopics).toMatchObject([{ topic: 'q1' }])
  })
})

describe.each([1, 3])('a worker that has long been idle, on %i brokers,', (brokers) => {
  async function idle(handler = () => undefined) {
    const started = await start({ brokers, partitions: brokers })
    const { world, jobs } = started
    const running = jobs.run(handler, { concurrency: 1 })
    await world.clock.advance(21_000)
    return { ...started, running }
  }

  it('fetches rarely', async () => {
    const { world } = await idle()
    const { sent } = await costOf(world, () => world.machine('app').clock.sleep(20_000))
    expect(sent.ShareFetch).toBeLessThanOrEqual(5 * brokers)
  })

  it('stops at once', async () => {
    const { world, jobs } = await idle()
    await expect(world.run(jobs.close(), { limitMs: 500 })).resolves.toBeUndefined()
  })

  it('soon reads a priority that is added', async () => {
    const { world } = await idle(() => 'done')
    const other = world.client('other').jobs('q', { priorities: ['urgent', 'normal'] })
    const job = await world.run(other.add(1, { priority: 'urgent' }))
    expect(await world.run(job.result(), { limitMs: 1500 })).toBe('done')
  })

  it('takes a job at once', async () => {
    const { world, jobs } = await idle(() => 'done')
    const job = await world.run(jobs.add(1))
    expect(await world.run(job.result(), { limitMs: 500 })).toBe('done')
  })
})
