/**
 * Callers and workers of named jobs, which use public calls alone and note what they see, for job-model.ts. It is plain JavaScript
 * without imports, because it runs in the simulator and in worker processes, and on any build.
 *
 * A `world` has the package `millrace`, a seeded `random`, `nowMs()` on a clock that all processes share, `wallMs()` and `sleep(ms)`.
 */

/** One partition each, by priority. */
export const TOPICS = { urgent: 'q-priority-urgent', normal: 'q' }
export const LOCK_MS = 4000
export const QUEUE = { priorities: Object.keys(TOPICS), outcomes: true, deliveryLimit: 4, partitions: 1 }
export const BROKER_SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'group.share.min.record.lock.duration.ms': '1000',
  'group.share.record.lock.duration.ms': `${LOCK_MS}`,
}
/** A request times out before a lock expires. */
export const CLIENT_OPTIONS = { requestTimeoutMs: 2000, retryBackoffMs: 40, retryBackoffMaxMs: 400 }

/** Calls overlap on the busy names. The others are often free, so that `get` shows their last outcome. */
const NAMES = [...'aaaabbbcdefg']
const TARGETS = Object.entries(TOPICS).flatMap(([priority, topic]) =>
  [...new Set(NAMES)].map((name) => ({ name, priority, topic })),
)
const VERDICTS = ['complete', 'complete', 'complete', 'complete', 'fail', 'retry', 'retry', 'reject']

export class Callers {
  /** Each call has `startMs`, `endMs`, and its `answer` or `error`. */
  history = { lockMs: LOCK_MS, adds: [], cancels: [], gets: [], results: [] }
  #world
  #added = []
  /** The calls in progress, except those of `result()`. They never reject. */
  #calls = []
  #isStopped = false

  constructor(world) {
    this.#world = world
  }

  /** Makes random calls until `stop`, without waiting for one before the next. */
  async use(jobs) {
    const { random, sleep } = this.#world
    for (; !this.#isStopped; await sleep(random.between(10, 500))) {
      const priority = random.pick(Object.keys(TOPICS))
      const target = { name: random.pick(NAMES), priority, topic: TOPICS[priority] }
      const steps = [
        () => this.#add(jobs, target),
        () => this.#add(jobs, target),
        () => this.#add(jobs, target),
        () => this.#get(jobs, target),
        () => this.#cancel(jobs, target),
        () => this.#replaceAndCancel(jobs, target),
        () => this.#added.length > 0 && this.#follow(random.pick(this.#added)),
      ]
      this.#calls.push(random.pick(steps)())
    }
  }

  /** Replaces the job of a stalled worker, and looks at its name soon after the stall. */
  overtake(jobs, { topic, name }, stallMs) {
    const target = TARGETS.find((each) => each.topic === topic && each.name === name)
    const adding = this.#add(jobs, target, { ifExists: 'replace', id: undefined, notBefore: undefined })
    const looking = this.#world.sleep(stallMs + 500).then(() => this.#get(jobs, target))
    this.#calls.push(adding, looking)
  }

