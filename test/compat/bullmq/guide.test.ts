/**
 * The rows of from-bullmq.md, in their order. Each calls BullMQ with its default arguments, and Millrace as the row says.
 * test/docs/bullmq-rows.test.ts fails if a row has no test here.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { DelayedError, FlowProducer, Queue, UnrecoverableError, WaitingError, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import { expect, onTestFinished } from 'vitest'
import { Client, json, RejectError, RetryError, silentLogger } from '../../../src/index.ts'
import { enableOpenTelemetry } from '../../../src/opentelemetry.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { bootstrap, client, closing, eventually, redis as connection, row } from './guide-rows.ts'

const HOUR_MS = 3_600_000
const ONE = { concurrency: 1 }
/** BullMQ's default: one attempt, and no backoff. */
const ONCE = { deliveryLimit: 1 }
const NO_BACKOFF = { retryBackoffMs: 0, retryBackoffMaxMs: 0 }
const [DELAY, later] = [{ delay: HOUR_MS }, () => ({ notBefore: Date.now() + HOUR_MS })]
const numbers = (count) => Array.from({ length: count }, (_, index) => index)
const hoursUntil = (timeMs) => Math.round((timeMs - Date.now()) / HOUR_MS)
const aborted = (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve))
const lasts = (times, pausesMs) => pausesMs.map((ms, index) => times[index + 1] - times[index] >= ms - 2)

function fail() {
  throw new Error('the host is down')
}

/** The due times of a BullMQ queue's delayed jobs. */
async function dueTimes(queue) {
  const scored = await connection.zrange(queue.toKey('delayed'), 0, '-1', 'WITHSCORES')
  return scored.filter((_, index) => index % 2 === 1).map((score) => Math.floor(Number(score) / 4096))
}

/** A handler that takes a while, and notes how many run at its start. */
function overlapping(seen) {
  let count = 0
  return async () => {
    seen.push(++count)
    await sleep(300)
    count--
  }
}

/** Gives each system's queue these failed jobs. */
const failed = {
  async bullmq({ queue, work, idle }, values) {
    for (const value of values) await queue.add('job', value)
    const worker = work(async () => fail())
    await idle()
    await worker.close()
  },
  async millrace({ open }, values) {
    const jobs = open()
    for (const value of values) await jobs.add(value, ONCE)
    void jobs.run(fail, ONE)
    await jobs.untilIdle()
    await jobs.close()
  },
}

// Add jobs

row(
  'new Queue(name), prefix',
  async ({ name, queue }) => {
    const prefixed = closing(new Queue(name, { connection, prefix: 'shop' }))
    await prefixed.add('job', 1)
    return [await prefixed.count(), await queue.count()]
  },
  async ({ name, jobs }) => {
    const prefixed = closing(client.jobs(`shop.${name}`))
    await prefixed.add(1)
    return [(await prefixed.counts()).waiting, (await jobs.counts()).waiting]
  },
  [1, 0],
)

row(
  'queue.add(kind, data)',
  async ({ queue, work, idle, seen }) => {
    for (const data of [1, 2]) await queue.add('mail', data)
    work(async ({ name, data }) => seen.push(`${name} ${data}`))
    await idle()
  },
  async ({ jobs, seen }) => {
    for (const data of [1, 2]) await jobs.add({ kind: 'mail', data })
    void jobs.run(({ value }) => seen.push(`${value.kind} ${value.data}`), ONE)
    await jobs.untilIdle()
  },
  ['mail 1', 'mail 2'],
)

row(
  'addBulk',
  async ({ queue }) => {
    await queue.addBulk(numbers(3).map((data) => ({ name: 'job', data })))
    return queue.count()
  },
  async ({ jobs }) => {
    await Promise.all(numbers(3).map((data) => jobs.add(data)))
    return (await jobs.counts()).waiting
  },
  3,
)

row(
  'defaultJobOptions',
  async ({ name, work, idle, seen }) => {
    const queue = closing(new Queue(name, { connection, defaultJobOptions: { attempts: 2 } }))
    await queue.add('job', 'default')
    await queue.add('job', 'own', { attempts: 1 })
    work(async ({ data }) => (seen.push(data), fail()))
    await idle()
    return seen.sort()
  },
  async ({ jobs, seen }) => {
    const defaults = { deliveryLimit: 2, ...NO_BACKOFF }
    await jobs.add('default', { ...defaults })
    await jobs.add('own', { ...defaults, deliveryLimit: 1 })
    void jobs.run(({ value }) => (seen.push(value), fail()))
    await jobs.untilIdle()
    return seen.sort()
  },
  ['default', 'default', 'own'],
)

row(
  'delay',
  async ({ queue, work, idle, seen }) => {
    seen.push(Date.now())
    await queue.add('job', 1, { delay: 1500 })
    work(async () => seen.push(Date.now()))
    await idle()
    return lasts(seen, [1500])
  },
  async ({ jobs, seen }) => {
    seen.push(Date.now())
    await jobs.add(1, { notBefore: Date.now() + 1500 })
    void jobs.run(() => seen.push(Date.now()))
    await jobs.untilIdle()
    return lasts(seen, [1500])
  },
  [true],
)

row(
  'priority',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 'low', { priority: 2 })
    await queue.add('job', 'high', { priority: 1 })
    work(async ({ data }) => seen.push(data))
    await idle()
  },
  async ({ open, seen }) => {
    const jobs = open({ priorities: ['high', 'normal', 'low'] })
    for (const priority of ['low', 'high']) await jobs.add(priority, { priority })
    void jobs.run(({ value }) => sleep(250, seen.push(value)), ONE)
    await jobs.untilIdle()
  },
  ['high', 'low'],
)

