/** One seeded run: clients add, replace, cancel and await named jobs while workers and brokers fail, until nothing is left. */
import { vi } from 'vitest'
import { Prng } from '../../../src/env/sim/prng.ts'
import { JobError, RejectError, RetryError } from '../../../src/index.ts'
import { SharePartition } from '../../../src/services/queues/partition/share-partition.ts'
import { findViolations } from './named-history.ts'
import { OFFSETS_TOPIC, readTopic, wallMs } from './raw-share.ts'
import { SESSION_MS, SimCluster } from './sim-cluster.ts'

/** One partition each, by priority. */
const TOPICS = { urgent: 'q-priority-urgent', normal: 'q' }
const NAMES = ['a', 'b', 'c', 'd']
const [CLIENT_COUNT, WORKER_COUNT] = [3, 3]
const FAULT_PHASE_MS = 30_000
const DRAIN_MS = 180_000
const LOCK_MS = 4000
/** Longer than the 10 s in which `result()` must notice the end of a job. */
const RESULT_MS = 12_000
const FAULTS = ['crash', 'power cut', 'close', 'outage', 'pause', 'isolate', 'isolate', 'one way', 'reset']

/** @returns The violated invariants, and the history. */
export async function runNamedJobs(seed: number) {
  const random = new Prng(seed, 'named run')
  const settings = {
    'offsets.topic.num.partitions': '1',
    'group.share.min.record.lock.duration.ms': '1000',
    'group.share.record.lock.duration.ms': `${LOCK_MS}`,
  }
  const cluster = await SimCluster.start({ seed, settings, eventsMax: 20_000_000 })
  const admin = cluster.client('operator').admin()
  const queue = { priorities: Object.keys(TOPICS), outcomes: true, deliveryLimit: 4, partitions: 1 }
  await cluster.run(admin.createQueue('q', { ...queue, retryBackoffMs: random.pick([0, 200]) }))
  const run = new Run(cluster, random)
  const spy = run.watchLocks()
  try {
    for (let index = 0; index < WORKER_COUNT; index++) run.work()
    const clients = Array.from({ length: CLIENT_COUNT }, (_, index) => run.use(`app${index}`))
    await cluster.run(Promise.all([run.injectFaults(), ...clients]), DRAIN_MS)
    await cluster.untilWhole()
    await cluster.run(Promise.all(run.calls), DRAIN_MS)
    const isDrained = await drain(cluster, admin)
    await cluster.pass(RESULT_MS)
    const history = { ...run.history, jobs: [], deadLetters: new Set() }
    for (const topic of Object.values(TOPICS))
      for (const { offset, key, value } of await readTopic(cluster, topic))
        history.jobs.push({ topic, offset, name: key, value: JSON.parse(value) })
    for (const { value } of await readTopic(cluster, 'q-dead-letters'))
      history.deadLetters.add(JSON.parse(value))
    const violations = findViolations(history)
    if (!isDrained) violations.push('J8: jobs remain unfinished long after the last fault')
    for (const { error } of cluster.ended) violations.push(`A broker stopped: ${error.stack}`)
    for (const { fields } of cluster.saidSince(0, ['error']))
      if (fields.event === 'network.request_failed')
        violations.push(`A request failed: ${fields.error?.stack}`)
    for (const held of cluster.held) violations.push(`A stopped broker left ${JSON.stringify(held)}`)
    return { violations, history }
  } finally {
    spy.mockRestore()
  }
}

async function drain(cluster, admin) {
  for (const endMs = cluster.simulation.nowMs + DRAIN_MS; cluster.simulation.nowMs < endMs;) {
    await cluster.pass(1000)
    if ((await cluster.run(admin.describeQueues(['q'])))[0].depth === 0) return true
  }
  return false
}

class Run {
  history = { adds: [], cancels: [], gets: [], results: [], deliveries: [], locks: [], faults: [] }
  /** They never reject. */
  calls = []
  #cluster
  #random
  #faultsEndMs
  #workerCount = 0

  constructor(cluster, random) {
    this.#cluster = cluster
    this.#random = random
    this.#faultsEndMs = this.nowMs + FAULT_PHASE_MS
  }

  get nowMs() {
    return this.#cluster.simulation.nowMs
  }

