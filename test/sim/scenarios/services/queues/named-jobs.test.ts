/** `client.jobs`: names, priorities, outcomes and retry delays, with the habits of applications that come from BullMQ. */
import { describe, expect, it } from 'vitest'
import { JobError, RejectError, RetryError } from '../../../../../src/index.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const QUIET = { onError: () => undefined }
const THREE = { brokers: 3 }

/** A handle of the queue `q`, and a worker whose handlers the test can hold. */
async function start({ settings = {}, ...options } = {}) {
  const world = await QueueWorld.start(options)
  const jobs = world.client.jobs('q', settings)
  const add = (value, addOptions) => world.run(jobs.add(value, addOptions))
  const get = (name, getOptions) => world.run(jobs.get(name, getOptions))
  const work = (handler = () => undefined, runOptions = {}, handle = jobs) => {
    const ran = []
    const stop = new AbortController()
    const done = handle.run(
      (job, context) => {
        ran.push(job.value)
        return handler(job, context)
      },
      { ...QUIET, signal: stop.signal, ...runOptions },
    )
    return { ran, stop: () => (stop.abort(), world.run(done)) }
  }
  const busyFor = (ms) => new Promise((resolve) => world.mirrors.side(world.cluster).clock.after(ms, resolve))
  const failureOf = (promise) =>
    world.run(
      promise.then(
        () => expect.unreachable(),
        (error) => error,
      ),
    )
  return { world, jobs, add, get, work, busyFor, failureOf }
}

function gate() {
  const opened = {}
  opened.promise = new Promise((resolve, reject) => Object.assign(opened, { resolve, reject }))
  return opened
}

describe('the handle of a queue', () => {
  it('creates a missing queue on first use, once for concurrent calls, with the values of the calls', async () => {
    const { world } = await start()
    const reports = world.client.jobs('reports', {
      deliveryLimit: 3,
      priorities: ['urgent', 'normal'],
      outcomes: true,
    })
    const value = { n: 0 }
    const adds = [1, 2, 3].map((n) => reports.add(Object.assign(value, { n }), { key: 'k' }))
    await world.run(Promise.all(adds))
    const [{ settings, partitions }] = await world.run(world.admin.describeQueues(['reports']))
    expect(settings).toMatchObject({
      deliveryLimit: 3,
      delays: true,
      priorities: ['urgent', 'normal'],
      outcomes: true,
    })
    expect(new Set(partitions.map(({ topic }) => topic))).toEqual(
      new Set(['reports', 'reports-priority-urgent']),
    )
    const ran = []
    void reports.run((job) => void ran.push(job.value.n), { concurrency: 1 })
    await world.pass(3000)
    expect(ran).toEqual([1, 2, 3])
  })

  it('adds its settings to a queue with a running worker, and changes no other', async () => {
    const { world, work } = await start({ queue: { deliveryLimit: 4, from: 'end' } })
    const old = work()
    await world.pass(2000)
    const before = (await world.describe()).settings
    const jobs = world
      .newClient()
      .jobs('q', { deliveryLimit: 7, priorities: ['high', 'normal', 'low'], outcomes: true })
    await world.run(jobs.add('early', { priority: 'high', name: 'n' }))
    expect((await world.describe()).settings).toEqual({
      ...before,
      deliveryLimit: 7,
      priorities: ['high', 'normal', 'low'],
      outcomes: true,
    })
    await old.stop()
    const { ran } = work(undefined, {}, world.newClient().jobs('q'))
    await world.pass(3000)
    expect([...old.ran, ...ran]).toEqual(['early'])
  })

  it.each(['q', 'missing'])(
    'keeps the priorities that several processes add to queue %s at once',
    async (name) => {
      const { world } = await start(THREE)
      const added = ['a', 'b', 'c']
      const adds = added.map((priority) =>
        world
          .newClient()
          .jobs(name, { priorities: [priority, 'normal'] })
          .add(priority, { priority }),
      )
      await world.run(Promise.all(adds))
      const [{ settings }] = await world.run(world.admin.describeQueues([name]))
      expect(settings.priorities.toSorted()).toEqual([...added, 'normal'])
      expect(settings.priorities.at(-1)).toBe('normal')
    },
  )

  it('finds the topic of a queue that has one of another name', async () => {
    const { world } = await start()
    await world.run(world.admin.createQueue('emails', { topic: 'mail' }))
    expect(await world.run(world.client.jobs('emails').add(1))).toMatchObject({ topic: 'mail', offset: 0 })
  })

  it('stores the jobs that were added without waiting when the client is closed', async () => {
    const { world } = await start()
    const client = world.newClient()
    const jobs = client.jobs('fresh')
    const adds = Array.from({ length: 100 }, (_, index) => jobs.add(index, { name: `n${index}` }))
    await world.run(client.close())
    expect(await world.run(Promise.all(adds))).toHaveLength(100)
    await expect(jobs.add(0)).rejects.toMatchObject({ code: 'CLIENT_CLOSED' })
  })

  it.each([
    [{ name: 'a', key: 'b' }, 'both a name and a key'],
    [{ name: '' }, 'text of 1 to 256 bytes'],
    [{ name: 'x'.repeat(257) }, 'text of 1 to 256 bytes'],
    [{ ifExists: 'replace' }, 'without a name'],
    [{ name: 'a', ifExists: 'update' }, 'ifExists'],
    [{ priority: 'urgent' }, 'priority'],
    [{ delay: 5 }, 'delay'],
  ])('refuses bad options (%#)', async (options, words) => {
    const { jobs, failureOf } = await start()
    expect(await failureOf(jobs.add(1, options))).toMatchObject({
      code: 'CLIENT_BAD_ARGUMENT',
      message: expect.stringContaining(words),
    })
  })
})