row(
  'jobId, deduplication: { id }',
  async ({ queue }) => {
    for (const data of [1, 2]) await queue.add('job', data, { jobId: 'a' })
    for (const data of [3, 4]) await queue.add('job', data, { deduplication: { id: 'b' } })
    return (await queue.getWaiting()).map(({ data }) => data).sort()
  },
  async ({ jobs }) => {
    for (const value of [1, 2, 3, 4]) await jobs.add(value, { name: value < 3 ? 'a' : 'b' })
    return (await jobs.list()).map(({ value }) => value).sort()
  },
  [1, 3],
)

row(
  'deduplication: { id, ttl }',
  async ({ queue, work, idle, seen }) => {
    work(async ({ data }) => seen.push(data))
    for (const data of [1, 2])
      await queue.add('job', data, { deduplication: { id: 'a', ttl: 60_000 } }).then(idle)
  },
  async ({ open, seen }) => {
    const jobs = open({ deduplicationWindowMs: 60_000 })
    void jobs.run(({ value }) => seen.push(value))
    for (const value of [1, 2]) await jobs.add(value, { id: 'a' }).then(() => jobs.untilIdle())
  },
  [1],
)

row(
  'Debouncing, keepLastIfActive',
  async ({ queue, work, idle, seen }) => {
    const deduplication = { id: 'a', ttl: 500, extend: true, replace: true }
    for (const data of [1, 2]) await queue.add('job', data, { delay: 500, deduplication })
    const keep = (data) => queue.add('job', data, { deduplication: { id: 'b', keepLastIfActive: true } })
    work(async ({ data }) => {
      seen.push(data)
      if (data === 3) for (const next of [4, 5]) await keep(next)
    })
    await idle()
    await keep(3).then(idle)
  },
  async ({ jobs, seen }) => {
    const replace = (value, notBefore) => jobs.add(value, { name: 'a', ifExists: 'replace', notBefore })
    for (const value of [1, 2]) await replace(value, Date.now() + 500)
    void jobs.run(async ({ value }) => {
      seen.push(value)
      if (value === 3) for (const next of [4, 5]) await replace(next)
    })
    await jobs.untilIdle()
    await replace(3).then(() => jobs.untilIdle())
  },
  [2, 3, 5],
)

row(
  'job.updateData',
  async ({ queue, work, idle, seen }) => {
    await (await queue.add('job', { step: 0 }, { attempts: 3 })).updateData({ step: 1 })
    work(async (job) => {
      await job.updateData({ step: seen.push(job.data.step) + 1 })
      fail()
    })
    await idle()
  },
  async ({ name, jobs, seen }) => {
    const [keys, options] = [client.keys({ value: json() }), { name: 'a', deliveryLimit: 3, ...NO_BACKOFF }]
    await jobs.add({ step: 0 }, options)
    await jobs.add({ step: 1 }, { ...options, ifExists: 'replace' })
    void jobs.run(async (job) => {
      const key = `${name}/${job.name}`
      const { step } = (await keys.get(key))?.value ?? job.value
      await keys.put(key, { step: seen.push(step) + 1 })
      fail()
    })
    await jobs.untilIdle()
  },
  [1, 2, 3],
)

row(
  'job.changePriority',
  async ({ queue }) => {
    await (
      await queue.add('job', 'data', { jobId: 'a', priority: 2, ...DELAY })
    ).changePriority({ priority: 1 })
    const { data, priority } = await queue.getJob('a')
    return [data, priority === 1, (await dueTimes(queue)).map(hoursUntil)]
  },
  async ({ open }) => {
    const jobs = open({ priorities: ['high', 'normal'] })
    await jobs.add('data', { name: 'a', ...later() })
    const { value, dueMs } = await jobs.get('a', { withValue: true })
    await jobs.add(value, { name: 'a', ifExists: 'replace', notBefore: dueMs, priority: 'high' })
    const all = await jobs.list()
    return [all[0].value, all[0].priority === 'high', all.map((job) => hoursUntil(job.dueMs))]
  },
  ['data', true, [1]],
)

row(
  'job.changeDelay',
  async ({ queue }) => {
    await (await queue.add('job', 1, DELAY)).changeDelay(3 * HOUR_MS)
    return (await dueTimes(queue)).map(hoursUntil)
  },
  async ({ name, jobs }) => {
    await jobs.add(1, { name: 'a', ...later() })
    await client.admin().rescheduleJob(name, await jobs.get('a'), Date.now() + 3 * HOUR_MS)
    return (await jobs.list()).map(({ dueMs }) => hoursUntil(dueMs))
  },
  [3],
)

row(
  'The events deduplicated and duplicated',
  async ({ queue, events, seen, until }) => {
    for (const event of ['duplicated', 'deduplicated']) events.on(event, () => seen.push(true))
    for (const options of [{ jobId: 'a' }, { deduplication: { id: 'b' } }])
      for (const data of [1, 2]) await queue.add('job', data, options)
    await until(2)
  },
  async ({ jobs, seen }) => {
    for (const options of [{ name: 'a' }, { id: 'b' }])
      for (const value of [1, 2]) if ((await jobs.add(value, options)).duplicate) seen.push(true)
  },
  [true, true],
)

