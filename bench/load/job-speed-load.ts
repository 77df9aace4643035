/** The load generator for `job-speeds`: an application that adds jobs one by one and runs them, on Millrace or with BullMQ. */
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as own from '../../src/index.ts'
import { threadsCpuMs, totalCpuMs } from '../process-stats.ts'
import { perSecond } from './per-second.ts'

export type JobSpeedTarget =
  /** `library` is the path of the client's module. */
  | { readonly bootstrap: string; readonly library: string }
  /** `bullmq` is the path of that package. */
  | { readonly bullmq: string; readonly backend: 'redis' | 'postgres'; readonly port: number }

export type JobSpeedWork = JobSpeedCase & {
  /** Whether the queue has two priorities and stores results. */
  readonly hasResults?: boolean
  /** Default: `JOB_TEXT_BYTES`. Only a backlog of `cost` has another size. */
  readonly textBytes?: number
  /** The server's process, for `cost` and `idle`. */
  readonly serverPid?: number | undefined
}

type JobSpeedCase =
  /** Adds jobs with `concurrency` calls in flight. The result is adds a second. A debounced job replaces one of 20 delayed jobs. */
  | {
      readonly kind: 'add'
      readonly count: number
      readonly concurrency: number
      readonly naming?: 'all' | 'half' | 'debounced'
    }
  /** Finds waiting jobs by name. The result is lookups a second. */
  | { readonly kind: 'get'; readonly count: number; readonly concurrency: number }
  /** Each of `concurrency` callers adds a job and awaits its result, in turn. The result is results a second. */
  | { readonly kind: 'results'; readonly count: number; readonly concurrency: number }
  /** Awaits one job at a time. The result is the median time to its result in ms: from the add, or from the end of a slow handler. */
  | {
      readonly kind: 'result'
      readonly count: number
      readonly concurrency: number
      readonly handlerMs: number
    }
  /** The result is the time from opening a new queue to its first result, in ms. */
  | { readonly kind: 'first'; readonly count: number; readonly concurrency: number }
  /** Adds a job every 20 ms for an idle worker. The result is the median time from add to start, in ms. */
  | { readonly kind: 'start'; readonly count: number; readonly concurrency: number }
  /** Runs a backlog. The result is jobs a second, from the start of the first job to the end of the last handler. */
  | { readonly kind: 'run'; readonly count: number; readonly concurrency: number; readonly handlerMs: number }
  /** Makes `callCount` calls on a backlog of `count` named jobs. The result is the CPU time of client and server for one, in ms. */
  | {
      readonly kind: 'cost'
      readonly count: number
      readonly concurrency: number
      readonly call: 'cancel' | 'getWithValue' | 'list' | 'counts'
      readonly callCount: number
    }
  /** The result is how long an add waits behind `concurrency` calls of cancel on a backlog of `count` jobs, in ms. */
  | { readonly kind: 'behind'; readonly count: number; readonly concurrency: number }
  /** Each of `count` empty queues has a worker. The result is the server's CPU time in ms a second. */
  | { readonly kind: 'idle'; readonly count: number; readonly concurrency: number }

interface Job {
  readonly text: string
  /** From `performance.now()`. */
  readonly addedMs: number
}

interface AddOptions {
  readonly name?: string | undefined
  readonly isUrgent?: boolean
  readonly isDebounced?: boolean
}

interface JobQueue {
  add(job: Job, options?: AddOptions): Promise<{ result(): Promise<unknown> }>
  get(name: string): Promise<unknown>
  getWithValue(name: string): Promise<unknown>
  cancel(name: string): Promise<unknown>
  /** Reads the first `LISTED_COUNT` jobs with their values. */
  list(): Promise<unknown>
  counts(): Promise<unknown>
  /** Gives another queue a worker, and resolves when that has run a job. */
  addIdleQueue(name: string): Promise<unknown>
  /** Starts a worker. The promise rejects if the worker fails. */
  work(concurrency: number, handler: (job: Job) => Promise<unknown>): Promise<unknown>
  close(): Promise<unknown>
}