  sleep(ms) {
    return new Promise((resolve) => this.#cluster.simulation.schedule(ms, 'a pause of the test', resolve))
  }

  /** A handler may start long after its job was acquired, so only the broker can tell the time of a lock. */
  watchLocks() {
    const { acquire } = SharePartition.prototype
    const note = async (topic, acquiring) => {
      const atMs = this.nowMs
      for (const { startOffset, endOffset, deliveryCount, memberId } of (await acquiring).ranges)
        for (let offset = startOffset; offset < endOffset; offset++)
          this.history.locks.push({ topic, offset, deliveryCount, memberId, atMs })
      return acquiring
    }
    return vi.spyOn(SharePartition.prototype, 'acquire').mockImplementation(function (request) {
      return note(this.topic, acquire.call(this, request))
    })
  }

  /** Calls overlap, also those of one client. */
  async use(machine) {
    const random = this.#random
    const jobs = this.#cluster.client(machine).jobs('q')
    for (; this.nowMs < this.#faultsEndMs; await this.sleep(random.between(10, 700))) {
      const priority = random.pick(Object.keys(TOPICS))
      const target = { name: random.pick(NAMES), priority, topic: TOPICS[priority] }
      const { name } = target
      if (random.chance(0.8)) this.calls.push(this.#add(jobs, target))
      else if (random.chance(0.5)) this.calls.push(this.#get(jobs, target))
      else this.calls.push(this.#note('cancels', target, () => jobs.cancel(name, { priority })))
    }
  }

  /** Starts a worker, and another one when it crashes. */
  work() {
    const random = this.#random
    const machine = `worker${this.#workerCount++}`
    const jobs = this.#cluster.client(machine).jobs('q')
    const node = this.#cluster.simulation.node(machine)
    const { clock } = node.env
    const own = new Map()
    const keyOf = ({ topic, offset, deliveryCount }) => `${topic} ${offset} ${deliveryCount}`
    const end = (delivery) => (delivery.endMs = Math.min(delivery.endMs, this.nowMs))
    const handler = async (job, { signal, progress }) => {
      const { topic, offset, deliveryCount, value } = job
      const delivery = { topic, offset, deliveryCount, machine, startMs: this.nowMs, endMs: Infinity }
      own.set(keyOf(job), delivery)
      this.history.deliveries.push(delivery)
      signal.addEventListener('abort', () => end(delivery))
      if (random.chance(0.2)) void progress(value)
      const durationMs = random.chance(0.03) ? 3 * LOCK_MS : random.pick([0, 30, 300, 1500])
      await new Promise((resolve) => clock.after(durationMs, resolve))
      end(delivery)
      if (random.chance(0.02) && this.nowMs < this.#faultsEndMs) {
        for (const each of own.values()) end(each)
        node.crash()
        this.work()
        await new Promise(() => undefined)
      }
      delivery.verdict = random.pick(['complete', 'complete', 'complete', 'fail', 'retry', 'retry', 'reject'])
      if (delivery.verdict === 'complete') return value
      if (delivery.verdict === 'fail') throw new Error(`${value}`)
      if (delivery.verdict === 'reject') throw new RejectError(`${value}`)
      const afterMs = random.pick([0, 500, 3000, 8000])
      // After a timeout, the handler's error no longer counts.
      if (!signal.aborted) delivery.retryAtMs = this.nowMs + afterMs
      throw new RetryError(`${value}`, { afterMs })
    }
    const onSettled = (outcome, job) => Object.assign(own.get(keyOf(job)), { outcome, settledMs: this.nowMs })
    const options = { concurrency: 2, handlerTimeoutMs: 2 * LOCK_MS, onError: () => undefined, onSettled }
    // A worker that has never reached a broker gives up.
    const start = () => jobs.run(handler, options).catch(() => this.sleep(500).then(start))
    void start()
  }

  async injectFaults() {
    const [cluster, random] = [this.#cluster, this.#random]
    const { network } = cluster.simulation
    while (this.nowMs < this.#faultsEndMs) {
      await this.sleep(random.between(300, 4000))
      const topic = random.pick([...Object.values(TOPICS), 'q', OFFSETS_TOPIC, 'q-outcomes'])
      const host = (cluster.hasImage ? cluster.leader(topic) : null) ?? random.pick(cluster.hosts)
      const others = cluster.hosts.filter((each) => each !== host).map((each) => each.name)
      const fault = { kind: random.pick(FAULTS), host: host.name, startMs: this.nowMs, endMs: Infinity }
      const { kind } = fault
      const victims = kind === 'outage' ? cluster.hosts : [host]
      this.history.faults.push(fault)
      if (kind === 'pause') host.node.pause()
      else if (kind === 'isolate') network.partition([host.name], others)
      else if (kind === 'one way') network.cut(random.pick(others), host.name)
      else if (kind === 'reset') network.reset(host.name, random.pick(others))
      else for (const victim of victims) await cluster.end(victim, kind === 'outage' ? 'power cut' : kind)
      await this.sleep(random.between(50, 3 * SESSION_MS))
      network.heal()
      for (const victim of victims) {
        if (!victim.node.isUp) void cluster.revive(victim)
        else if (victim.node.isPaused) victim.node.resume()
      }
      fault.endMs = this.nowMs
    }
  }

  async #add(jobs, target) {
    const random = this.#random
    const { name, priority } = target
    const value = this.history.adds.length
    const options = {
      ifExists: random.pick(['keep', 'replace']),
      id: random.chance(0.2) ? `${name} ${Math.floor(this.nowMs / 5000)}` : undefined,
      notBefore: random.chance(0.3) ? Math.floor(wallMs(this.#cluster)) + random.below(4000) : undefined,
    }
    const { answer: job } = await this.#note('adds', { ...target, ...options, value }, () =>
      jobs.add(value, { ...options, name, priority }),
    )
    if (job === undefined || job.offset < 0 || random.chance(0.4)) return
    const result = () =>
      job.result().then(
        (value) => ({ state: 'completed', value }),
        (error) =>
          error instanceof JobError ? { state: error.state, reason: error.reason } : Promise.reject(error),
      )
    void this.#note('results', { ...target, offset: job.offset }, result).then(() => this.#get(jobs, target))
  }

  #get(jobs, target) {
    return this.#note('gets', target, () => jobs.get(target.name, { priority: target.priority }))
  }

  /** Enters a call in the history, with its `answer` or its `error`. */
  async #note(kind, fields, work) {
    const call = { ...fields, startMs: this.nowMs, endMs: Infinity }
    this.history[kind].push(call)
    try {
      call.answer = await work()
    } catch (error) {
      call.error = `${error.code}: ${error.message}`
    }
    call.endMs = this.nowMs
    return call
  }
}
