/** The habits of public applications on BullMQ. Each scenario runs on both systems, and the application must see the same. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Queue, QueueEvents, Worker } from 'bullmq'
import { describe, expect, it, onTestFinished } from 'vitest'
import { json } from '../../../src/index.ts'
import { type AppJob, type AppQueue, type AppSettings, onBullmq, onMillrace } from './adapters.ts'
import { startServers } from './servers.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const WAIT = { timeout: 120_000, interval: 100 }
const EMPTY = { waiting: 0, delayed: 0, running: 0, failed: 0 }
const { redis, client } = await startServers()
let queueCount = 0

type Scenario = (queue: AppQueue) => Promise<unknown>

async function runOnBoth(settings: AppSettings, scenario: Scenario) {
  const name = `habit-${++queueCount}`
  return {
    bullmq: await scenario(onBullmq(redis, name, settings)),
    millrace: await scenario(onMillrace(client, name, settings)),
  }
}

function habit(title: string, settings: AppSettings, scenario: Scenario, seen: unknown): void {
  it(title, { timeout: 300_000 }, async () => {
    expect(await runOnBoth(settings, scenario)).toEqual({ bullmq: seen, millrace: seen })
  })
}

const untilCounts = (queue: AppQueue, counts: Partial<typeof EMPTY>) =>
  expect.poll(() => queue.counts(), WAIT).toEqual({ ...EMPTY, ...counts })
const numbers = (count: number) => Array.from({ length: count }, (_, index) => index + 1)

function fail(): never {
  throw new Error('the host is down')
}

/** Starts a worker, and returns the list of its attempts. */
function record(queue: AppQueue, handler: (job: AppJob) => unknown = () => null): string[] {
  const runs: string[] = []
  queue.work((job) => {
    runs.push(`${String(job.data)} ${job.attempt}`)
    return handler(job)
  })
  return runs
}

/** Fails a job until it has no attempt left, and tells whether each pause lasted at least its time. */
const pausesLast =
  (pausesMs: readonly number[]): Scenario =>
  async (queue) => {
    const times: number[] = []
    await queue.add('job')
    const runs = record(queue, () => (times.push(Date.now()), fail()))
    await untilCounts(queue, { failed: 1 })
    // Both systems round times to milliseconds.
    return { runs, lasted: pausesMs.map((ms, index) => times[index + 1]! - times[index]! >= ms - 2) }
  }

describe('Langfuse', () => {
  habit(
    'adds an ID only once, and counts its jobs',
    {},
    async (queue) => {
      for (const data of ['first', 'second']) await queue.add(data, { id: 'trace' })
      await queue.add('other', { id: 'other' })
      const counts = await queue.counts()
      const runs = record(queue)
      await untilCounts(queue, {})
      return { counts, runs }
    },
    { counts: { ...EMPTY, waiting: 2 }, runs: ['first 1', 'other 1'] },
  )

  habit(
    'has attempts and a backoff for each queue',
    { attempts: 3, backoffMs: 300 },
    pausesLast([300, 300]),
    { runs: ['job 1', 'job 2', 'job 3'], lasted: [true, true] },
  )

  habit(
    'redrives its failed jobs',
    { attempts: 1 },
    async (queue) => {
      let isDown = true
      const done: unknown[] = []
      for (const data of ['a', 'b']) await queue.add(data)
      queue.work(({ data }) => (isDown ? fail() : done.push(data)))
      await untilCounts(queue, { failed: 2 })
      isDown = false
      await queue.redrive()
      await untilCounts(queue, {})
      return done.sort()
    },
    ['a', 'b'],
  )
})

describe('Outline', () => {
  habit(
    'awaits a result or a failure in a request',
    { attempts: 1 },
    async (queue) => {
      queue.work(({ data }) => (data === 'bad' ? fail() : { exported: data }))
      const outcomeOf = async (data: string) =>
        (await queue.add(data)).result().catch((error: Error) => error.message)
      return [await outcomeOf('good'), await outcomeOf('bad')]
    },
    [{ exported: 'good' }, expect.stringContaining('the host is down')],
  )

  habit(
    'has four priorities',
    {},
    async (queue) => {
      for (const priority of ['low', 'background', 'high', 'normal']) await queue.add(priority, { priority })
      // Millrace's order is exact for a slot that was busy for 200 ms.
      const runs = record(queue, () => sleep(250))
      await untilCounts(queue, {})
      return runs
    },
    ['high 1', 'normal 1', 'low 1', 'background 1'],
  )

  habit(
    'gives each task 1 to 5 attempts, as Medusa does each event',
    {},
    async (queue) => {
      for (const attempts of numbers(5)) await queue.add(attempts, { attempts })
      const runs = record(queue, fail)
      await untilCounts(queue, { failed: 5 })
      return runs.sort()
    },
    numbers(5).flatMap((task) => numbers(task).map((attempt) => `${task} ${attempt}`)),
  )

  habit(
    'counts delayed jobs without a worker',
    {},
    async (queue) => {
      for (const priority of ['high', 'low']) await queue.add('later', { priority, delayMs: HOUR_MS })
      await queue.add('now')
      return queue.counts()
    },
    { ...EMPTY, waiting: 1, delayed: 2 },
  )
})

