/** One seeded run of test/support/job-workload.mjs, while workers, brokers and links fail. `CANDIDATE` selects another build. */
import { vi } from 'vitest'
import { Prng } from '../../../src/env/sim/prng.ts'
import * as ownPackage from '../../../src/index.ts'
import { SharePartition } from '../../../src/services/queues/partition/share-partition.ts'
import * as ownSimulator from '../../../src/sim/sim-cluster.ts'
import { fromCandidate } from '../../support/candidate.ts'
import { findViolations } from '../../support/job-model.ts'
import {
  BROKER_SETTINGS,
  Callers,
  CLIENT_OPTIONS,
  deliveriesOf,
  LOCK_MS,
  QUEUE,
  TOPICS,
  work,
} from '../../support/job-workload.mjs'
import { lockChecks } from './named-history.ts'
import { findQueueNameViolations, QueueNameCallers } from './queue-name-model.ts'
import { OFFSETS_TOPIC, wallMs } from './raw-share.ts'
import { SESSION_MS, SETTINGS } from './sim-cluster.ts'

const millrace = fromCandidate('index') ?? ownPackage
const { SimCluster } = fromCandidate('sim/sim-cluster') ?? ownSimulator

const [CLIENT_COUNT, WORKER_COUNT] = [3, 3]
const FAULT_PHASE_MS = 30_000
const DRAIN_MS = 180_000
/** Longer than the 10 s in which `result()` must notice the end of a job. */
const RESULT_MS = 12_000
const FAULTS = [
  'crash',
  'power cut',
  'close',
  'outage',
  'pause',
  'isolate',
  'isolate',
  'one way',
  'reset',
  'no responses',
]
const WORKER_FAULTS = ['crash', 'pause', 'pause', 'isolate', 'isolate']