describe('names', () => {
  it('keeps one library scan for as long as it lasts, and frees the name at once', async () => {
    const { world, add, work, get } = await start({ settings: { outcomes: true } })
    const scan = gate()
    const { ran } = work(({ value }) => (value === 1 ? scan.promise : 'second'))
    const first = await add(1, { name: 'scan' })
    await world.pass(600_000)
    expect(await add(2, { name: 'scan' })).toMatchObject({
      duplicate: true,
      offset: first.offset,
      timestamp: first.timestamp,
    })
    expect(await get('scan')).toMatchObject({ state: 'running', deliveryCount: 1 })
    scan.resolve('first')
    expect(await world.run(first.result())).toBe('first')
    const next = await add(3, { name: 'scan' })
    expect(next.duplicate).toBeUndefined()
    expect(await world.run(next.result())).toBe('second')
    expect(await world.run(first.result())).toBe('first')
    expect(ran).toEqual([1, 3])
  })

  it('joins the concurrent requests of several processes to one job, and gives all its result', async () => {
    const { world, work, busyFor } = await start({ ...THREE, settings: { outcomes: true } })
    const { ran } = work(async () => (await busyFor(2000), 'snapshot'))
    await world.pass(3000)
    const handles = [1, 2, 3].map(() => world.newClient().jobs('q'))
    const requests = Array.from({ length: 30 }, async (_, index) =>
      (await handles[index % 3].add(index, { name: 'portfolio' })).result(),
    )
    expect(await world.run(Promise.all(requests))).toEqual(Array(30).fill('snapshot'))
    expect(ran).toHaveLength(1)
  })

  it('renews a lease by replacing its delayed job, through a power cut and a month', async () => {
    const { world, add, work, get } = await start()
    await add('first', { name: 'lease', notBefore: world.nowMs() + DAY_MS })
    const dueMs = world.nowMs() + 30 * DAY_MS
    await add('renewed', { name: 'lease', notBefore: dueMs, ifExists: 'replace' })
    await world.restart()
    await world.leap(29 * DAY_MS)
    expect(await get('lease')).toMatchObject({ state: 'delayed', offset: 1, dueMs })
    expect(await add('again', { name: 'lease' })).toMatchObject({ duplicate: true, offset: 1 })
    expect(await world.describe()).toMatchObject({ depth: 1, cancelled: 1 })
    await world.leap(DAY_MS)
    const { ran } = work()
    await world.pass(5000)
    expect(ran).toEqual(['renewed'])
  })

  it('runs a job that is added again after its cancellation', async () => {
    const { world, jobs, add, work, failureOf, get } = await start({ settings: { outcomes: true } })
    const first = await add('first', { name: 'timeout', notBefore: world.nowMs() + 60_000 })
    expect(await world.run(jobs.cancel('timeout'))).toBe(true)
    expect(await world.run(jobs.cancel('timeout'))).toBe(false)
    expect(await get('timeout')).toMatchObject({ state: 'cancelled' })
    const second = await add('second', { name: 'timeout' })
    const { ran } = work(() => 'done')
    expect(await world.run(second.result())).toBe('done')
    expect(await failureOf(first.result())).toMatchObject({ name: 'JobError', state: 'cancelled' })
    await world.pass(70_000)
    expect(ran).toEqual(['second'])
  })

  it('debounces, and gives every caller the result of the last job', async () => {
    const { world, jobs, work } = await start({ settings: { outcomes: true } })
    const { ran } = work(({ value }) => value)
    const options = () => ({ name: 'mail', ifExists: 'replace', notBefore: world.nowMs() + 10_000 })
    const added = await world.run(
      Promise.all(Array.from({ length: 3000 }, (_, index) => jobs.add(index, options()))),
    )
    expect(await world.run(Promise.all([added[0].result(), added[2999].result()]))).toEqual([2999, 2999])
    expect(ran).toEqual([2999])
  })

  it.each([
    ['completes', (held) => held.resolve()],
    ['fails', (held) => held.reject(new Error('busy'))],
  ])(
    'delivers the last replacement of a running job when that job %s, also after a failover',
    async (_, end) => {
      const { world, add, work, get } = await start(THREE)
      const held = gate()
      const { ran } = work(({ value }) => (value === 1 ? held.promise : undefined), {
        reconnectGraceMs: 30_000,
      })
      await add(1, { name: 'n' })
      await world.pass(3000)
      await add(2, { name: 'n', ifExists: 'replace' })
      await add(3, { name: 'n', ifExists: 'replace' })
      await world.pass(3000)
      expect(await get('n')).toMatchObject({ state: 'waiting', offset: 2 })
      await world.restart()
      await world.pass(10_000)
      expect(ran).toEqual([1])
      end(held)
      await world.pass(500)
      expect(ran).toEqual([1, 3])
      await world.pass(60_000)
      expect(ran).toEqual([1, 3])
      expect(await world.describe()).toMatchObject({ depth: 0 })
    },
  )

  it('applies a replacement that no leader has seen, for a worker without the handle', async () => {
    const { world } = await start()
    const named = (value) => ({ value, headers: { 'millrace-job-name': 'n' } })
    await world.send([named('old'), 'plain'])
    await world.send([named('new')])
    expect(await world.work()).toEqual(['plain', 'new'])
  })

  it('frees a name when the offsets of the queue are reset past its job', async () => {
    const { world, add } = await start()
    await add(1, { name: 'n' })
    await world.run(world.admin.alterQueueOffsets('q', [{ topic: 'q', partition: 0, offset: 1 }]))
    expect((await add(2, { name: 'n' })).duplicate).toBeUndefined()
  })

  it('redrives a job with its name if that is free, and otherwise beside the job that has it', async () => {
    const { world, add, work, get } = await start()
    await add('a', { name: 'free' })
    await add('b', { name: 'taken' })
    const failing = work(() => Promise.reject(new RejectError('no')))
    await world.pass(3000)
    await failing.stop()
    expect((await world.run(world.admin.listDeadLetters('q'))).map(({ name }) => name)).toEqual([
      'free',
      'taken',
    ])
    const newer = await add('c', { name: 'taken' })
    await world.run(world.admin.redriveDeadLetters('q'))
    expect(await get('free')).toMatchObject({ state: 'waiting' })
    expect(await get('taken')).toMatchObject({ offset: newer.offset })
    const { ran } = work()
    await world.pass(3000)
    expect(ran.sort()).toEqual(['a', 'b', 'c'])
  })

  it('keeps names, priorities and outcomes through a restore that renumbers offsets', async () => {
    const settings = { priorities: ['urgent', 'normal'], outcomes: true }
    const { world, add, work } = await start({ settings })
    const worker = work(({ value }) => value)
    await add('trimmed')
    await world.run((await add('done', { name: 'finished' })).result())
    await worker.stop()
    await world.run(world.admin.deleteRecords([{ topic: 'q', partition: 0, before: 2 }]))
    await add('old', { name: 'n' })
    await add('new', { name: 'n', ifExists: 'replace' })
    await add('first', { priority: 'urgent' })
    await world.moveByBackup()
    const jobs = world.client.jobs('q')
    expect(await world.run(jobs.get('finished'))).toMatchObject({ state: 'completed', result: 'done' })
    const joined = await world.run(jobs.add('again', { name: 'n' }))
    expect(joined).toMatchObject({ duplicate: true, offset: 1 })
    const { ran } = work(({ value }) => value, { concurrency: 1 }, jobs)
    expect(await world.run(joined.result())).toBe('new')
    expect(ran).toEqual(['first', 'new'])
  })

  it.each([
    { lagMs: 10_000, expected: 'old' },
    { lagMs: 200_000, expected: 'new' },
  ])(
    'leaves the job "$expected" in a slow mirror that fails over $lagMs ms after a replacement',
    async ({ lagMs, expected }) => {
      const { world, add } = await start()
      const { mirrors } = world
      const options = { name: 'n', notBefore: world.nowMs() + 300_000, ifExists: 'replace' }
      await add('old', options)
      const mirror = mirrors.follow(mirrors.east, mirrors.west, { bytesPerSecond: 2000 })
      await world.pass(20_000)
      for (let count = 0; count < 40; count++) await add('-'.repeat(5000))
      await add('new', options)
      await world.pass(lagMs)
      await mirror.stop()
      await mirrors.command('failover')
      const { client } = mirrors.side(mirrors.west)
      await world.run(client.admin().createQueue('q'))
      const ran = []
      void client.jobs('q').run(({ name, value }) => void (name === 'n' && ran.push(value)))
      await world.pass(310_000 - lagMs)
      expect(ran).toEqual([expected])
    },
  )

  it('advances the position in a mirror that never catches up with steady replacements', async () => {
    const { world, add } = await start()
    const { mirrors } = world
    const options = { name: 'n', notBefore: world.nowMs() + DAY_MS, ifExists: 'replace' }
    await add('first', options)
    const mirror = mirrors.follow(mirrors.east, mirrors.west, { bytesPerSecond: 4000 })
    await world.pass(20_000)
    for (let count = 0; count < 100; count++) {
      await add('-'.repeat(5000), options)
      await world.pass(1000)
    }
    await mirror.stop()
    await mirrors.command('failover')
    const { client } = mirrors.side(mirrors.west)
    const [{ partitions }] = await world.run(client.admin().describeQueues(['q']))
    expect(partitions[0].startOffset).toBeGreaterThan(30)
    await world.run(client.admin().createQueue('q'))
    expect(await world.run(client.jobs('q').get('n'))).toMatchObject({ state: 'delayed' })
  })

  it('shares requests among concurrent jobs with and without names', async () => {
    const { world, jobs, add } = await start(THREE)
    await add('first')
    const startMs = world.nowMs()
    await add('second', { name: 'second' })
    const addedMs = world.nowMs()
    await world.run(
      Promise.all(
        Array.from({ length: 2000 }, (_, index) => jobs.add(index, index % 2 ? { name: `${index}` } : {})),
      ),
    )
    expect(world.nowMs() - addedMs).toBeLessThan(50 * (addedMs - startMs + 1))
  })
})

