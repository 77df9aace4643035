/** What the calls of a queue cost in requests and bytes, and that a burst of them keeps nothing else waiting. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ReadyLink } from '../../../../../src/client/cluster/broker-link.ts'
import { ClientError, RejectError } from '../../../../../src/index.ts'
import { inspectJob } from '../../../../../src/inspection/inspect-job.ts'
import { findDeadLetter } from '../../../../../src/inspection/search-dead-letters.ts'
import { simulate } from '../../../../../src/testing.ts'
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
  const partitions = settledResults
    .flatMap(({ value }) => value?.responses ?? [])
    .flatMap((one) => one.partitions ?? [])
  spy.mockRestore()
  return { result, sent, bytes: partitions.reduce((sum, { records }) => sum + (records?.length ?? 0), 0) }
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

it('counts a queue without dead letters in four requests', async () => {
  const { world, jobs } = await start({ count: 100 })
  await world.run(jobs.counts())
  await world.run(jobs.counts())
  const spy = vi.spyOn(ReadyLink.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  expect((await world.run(jobs.counts())).waiting).toBe(100)
  expect(spy.mock.calls.length).toBeLessThanOrEqual(4)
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
