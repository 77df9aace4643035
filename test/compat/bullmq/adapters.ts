/** One interface of an application over BullMQ and over Millrace. The Millrace side uses only the handle, as from-bullmq.md maps it. */
import { DelayedError, Queue, QueueEvents, Worker } from 'bullmq'
import type { Redis } from 'ioredis'
import { onTestFinished } from 'vitest'
import { type Client, RetryError } from '../../../src/index.ts'

const PRIORITIES = ['high', 'normal', 'low', 'background']

interface Attempts {
  readonly attempts?: number
  /** Fixed. */
  readonly backoffMs?: number
}

export interface AppSettings extends Attempts {
  readonly jitter?: number
  /** The delay after a failed attempt, in ms. */
  readonly backoffOf?: (attempt: number) => number
}

interface AddOptions extends Attempts {
  readonly id?: string
  readonly priority?: string
  readonly delayMs?: number
  /** Whether it takes the place of a waiting or delayed job with its ID. */
  readonly replaces?: boolean
}

export interface AppJob {
  readonly data: unknown
  readonly attempt: number
  /** Throw what it returns, to run the job later without using an attempt. */
  postpone(afterMs: number): Promise<Error>
}

export interface AppWorker {
  setConcurrency(concurrency: number): void
  pause(): Promise<void>
  resume(): Promise<void>
}

export interface AppQueue {
  add(data: unknown, options?: AddOptions): Promise<{ result(): Promise<unknown> }>
  work(handler: (job: AppJob) => unknown, concurrency?: number): AppWorker
  counts(): Promise<{ waiting: number; delayed: number; running: number; failed: number | null }>
  /** The due times of at least 100 delayed jobs, if there are as many. */
  dueTimes(): Promise<number[]>
  update(id: string, data: unknown): Promise<void>
  /** @returns The job's data, or null if there is no such job. */
  remove(id: string): Promise<unknown>
  pause(): Promise<void>
  resume(): Promise<void>
  empty(): Promise<void>
  redrive(): Promise<void>
}

export function onBullmq(connection: Redis, name: string, settings: AppSettings): AppQueue {
  const { jitter, backoffOf } = settings
  const queue = new Queue(name, { connection })
  const events = new QueueEvents(name, { connection, lastEventId: '0' })
  const workers: Worker[] = []
  onTestFinished(async () => {
    await Promise.all([...workers, events, queue].map((part) => part.close()))
  })
  return {
    async add(data, options = {}) {
      const { id, priority, delayMs, replaces, attempts, backoffMs } = { ...settings, ...options }
      if (replaces === true) await queue.remove(id!)
      const job = await queue.add('job', data, {
        jobId: id,
        priority: priority === undefined ? undefined : PRIORITIES.indexOf(priority) + 1,
        delay: delayMs,
        attempts,
        backoff: backoffOf === undefined ? { type: 'fixed', delay: backoffMs ?? 0, jitter } : { type: 'own' },
      })
      return { result: () => job.waitUntilFinished(events) }
    },
    work(handler, concurrency = 1) {
      const worker = new Worker(
        name,
        async (job, token) =>
          await handler({
            data: job.data,
            attempt: job.attemptsMade + 1,
            postpone: (afterMs) =>
              job.moveToDelayed(Date.now() + afterMs, token).then(() => new DelayedError()),
          }),
        { connection, concurrency, settings: { backoffStrategy: backoffOf } },
      )
      workers.push(worker)
      return {
        setConcurrency: (value) => void (worker.concurrency = value),
        pause: () => worker.pause(),
        resume: async () => await worker.resume(),
      }
    },
    async counts() {
      const { waiting, prioritized, delayed, active, failed } = await queue.getJobCounts()
      return { waiting: waiting + prioritized, delayed, running: active, failed }
    },
    async dueTimes() {
      const scored = await connection.zrange(queue.toKey('delayed'), 0, '-1', 'WITHSCORES')
      return scored.filter((_, index) => index % 2 === 1).map((score) => Math.floor(Number(score) / 4096))
    },
    update: async (id, data) => (await queue.getJob(id))!.updateData(data),
    async remove(id) {
      const job = await queue.getJob(id)
      await job?.remove()
      return job?.data ?? null
    },
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    empty: () => queue.drain(true),
    redrive: () => queue.retryJobs(),
  }
}

export function onMillrace(client: Client, name: string, settings: AppSettings): AppQueue {
  const { jitter = 0, backoffOf } = settings
  const retriesOf = ({ attempts, backoffMs }: Attempts) => ({
    deliveryLimit: attempts,
    retryBackoffMs: backoffMs,
    retryBackoffMaxMs: backoffMs,
  })
  const open = () => {
    const handle = client.jobs(name, {
      ...retriesOf({ backoffMs: 0, ...settings }),
      retryJitterPercent: 100 * jitter,
      partitions: 1,
      priorities: PRIORITIES,
      outcomes: true,
    })
    onTestFinished(() => handle.close())
    return handle
  }
  const jobs = open()
  return {
    add: (data, { id, priority, delayMs, replaces, ...attempts } = {}) =>
      jobs.add(data, {
        name: id,
        ifExists: replaces === true ? 'replace' : undefined,
        priority,
        notBefore: delayMs === undefined ? undefined : Date.now() + delayMs,
        ...retriesOf(attempts),
      }),
    work(handler, concurrency = 1) {
      // `setConcurrency` applies to all workers of a handle.
      const own = open()
      void own.run(
        async ({ value, deliveryCount }) => {
          const postpone = (afterMs: number) =>
            Promise.resolve(new RetryError('later', { afterMs, usesAttempt: false }))
          try {
            return await handler({ data: value, attempt: deliveryCount, postpone })
          } catch (error) {
            if (backoffOf === undefined) throw error
            throw new RetryError(String(error), { afterMs: backoffOf(deliveryCount) })
          }
        },
        { concurrency },
      )
      return {
        setConcurrency: (value) => own.setConcurrency(value),
        pause: () => Promise.resolve(own.setConcurrency(0)),
        resume: () => Promise.resolve(own.setConcurrency(concurrency)),
      }
    },
    async counts() {
      const { deadLetters, ...unfinished } = await jobs.counts()
      return { ...unfinished, failed: deadLetters }
    },
    dueTimes: async () => (await jobs.list({ states: ['delayed'] })).map(({ dueMs }) => dueMs!),
    async update(id, data) {
      const { priority, dueMs } = (await jobs.get(id))!
      await jobs.add(data, { name: id, ifExists: 'replace', priority, notBefore: dueMs })
    },
    async remove(id) {
      const job = await jobs.get(id, { withValue: true })
      return (await jobs.cancel(id)) ? job!.value : null
    },
    pause: () => jobs.pause(),
    resume: () => jobs.resume(),
    async empty() {
      for (const job of await jobs.list({ states: ['waiting', 'delayed'] })) await jobs.cancel(job.name!)
    },
    redrive: async () => void (await jobs.redrive()),
  }
}