describe('priorities', () => {
  const priorities = ['urgent', 'high', 'normal', 'low', 'bulk']

  it.each([1, 3])('share one concurrency, and run the most urgent first, on %i brokers', async (brokers) => {
    const { world, jobs, work, busyFor } = await start({
      brokers,
      queue: { partitions: 3 },
      settings: { priorities },
    })
    const adds = priorities
      .toReversed()
      .flatMap((priority) =>
        Array.from({ length: 20 }, (_, index) => jobs.add(priority, { priority, key: `${index}` })),
      )
    await world.run(Promise.all(adds))
    let [running, runningMax] = [0, 0]
    const handler = async () => {
      runningMax = Math.max(runningMax, ++running)
      await busyFor(500)
      running--
    }
    const { ran } = work(handler, { concurrency: 2 })
    await world.pass(40_000)
    expect(ran).toEqual(priorities.flatMap((priority) => Array(20).fill(priority)))
    expect(runningMax).toBe(2)
  })

  it.each([
    ['quick handlers', 0, {}],
    ['slow handlers', 300, {}],
    ['a rate limit', 0, { rateLimit: 5 }],
  ])('start an urgent job within about a second behind a backlog, with %s', async (_, handlerMs, queue) => {
    const settings = { priorities: ['urgent', 'normal'] }
    const { world, add, work, busyFor } = await start({
      ...THREE,
      queue: { partitions: 3, ...queue },
      settings,
    })
    await add('normal')
    for (const partition of [0, 1, 2]) await world.send(Array(20_000).fill({ value: '"normal"', partition }))
    const delays = []
    work(
      ({ value }) => (value === 'normal' ? busyFor(handlerMs + 1) : void delays.push(world.nowMs() - value)),
      { concurrency: 1 },
    )
    await world.pass(3000)
    for (let index = 0; index < 6; index++) {
      await add(world.nowMs(), { priority: 'urgent', key: `${index}` })
      await world.pass(1500)
    }
    expect(delays).toHaveLength(6)
    expect(Math.max(...delays)).toBeLessThan(1200)
  })

  it('give the whole rate limit to the urgent jobs, and obey a pause', async () => {
    const settings = { priorities: ['urgent', 'normal'] }
    const { world, jobs, work } = await start({ ...THREE, queue: { rateLimit: 5, paused: true }, settings })
    const adds = ['normal', 'urgent'].flatMap((priority) =>
      Array.from({ length: 30 }, () => jobs.add(priority, { priority })),
    )
    await world.run(Promise.all(adds))
    const { ran } = work()
    await world.pass(5000)
    expect(ran).toEqual([])
    await world.run(world.admin.resumeQueue('q'))
    await world.pass(8000)
    expect(ran.length).toBeLessThanOrEqual(43)
    // The brokers learn of the end of the pause one by one.
    expect(ran.slice(0, 33).filter((priority) => priority === 'urgent')).toHaveLength(30)
  })

  it("keep one name in each priority with nameScope: 'priority'", async () => {
    const { world, jobs, add, get } = await start({ settings: { nameScope: 'priority', priorities } })
    await add(1, { name: 'n' })
    expect((await add(2, { name: 'n', priority: 'low' })).duplicate).toBeUndefined()
    expect(await world.run(jobs.cancel('n', { priority: 'low' }))).toBe(true)
    expect(await get('n', { priority: 'low' })).toBeNull()
    expect(await get('n')).toMatchObject({ state: 'waiting', priority: 'normal' })
  })
})

