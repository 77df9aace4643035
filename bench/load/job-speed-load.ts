/** The load generator for `job-speeds`: an application that adds jobs one by one and runs them, on Millrace or with BullMQ. */
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from '../../src/index.ts'

export type JobSpeedTarget =
  | { readonly bootstrap: string }
  /** `bullmq` is the path of that package. */
  | { readonly bullmq: string; readonly backend: 'redis' | 'postgres'; readonly port: number }

export type JobSpeedWork =
  /** Adds jobs with `concurrency` calls in flight. The result is adds a second. */
  | { readonly kind: 'add'; readonly count: number; readonly concurrency: number }
  /** Adds a job every 20 ms for an idle worker. The result is the median time from add to start, in ms. */
  | { readonly kind: 'start'; readonly count: number; readonly concurrency: number }
  /** Runs a backlog. The result is jobs a second, from the start of the first job to the end of the last handler. */
  | { readonly kind: 'run'; readonly count: number; readonly concurrency: number; readonly handlerMs: number }

interface Job {
  readonly text: string
  /** From `performance.now()`. */
  readonly addedMs: number
}

interface JobQueue {
  add(job: Job): Promise<unknown>
  /** Starts a worker. The promise rejects if the worker fails. */
  work(concurrency: number, handler: (job: Job) => Promise<void>): Promise<unknown>
  close(): Promise<unknown>
}

interface Closable {
  close(): Promise<void>
}

/** The parts of BullMQ that are used. BullMQ is not a dependency of the project, so its types are not available. */
interface Bullmq {
  readonly createPostgresBackend: unknown
  readonly Queue: new (
    name: string,
    options: object,
    backend: unknown,
  ) => Closable & { add(name: string, job: Job): Promise<unknown> }
  readonly Worker: new (
    name: string,
    handler: (job: { data: Job }) => Promise<void>,
    options: object,
    backend: unknown,
  ) => Closable & { run(): Promise<unknown> }
}

export const JOB_TEXT_BYTES = 200
const TEXT = 'x'.repeat(JOB_TEXT_BYTES)
const ADD_INTERVAL_MS = 20
const BACKLOG_CONCURRENCY = 64
const CASE_MS_MAX = 120_000

const newJob = (): Job => ({ text: TEXT, addedMs: performance.now() })

export async function jobSpeedLoad(
  target: JobSpeedTarget,
): Promise<{ measure(work: JobSpeedWork): Promise<number> }> {
  let queueCount = 0
  return {
    async measure(work) {
      const name = `speeds-${queueCount++}`
      const queue = 'bootstrap' in target ? openMillrace(target.bootstrap, name) : openBullmq(target, name)
      const timeout = sleep(CASE_MS_MAX, null, { ref: false }).then(() => {
        throw new Error(`Cannot measure the queue: the case took longer than ${CASE_MS_MAX} ms`)
      })
      try {
        return await Promise.race([measure(queue, work), timeout])
      } finally {
        await queue.close()
      }
    },
  }
}

async function measure(queue: JobQueue, work: JobSpeedWork): Promise<number> {
  const { count, concurrency } = work
  // The first job creates the queue and opens the connections, and is not measured.
  await queue.add(newJob())
  if (work.kind === 'add') return addJobs(queue, count, concurrency)
  if (work.kind === 'start') return measureStart(queue, count, concurrency)
  await addJobs(queue, count - 1, BACKLOG_CONCURRENCY)
  let startMs: number | undefined
  await runJobs(queue, count, concurrency, async () => {
    startMs ??= performance.now()
    if (work.handlerMs > 0) await sleep(work.handlerMs)
  })
  return (1000 * count) / (performance.now() - startMs!)
}

/** @returns Adds a second. */
async function addJobs(queue: JobQueue, count: number, concurrency: number): Promise<number> {
  const startMs = performance.now()
  let leftCount = count
  const addInTurn = async (): Promise<void> => {
    while (leftCount-- > 0) await queue.add(newJob())
  }
  await Promise.all(Array.from({ length: concurrency }, addInTurn))
  return (1000 * count) / (performance.now() - startMs)
}

/** Resolves when the handler has ended `count` times. */
function runJobs(
  queue: JobQueue,
  count: number,
  concurrency: number,
  handler: (job: Job) => Promise<void> | void,
): Promise<void> {
  let leftCount = count
  return new Promise((resolve, reject) => {
    const handleAndCount = async (job: Job): Promise<void> => {
      await handler(job)
      if (--leftCount === 0) resolve()
    }
    queue.work(concurrency, handleAndCount).catch(reject)
  })
}

async function measureStart(queue: JobQueue, count: number, concurrency: number): Promise<number> {
  const waitsMs: number[] = []
  const running = runJobs(queue, count + 1, concurrency, ({ addedMs }) => {
    waitsMs.push(performance.now() - addedMs)
  })
  // The worker is ready once it has run the first job.
  while (waitsMs.length === 0) await Promise.race([running, sleep(ADD_INTERVAL_MS)])
  for (let added = 0; added < count; added++) await Promise.all([queue.add(newJob()), sleep(ADD_INTERVAL_MS)])
  await running
  return waitsMs.slice(1).sort((a, b) => a - b)[Math.floor(count / 2)]!
}

/** The producer and the worker have a client each, as they have a connection each in BullMQ. */
function openMillrace(bootstrap: string, name: string): JobQueue {
  const [producer, worker] = [new Client({ bootstrap }), new Client({ bootstrap })]
  const jobs = producer.jobs<Job>(name)
  return {
    add: (job) => jobs.add(job),
    work: (concurrency, handler) =>
      worker.jobs<Job>(name).run(({ value }) => handler(value), { concurrency }),
    close: () => Promise.all([producer.close(), worker.close()]),
  }
}

function openBullmq(target: Exclude<JobSpeedTarget, { bootstrap: string }>, name: string): JobQueue {
  const { Queue, Worker, createPostgresBackend } = createRequire(import.meta.url)(target.bullmq) as Bullmq
  const isPostgres = target.backend === 'postgres'
  const backend = isPostgres ? createPostgresBackend : undefined
  const connection = {
    host: '127.0.0.1',
    port: target.port,
    ...(isPostgres && { user: 'postgres', migrate: true }),
  }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } }, backend)
  let worker: InstanceType<Bullmq['Worker']> | undefined
  return {
    add: (job) => queue.add(name, job),
    work(concurrency, handler) {
      worker = new Worker(
        name,
        ({ data }) => handler(data),
        { connection, concurrency, autorun: false },
        backend,
      )
      return worker.run()
    },
    close: () => Promise.all([queue.close(), worker?.close()]),
  }
}