interface Closable {
  close(): Promise<void>
  setMaxListeners(count: number): void
  waitUntilReady(): Promise<unknown>
}

interface BullmqJob {
  waitUntilFinished(events: unknown): Promise<unknown>
  getState(): Promise<string>
}

/** The parts of BullMQ that are used. BullMQ is not a dependency of the project, so its types are not available. */
interface Bullmq {
  readonly createPostgresBackend: unknown
  readonly Queue: new (
    name: string,
    options: object,
    backend: unknown,
  ) => Closable & {
    add(name: string, job: Job, options: object): Promise<BullmqJob>
    getJob(id: string): Promise<BullmqJob>
    getJobs(states: string[], first: number, last: number, isAscending: boolean): Promise<unknown>
    getJobCounts(): Promise<unknown>
    remove(id: string): Promise<unknown>
  }
  readonly QueueEvents: new (name: string, options: object, backend: unknown) => Closable
  readonly Worker: new (
    name: string,
    handler: (job: { data: Job }) => Promise<unknown>,
    options: object,
    backend: unknown,
  ) => Closable & { run(): Promise<unknown> }
}

export const JOB_TEXT_BYTES = 200
const TEXT = 'x'.repeat(JOB_TEXT_BYTES)
const ADD_INTERVAL_MS = 20
const RESULT_INTERVAL_MS = 10
const DEBOUNCE = { nameCount: 20, delayMs: 60_000 }
const BACKLOG_CONCURRENCY = 64
const LISTED_COUNT = 20
/** A prime, so that steps of this size visit each job of a backlog once, in scattered order. */
const NAME_STEP = 7919
/** An add that is sent at once could overtake the cancellations, which first look up their jobs. */
const CANCEL_LEAD_MS = 100
const IDLE_MS_PER_QUEUE = 40
const CASE_MS_MAX = 120_000

const medianOf = (values: number[]): number => values.sort((a, b) => a - b)[values.length >> 1]!
const newJob = (): Job => ({ text: TEXT, addedMs: performance.now() })

export async function jobSpeedLoad(
  target: JobSpeedTarget,
): Promise<{ measure(work: JobSpeedWork): Promise<number> }> {
  let queueCount = 0
  return {
    async measure(work) {
      const name = `speeds-${queueCount++}`
      const [hasResults, openedMs] = [work.hasResults === true, performance.now()]
      const queue = await ('bootstrap' in target
        ? openMillrace(target, name, hasResults)
        : openBullmq(target, name, hasResults))
      const timeout = sleep(CASE_MS_MAX, null, { ref: false }).then(() => {
        throw new Error(`Cannot measure the queue: the case took longer than ${CASE_MS_MAX} ms`)
      })
      try {
        return await Promise.race([measure(queue, work, openedMs), timeout])
      } finally {
        await queue.close()
      }
    },
  }
}

async function measure(queue: JobQueue, work: JobSpeedWork, openedMs: number): Promise<number> {
  const { count, concurrency } = work
  if (work.kind === 'result' || work.kind === 'results' || work.kind === 'first')
    return measureResults(queue, work, openedMs)
  if (work.kind === 'idle') return measureIdle(queue, work)
  if (work.kind === 'cost' || work.kind === 'behind') return measureOnBacklog(queue, work)
  // The first job creates the queue and opens the connections, and is not measured.
  await queue.add(newJob())
  const add = (optionsOf: (index: number) => AddOptions) => (index: number) =>
    queue.add(newJob(), optionsOf(index))
  if (work.kind === 'add')
    return perSecond(
      count,
      concurrency,
      add((index) => namingOf(work.naming, index)),
    )
  if (work.kind === 'start') return measureStart(queue, count, concurrency)
  if (work.kind === 'get') {
    await perSecond(
      count,
      BACKLOG_CONCURRENCY,
      add((index) => namingOf('all', index)),
    )
    return perSecond(count, concurrency, (index) => queue.get(namingOf('all', index).name!))
  }
  await perSecond(
    count - 1,
    BACKLOG_CONCURRENCY,
    add((index) => ({ isUrgent: work.hasResults === true && index % 2 === 0 })),
  )
  let startMs: number | undefined
  await runJobs(queue, count, concurrency, async () => {
    startMs ??= performance.now()
    if (work.handlerMs > 0) await sleep(work.handlerMs)
  })
  return (1000 * count) / (performance.now() - startMs!)
}