row(
  'removeOnComplete, removeOnFail',
  async ({ queue, work, idle }) => {
    for (const data of ['good', 'bad'])
      await queue.add('job', data, { removeOnComplete: true, removeOnFail: true })
    work(async ({ data }) => data === 'bad' && fail())
    await idle()
    return [await queue.getCompletedCount(), await queue.getFailedCount()]
  },
  async ({ name }) => {
    const own = await startOwn({ 'log.retention.check.interval.ms': '200' })
    const [jobs, topics] = [own.jobs(name, { deduplicationWindowMs: 0 }), [name, `${name}-dead-letters`]]
    for (const value of ['good', 'bad']) await jobs.add(value, ONCE)
    void jobs.run(({ value }) => value === 'bad' && fail())
    await jobs.untilIdle()
    await own
      .admin()
      .alterConfigs(topics.map((topic) => ({ type: 'topic', name: topic, set: { 'retention.ms': 1 } })))
    const offsets = (at) => own.admin().listOffsets(topics.map((topic) => ({ topic, partition: 0, at })))
    const ends = await offsets('latest')
    const kept = async () =>
      (await offsets('earliest')).map(({ offset }, index) => ends[index].offset - offset)
    await eventually(kept).toEqual([0, 0])
    return kept()
  },
  [0, 0],
)

/** A client of a further broker, with these settings. */
async function startOwn(settings) {
  const directory = temporaryDirectory('bullmq-row')
  const broker = await BrokerProcess.start({
    directory,
    settings: { 'offsets.topic.num.partitions': '1', ...settings },
  })
  onTestFinished(() => broker.kill())
  return closing(new Client({ bootstrap: broker.bootstrap, logger: silentLogger }))
}

const failsQuickly = (adding) =>
  Promise.race([
    adding.then(
      () => 'added',
      () => 'failed',
    ),
    sleep(5000, 'waits'),
  ])

row(
  'skipWaitingForReady',
  async ({ name }) => {
    const [port] = await reservePorts(1)
    const absent = new Redis({ host: '127.0.0.1', port, enableOfflineQueue: false }).on(
      'error',
      () => undefined,
    )
    onTestFinished(() => absent.disconnect())
    const queue = new Queue(name, { connection: absent, skipWaitingForReady: true, skipVersionCheck: true })
    return failsQuickly(closing(queue.on('error', () => undefined)).add('job', 1))
  },
  async ({ name }) => {
    const [port] = await reservePorts(1)
    const absent = closing(new Client({ bootstrap: `127.0.0.1:${port}`, logger: silentLogger }))
    return failsQuickly(absent.jobs(name, { lineTimeoutMs: 500, deliveryTimeoutMs: 500 }).add(1))
  },
  'failed',
)

// Retries

row(
  'attempts',
  async ({ queue, work, idle, seen }) => {
    for (const attempts of [undefined, 12])
      await queue.add('job', attempts ?? 'default', attempts && { attempts })
    work(async ({ data }) => (seen.push(data), fail()))
    await idle()
    return ['default', 12].map((data) => seen.filter((one) => one === data).length)
  },
  async ({ jobs, seen }) => {
    for (const attempts of [undefined, 12])
      await jobs.add(attempts ?? 'default', { deliveryLimit: attempts ?? 1, ...NO_BACKOFF })
    void jobs.run(({ value }) => (seen.push(value), fail()), ONE)
    await jobs.untilIdle()
    return ['default', 12].map((data) => seen.filter((one) => one === data).length)
  },
  [1, 12],
)

row(
  'job.attemptsMade + 1 >= job.opts.attempts',
  async ({ queue, work, idle, seen }) => {
    work(async (job) => (seen.push(job.attemptsMade + 1 >= job.opts.attempts), fail()))
    for (const options of [undefined, { attempts: 2 }]) await queue.add('job', 1, options).then(idle)
  },
  async ({ jobs, seen }) => {
    void jobs.run((job) => (seen.push(job.isLastAttempt), fail()))
    for (const deliveryLimit of [1, 2])
      await jobs.add(1, { deliveryLimit, ...NO_BACKOFF }).then(() => jobs.untilIdle())
  },
  [true, false, true],
)

row(
  'backoff',
  async ({ queue, work, seen, until }) => {
    await queue.add('job', 'fixed', { attempts: 3, backoff: { type: 'fixed', delay: HOUR_MS } })
    await queue.add('job', 'doubled', { attempts: 3, backoff: { type: 'exponential', delay: HOUR_MS } })
    work(async () => (seen.push(1), fail()))
    for (const count of [2, 4]) {
      await queue.promoteJobs()
      await until(count)
      await eventually(() => queue.getDelayedCount()).toBe(2)
    }
    return (await dueTimes(queue)).map(hoursUntil)
  },
  async ({ jobs }) => {
    for (const retryBackoffMaxMs of [HOUR_MS, 100 * HOUR_MS])
      await jobs.add(1, { deliveryLimit: 3, retryBackoffMs: HOUR_MS, retryBackoffMaxMs })
    void jobs.run(fail)
    await jobs.untilIdle({ delayed: false })
    await jobs.promoteAll()
    await jobs.untilIdle({ delayed: false })
    return (await jobs.list()).map(({ dueMs }) => hoursUntil(dueMs)).sort()
  },
  [1, 2],
)

const spreadOf = (times) => [...new Set(times.map(hoursUntil))].sort((a, b) => a - b)

row(
  'jitter',
  async ({ queue, work }) => {
    const opts = { attempts: 2, backoff: { type: 'fixed', delay: 4 * HOUR_MS, jitter: 0.5 } }
    await queue.addBulk(numbers(100).map((data) => ({ name: 'job', data, opts })))
    work(async () => fail())
    await eventually(() => queue.getDelayedCount()).toBe(100)
    return spreadOf(await dueTimes(queue))
  },
  async ({ open }) => {
    const jobs = open({ retryJitterPercent: 100 * 0.5 })
    const options = { deliveryLimit: 2, retryBackoffMs: 4 * HOUR_MS, retryBackoffMaxMs: 4 * HOUR_MS }
    await Promise.all(numbers(100).map((value) => jobs.add(value, options)))
    void jobs.run(fail)
    await jobs.untilIdle({ delayed: false })
    return spreadOf((await jobs.list()).map(({ dueMs }) => dueMs))
  },
  [2, 3, 4],
)

