/** The load generator for jobs: adds them in bulk and runs them with an empty handler, on Millrace or with BullMQ. */
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as own from '../../src/index.ts'
import { timed } from '../usage.ts'

export const JOB_CONCURRENCY = 8
const BULK_JOBS = 1000
const TEXT = 'x'.repeat(64)

interface MillraceTarget {
  readonly bootstrap: string
  /** The path of the client's module. */
  readonly library: string
}

export type JobTarget = MillraceTarget | { readonly redisPort: number; readonly bullmq: string }

export interface JobWork {
  readonly count: number
  /** The jobs are due at random times within `spreadMs` after `leadMs`. The run ends with those of the first `runMs`. */
  readonly delays: { readonly leadMs: number; readonly spreadMs: number; readonly runMs: number } | null
  /** If set, all jobs have one key in an ordered queue, and each takes this long. Millrace only. */
  readonly oneKeyMs?: number
}

export interface JobResult {
  readonly cpuMs: number
  readonly count: number
  readonly p99LateMs: number
  readonly elapsedMs: number
}

interface Job {
  readonly id: number
  /** Wall clock; 0 for no delay. */
  readonly dueMs: number
  readonly text: string
}

interface JobQueue {
  add(jobs: readonly Job[]): Promise<unknown>
  /** @returns A function that finishes the running jobs and closes the queue. */
  work(handler: (job: Job) => void): () => Promise<unknown>
}

/** As much of BullMQ as is used. It is installed apart from the project. */
interface Bullmq {
  Queue: new (
    name: string,
    options: object,
  ) => { addBulk(jobs: object[]): Promise<unknown>; close(): Promise<void> }
  Worker: new (
    name: string,
    handler: (job: { data: Job }) => Promise<void>,
    options: object,
  ) => { close(): Promise<void> }
}

export async function jobLoad(
  target: JobTarget,
): Promise<{ add(work: JobWork): Promise<number>; run(): Promise<JobResult> }> {
  let queue: JobQueue
  let queueCount = 0
  const awaited = new Set<number>()
  return {
    async add({ count, delays, oneKeyMs }) {
      const name = `jobs-${queueCount++}`
      queue = 'bootstrap' in target ? await openMillrace(target, name, oneKeyMs) : openBullmq(target, name)
      let random = 1
      const startMs = Date.now()
      const jobOf = (id: number): Job => {
        // Park and Miller's generator, so that every run has the same due times.
        random = (random * 48_271) % 0x7fff_ffff
        const afterMs = random % (delays?.spreadMs ?? 1)
        if (delays === null || afterMs < delays.runMs) awaited.add(id)
        return { id, dueMs: delays === null ? 0 : startMs + delays.leadMs + afterMs, text: TEXT }
      }
      const { cpuMs } = await timed(async () => {
        for (let sent = 0; sent < count; sent += BULK_JOBS)
          await queue.add(
            Array.from({ length: Math.min(BULK_JOBS, count - sent) }, (_, at) => jobOf(sent + at)),
          )
      })
      return cpuMs
    },
    async run() {
      const lateTimes: number[] = []
      const startMs = Date.now()
      const { cpuMs } = await timed(
        () =>
          new Promise((resolve, reject) => {
            const close = queue.work(({ id, dueMs }) => {
              if (Date.now() < dueMs) reject(new Error(`Cannot measure the queue: job ${id} ran early`))
              if (!awaited.delete(id)) return
              lateTimes.push(Date.now() - Math.max(startMs, dueMs))
              if (awaited.size === 0) resolve(close())
            })
          }),
      )
      const count = lateTimes.length
      return {
        cpuMs,
        count,
        elapsedMs: Date.now() - startMs,
        p99LateMs: lateTimes.sort((a, b) => a - b)[Math.floor(0.99 * count)]!,
      }
    },
  }
}

async function openMillrace(
  { bootstrap, library }: MillraceTarget,
  name: string,
  oneKeyMs?: number,
): Promise<JobQueue> {
  const { Client, json, NOT_BEFORE_HEADER } = (await import(pathToFileURL(library).href)) as typeof own
  const client = new Client({ bootstrap })
  await client.admin().createQueue(name, { partitions: 1, orderByKey: oneKeyMs !== undefined })
  const key = oneKeyMs === undefined ? null : 'account'
  const producer = client.producer({ value: json<Job>() })
  const headersOf = ({ dueMs }: Job): Record<string, string> =>
    dueMs === 0 ? {} : { [NOT_BEFORE_HEADER]: String(dueMs) }
  return {
    add: (jobs) =>
      producer.sendAll(jobs.map((value) => ({ topic: name, key, value, headers: headersOf(value) }))),
    work(handler) {
      const queue = client.queue({ group: name, topics: [name], value: json<Job>() })
      void queue.run(
        ({ value }) =>
          oneKeyMs === undefined ? handler(value!) : sleep(oneKeyMs).then(() => handler(value!)),
        { concurrency: JOB_CONCURRENCY },
      )
      return () => client.close()
    },
  }
}

function openBullmq(
  { redisPort, bullmq }: Exclude<JobTarget, { bootstrap: string }>,
  name: string,
): JobQueue {
  const { Queue, Worker } = createRequire(import.meta.url)(bullmq) as Bullmq
  const connection = { host: '127.0.0.1', port: redisPort }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } })
  return {
    add(jobs) {
      const timestamp = Date.now()
      return queue.addBulk(
        jobs.map((data) => ({ name, data, opts: { timestamp, delay: Math.max(0, data.dueMs - timestamp) } })),
      )
    },
    work(handler) {
      const worker = new Worker(name, async ({ data }) => handler(data), {
        connection,
        concurrency: JOB_CONCURRENCY,
      })
      return () => Promise.all([worker.close(), queue.close()])
    },
  }
}
