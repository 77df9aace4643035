/** A worker of `client.jobs`: a job's own attempts, postponements, changes while it runs, and its waits. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { ClientError } from '../../../../../src/client/client-error.ts'
import { ReadyLink } from '../../../../../src/client/cluster/broker-link.ts'
import { RetryError } from '../../../../../src/index.ts'
import { QueueWorld } from '../../../support/queue-world.ts'

const HOUR_MS = 3_600_000
const THREE = { brokers: 3 }

afterEach(() => void vi.restoreAllMocks())

async function start({ settings = {}, ...options } = {}) {
  const world = await QueueWorld.start(options)
  const { clock } = world.mirrors.side(world.cluster)
  const jobs = world.client.jobs('q', settings)
  const work = (handler = () => undefined, runOptions = {}) => {
    const [ran, times, errors, settled] = [[], [], [], []]
    const stop = new AbortController()
    const done = jobs.run(
      (job, context) => {
        ran.push(job.value)
        times.push(clock.monotonicMs())
        return handler(job, context)
      },
      {
        signal: stop.signal,
        onError: (error) => errors.push(error.message),
        onSettled: (outcome) => settled.push(outcome),
        ...runOptions,
      },
    )
    const gaps = () => times.slice(1).map((ms, index) => Math.floor((ms - times[index]) / 100) * 100)
    return { ran, gaps, errors, settled, done, abort: () => stop.abort() }
  }
  return {
    world,
    clock,
    jobs,
    work,
    add: (value, addOptions) => world.run(jobs.add(value, addOptions)),
    get: (name) => world.run(jobs.get(name)),
    letters: () => world.run(world.admin.listDeadLetters('q')),
    busyFor: (ms) => new Promise((resolve) => clock.after(ms, resolve)),
  }
}

/** Notes the clients' requests. */
function watchRequests({ onRequest = () => undefined } = {}) {
  const { request } = ReadyLink.prototype
  const sent = []
  vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(function (api, body, options) {
    const isShare = api === 'ShareFetch' || api === 'ShareAcknowledge'
    const batches = isShare
      ? body.topics.flatMap(({ partitions }) => partitions.flatMap((one) => one.acknowledgementBatches))
      : []
    sent.push(api)
    onRequest(api, batches)
    return request.call(this, api, body, options)
  })
  return sent
}

function fail() {
  throw new Error('down')
}

function postpone(afterMs) {
  throw new RetryError('later', { afterMs, usesAttempt: false })
}

describe("a job's own attempts", () => {
  it.each([
    [{ deliveryLimit: 3, retryBackoffMs: 200 }, [200, 400]],
    [{ deliveryLimit: 1 }, []],
    [{ deliveryLimit: 2 }, [500]],
    [{ deliveryLimit: 99, retryBackoffMs: 0 }, Array(98).fill(0)],
    [{ retryBackoffMs: 300, retryBackoffMaxMs: 700 }, [300, 600, 700]],
    [{ retryBackoffMaxMs: 100 }, [100, 100, 100]],
    [{ retryBackoffMs: 1000 }, [1000, 1500, 1500]],
  ])('%j ends it like the limit of its queue', async (options, gaps) => {
    const queue = { deliveryLimit: 4, retryBackoffMs: 500, retryBackoffMaxMs: 1500, outcomes: true }
    const { world, add, get, work, letters } = await start({ queue })
    await add('job', { name: 'n', ...options })
    const worker = work(fail)
    await world.pass(8000)
    const deliveryCount = gaps.length + 1
    expect(worker.gaps()).toEqual(gaps)
    expect(worker.settled).toEqual(Array(deliveryCount).fill('released'))
    expect(await get('n')).toMatchObject({ state: 'failed', deliveryCount, error: 'down' })
    expect(JSON.stringify(await letters())).toMatch(/exceeded/)
  })

  it('count timeouts, hold after a redrive, and do not pass to a replacement', async () => {
    const { world, add, work, letters, busyFor } = await start({
      queue: { deliveryLimit: 3, retryBackoffMs: 0 },
    })
    await add('old', { name: 'n', deliveryLimit: 1 })
    const { ran } = work(() => busyFor(200), { handlerTimeoutMs: 100 })
    await world.pass(3000)
    await world.run(world.admin.redriveDeadLetters('q'))
    await world.pass(3000)
    expect(ran).toEqual(['old', 'old'])
    await add('never', { name: 'n', deliveryLimit: 1, notBefore: world.nowMs() + HOUR_MS })
    await add('new', { name: 'n', ifExists: 'replace' })
    await world.pass(3000)
    expect([ran.slice(2), (await letters()).length]).toEqual([['new', 'new', 'new'], 2])
  })
})