row(
  'backoffStrategy',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 1, { attempts: 3, backoff: { type: 'own' } })
    work(async () => (seen.push(Date.now()), fail()), {
      settings: { backoffStrategy: (count) => 200 * count },
    })
    await idle()
    return [seen.length, ...lasts(seen, [200, 400])]
  },
  async ({ jobs, seen }) => {
    await jobs.add(1, { deliveryLimit: 3, ...NO_BACKOFF })
    void jobs.run(({ deliveryCount }) => {
      seen.push(Date.now())
      throw new RetryError('the host is down', { afterMs: 200 * deliveryCount })
    })
    await jobs.untilIdle()
    return [seen.length, ...lasts(seen, [200, 400])]
  },
  [3, true, true],
)

row(
  'moveToDelayed, moveToWait, RateLimitError',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 1)
    const postponements = [
      (job, token) => job.moveToDelayed(Date.now() + 50, token).then(() => new DelayedError()),
      (job, token) => job.moveToWait(token).then(() => new WaitingError()),
      () => queue.rateLimit(50).then(() => Worker.RateLimitError()),
    ]
    const processor = async (job, token) => {
      const postpone = postponements[seen.push(job.attemptsMade + 1) - 1]
      if (postpone !== undefined) throw await postpone(job, token)
    }
    work(processor, { limiter: { max: 100, duration: 50 } })
    await idle()
  },
  async ({ jobs, seen }) => {
    await jobs.add(1, ONCE)
    void jobs.run(({ deliveryCount }) => {
      if (seen.push(deliveryCount) < 4) throw new RetryError('later', { afterMs: 50, usesAttempt: false })
    })
    await jobs.untilIdle()
  },
  [1, 1, 1, 1],
)

row(
  'UnrecoverableError',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 1, { attempts: 3 })
    work(() => (seen.push(1), Promise.reject(new UnrecoverableError('invalid'))))
    await idle()
    return [seen.length, await queue.getFailedCount()]
  },
  async ({ jobs, seen }) => {
    await jobs.add(1, { deliveryLimit: 3 })
    void jobs.run(() => (seen.push(1), Promise.reject(new RejectError('invalid'))))
    await jobs.untilIdle()
    return [seen.length, (await jobs.counts()).deadLetters]
  },
  [1, 1],
)

row(
  'getFailed',
  async (side) => {
    await failed.bullmq(side, [{ to: 'ada' }])
    return (await side.queue.getFailed()).map(({ data }) => data)
  },
  async (side) => {
    await failed.millrace(side, [{ to: 'ada' }])
    return (await side.jobs.deadLetters()).map(({ value }) => value)
  },
  [{ to: 'ada' }],
)

row(
  'job.retry, retryJobs',
  async (side) => {
    const { queue, seen } = side
    await failed.bullmq(side, [1, 2, 3])
    await (await queue.getFailed())[0].retry()
    seen.push(await queue.getWaitingCount())
    await queue.retryJobs()
    seen.push(await queue.getWaitingCount())
  },
  async (side) => {
    const { jobs, seen } = side
    await failed.millrace(side, [1, 2, 3])
    await jobs.redrive({ only: [(await jobs.deadLetters())[0]] })
    seen.push((await jobs.counts()).waiting)
    await jobs.redrive()
    seen.push((await jobs.counts()).waiting)
  },
  [1, 3],
)

row(
  'failedReason, stacktrace',
  async (side) => {
    await failed.bullmq(side, [1])
    const [{ failedReason, stacktrace }] = await side.queue.getFailed()
    return [failedReason, stacktrace[0]]
  },
  async (side) => {
    await failed.millrace(side, [1])
    const [{ error, stack }] = await side.jobs.deadLetters()
    return [error, stack]
  },
  [expect.stringContaining('the host is down'), expect.stringContaining('at fail')],
)

// Workers

row(
  'new Worker(name, processor)',
  async ({ queue, work, idle, seen }) => {
    for (const data of numbers(3)) await queue.add('job', data)
    work(overlapping(seen))
    await idle()
  },
  async ({ jobs, seen }) => {
    for (const value of numbers(3)) await jobs.add(value)
    void jobs.run(overlapping(seen), { concurrency: 1 })
    await jobs.untilIdle()
  },
  [1, 1, 1],
)

row(
  'worker.concurrency = n',
  async ({ queue, work, idle, seen, until }) => {
    for (const data of numbers(10)) await queue.add('job', data)
    const worker = work(overlapping(seen))
    await until(1)
    worker.concurrency = 3
    await idle()
    return Math.max(...seen)
  },
  async ({ jobs, seen, until }) => {
    for (const value of numbers(10)) await jobs.add(value)
    void jobs.run(overlapping(seen), ONE)
    await until(1)
    jobs.setConcurrency(3)
    await jobs.untilIdle()
    return Math.max(...seen)
  },
  3,
)