describe('outcomes', () => {
  const settings = { outcomes: true }

  it('give the progress and the result to another process, for a day', async () => {
    const { world, add, work } = await start({ settings })
    const held = gate()
    const worker = work(async (_, { progress }) => {
      for (let percent = 0; percent <= 50; percent++) void progress({ percent })
      return held.promise
    })
    await add('video', { name: 'n' })
    await world.pass(3000)
    const other = world.newClient().jobs('q')
    expect(await world.run(other.get('n'))).toMatchObject({ state: 'running', progress: { percent: 50 } })
    held.resolve({ url: '/1' })
    await worker.stop()
    await world.leap(DAY_MS - 60_000)
    expect(await world.run(other.get('n'))).toMatchObject({
      state: 'completed',
      result: { url: '/1' },
      progress: { percent: 50 },
    })
    await world.leap(DAY_MS / 8)
    await world.pass(900_000)
    expect(await world.run(other.get('n'))).toBeNull()
  })

  it.each([
    ['a dead-letter topic', {}],
    ['no dead-letter topic', { deadLetterTopic: null }],
  ])('reject with the error of the last attempt, in a queue with %s', async (_, queue) => {
    const { add, work, failureOf, get } = await start({ settings, queue: { deliveryLimit: 2, ...queue } })
    work(({ deliveryCount }) => Promise.reject(new Error(`attempt ${deliveryCount}`)))
    const error = await failureOf((await add(1, { name: 'n' })).result())
    expect(error).toBeInstanceOf(JobError)
    expect(error).toMatchObject({ state: 'failed', reason: 'attempt 2' })
    expect(await get('n')).toMatchObject({ state: 'failed', error: 'attempt 2', deliveryCount: 2 })
  })

  it('reject within 10 s if the job has ended without an outcome', async () => {
    const { world, add, failureOf } = await start({ settings })
    const results = [(await add(1)).result(), (await add(2, { name: 'n' })).result()].map((each) =>
      each.catch((error) => error),
    )
    await world.pass(120_000)
    const startMs = world.nowMs()
    await world.workWithoutOutcomes()
    expect(await world.run(Promise.all(results))).toMatchObject([{ state: 'unknown' }, { state: 'unknown' }])
    expect(world.nowMs() - startMs).toBeLessThan(10_000)
    expect(await failureOf((await add(3)).result({ signal: AbortSignal.abort() }))).toMatchObject({
      code: 'CLIENT_ABORTED',
    })
  })

  it('reject within 10 s while the dead letter cannot be written', async () => {
    const { world, add, work, failureOf } = await start({ settings })
    await world.run(world.admin.deleteTopics(['q-dead-letters']))
    work(() => Promise.reject(new RejectError('declined')))
    const startMs = world.nowMs()
    expect(await failureOf((await add(1)).result())).toMatchObject({ state: 'failed', reason: 'declined' })
    expect(world.nowMs() - startMs).toBeLessThan(10_000)
  })

  it.each([
    ['NaN', NaN],
    ['too large', 'x'.repeat(2_000_000)],
  ])('do not run a job again whose result is %s', async (_, result) => {
    const { world, add, work, failureOf } = await start({ settings })
    const { ran } = work(() => result)
    expect(await failureOf((await add(1)).result())).toMatchObject({
      state: 'completed',
      message: expect.stringContaining('its result cannot be stored'),
    })
    await world.pass(10_000)
    expect(ran).toEqual([1])
  })

  it('outlast a restart of the only broker', async () => {
    const { world, add, work } = await start({ settings })
    work(() => 'late')
    const result = (await add(1, { notBefore: world.nowMs() + 20_000 })).result()
    await world.pass(1000)
    await world.restart()
    expect(await world.run(result)).toBe('late')
  })
})