describe('a postponed job', () => {
  it('keeps its last attempt, its time and its name through a change of leader, and is no failure', async () => {
    const { world, add, get, work } = await start({ ...THREE, queue: { deliveryLimit: 1 } })
    await add('job', { name: 'n' })
    const counts = []
    const { errors, gaps } = work(({ deliveryCount }) => counts.push(deliveryCount) < 3 && postpone(30_000))
    await world.pass(2000)
    await world.restart()
    expect(await get('n')).toMatchObject({ state: 'delayed', deliveryCount: 0 })
    expect(await add('other', { name: 'n' })).toMatchObject({ duplicate: true })
    await world.pass(65_000)
    expect([counts, gaps(), errors]).toEqual([[1, 1, 1], [30_000, 30_000], []])
  })

  it('stays ahead of the other jobs of its key, also of an older one that becomes due', async () => {
    const { world, add, work } = await start({ queue: { orderByKey: true } })
    await add('older', { key: 'k', notBefore: world.nowMs() + 3000 })
    await add('first', { key: 'k' })
    await add('newer', { key: 'k' })
    const { ran } = work(() => ran.length === 1 && postpone(20_000))
    await world.pass(5000)
    await world.restart()
    await world.pass(25_000)
    expect(ran).toEqual(['first', 'first', 'older', 'newer'])
  })

  it('gives way to its replacement', async () => {
    const { world, add, work, busyFor, letters } = await start({ queue: { deliveryLimit: 1 } })
    await add('old', { name: 'n' })
    const { ran } = work(async ({ value }) => value === 'old' && postpone(await busyFor(2000)))
    await world.pass(1000)
    await add('new', { name: 'n', ifExists: 'replace' })
    await world.pass(5000)
    expect([ran, await letters()]).toEqual([['old', 'new'], []])
  })

  it.each([
    [0, Infinity],
    [undefined, 3],
  ])('with afterMs %s starves no other job', async (afterMs, runsMax) => {
    const { world, add, work } = await start({ queue: { retryBackoffMs: 0 } })
    for (const value of ['again', 'other']) await add(value)
    const { ran } = work(({ value }) => value === 'again' && postpone(afterMs), {
      concurrency: 1,
      prefetch: 0,
    })
    await world.pass(1500)
    expect(ran).toContain('other')
    expect(ran.length).toBeLessThanOrEqual(runsMax)
  })

  it('is packed like a retry, so that 12,000 stop no other job and survive a power cut and a backup', async () => {
    const { world, work } = await start({ queue: { deliveryLimit: 1 } })
    await world.send([...Array(12_000).fill('1'), '2'])
    const worker = work(({ value, offset }) => value === 1 && postpone(HOUR_MS + offset), {
      concurrency: 64,
      prefetch: 1000,
    })
    await world.pass(10_000)
    expect(worker.ran.at(-1)).toBe(2)
    worker.abort()
    await world.run(worker.done)
    await world.restart()
    await world.moveByBackup()
    expect((await world.describe()).delayed).toBe(12_000)
    await world.leap(2 * HOUR_MS)
    expect(await world.work(20_000, { concurrency: 64, prefetch: 1000 })).toHaveLength(12_000)
  }, 120_000)

  it('needs a boolean', () => {
    expect(() => new RetryError('later', { usesAttempt: 0 })).toThrow('usesAttempt')
  })
})