row(
  'worker.pause, worker.resume',
  async ({ queue, work, idle, seen }) => {
    const worker = work(async ({ data }) => seen.push(data))
    await queue.add('job', 1).then(idle)
    await worker.pause()
    await queue.add('job', 2)
    seen.push(await sleep(500, 'resumed'))
    await worker.resume()
    await idle()
  },
  async ({ jobs, seen }) => {
    void jobs.run(({ value }) => seen.push(value), ONE)
    await jobs.add(1).then(() => jobs.untilIdle())
    jobs.setConcurrency(0)
    await jobs.add(2)
    seen.push(await sleep(500, 'resumed'))
    jobs.setConcurrency(1)
    await jobs.untilIdle()
  },
  [1, 'resumed', 2],
)

const slowly = (seen) => async () => {
  seen.push('started')
  seen.push(await sleep(2000, 'ended'))
}

row(
  'worker.close()',
  async ({ queue, work, seen, until }) => {
    await queue.add('job', 1)
    const worker = work(slowly(seen))
    await until(1)
    await worker.close()
  },
  async ({ jobs, seen, until }) => {
    await jobs.add(1)
    void jobs.run(slowly(seen), { drainTimeoutMs: Infinity })
    await until(1)
    await jobs.close()
  },
  ['started', 'ended'],
)

row(
  'worker.close(true)',
  async ({ queue, work, seen, until }) => {
    await queue.add('job', 1)
    const worker = work(slowly(seen)).on('error', () => undefined)
    await until(1)
    await worker.close(true)
  },
  async ({ jobs, seen, until }) => {
    await jobs.add(1)
    void jobs.run(slowly(seen), { drainTimeoutMs: 0 })
    await until(1)
    await jobs.close()
  },
  ['started'],
)

const untilAborted = async (seen, signal) => {
  seen.push('started')
  await aborted(signal)
  seen.push('aborted')
  fail()
}

row(
  "The processor's signal",
  async ({ queue, work, idle, seen, until }) => {
    await queue.add('job', 1)
    const worker = work((_job, _token, signal) => untilAborted(seen, signal))
    await until(1)
    worker.cancelAllJobs()
    await idle()
  },
  async ({ jobs, seen }) => {
    await jobs.add(1, ONCE)
    void jobs.run((_, { signal }) => untilAborted(seen, signal), { handlerTimeoutMs: 200 })
    await jobs.untilIdle()
  },
  ['started', 'aborted'],
)

row(
  'worker.cancelJob',
  async ({ queue, work, idle, seen, until }) => {
    await queue.add('job', 1, { jobId: 'a' })
    const worker = work((_job, _token, signal) => untilAborted(seen, signal))
    await until(1)
    worker.cancelJob('a')
    await idle()
  },
  async ({ jobs, seen, until }) => {
    await jobs.add(1, { name: 'a' })
    const worker = jobs.run((_, { signal }) => untilAborted(seen, signal), { drainTimeoutMs: 0 })
    await until(1)
    await jobs.cancel('a', { running: true })
    await Promise.race([worker, jobs.untilIdle()])
  },
  ['started', 'aborted'],
)

const SHORT_LOCKS = {
  'group.share.min.record.lock.duration.ms': '1000',
  'group.share.record.lock.duration.ms': '1000',
}

row(
  'lockDuration, extendLock',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 1)
    work((job, token) => job.extendLock(token, 90_000).then(slowly(seen)), { lockDuration: 90_000 })
    await idle()
  },
  async ({ name, open, seen }) => {
    await expect(open({ lockDurationMs: 90_000 }).configure()).rejects.toThrow('60000')
    // The job outlasts this broker's locks.
    const jobs = (await startOwn(SHORT_LOCKS)).jobs(name)
    await jobs.add(1)
    void jobs.run(slowly(seen))
    await jobs.untilIdle()
  },
  ['started', 'ended'],
)

const pausing = (queue, add, seen) => async (isPaused) => {
  await (isPaused ? queue.pause() : queue.resume())
  await add()
  await sleep(500)
  if (!isPaused) await eventually(() => seen.length).toBe(2)
  return [await queue.isPaused(), seen.length]
}

row(
  'queue.pause, queue.resume, queue.isPaused',
  async ({ queue, work, seen }) => {
    const [step, before] = [pausing(queue, () => queue.add('job', 1), seen), await queue.isPaused()]
    const paused = await step(true).finally(() => work(async () => seen.push(1)))
    return [before, paused, await sleep(500).then(() => seen.length), await step(false)]
  },
  async ({ jobs, seen }) => {
    const [step, before] = [pausing(jobs, () => jobs.add(1), seen), await jobs.isPaused()]
    const paused = await step(true).finally(() => void jobs.run(() => seen.push(1)))
    return [before, paused, await sleep(500).then(() => seen.length), await step(false)]
  },
  [false, [true, 0], 0, [false, 2]],
)

row(
  'limiter, setGlobalRateLimit',
  async ({ queue, work, idle, seen }) => {
    for (const data of numbers(7)) await queue.add('job', data)
    await queue.setGlobalRateLimit(2, 500)
    work(async () => seen.push(Date.now()), { limiter: { max: 2, duration: 500 } })
    await idle()
    return seen.at(-1) - seen[0] > 1000
  },
  async ({ open, seen }) => {
    const jobs = open({ rateLimit: 2, rateLimitIntervalMs: 500 })
    for (const value of numbers(7)) await jobs.add(value)
    void jobs.run(() => seen.push(Date.now()))
    await jobs.untilIdle()
    return seen.at(-1) - seen[0] > 1000
  },
  true,
)

row(
  'setGlobalConcurrency',
  async ({ queue, work, idle, seen }) => {
    await queue.setGlobalConcurrency(2)
    for (const data of numbers(8)) await queue.add('job', data)
    for (const handler of Array(3).fill(overlapping(seen))) work(handler)
    await idle()
    return Math.max(...seen)
  },
  async ({ open, seen }) => {
    const jobs = open({ keyConcurrency: 2 })
    for (const value of numbers(8)) await jobs.add(value, { key: 'all' })
    for (const handler of Array(3).fill(overlapping(seen))) void jobs.run(handler, ONE)
    await jobs.untilIdle()
    return Math.max(...seen)
  },
  2,
)