describe('retries', () => {
  it('wait as a RetryError asks, through a failover, and keep the order of a key', async () => {
    const { world, add, work } = await start({ ...THREE, queue: { orderByKey: true } })
    const starts = []
    work(({ value, deliveryCount }) => {
      starts.push([value, deliveryCount, world.nowMs()])
      if (value === 1 && deliveryCount === 1) throw new RetryError('HTTP 429', { afterMs: 400_000 })
    })
    await add(1, { key: 'k' })
    await add(2, { key: 'k' })
    await world.pass(5000)
    await world.restart()
    await world.pass(420_000)
    expect(starts.map((each) => each.slice(0, 2))).toEqual([
      [1, 1],
      [1, 2],
      [2, 1],
    ])
    expect(starts[1][2] - starts[0][2]).toBeGreaterThanOrEqual(400_000)
    expect(starts[1][2] - starts[0][2]).toBeLessThan(401_000)
  })

  it('use an attempt for each RetryError', async () => {
    const { world, add, work } = await start({ queue: { deliveryLimit: 3, retryBackoffMs: 60_000 } })
    const { ran } = work(() => Promise.reject(new RetryError('busy', { afterMs: 0 })))
    await add(1)
    await world.pass(5000)
    expect(ran).toEqual([1, 1, 1])
    expect(await world.run(world.admin.listDeadLetters('q'))).toMatchObject([{ error: 'busy' }])
  })

  it.each([NaN, Infinity, '5'])('refuse the delay %s, and keep the message as the cause', (afterMs) => {
    expect(() => new RetryError('HTTP 429', { afterMs })).toThrow(
      expect.objectContaining({
        code: 'CLIENT_BAD_ARGUMENT',
        cause: expect.objectContaining({ message: 'HTTP 429' }),
      }),
    )
  })

  it.each([
    [0, 10_000, 1],
    [50, 5000, 20],
  ])('with a jitter of %i percent, wait at least %i ms', async (retryJitterPercent, leastMs, distinctMin) => {
    const { world, jobs } = await start({ queue: { retryBackoffMs: 10_000, retryJitterPercent } })
    await world.send(Array(40).fill('1'))
    const starts = [[], []]
    const handler = ({ deliveryCount }) => {
      starts[deliveryCount - 1].push(world.nowMs())
      if (deliveryCount === 1) throw new Error('outage')
    }
    void jobs.run(handler, { ...QUIET, concurrency: 40 })
    await world.pass(15_000)
    const delays = starts[1].map((atMs) => atMs - starts[0][0])
    expect(delays).toHaveLength(40)
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(leastMs)
    expect(Math.max(...delays)).toBeLessThan(10_200)
    expect(new Set(delays).size).toBeGreaterThanOrEqual(distinctMin)
  })
})