describe('Infisical', () => {
  habit(
    'renews a lease by replacing its job',
    {},
    async (queue) => {
      const runs = record(queue)
      const startMs = Date.now()
      for (const hours of [1, 2])
        await queue.add(hours, { id: 'lease', delayMs: hours * HOUR_MS, replaces: true })
      const hours = (await queue.dueTimes()).map((dueMs) => Math.round((dueMs - startMs) / HOUR_MS))
      await queue.add('revoke', { id: 'lease', delayMs: 50, replaces: true })
      await untilCounts(queue, {})
      return { hours, runs }
    },
    { hours: [2], runs: ['revoke 1'] },
  )

  habit(
    'retries one job after a minute and another after four hours',
    {},
    async (queue) => {
      await queue.add('sync', { attempts: 3, backoffMs: MINUTE_MS })
      await queue.add('revoke', { attempts: 10, backoffMs: 4 * HOUR_MS })
      let failedMs = 0
      queue.work(() => ((failedMs = Date.now()), fail()))
      await untilCounts(queue, { delayed: 2 })
      return (await queue.dueTimes()).map((dueMs) => Math.round((dueMs - failedMs) / MINUTE_MS))
    },
    [1, 240],
  )

  habit(
    'gives those jobs 3 and 10 attempts',
    {},
    async (queue) => {
      await queue.add('sync', { attempts: 3, backoffMs: 10 })
      await queue.add('revoke', { attempts: 10, backoffMs: 40 })
      const attempts: Record<string, number> = {}
      queue.work(({ data, attempt }) => ((attempts[String(data)] = attempt), fail()))
      await untilCounts(queue, { failed: 2 })
      return attempts
    },
    { sync: 3, revoke: 10 },
  )
})

describe('Medusa', () => {
  habit(
    'cancels a timeout by name',
    {},
    async (queue) => {
      await queue.add('timeout', { id: 'step', delayMs: HOUR_MS })
      return [await queue.remove('step'), await queue.remove('step'), await queue.counts()]
    },
    ['timeout', null, EMPTY],
  )

  habit(
    "changes a waiting job's data",
    {},
    async (queue) => {
      await queue.add('old', { id: 'event' })
      await queue.update('event', 'new')
      const runs = record(queue)
      await untilCounts(queue, {})
      return runs
    },
    ['new 1'],
  )

  it("changes a running job's data for its retry, and only Millrace then counts the attempts anew", async () => {
    const seen = await runOnBoth({ attempts: 3 }, async (queue) => {
      await queue.add('old', { id: 'event' })
      const runs = record(queue, ({ data }) => data === 'old' && queue.update('event', 'new').then(fail))
      await expect.poll(() => runs.length, WAIT).toBe(2)
      await untilCounts(queue, {})
      return runs
    })
    expect(seen).toEqual({ bullmq: ['old 1', 'new 2'], millrace: ['old 1', 'new 1'] })
  })
})

describe('Novu', () => {
  habit(
    'pauses and resumes one worker',
    {},
    async (queue) => {
      const runJob = async () => (await queue.add('job')).result()
      const first = queue.work(({ attempt }) => `first ${attempt}`)
      const seen = [await runJob()]
      await first.pause()
      const second = queue.work(({ attempt }) => `second ${attempt}`)
      seen.push(await runJob(), await runJob(), await runJob())
      await second.pause()
      await first.resume()
      return [...seen, await runJob()]
    },
    ['first 1', 'second 1', 'second 1', 'second 1', 'first 1'],
  )

  habit(
    'has a backoff of its own',
    { attempts: 3, backoffOf: (attempt) => 300 * attempt },
    pausesLast([300, 600]),
    { runs: ['job 1', 'job 2', 'job 3'], lasted: [true, true] },
  )

  habit(
    'postpones a job on its last attempt',
    { attempts: 1 },
    async (queue) => {
      const job = await queue.add('job')
      const runs = record(queue, async (running) => {
        if (runs.length < 3) throw await running.postpone(50)
        return 'sent'
      })
      return { result: await job.result(), runs }
    },
    { result: 'sent', runs: ['job 1', 'job 1', 'job 1'] },
  )
})