row(
  'job.data, job.attemptsStarted',
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 'a', { attempts: 2 })
    work(async (job) => (seen.push(`${job.data} ${job.attemptsStarted}`), fail()))
    await idle()
  },
  async ({ jobs, seen }) => {
    await jobs.add('a', { deliveryLimit: 2, ...NO_BACKOFF })
    void jobs.run((job) => (seen.push(`${job.value} ${job.deliveryCount}`), fail()))
    await jobs.untilIdle()
  },
  ['a 1', 'a 2'],
)

row(
  'job.updateProgress',
  async ({ queue, work, idle }) => {
    await queue.add('job', 1, { jobId: 'a' })
    work((job) => job.updateProgress(50))
    await idle()
    return (await queue.getJob('a')).progress
  },
  async ({ open }) => {
    const jobs = open({ outcomes: true })
    await jobs.add(1, { name: 'a' })
    void jobs.run((_, { progress }) => progress(50))
    await jobs.untilIdle()
    return (await jobs.get('a')).progress
  },
  50,
)

row(
  'waitUntilFinished',
  async ({ queue, work, events }) => {
    work(async ({ data }) => 2 * data)
    const job = await queue.add('job', 21, { jobId: 'a' })
    return [await job.waitUntilFinished(events), await (await queue.getJob('a')).waitUntilFinished(events)]
  },
  async ({ open }) => {
    const jobs = open({ outcomes: true })
    void jobs.run(({ value }) => 2 * value)
    return [await (await jobs.add(21, { name: 'a' })).result(), await open().result('a')]
  },
  [42, 42],
)

// Job schedulers

const EACH_SECOND = '* * * * * *'

row(
  'upsertJobScheduler',
  async ({ queue, work, seen, until }) => {
    for (const data of ['old', 'new']) await queue.upsertJobScheduler('a', { pattern: EACH_SECOND }, { data })
    await sleep(3500)
    const waiting = await queue.getJobCountByTypes('waiting', 'delayed')
    work(async ({ data }) => seen.push(data))
    await until(3)
    return [waiting <= 1, ...seen.slice(0, 3)]
  },
  async ({ jobs, open, seen, until }) => {
    for (const value of ['old', 'new']) await open().setSchedule('a', { cron: EACH_SECOND }, value)
    void jobs.run(({ value }) => seen.push(value), ONE)
    jobs.setConcurrency(0)
    await sleep(3500)
    const { waiting } = await jobs.counts()
    jobs.setConcurrency(1)
    await until(3)
    return [waiting <= 1, ...seen.slice(0, 3)]
  },
  [true, 'new', 'new', 'new'],
)

const timeOfDay = (timeMs) => new Date(timeMs).toISOString().slice(11, 16)

row(
  'pattern, tz',
  async ({ queue }) => {
    await queue.upsertJobScheduler('a', { pattern: '0 9 * * *', tz: 'Asia/Tokyo' })
    return timeOfDay((await queue.getJobScheduler('a')).next)
  },
  async ({ jobs }) => {
    await jobs.setSchedule('a', { cron: '0 9 * * *', timeZone: 'Asia/Tokyo' }, null)
    return timeOfDay((await jobs.listSchedules())[0].nextTickMs)
  },
  '00:00',
)

row(
  'every',
  async ({ queue, work, seen, until }) => {
    await queue.upsertJobScheduler('hourly', { every: HOUR_MS }, { data: 'at once' })
    await queue.upsertJobScheduler('a', { every: 300 }, { data: 'tick' })
    work(async ({ data }) => seen.push(data))
    await until(4)
    return seen.slice(0, 4).sort()
  },
  async ({ jobs, seen, until }) => {
    await jobs.setSchedule('hourly', { everyMs: HOUR_MS }, 'in an hour')
    await jobs.add('at once')
    await jobs.setSchedule('a', { everyMs: 300 }, 'tick')
    void jobs.run(({ value }) => seen.push(value), ONE)
    await until(4)
    return seen.slice(0, 4).sort()
  },
  ['at once', 'tick', 'tick', 'tick'],
)

row(
  'getJobSchedulers, removeJobScheduler',
  async ({ queue }) => {
    for (const id of ['a', 'b'])
      await queue.upsertJobScheduler(id, { pattern: '0 9 * * *' }, { data: { id } })
    const removed = [await queue.removeJobScheduler('a'), await queue.removeJobScheduler('a')]
    return [
      removed,
      (await queue.getJobSchedulers()).map(({ key, pattern, template }) => [key, pattern, template.data]),
    ]
  },
  async ({ jobs }) => {
    for (const id of ['a', 'b']) await jobs.setSchedule(id, { cron: '0 9 * * *' }, { id })
    const removed = [await jobs.removeSchedule('a'), await jobs.removeSchedule('a')]
    return [removed, (await jobs.listSchedules()).map(({ name, cron, value }) => [name, cron, value])]
  },
  [[true, false], [['b', '0 9 * * *', { id: 'b' }]]],
)

// Inspect and remove jobs