  /** Adds some delayed jobs. It resolves while they are being cancelled, so that a fault can interrupt that. */
  async startCancels(jobs) {
    const { random, sleep, wallMs } = this.#world
    const targets = TARGETS.filter(() => random.chance(0.4))
    const notBefore = Math.floor(wallMs()) + 8000
    await Promise.all(targets.map((target) => this.#add(jobs, target, { ifExists: 'replace', notBefore })))
    for (const target of targets) this.#calls.push(this.#cancel(jobs, target))
    await sleep(random.between(0, 12))
  }

  async stop() {
    this.#isStopped = true
    await Promise.all(this.#calls)
  }

  get isWaiting() {
    return this.history.results.some(({ endMs }) => endMs === Infinity)
  }

  getAll(jobs) {
    return Promise.all(TARGETS.map((target) => this.#get(jobs, target)))
  }

  /** Gives every job one more caller. */
  followAll() {
    for (const added of this.#added) this.#follow(added)
  }

  /** Adds the stored jobs and the dead letters to the history. They show the effect of the calls that failed. */
  async readTopics(client) {
    const { json, text } = this.#world.millrace
    const topics = [...Object.values(TOPICS), 'q-dead-letters']
    const consumer = client.consumer({ topics, from: 'beginning', untilEnd: true, key: text, value: json() })
    Object.assign(this.history, { jobs: [], deadLetters: [] })
    for await (const { topic, offset, key, value } of consumer)
      if (topic === 'q-dead-letters') this.history.deadLetters.push(value)
      else this.history.jobs.push({ topic, offset, name: key, value })
  }

  async #add(jobs, target, fixed = {}) {
    const { random, nowMs, wallMs } = this.#world
    const { name, priority } = target
    const value = this.history.adds.length
    const options = {
      ifExists: random.pick(['keep', 'replace']),
      id: random.chance(0.2) ? `${name} ${Math.floor(nowMs() / 5000)}` : undefined,
      notBefore: random.chance(0.3) ? Math.floor(wallMs()) + random.below(4000) : undefined,
      ...fixed,
    }
    let job
    await this.#note('adds', { ...target, ...options, value }, async () => {
      job = await jobs.add(value, { ...options, name, priority })
      return { offset: job.offset, duplicate: job.duplicate }
    })
    if (job === undefined || job.offset < 0) return
    this.#added.push({ jobs, target, job })
    if (random.chance(0.7)) this.#follow(this.#added.at(-1))
  }

  /** The first job is often running by the time that it is replaced. */
  async #replaceAndCancel(jobs, target) {
    const { random, sleep, wallMs } = this.#world
    await this.#add(jobs, target)
    await sleep(random.pick([0, 100, 500]))
    await this.#add(jobs, target, { ifExists: 'replace', notBefore: Math.floor(wallMs()) + 4000 })
    await sleep(random.pick([0, 100, 1500]))
    await this.#cancel(jobs, target)
  }

  #follow({ jobs, target, job }) {
    const toAnswer = (error) => {
      if (!(error instanceof this.#world.millrace.JobError)) throw error
      return { state: error.state, reason: error.reason }
    }
    const result = () => job.result().then((result) => ({ state: 'completed', result }), toAnswer)
    void this.#note('results', { ...target, offset: job.offset }, result).then(() => this.#get(jobs, target))
  }

  async #cancel(jobs, target) {
    const { name, priority } = target
    const timeoutMs = this.#world.random.pick([2000, 20_000])
    await this.#note('cancels', { ...target, timeoutMs }, () => jobs.cancel(name, { priority, timeoutMs }))
    await this.#get(jobs, target)
  }

  #get(jobs, target) {
    return this.#note('gets', target, async () => {
      const status = await jobs.get(target.name, { priority: target.priority })
      if (status === null) return null
      const { state, offset, result, error, progress } = status
      return { state, offset, result, reason: error, progress }
    })
  }

  async #note(kind, fields, work) {
    const call = { ...fields, startMs: this.#world.nowMs(), endMs: Infinity }
    this.history[kind].push(call)
    try {
      call.answer = await work()
    } catch (error) {
      call.error = `${error.code}: ${error.message}`
    }
    call.endMs = this.#world.nowMs()
  }
}

/** Runs a worker for ever. @param note - Gets each change to a delivery before it takes effect. The `id` is also the handler's result. */
export async function work({ millrace, random, nowMs, sleep }, jobs, worker, note) {
  const ids = new Map()
  const keyOf = ({ topic, offset, deliveryCount }) => `${topic} ${offset} ${deliveryCount}`
  let [count, tickMs, stalledMs] = [0, nowMs(), -1]
  /** @returns When the last stall of this process ended. */
  const tick = () => {
    if (nowMs() - tickMs > LOCK_MS / 4) stalledMs = nowMs()
    tickMs = nowMs()
    return stalledMs
  }
  const keepTicking = () => sleep(250).then(() => void (tick(), keepTicking()))
  void keepTicking()
  const handler = async (job, { signal, progress }) => {
    const { topic, offset, deliveryCount, name, value } = job
    const id = `${value} by ${worker}.${count++}`
    ids.set(keyOf(job), id)
    note({ id, topic, name, offset, deliveryCount, worker, stalledMs: tick(), startMs: nowMs() })
    signal.addEventListener('abort', () => note({ id, abortedMs: nowMs() }))
    if (random.chance(0.2)) void progress(value)
    await sleep(random.chance(0.02) ? 3 * LOCK_MS : random.pick([0, 30, 300, 1500]))
    const verdict = random.pick(VERDICTS)
    const afterMs = random.pick([0, 500, 3000, 8000])
    // After a timeout, the handler's error no longer counts.
    const retryAtMs = verdict === 'retry' && !signal.aborted ? nowMs() + afterMs : undefined
    note({ id, verdict, retryAtMs, endMs: nowMs() })
    if (verdict === 'complete') return id
    if (verdict === 'fail') throw new Error(`${value}`)
    if (verdict === 'reject') throw new millrace.RejectError(`${value}`)
    throw new millrace.RetryError(`${value}`, { afterMs })
  }
  const onSettled = (outcome, job) => note({ id: ids.get(keyOf(job)), outcome, settledMs: nowMs() })
  const options = { concurrency: 3, handlerTimeoutMs: 2 * LOCK_MS, onError: () => undefined, onSettled }
  // A worker that has never reached a broker gives up.
  for (;;) await jobs.run(handler, options).catch(() => sleep(500))
}

/** Merges what workers have noted into one object for each delivery. */
export function deliveriesOf(notes) {
  const deliveries = new Map()
  for (const note of notes) deliveries.set(note.id, { ...deliveries.get(note.id), ...note })
  return [...deliveries.values()]
}