describe('Misskey', () => {
  const deadCount = 10_500
  habit(
    'reaches a live host behind 10,500 dead ones, whose retries have jitter',
    { attempts: 8, backoffMs: HOUR_MS, jitter: 0.5 },
    async (queue) => {
      const startMs = Date.now()
      await Promise.all(numbers(deadCount).map(() => queue.add('dead')))
      const live = await queue.add('live')
      queue.work(({ data }) => (data === 'dead' ? fail() : 'delivered'), 128)
      const result = await live.result()
      await untilCounts(queue, { delayed: deadCount })
      const times = await queue.dueTimes()
      const [first, last] = [Math.min(...times), Math.max(...times)]
      // A stored due time may be rounded up.
      const isInRange = first >= startMs + HOUR_MS / 2 && last <= Date.now() + HOUR_MS + MINUTE_MS
      return { result, isInRange, isSpread: last - first > 10 * MINUTE_MS }
    },
    { result: 'delivered', isInRange: true, isSpread: true },
  )
})

describe('Ghostfolio', () => {
  habit(
    'joins a job of low priority from a request of high priority',
    {},
    async (queue) => {
      await queue.add('change', { id: 'portfolio', priority: 'low' })
      const joined = await queue.add('request', { id: 'portfolio', priority: 'high' })
      const runs = record(queue, ({ data }) => `computed for the ${String(data)}`)
      const result = await joined.result()
      await untilCounts(queue, {})
      return { result, runs }
    },
    { result: 'computed for the change', runs: ['change 1'] },
  )
})

describe('Immich', () => {
  habit(
    'changes its concurrency beside a long job',
    {},
    async (queue) => {
      const runs: string[] = []
      const ends = new Map<unknown, (result: null) => void>()
      const untilStarted = (count: number) => expect.poll(() => runs.length, WAIT).toBe(count)
      const worker = queue.work(({ data, attempt }) => {
        runs.push(`${String(data)} ${attempt}`)
        return new Promise((resolve) => ends.set(data, resolve))
      }, 2)
      await queue.add('long')
      await untilStarted(1)
      worker.setConcurrency(3)
      for (const data of ['a', 'b', 'c']) await queue.add(data)
      await untilStarted(3)
      worker.setConcurrency(1)
      for (const data of ['a', 'b']) ends.get(data)!(null)
      // Time for a worker that ignores the change to start `c`.
      await sleep(500)
      const beside = runs.toSorted()
      ends.get('long')!(null)
      await untilStarted(4)
      ends.get('c')!(null)
      await untilCounts(queue, {})
      return { beside, after: runs.slice(3) }
    },
    { beside: ['a 1', 'b 1', 'long 1'], after: ['c 1'] },
  )

  habit(
    'pauses, counts and empties a queue before its first job',
    {},
    async (queue) => {
      await queue.pause()
      await queue.empty()
      const counts = [await queue.counts()]
      const runs = record(queue)
      await queue.add('dropped', { id: 'a' })
      await queue.add('dropped', { id: 'b', delayMs: HOUR_MS })
      counts.push(await queue.counts())
      await queue.empty()
      counts.push(await queue.counts())
      const kept = await queue.add('kept')
      await queue.resume()
      await kept.result()
      return { counts, runs }
    },
    { counts: [EMPTY, { ...EMPTY, waiting: 1, delayed: 1 }, EMPTY], runs: ['kept 1'] },
  )

  const album = { recipients: numbers(1000) }
  habit(
    'reads the whole data of a job that it removes',
    {},
    async (queue) => {
      await queue.add(album, { id: 'album', priority: 'low', delayMs: HOUR_MS })
      return [await queue.remove('album'), await queue.counts()]
    },
    [album, EMPTY],
  )
})

it('n8n gets every message through progress on BullMQ, and through a topic of its own on Millrace', async () => {
  const messages = numbers(200)
  const connection = { connection: redis }
  const queue = new Queue('bus', connection)
  const events = new QueueEvents('bus', { ...connection, lastEventId: '0' })
  const received: unknown[] = []
  events.on('progress', ({ data }) => received.push(data))
  const worker = new Worker(
    'bus',
    (job) => Promise.all(messages.map((message) => job.updateProgress(message))),
    connection,
  )
  onTestFinished(async () => void (await Promise.all([worker, events, queue].map((part) => part.close()))))
  await queue.add('job', {})
  await expect.poll(() => received, WAIT).toEqual(messages)

  await client.admin().createTopics([{ name: 'messages', partitions: 1 }])
  const producer = client.producer({ value: json() })
  const jobs = client.jobs('bus', { outcomes: true })
  onTestFinished(() => jobs.close())
  void jobs.run(async (_, { progress }) => {
    await Promise.all(messages.map((message) => progress(message)))
    await producer.sendAll(messages.map((value) => ({ topic: 'messages', value })))
  })
  await (await jobs.add({})).result()
  async function read(topic: string) {
    const values = []
    for await (const { value } of client.consumer({
      topics: [topic],
      from: 'beginning',
      untilEnd: true,
      value: json(),
    }))
      values.push(value)
    return values
  }
  expect(await read('messages')).toEqual(messages)
  const stored = (await read('bus-outcomes')).filter(({ state }) => state === 'running')
  expect(stored.length).toBeLessThan(messages.length)
  expect(stored.at(-1).progress).toBe(messages.at(-1))
})