/** Gives each system's queue the waiting job `now`, and the delayed jobs `soon` and `late`. */
const filled = {
  async bullmq(queue) {
    for (const jobId of ['now', 'soon', 'late'])
      await queue.add('job', jobId, { jobId, ...(jobId !== 'now' && DELAY) })
    return async () => [await queue.getWaitingCount(), await queue.getDelayedCount()]
  },
  async millrace(jobs) {
    for (const name of ['now', 'soon', 'late']) await jobs.add(name, { name, ...(name !== 'now' && later()) })
    return () => jobs.counts().then(({ waiting, delayed }) => [waiting, delayed])
  },
}

row(
  'getJobCounts',
  async ({ queue }) => {
    await filled.bullmq(queue)
    const { waiting, delayed, active, failed: deadLetters } = await queue.getJobCounts()
    return { waiting, delayed, running: active, deadLetters }
  },
  ({ jobs }) => filled.millrace(jobs).then(() => jobs.counts()),
  { waiting: 1, delayed: 2, running: 0, deadLetters: 0 },
)

row(
  'getJobs, getWaiting, getDelayed, getActive',
  async ({ queue }) => {
    await filled.bullmq(queue)
    const lists = await Promise.all([
      queue.getJobs(),
      queue.getWaiting(),
      queue.getDelayed(),
      queue.getActive(),
    ])
    return lists.map((list) => list.map(({ data }) => data).sort())
  },
  async ({ jobs }) => {
    await filled.millrace(jobs)
    const lists = await Promise.all(
      [undefined, ['waiting'], ['delayed'], ['running']].map((states) => jobs.list({ states })),
    )
    return lists.map((list) => list.map(({ value }) => value).sort())
  },
  [['late', 'now', 'soon'], ['now'], ['late', 'soon'], []],
)

row(
  'getJob, getJobState',
  async ({ queue }) => {
    await filled.bullmq(queue)
    return [
      (await queue.getJob('soon')).data,
      await queue.getJobState('soon'),
      (await queue.getJob('none')) ?? null,
    ]
  },
  async ({ jobs }) => {
    await filled.millrace(jobs)
    const { value, state } = await jobs.get('soon', { withValue: true })
    return [value, state, await jobs.get('none')]
  },
  ['soon', 'delayed', null],
)

row(
  'job.remove',
  async ({ queue }) => {
    const counts = await filled.bullmq(queue)
    for (const id of ['now', 'soon']) await (await queue.getJob(id)).remove()
    return counts()
  },
  async ({ jobs }) => {
    const counts = await filled.millrace(jobs)
    for (const name of ['now', 'soon']) await jobs.cancel(name)
    return counts()
  },
  [0, 1],
)

row(
  'job.promote, promoteJobs',
  async ({ queue }) => {
    const counts = await filled.bullmq(queue)
    return [await (await queue.getJob('soon')).promote().then(counts), await queue.promoteJobs().then(counts)]
  },
  async ({ jobs }) => {
    const counts = await filled.millrace(jobs)
    return [await jobs.promote('soon').then(counts), await jobs.promoteAll().then(counts)]
  },
  [
    [2, 1],
    [3, 0],
  ],
)

row(
  'queue.drain()',
  async ({ queue }) => {
    await queue.drain()
    const counts = await filled.bullmq(queue)
    return [await queue.drain().then(counts), await queue.drain(true).then(counts)]
  },
  async ({ jobs }) => {
    await jobs.drain()
    const counts = await filled.millrace(jobs)
    return [await jobs.drain().then(counts), await jobs.drain({ delayed: true }).then(counts)]
  },
  [
    [0, 2],
    [0, 0],
  ],
)

row(
  'queue.clean of failed jobs',
  async (side) => {
    await failed.bullmq(side, [1, 2])
    await sleep(5)
    return [
      (await side.queue.clean(HOUR_MS, 0, 'failed')).length,
      (await side.queue.clean(0, 0, 'failed')).length,
    ]
  },
  async (side) => {
    await failed.millrace(side, [1, 2])
    const only = (await side.jobs.deadLetters()).filter(({ timestamp }) => timestamp < Date.now() - HOUR_MS)
    return [await side.jobs.discard({ only }), await side.jobs.discard()]
  },
  [0, 2],
)

row(
  'queue.obliterate',
  async ({ queue }) => {
    const counts = await filled.bullmq(queue)
    await queue.upsertJobScheduler('a', { every: HOUR_MS })
    await queue.obliterate()
    return [await counts(), await queue.getJobSchedulers()]
  },
  async ({ jobs }) => {
    const counts = await filled.millrace(jobs)
    await jobs.setSchedule('a', { everyMs: HOUR_MS }, null)
    await jobs.destroy()
    return [await counts(), await jobs.listSchedules()]
  },
  [[0, 0], []],
)

row(
  'getWorkers',
  async ({ queue, work, idle }) => {
    work(async () => null)
    await queue.add('job', 1).then(idle)
    return (await queue.getWorkers()).length
  },
  async ({ name, jobs }) => {
    void jobs.run(() => null)
    await jobs.add(1).then(() => jobs.untilIdle())
    return (await client.admin().describeQueues([name]))[0].members.length
  },
  1,
)

// Events and monitoring

row(
  "The worker's completed, failed",
  async ({ queue, work, seen, until }) => {
    for (const data of ['good', 'bad']) await queue.add('job', data)
    work(async ({ data }) => data === 'bad' && fail())
      .on('completed', ({ data }) => seen.push(`${data} completed`))
      .on('failed', ({ data }, { message }) => seen.push(`${data}: ${message}`))
    await until(2)
    return seen.sort()
  },
  async ({ jobs, seen, until }) => {
    for (const value of ['good', 'bad']) await jobs.add(value, ONCE)
    void jobs.run(({ value }) => value === 'bad' && fail(), {
      onSettled: (outcome, { value }) => outcome === 'accepted' && seen.push(`${value} completed`),
      onError: ({ message }, { value }) => seen.push(`${value}: ${message}`),
    })
    await until(2)
    return seen.sort()
  },
  ['bad: the host is down', 'good completed'],
)