async function measureOnBacklog(
  queue: JobQueue,
  work: Extract<JobSpeedWork, { kind: 'cost' | 'behind' }>,
): Promise<number> {
  const { count, concurrency, textBytes = JOB_TEXT_BYTES } = work
  const job = { text: 'x'.repeat(textBytes), addedMs: 0 }
  await perSecond(count, BACKLOG_CONCURRENCY, (index) => queue.add(job, namingOf('all', index)))
  let visitCount = 0
  const call = (): Promise<unknown> =>
    queue[work.kind === 'cost' ? work.call : 'cancel'](
      namingOf('all', (visitCount++ * NAME_STEP) % count).name!,
    )
  // The first call opens connections, and is not measured.
  await call()
  if (work.kind === 'cost') {
    const startMs = totalCpuMs([work.serverPid!])
    await perSecond(work.callCount, concurrency, call)
    return (totalCpuMs([work.serverPid!]) - startMs) / work.callCount
  }
  const cancelled = Promise.all(Array.from({ length: concurrency }, call))
  await Promise.race([cancelled, sleep(CANCEL_LEAD_MS)])
  const startMs = performance.now()
  await queue.add(newJob())
  const waitMs = performance.now() - startMs
  await cancelled
  return waitMs
}

/** All rounds use the same queues, so that none pays for those of an earlier round. */
async function measureIdle(
  queue: JobQueue,
  { count, concurrency, serverPid }: JobSpeedWork,
): Promise<number> {
  await perSecond(count, concurrency, (index) => queue.addIdleQueue(`idle-${index}`))
  const idleMs = count * IDLE_MS_PER_QUEUE
  // The start of the last workers is not measured.
  await sleep(idleMs / 2)
  const [startMs, startCpuMs] = [performance.now(), threadsCpuMs([serverPid!])]
  await sleep(idleMs)
  return (1000 * (threadsCpuMs([serverPid!]) - startCpuMs)) / (performance.now() - startMs)
}

function namingOf(naming: 'all' | 'half' | 'debounced' | undefined, index: number): AddOptions {
  if (naming === 'debounced') return { name: `job-${index % DEBOUNCE.nameCount}`, isDebounced: true }
  return naming === 'all' || (naming === 'half' && index % 2 === 0) ? { name: `job-${index}` } : {}
}