/** @returns The violated invariants, and the history. */
export async function runNamedJobs(seed: number, nameScope: 'priority' | 'queue') {
  const random = new Prng(seed, 'named run')
  const cluster = new SimCluster({
    seed,
    settings: { ...SETTINGS, ...BROKER_SETTINGS },
    eventsMax: 20_000_000,
  })
  await cluster.begun()
  const run = new Run(cluster, random)
  const operator = run.client('operator')
  const admin = operator.admin()
  const settings = { ...QUEUE, retryBackoffMs: random.pick([0, 200]) }
  const handles = run.apps.map((machine) => run.client(machine).jobs('q', { nameScope }))
  if (nameScope === 'queue') {
    await cluster.run(admin.createQueue('q', { ...settings, priorities: undefined }))
    await cluster.run(handles[0].counts())
  }
  await cluster.run(admin.createQueue('q', settings))
  const spy = run.watchLocks()
  try {
    const callers = new (nameScope === 'queue' ? QueueNameCallers : Callers)(run.world)
    for (let index = 0; index < WORKER_COUNT; index++) run.startWorker(index)
    for (const jobs of handles) void callers.use(jobs)
    await cluster.run(
      Promise.all([run.failBrokers(callers, handles[0]), run.failWorkers(callers, handles[1])]),
      DRAIN_MS,
    )
    await cluster.run(callers.stop(), DRAIN_MS)
    await cluster.untilWhole()
    const isDrained = await drain(cluster, admin)
    callers.followAll()
    await cluster.pass(RESULT_MS)
    await cluster.run(callers.getAll(operator.jobs('q', { nameScope })))
    await cluster.run(callers.readTopics(operator))
    const { locks, faults } = run
    const history = { ...callers.history, deliveries: deliveriesOf(run.notes), locks, faults }
    // The spy sees only this checkout.
    const violations =
      nameScope === 'queue'
        ? findQueueNameViolations(history)
        : findViolations(history, millrace === ownPackage ? lockChecks(history) : [])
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
  apps = Array.from({ length: CLIENT_COUNT }, (_, index) => `app${index}`)
  notes = []
  locks = []
  faults = []
  world
  #cluster
  #random
  #workers = []
  #workerCount = 0

  constructor(cluster, random) {
    const { simulation } = cluster
    this.#cluster = cluster
    this.#random = random
    this.world = {
      millrace,
      random,
      nowMs: () => simulation.nowMs,
      wallMs: () => wallMs(cluster),
      sleep: (ms) => new Promise((resolve) => simulation.schedule(ms, 'a pause of the test', resolve)),
    }
  }

  get nowMs() {
    return this.#cluster.simulation.nowMs
  }

  client(machine) {
    return this.#cluster.client(machine, { ...CLIENT_OPTIONS, connectTimeoutMs: 500 })
  }

  /** A handler may start long after its job was acquired, so only the broker can tell the time of a lock. */
  watchLocks() {
    const { acquire } = SharePartition.prototype
    const note = async (topic, acquiring) => {
      const atMs = this.nowMs
      for (const { startOffset, endOffset, deliveryCount, memberId } of (await acquiring).ranges)
        for (let offset = startOffset; offset < endOffset; offset++)
          this.locks.push({ topic, offset, deliveryCount, memberId, atMs })
      return acquiring
    }
    return vi.spyOn(SharePartition.prototype, 'acquire').mockImplementation(function (request) {
      return note(this.topic, acquire.call(this, request))
    })
  }

  startWorker(index) {
    const machine = `worker${this.#workerCount++}`
    const jobs = this.client(machine).jobs('q')
    const node = (this.#workers[index] = this.#cluster.simulation.node(machine))
    const { clock } = node.env
    const sleep = (ms) => new Promise((resolve) => clock.after(ms, resolve))
    void work({ ...this.world, sleep }, jobs, machine, (note) => this.notes.push(note))
  }

  async failWorkers(callers, jobs) {
    const random = this.#random
    const { network } = this.#cluster.simulation
    for (const endMs = this.nowMs + FAULT_PHASE_MS; this.nowMs < endMs;) {
      await this.world.sleep(random.between(300, 3000))
      const running = deliveriesOf(this.notes).filter(({ endMs }) => endMs === undefined)
      const busyIndex = this.#workers.findIndex(({ name }) => name === running.at(-1)?.worker)
      const index = busyIndex < 0 ? random.below(WORKER_COUNT) : busyIndex
      const node = this.#workers[index]
      const kind = random.pick(WORKER_FAULTS)
      const fault = { kind, host: node.name, startMs: this.nowMs, endMs: Infinity }
      this.faults.push(kind === 'isolate' ? fault : Object.assign(fault, { stops: node.name }))
      if (kind === 'crash') {
        node.crash()
        this.startWorker(index)
        continue
      }
      const links = this.#cluster.hosts.flatMap(({ name }) => [
        [node.name, name],
        [name, node.name],
      ])
      if (kind === 'pause') node.pause()
      else for (const link of links) network.cut(...link)
      const stallMs = random.between(500, 3 * LOCK_MS)
      for (const delivery of running)
        if (delivery.worker === node.name) callers.overtake(jobs, delivery, stallMs)
      await this.world.sleep(stallMs)
      if (kind === 'pause') node.resume()
      else for (const link of links) network.heal(...link)
      fault.endMs = this.nowMs
    }
  }

  async failBrokers(callers, jobs) {
    const [cluster, random] = [this.#cluster, this.#random]
    const { network } = cluster.simulation
    for (const endMs = this.nowMs + FAULT_PHASE_MS; this.nowMs < endMs;) {
      await this.world.sleep(random.between(300, 4000))
      if (random.chance(0.5)) await callers.startCancels(jobs)
      const topic = random.pick([...Object.values(TOPICS), 'q', OFFSETS_TOPIC, 'q-outcomes', 'q-outcomes'])
      const host = (cluster.hasImage ? cluster.leader(topic) : null) ?? random.pick(cluster.hosts)
      const others = cluster.hosts.filter((each) => each !== host).map((each) => each.name)
      const fault = { kind: random.pick(FAULTS), host: host.name, startMs: this.nowMs, endMs: Infinity }
      const { kind } = fault
      const victims = kind === 'outage' ? cluster.hosts : [host]
      this.faults.push(fault)
      if (kind === 'pause') host.node.pause()
      else if (kind === 'isolate') network.partition([host.name], others)
      else if (kind === 'one way') network.cut(random.pick(others), host.name)
      else if (kind === 'reset') network.reset(host.name, random.pick(others))
      else if (kind === 'no responses') for (const app of this.apps) network.cut(host.name, app)
      else for (const victim of victims) await cluster.end(victim, kind === 'outage' ? 'power cut' : kind)
      await this.world.sleep(random.between(50, 3 * SESSION_MS))
      if (kind === 'no responses') for (const app of this.apps) network.reset(host.name, app)
      for (const other of [...others, ...this.apps]) {
        network.heal(host.name, other)
        network.heal(other, host.name)
      }
      for (const victim of victims) {
        if (!victim.node.isUp) void cluster.revive(victim)
        else if (victim.node.isPaused) victim.node.resume()
      }
      fault.endMs = this.nowMs
    }
  }
}