row(
  "The worker's stalled",
  async ({ queue, work, idle, seen }) => {
    await queue.add('job', 1)
    const options = { lockDuration: 300, stalledInterval: 200, skipLockRenewal: true }
    work(({ attemptsStarted }) => sleep(attemptsStarted === 1 ? 1500 : 0), options)
      .on('stalled', () => seen.push('stalled'))
      .on('completed', () => seen.push('completed'))
      .on('error', () => undefined)
    await idle()
    await eventually(() => seen.length).toBe(2)
  },
  async ({ name, seen, until }) => {
    const jobs = (await startOwn(SHORT_LOCKS)).jobs(name)
    await jobs.add(1, ONCE)
    const handler = async ({ deliveryCount }, { signal }) => {
      if (deliveryCount > 1) return
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500)
      await aborted(signal)
    }
    const names = { unconfirmed: 'stalled', accepted: 'completed' }
    void jobs.run(handler, { ...ONE, onSettled: (outcome) => seen.push(names[outcome]) })
    await until(2)
  },
  ['stalled', 'completed'],
)

row(
  'QueueEvents',
  async ({ queue, work, events, seen, until }) => {
    events
      .on('progress', ({ data }) => seen.push(data))
      .on('completed', ({ returnvalue }) => seen.push(returnvalue))
    await queue.add('job', 1)
    work((job) => job.updateProgress(50).then(() => 'done'))
    await until(2)
  },
  async ({ name, open, seen }) => {
    const jobs = open({ outcomes: true })
    void jobs.run((_, { progress }) => progress(50).then(() => 'done'))
    await (await jobs.add(1)).result()
    const topics = [`${name}-outcomes`]
    for await (const { value } of client.consumer({
      topics,
      from: 'beginning',
      untilEnd: true,
      value: json(),
    }))
      seen.push(value.result ?? value.progress)
  },
  [50, 'done'],
)

row(
  'getMetrics, exportPrometheusMetrics',
  async ({ queue, work, idle }) => {
    work(async () => null, { metrics: { maxDataPoints: 10 } })
    await queue.add('job', 1).then(idle)
    expect((await queue.getMetrics('completed')).meta.count).toBe(1)
    return /state="completed"} (\d+)/.exec(await queue.exportPrometheusMetrics())[1]
  },
  async ({ name, jobs }) => {
    void jobs.run(() => null)
    await jobs.add(1).then(() => jobs.untilIdle())
    const metrics = await (await fetch(`http://${bootstrap}/metrics`)).text()
    return new RegExp(`millrace_share_completed_attempts_total{.*"${name}".*} (\\d+)`).exec(metrics)[1]
  },
  '1',
)

row(
  'telemetry',
  async ({ name, work, idle, seen }) => {
    const span = new Proxy({}, { get: () => () => undefined })
    const tracer = { startSpan: (title) => (seen.push(title), span) }
    const contextManager = {
      active: () => null,
      with: (_, call) => call(),
      getMetadata: () => '',
      fromMetadata: () => null,
    }
    const telemetry = { tracer, contextManager }
    await closing(new Queue(name, { connection, telemetry })).add('job', 1)
    work(async () => null, { telemetry })
    await idle()
    return [`add ${name}.job`, `process ${name}`].map((title) => seen.includes(title))
  },
  async ({ name, jobs }) => {
    const exporter = new InMemorySpanExporter()
    const tracerProvider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
    onTestFinished(enableOpenTelemetry({ tracerProvider }))
    void jobs.run(() => null)
    await jobs.add(1).then(() => jobs.untilIdle())
    const titles = exporter.getFinishedSpans().map((span) => span.name)
    return [`send ${name}`, `process ${name}`].map((title) => titles.includes(title))
  },
  [true, true],
)

// What Millrace lacks

row(
  'FlowProducer, moveToWaitingChildren',
  async ({ name: queueName, work, events }) => {
    const children = [1, 2].map((data) => ({ name: 'child', queueName, data }))
    const { job } = await closing(new FlowProducer({ connection })).add({
      name: 'parent',
      queueName,
      children,
    })
    work(async (one) =>
      one.name === 'child' ? 10 * one.data : Object.values(await one.getChildrenValues()).sort(),
    )
    return job.waitUntilFinished(events)
  },
  async ({ name, open }) => {
    const [parents, children] = [
      open({ outcomes: true }),
      closing(client.jobs(`${name}-children`, { outcomes: true })),
    ]
    void children.run(({ value }) => 10 * value)
    void parents.run((_, { signal }) =>
      Promise.all(
        [1, 2].map(async (value) =>
          (await children.add(value, { name: `child-${value}` })).result({ signal }),
        ),
      ),
    )
    return (await parents.add(null)).result()
  },
  [10, 20],
)

row(
  "A scheduler's startDate, endDate, limit, immediately",
  async ({ queue, work, idle, seen }) => {
    await queue.upsertJobScheduler('a', { pattern: EACH_SECOND, limit: 2, immediately: true })
    work(async () => seen.push('tick'))
    await idle()
    await sleep(2500)
  },
  async ({ jobs, seen, until }) => {
    await jobs.setSchedule('a', { cron: EACH_SECOND }, null)
    await jobs.add(null, { name: 'a' })
    void jobs.run(() => seen.push('tick') === 2 && jobs.removeSchedule('a'))
    await until(2)
    await sleep(2500)
  },
  ['tick', 'tick'],
)