describe('a worker that stalls beyond its lock', () => {
  it.each(['before', 'during'])('%s the handler does not undo a cancellation', async (when) => {
    const { world, jobs, add, get } = await start({ queue: { outcomes: true } })
    const worker = world.cluster.client('stalled').jobs('q')
    const node = world.cluster.simulation.node('stalled')
    const ran = []
    void worker.run(async ({ value }) => {
      ran.push(value)
      if (value !== 'during') return value
      node.pause()
      await new Promise((resolve) => node.env.clock.after(1, resolve))
      return value
    })
    await world.run((await add('first')).result())
    await world.pass(200)
    if (when === 'before') node.pause()
    await add(when, { name: 'n' })
    await world.pass(1000)
    expect(await get('n')).toMatchObject({ state: 'running' })
    await world.pass(30_000)
    expect(await world.run(jobs.cancel('n'))).toBe(true)
    node.resume()
    expect(await world.run((await add('last')).result())).toBe('last')
    expect(await get('n')).toMatchObject({ state: 'cancelled' })
    expect(ran).not.toContain('before')
  })

  it.each(['a lost fetch', 'another stall'])(
    'starts no job that it fetched before, also after %s',
    async (cause) => {
      const { world, jobs, work, add, busyFor } = await start({ queue: { lockDurationMs: 15_000 } })
      const { request } = ReadyLink.prototype
      let disturb = null
      vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
        const response = await request.call(this, api, ...rest)
        const now =
          api === 'ShareFetch' &&
          response.responses.some(({ partitions }) => partitions[0].acquiredRecords.length > 0)
            ? disturb
            : null
        if (now === null) return response
        disturb = null
        await busyFor(16_000)
        if (now === 'a lost fetch') throw new ClientError('CLIENT_TIMED_OUT', 'lost', { retriable: true })
        return response
      })
      const { ran } = work()
      await world.pass(3000)
      for (const each of [cause, 'a stall']) {
        disturb = each
        await add(each, { name: 'n' })
        await world.pass(1000)
        await world.run(jobs.cancel('n', { running: true }))
        await world.pass(25_000)
      }
      await add('last')
      await world.pass(3000)
      expect(ran).toEqual(['last'])
    },
  )

  it('still starts its jobs if every fetch seems that slow', async () => {
    const { world, work, add, busyFor } = await start({ queue: { lockDurationMs: 15_000 } })
    const { request } = ReadyLink.prototype
    vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
      if (api === 'ShareFetch') await busyFor(16_000)
      return request.call(this, api, ...rest)
    })
    await add('job')
    const { ran } = work()
    await world.pass(120_000)
    expect(ran).toContain('job')
  })
})

