/** The handle of one queue: it adds, finds and runs jobs through a producer, admin requests and workers. Its parts are loaded on first use. */
import { loadModule } from '../../base/module-loads.ts'
import { DEFAULT_PRIORITY } from '../../base/queue-topics.ts'
import { isConditionHeader } from '../../records/append-conditions.ts'
import { JOB_NAME_HEADER, JOB_REPLACES_HEADER } from '../../records/job-names.ts'
import { AdminRequests } from '../admin/admin-requests.ts'
import { abortable, pause } from '../abortable-waits.ts'
import { checkList, checkOptions, functionOf, isDate, oneOf, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { isConsumedCondition } from '../consumed-conditions.ts'
import { copyOptions } from '../copy-argument.ts'
import { headerPairs } from '../producer/header-pairs.ts'
import { NAMING, nameBytesOf, type NamedWriteOptions } from '../producer/job-options.ts'
import { KeyConflictError } from '../producer/condition-errors.ts'
import type { Delivery } from '../producer/producer-options.ts'
import { Producer } from '../producer/producer.ts'
import type { Queue } from '../queue/queue.ts'
import type { QueueOptions } from '../queue/queue-options.ts'
import { groupConfigsOf, SETTING_NAMES } from '../queue-settings.ts'
import { json, type Payload } from '../serde.ts'
import type { JobResults } from './job-results.ts'
import type {
  AddedJob,
  AddJobOptions,
  JobHandler,
  JobsRunOptions,
  JobsSettings,
  JobStatus,
  NamedJobOptions,
} from './jobs-types.ts'
import type { NamedCall } from './named-jobs.ts'
import { outcomeStreamOf, topicOfPriority, type QueueLayout } from './queue-layout.ts'

const SETTINGS: Readonly<Record<string, true>> = {
  ...Object.fromEntries(SETTING_NAMES.map((name) => [name, true])),
  topic: true,
  partitions: true,
  replicationFactor: true,
  deduplicationWindowMs: true,
  topicConfigs: true,
  value: true,
}

const ADD_OPTIONS = {
  name: true,
  ifExists: true,
  priority: true,
  key: true,
  id: true,
  notBefore: true,
  headers: true,
  signal: true,
} as const satisfies Record<keyof AddJobOptions, true>

const NAMED_JOB_OPTIONS = {
  priority: true,
  signal: true,
  timeoutMs: true,
} as const satisfies Record<keyof NamedJobOptions, true>

/** How often a named job is sent again after partitions were added, and the step by which the pause before that grows. */
const REROUTES = { countMax: 10, pauseMs: 100 }

/** What a handle needs from its client. */
export interface JobsHost {
  readonly cluster: Cluster
  /** Creates a worker. The client tracks it, and drains it before closing anything that its handler may use. */
  readonly queue: <K, V>(options: QueueOptions<K, V>) => Queue<K, V>
  readonly onClosed: (handle: { close(): Promise<void> }) => void
}

interface Prepared {
  readonly layout: QueueLayout
  readonly results: JobResults
}

/**
 * The jobs of one queue, with values of type `V` and results of type `R`. Create the handle once, with `client.jobs()`. Its first call
 * creates the queue if that is missing.
 */
export class Jobs<V = unknown, R = unknown> {
  /** The queue's name, which is also the ID of its share group. */
  readonly name: string
  readonly #host: JobsHost
  readonly #requests: AdminRequests
  readonly #settings: JobsSettings<V>
  readonly #format: NonNullable<JobsSettings<V>['value']>
  /**
   * Separate producers for named and unnamed jobs. The two kinds cannot share a batch, so in one producer each switch would cost
   * a round trip.
   */
  readonly #producers: Readonly<Record<'named' | 'unnamed', Producer<Payload, V>>>
  /** Aborts the setup and the waits for results. */
  readonly #closed = new AbortController()
  /** Stops the workers. */
  readonly #stopping = new AbortController()
  readonly #adds = new Set<Promise<unknown>>()
  readonly #runs = new Set<Promise<unknown>>()
  #callCount = 0
  #preparing: Promise<Prepared> | null = null
  #closing: Promise<void> | null = null
  #acceptsCalls = true

  /** @hidden */
  constructor(host: JobsHost, name: string, settings: JobsSettings<V>) {
    checkList('Cannot use a queue', [name], 'emails')
    checkOptions('the settings of a queue', settings, SETTINGS)
    const { value = json<V>(), ...rest } = copyOptions(settings, SETTINGS)
    groupConfigsOf(Object.fromEntries(SETTING_NAMES.map((setting) => [setting, rest[setting]])))
    functionOf('value', value, 'deserialize')
    this.name = name
    this.#host = host
    this.#requests = new AdminRequests(host.cluster)
    this.#settings = rest
    this.#format = value
    const newProducer = (): Producer<Payload, V> =>
      new Producer(host.cluster, { value, mayCreateTopics: false }, () => undefined)
    this.#producers = { named: newProducer(), unnamed: newProducer() }
  }

  /**
   * Adds a job. The value is serialized during the call.
   *
   * @returns The job, once all in-sync replicas have stored it.
   * @throws {ClientError} As `Producer.send`, and on first use as `createQueue`.
   */
  add(value: V, options: AddJobOptions = {}): Promise<AddedJob<R>> {
    return track(
      this.#adds,
      this.#call(() => this.#add(value, options)),
    )
  }

  /**
   * Returns the unfinished job that has this name. If there is none, a queue with `outcomes` returns the last job that had it, for as
   * long as its outcome topic keeps that job (one day).
   *
   * @returns Null if there is no such job.
   * @throws {ClientError} `CLIENT_BAD_ARGUMENT`, `GROUP_AUTHORIZATION_FAILED` and others.
   */
  get(name: string, options: NamedJobOptions = {}): Promise<JobStatus<R> | null> {
    return this.#withName('get', name, options, async (call) =>
      (await loadModule(() => import('./named-jobs.ts'))).getJob<R>(call),
    )
  }

  /**
   * Cancels the waiting or delayed job that has this name.
   *
   * @returns False if no unfinished job has the name.
   * @throws {ClientError} `INVALID_RECORD_STATE` if the job is running; `GROUP_AUTHORIZATION_FAILED` and others.
   */
  cancel(name: string, options: NamedJobOptions = {}): Promise<boolean> {
    return this.#withName('cancel', name, options, async (call) =>
      (await loadModule(() => import('./named-jobs.ts'))).cancelNamedJob(call),
    )
  }

  /**
   * Runs the handler for the jobs of all priorities, until the signal aborts or the handle or the client is closed. It then finishes
   * the jobs that it has acquired, and resolves.
   *
   * @throws {ClientError} As `Queue.run`, and on first use as `createQueue`.
   */
  run(handler: JobHandler<V, R>, options: JobsRunOptions<V> = {}): Promise<void> {
    const start = async (): Promise<void> => {
      const [ownOptions, { deserialize }] = [{ ...options }, this.#format]
      const { runJobs } = await loadModule(() => import('./job-worker.ts'))
      const worker = { ...this.#host, deserialize, stopping: this.#stopping.signal }
      await runJobs({ ...worker, prepare: async () => (await this.#prepare()).layout }, handler, ownOptions)
    }
    return track(this.#runs, this.#call(start))
  }

  /**
   * Drains the handle's workers, and waits for the jobs that are being added. Calls of `result()` then reject. Closing the client does
   * the same. Do not await `close` in a handler, because it would wait for that handler. Never rejects.
   */
  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#stopping.abort()
    if (this.#runs.size > 0) await Promise.allSettled(this.#runs)
    this.#acceptsCalls = false
    // Wait for the setup, because pending adds reach the producer only after it ends.
    if (this.#adds.size > 0)
      await this.#host.cluster.closeTimer.waitFor(Promise.allSettled([this.#preparing]))
    await Promise.all(Object.values(this.#producers).map((producer) => producer.close()))
    this.#closed.abort()
    this.#host.onClosed(this)
  }

  async #add(value: V, options: AddJobOptions): Promise<AddedJob<R>> {
    checkOptions('the options of add', options, ADD_OPTIONS)
    const { name = null, priority = DEFAULT_PRIORITY, key = name, headers, signal } = options
    const writeOptions = writeOptionsOf(options)
    const producer = this.#producers[name === null ? 'unnamed' : 'named']
    const record = producer.holdBack({
      topic: this.name,
      key,
      value: value ?? (null as V),
      headers: ownHeaders(headers, this.name),
    })!
    // Every add awaits the same steps, so that adds reach the producer in the order of their calls.
    const preparing = this.#prepare()
    const { layout, results } = await abortable(preparing, 'Cannot add a job', signal)
    record.topic = topicOfPriority(layout, priority)
    const send = (attempt: number): Promise<Delivery> =>
      producer.send(record, writeOptions).catch(async (error: unknown) => {
        if (!(error instanceof KeyConflictError) || attempt === REROUTES.countMax) throw error
        // Partitions were added, so the name belongs to another one now.
        await pause(this.#host.cluster.ports.clock, attempt * REROUTES.pauseMs, 'Cannot add a job', signal)
        await this.#requests.refresh({ signal })
        return send(attempt + 1)
      })
    const delivery = await send(0).catch((error: unknown) => {
      // The queue was deleted, or the cluster was reset. The next call creates the queue again.
      const isGone = error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION'
      if (isGone && this.#preparing === preparing) this.#preparing = null
      throw error
    })
    const job = { ...delivery, name }
    return {
      ...job,
      priority,
      outcomeStream: outcomeStreamOf(this.name, job),
      result: (resultOptions = {}) => this.#call(() => results.wait<R>(job, resultOptions)),
    }
  }

  #withName<T>(
    verb: string,
    name: string,
    options: NamedJobOptions,
    use: (call: NamedCall) => Promise<T>,
  ): Promise<T> {
    return this.#call(async () => {
      checkOptions(`the options of ${verb}`, options, NAMED_JOB_OPTIONS)
      const { priority = DEFAULT_PRIORITY, signal, timeoutMs } = options
      const bytes = nameBytesOf(name)
      const attempted = `Cannot ${verb} job ${show(name)} of queue '${this.name}'`
      const { layout } = await abortable(this.#prepare(), attempted, signal)
      const call = { requests: this.#requests, attempted, options: { signal, timeoutMs } }
      return use({ ...call, layout, priority, name, bytes })
    })
  }

  /**
   * Runs a call, and registers the handle with the client meanwhile. That prevents its garbage collection, and makes closing the
   * client wait for the call.
   */
  async #call<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#acceptsCalls)
      throw new ClientError(
        'CLIENT_CLOSED',
        `Cannot use the jobs of queue '${this.name}': the handle is closed`,
      )
    const { activeParts } = this.#host.cluster
    if (this.#callCount++ === 0) activeParts.add(this)
    try {
      return await work()
    } finally {
      if (--this.#callCount === 0) activeParts.delete(this)
    }
  }

  /** Sets up the queue once. After a failure, the next call tries again. */
  #prepare(): Promise<Prepared> {
    return (this.#preparing ??= loadModule(() =>
      Promise.all([import('./queue-setup.ts'), import('./job-results.ts')]),
    )
      .then(async ([{ setUpQueue }, { JobResults }]) => {
        const { signal } = this.#closed
        const layout = await setUpQueue(this.#requests, this.name, this.#settings, { signal })
        return { layout, results: new JobResults(this.#requests, layout, signal) }
      })
      .catch((error: unknown) => {
        this.#preparing = null
        throw error
      }))
  }
}

function track<T>(pending: Set<Promise<unknown>>, work: Promise<T>): Promise<T> {
  pending.add(work)
  return work.finally(() => pending.delete(work))
}

/**
 * Leaves out the headers that would make a job replace or repeat the job from which they were copied: every name, and the ID or
 * condition of a consumed record.
 */
function ownHeaders(headers: AddJobOptions['headers'], topic: string): AddJobOptions['headers'] {
  if (headers === undefined) return undefined
  return headerPairs(headers, topic).filter(([key, value]) => {
    if (key === JOB_NAME_HEADER || key === JOB_REPLACES_HEADER) return false
    return !(
      isConditionHeader(key) &&
      typeof value === 'object' &&
      value !== null &&
      isConsumedCondition(value)
    )
  })
}

function writeOptionsOf({ name, ifExists, key, id, notBefore, signal }: AddJobOptions): NamedWriteOptions {
  const invalid = (what: string): ClientError => new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${what}`)
  if (name !== undefined && key !== undefined) throw invalid('both a name and a key for one job: choose one')
  if (name === undefined && ifExists !== undefined)
    throw invalid('ifExists without a name: give the job a name')
  if (key !== undefined && typeof key !== 'string') throw invalid(`key: ${show(key)}, expected text`)
  const options = { id, notBefore: isDate(notBefore) ? new Date(notBefore.getTime()) : notBefore, signal }
  if (name === undefined) return options
  const isReplacement = oneOf('ifExists', ifExists ?? 'keep', ['keep', 'replace']) === 'replace'
  return { ...options, [NAMING]: { name: nameBytesOf(name), isReplacement, checksCount: true } }
}