async function measureResults(queue: JobQueue, work: JobSpeedWork, openedMs: number): Promise<number> {
  const handlerMs = work.kind === 'result' ? work.handlerMs : 0
  let endedMs = 0
  const worker = queue.work(work.concurrency, async () => {
    if (handlerMs > 0) await sleep(handlerMs)
    endedMs = performance.now()
    return 1
  })
  const addAndAwait = async (): Promise<unknown> => (await queue.add(newJob())).result()
  await Promise.race([worker, addAndAwait()])
  if (work.kind === 'first') return performance.now() - openedMs
  if (work.kind === 'results') return perSecond(work.count, work.concurrency, addAndAwait)
  const waitsMs: number[] = []
  while (waitsMs.length < work.count) {
    const startMs = performance.now()
    await addAndAwait()
    waitsMs.push(performance.now() - (handlerMs > 0 ? endedMs : startMs))
    await sleep(RESULT_INTERVAL_MS)
  }
  return medianOf(waitsMs)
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
    const handleAndCount = async (job: Job): Promise<number> => {
      await handler(job)
      if (--leftCount === 0) resolve()
      return 1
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
  return medianOf(waitsMs.slice(1))
}

/** The producer and the worker have a client each, as they have a connection each in BullMQ. */
async function openMillrace(
  { bootstrap, library }: Extract<JobSpeedTarget, { bootstrap: string }>,
  name: string,
  hasResults: boolean,
): Promise<JobQueue> {
  const { Client } = (await import(pathToFileURL(library).href)) as typeof own
  const [producer, worker] = [new Client({ bootstrap }), new Client({ bootstrap })]
  const settings = hasResults ? { priorities: ['urgent', 'normal'], outcomes: true } : {}
  const jobs = producer.jobs<Job>(name, settings)
  // Create the queue before the worker starts, as BullMQ's `waitUntilReady` does.
  if (hasResults) await jobs.get('none')
  return {
    add: (job, { name, isUrgent, isDebounced } = {}) =>
      jobs.add(job, {
        name,
        priority: isUrgent === true ? 'urgent' : undefined,
        ...(isDebounced === true && { ifExists: 'replace', notBefore: Date.now() + DEBOUNCE.delayMs }),
      }),
    get: (jobName) => jobs.get(jobName),
    getWithValue: (jobName) => jobs.get(jobName, { withValue: true }),
    cancel: (jobName) => jobs.cancel(jobName),
    list: () => jobs.list({ limit: LISTED_COUNT }),
    counts: () => jobs.counts(),
    async addIdleQueue(other) {
      const idle = worker.jobs(other)
      await idle.add(1)
      return new Promise((resolve, reject) => void idle.run(resolve).catch(reject))
    },
    work: (concurrency, handler) =>
      worker.jobs<Job>(name, settings).run(({ value }) => handler(value), { concurrency }),
    close: () => Promise.all([producer.close(), worker.close()]),
  }
}

async function openBullmq(
  target: Exclude<JobSpeedTarget, { bootstrap: string }>,
  name: string,
  hasResults: boolean,
): Promise<JobQueue> {
  const { Queue, QueueEvents, Worker, createPostgresBackend } = createRequire(import.meta.url)(
    target.bullmq,
  ) as Bullmq
  const isPostgres = target.backend === 'postgres'
  const backend = isPostgres ? createPostgresBackend : undefined
  const connection = {
    host: '127.0.0.1',
    port: target.port,
    ...(isPostgres && { user: 'postgres', migrate: true }),
  }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: !hasResults } }, backend)
  const events = hasResults ? new QueueEvents(name, { connection }, backend) : undefined
  for (const part of events === undefined ? [] : [queue, events]) {
    part.setMaxListeners(0)
    await part.waitUntilReady()
  }
  let worker: InstanceType<Bullmq['Worker']> | undefined
  const idleParts: Closable[] = []
  const get = async (id: string): Promise<string> => (await queue.getJob(id)).getState()
  return {
    async add(job, { name: id, isUrgent, isDebounced } = {}) {
      const { delayMs } = DEBOUNCE
      const options =
        isDebounced === true
          ? { delay: delayMs, deduplication: { id, ttl: delayMs, extend: true, replace: true } }
          : { jobId: id, ...(hasResults && { priority: isUrgent === true ? 1 : 2 }) }
      const added = await queue.add(name, job, options)
      return { result: () => added.waitUntilFinished(events) }
    },
    get,
    getWithValue: get,
    cancel: (id) => queue.remove(id),
    list: () => queue.getJobs(['waiting', 'prioritized'], 0, LISTED_COUNT - 1, true),
    counts: () => queue.getJobCounts(),
    async addIdleQueue(other) {
      const idle = new Queue(other, { connection }, backend)
      await idle.add(other, newJob(), {})
      return new Promise((resolve) => {
        idleParts.push(idle, new Worker(other, async (job) => resolve(job), { connection }, backend))
      })
    },
    work(concurrency, handler) {
      worker = new Worker(
        name,
        ({ data }) => handler(data),
        { connection, concurrency, autorun: false },
        backend,
      )
      return worker.run()
    },
    close: () => Promise.all([queue, worker, events, ...idleParts].map(async (part) => part?.close())),
  }
}