describe('a running worker', () => {
  it('changes its concurrency beside running jobs, and returns the others without using their attempt', async () => {
    const { world, jobs, work, busyFor, letters } = await start({ queue: { deliveryLimit: 1 } })
    await world.send(Array.from({ length: 12 }, (_, n) => `${n}`))
    const worker = work(() => busyFor(10_000), { concurrency: 8, prefetch: 4 })
    const startedAfter = async (concurrency, ms) => {
      jobs.setConcurrency(concurrency)
      await world.pass(ms)
      return worker.ran.length
    }
    expect(await startedAfter(2, 2000)).toBe(2)
    expect(await startedAfter(3, 1000)).toBe(3)
    expect(await startedAfter(0, 1000)).toBe(3)
    expect(await world.work()).toHaveLength(9)
    await world.send(['12', '13'])
    expect(await startedAfter(0, 10_000)).toBe(3)
    expect(await startedAfter(1, 1000)).toBe(4)
    jobs.setConcurrency(0)
    worker.abort()
    await world.run(worker.done)
    expect([worker.settled, await letters()]).toEqual([Array(4).fill('accepted'), []])
  })

  it.each([
    ['runs a brief handler while it fetches the next job', { handlerMs: 15, concurrency: 1, count: 50 }, 60],
    ['fetches in large sets while it stores results', { outcomes: true, concurrency: 8, count: 1000 }, 60],
  ])('%s', async (_, { handlerMs = 0, outcomes = false, concurrency, count }, fetchesMax) => {
    const { world, clock, work, busyFor } = await start({ queue: { outcomes } })
    await world.send(Array(count).fill('1'))
    const sent = watchRequests()
    const ends = []
    await world.run(
      new Promise((resolve) => {
        const handler = async () => {
          if (handlerMs > 0) await busyFor(handlerMs)
          if (ends.push(clock.monotonicMs()) === count) resolve()
        }
        work(handler, { concurrency })
      }),
    )
    expect(sent.filter((api) => api === 'ShareFetch').length).toBeLessThan(fetchesMax)
    if (handlerMs > 0) expect(ends.at(-1) - ends.at(-41)).toBeLessThan(40 * handlerMs + 10)
  })

  it('drains without a limit', async () => {
    const { world, add, work, busyFor } = await start()
    await add('job')
    const worker = work(() => busyFor(100_000), { drainTimeoutMs: Infinity })
    await world.pass(1000)
    worker.abort()
    await world.run(worker.done)
    expect(worker.settled).toEqual(['accepted'])
  })

  it('keeps the slot and the lock of a finished job until its result is stored, without a timeout', async () => {
    const { world, add, work } = await start({ ...THREE, queue: { deliveryLimit: 1, outcomes: true } })
    const change = { type: 'topic', name: 'q-outcomes', set: { 'min.insync.replicas': '3' } }
    await world.run(world.admin.alterConfigs([change]))
    const { node } = world.cluster.hosts[2]
    node.pause()
    await world.pass(40_000)
    const added = [await add(1), await add(2)]
    const worker = work(({ value }) => value, { handlerTimeoutMs: 1000, concurrency: 1 })
    await world.pass(200_000)
    expect([worker.ran, worker.settled]).toEqual([[1], []])
    node.resume()
    expect(await world.run(Promise.all(added.map((job) => job.result())))).toEqual([1, 2])
    expect([worker.ran, worker.errors]).toEqual([[1, 2], []])
  }, 120_000)

  it('follows added outcomes and priorities', async () => {
    const { world, add, work, busyFor } = await start(THREE)
    await add('long')
    const worker = work((job) => (job.value === 'long' ? busyFor(20_000) : job.priority))
    await world.pass(2000)
    const resultOf = async (settings, priority) => {
      const jobs = world.newClient().jobs('q', settings)
      await world.run(jobs.get('none'))

      const startMs = world.nowMs()
      const result = await world.run(jobs.add('job', { priority }).then((job) => job.result()))
      expect(world.nowMs() - startMs).toBeLessThan(2000)
      return result
    }
    expect(await resultOf({ outcomes: true })).toBe('normal')
    expect(await resultOf({ priorities: ['high', 'normal'] }, 'high')).toBe('high')
    await world.pass(20_000)
    expect(worker.settled).toEqual(Array(3).fill('accepted'))
  })

  it('is not slowed by outcomes and priorities that have no topic, and follows them once they have', async () => {
    const { world, add, work } = await start()
    const settings = { outcomes: true, priorities: ['high', 'normal'] }
    const { ran } = work(({ value }) => value, { concurrency: 1 })
    await world.pass(2000)
    await world.run(world.admin.configureQueue('q', settings))
    await world.pass(10_000)
    for (const n of [1, 2, 3]) await add(n)
    await world.pass(200)
    expect(ran).toEqual([1, 2, 3])
    const jobs = world.newClient().jobs('q', settings)
    await world.run(jobs.get('none'))
    await world.pass(5000)
    expect(await world.run(jobs.add(4, { priority: 'high' }).then((job) => job.result()))).toBe(4)
  })

  it.each([
    [1, 1],
    [3, 3],
  ])('acknowledges at once beside a waiting fetch, with %i brokers', async (brokers, partitions) => {
    const { world, clock, add, work, busyFor } = await start({ brokers, queue: { partitions } })
    const waits = []
    let endedMs = 0
    const sent = watchRequests({
      onRequest: (_, batches) => batches.length > 0 && waits.push(clock.monotonicMs() - endedMs),
    })
    work(async ({ value }) => {
      await busyFor(value)
      endedMs = clock.monotonicMs()
    })
    await world.pass(2000)
    for (const handlerMs of [1, 10, 120, 300, 333]) {
      await add(handlerMs)
      await world.pass(1000)
    }
    expect(waits).toHaveLength(5)
    expect(Math.max(...waits)).toBeLessThan(10)
    sent.length = 0
    await world.pass(10_000)
    expect(new Set(sent)).toEqual(new Set(['ShareFetch', 'ShareGroupHeartbeat', 'WatchKeys']))
    expect(sent.length).toBeLessThanOrEqual(20 * brokers + 3 + 2)
  })
})

describe('a cancellation', () => {
  it.each([2 ** 53, -(2 ** 63)])('with request ID %d is refused, and stops no queue', async (requestId) => {
    const { world, add, jobs, work } = await start()
    await add('job', { name: 'n' })
    const { request } = ReadyLink.prototype
    vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(function (api, body, options) {
      return request.call(
        this,
        api,
        api === 'CancelJob' || api === 'ChangeJobs' ? { ...body, requestId } : body,
        options,
      )
    })
    for (const running of [false, true])
      await expect(world.run(jobs.cancel('n', { running }))).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
      })
    const { ran } = work()
    await world.pass(2000)
    expect(ran).toEqual(['job'])
  })
})
