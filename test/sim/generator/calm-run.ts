/**
 * A run without faults: many producers write steadily to brokers that are far apart and sync slowly, with the default timeouts.
 *
 *   S10   no ISR shrinks, no election happens, nothing is logged as a warning, no client sees an error, and health stays healthy
 *   S11   after each planned stop, health returns to healthy without an operator, while the load continues
 */
import type { Client } from '../../../src/client/client.ts'
import type { ClientOptions } from '../../../src/client/client-options.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { assessHealth } from '../../../src/health/assess-health.ts'
import { describeDisks } from '../../../src/health/disk-findings.ts'
import type { ClusterImage } from '../../../src/metadata/cluster-image.ts'
import { SimCluster as DefaultCluster } from '../../../src/sim/sim-cluster.ts'
import { fail } from '../oracle/violation.ts'
import type { Place } from '../support/cluster-clients.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { formatSaid, SimCluster, type Settings } from '../support/sim-cluster.ts'
import type { SimRunOptions, RunPhase } from './cluster-run.ts'
import { anyOf, type Act, type FaultSchedule } from './fault-schedule.ts'

const HEALTH_INTERVAL_MS = 2000
/** From the restart of a broker. */
const RECOVERY_MS = 90_000

/** The default timeouts, which other simulated clusters shorten. */
export const CALM_SETTINGS: Settings = {
  'broker.session.timeout.ms': '9000',
  'broker.heartbeat.interval.ms': '2000',
  'controller.quorum.election.timeout.ms': '300',
  'controller.quorum.fetch.timeout.ms': '2000',
  'replica.lag.time.max.ms': '30000',
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
}

/** Its clients have their default timeouts. */
export class CalmCluster extends SimCluster {
  override client(name: string, options: Partial<ClientOptions> = {}): Client {
    return DefaultCluster.prototype.client.call(this, name, options)
  }
}

export function drawCalmSchedule(seed: number): FaultSchedule {
  const random = new Prng(`swarm ${seed}`, 'calm weather')
  const brokers = anyOf(random, [3, 3, 3, 4])
  // A run lasts two lag times, so most have a shorter one than the default.
  const lagMs = anyOf(random, [4000, 4000, 4000, 4000, 6000, 6000, 30_000])
  const producerCount = anyOf(random, [4, 12, 30])
  const everyMs = producerCount * anyOf(random, [60, 120])
  const stopCount = seed % 2 === 0 ? 0 : 1 + random.below(2)
  return {
    brokers,
    founders: brokers,
    replicationFactor: 3,
    minIsr: anyOf(random, [1, 2, 2]),
    topics: 1 + random.below(2),
    partitions: anyOf(random, [1, 1, 3]),
    producers: Array.from({ length: producerCount }, () => ({
      deliveryTimeoutMs: 120_000,
      lingerMs: 0,
      everyMs,
    })),
    consumers: [100_000],
    newcomersAtMs: [],
    batchBytesMax: 1_000_000,
    hasGroup: random.chance(0.3),
    settings: {
      'replica.lag.time.max.ms': String(lagMs),
      'replica.fetch.bulk.bytes': String(anyOf(random, [500, 65_536])),
      'log.journal.min.partitions': String(anyOf(random, [1, 4])),
    },
    calm: {
      roundTripMs: anyOf(random, [1, 50, 200, 250, 250]),
      syncMs: anyOf(random, [2, 2, 200, 400, 400]),
      hasDistantClients: random.chance(0.3),
      durationMs: 2 * lagMs + 2000,
    },
    faults: ['planned stop'],
    everyMs: [0, 0],
    acts: Array.from({ length: stopCount }, (_, index) => ({ index, atMs: 0, fault: 'planned stop' })),
  }
}

export class CalmRun {
  readonly marks = new Map<string, number>()
  readonly actsDone: number[] = []
  readonly faults = new Map<string, number>()
  phase: RunPhase = 'start'
  stormAtMs = 0
  ackedCount = 0
  readonly #cluster: SimCluster
  readonly #faultSchedule: FaultSchedule
  readonly #seed: number
  readonly #options: SimRunOptions
  readonly #operator: Client
  /** The first error of an application other than the producers. */
  #error: unknown = null
  #isStopping = false

  constructor(cluster: SimCluster, faultSchedule: FaultSchedule, seed: number, options: SimRunOptions) {
    this.#cluster = cluster
    this.#faultSchedule = faultSchedule
    this.#seed = seed
    this.#options = options
    this.#operator = cluster.client('operator')
  }

  async live(): Promise<void> {
    const cluster = this.#cluster
    const { producers, consumers, hasGroup, acts, calm } = this.#faultSchedule
    this.#slowDown()
    await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.begin(host))), RECOVERY_MS)
    const places = await this.#createTopics()
    const finishApplications = hasGroup ? await this.#startApplications() : null
    await cluster.untilWhole()
    const load = new ClusterLoad(cluster, { places, producers, consumers })
    const checkClients = (): void => {
      load.check()
      this.ackedCount = load.ackedCount
      const errors = [...load.outcomes.keys()].filter((outcome) => outcome !== 'acknowledged')
      if (errors.length > 0) fail('S10', `a producer saw ${errors.join()}`)
      if (this.#error instanceof Error) fail('S10', `an application saw: ${this.#error.message}`)
    }
    try {
      this.#enter('progress')
      this.stormAtMs = cluster.simulation.nowMs
      await this.#stayCalm(this.#options.stormMs ?? calm!.durationMs, checkClients)
      this.#enter('healing')
      for (const act of acts) {
        await this.#stopAndStart(act)
        checkClients()
      }
      this.#enter('verdict')
      await finishApplications?.()
      await load.finish()
      checkClients()
      this.#enter('end')
    } finally {
      load.invariants.close()
    }
  }

  /** Each pair of brokers has the whole round trip or hardly any. No disk is so much slower than the others that it counts as faulty. */
  #slowDown(): void {
    const { roundTripMs, syncMs, hasDistantClients } = this.#faultSchedule.calm!
    const { hosts, simulation } = this.#cluster
    const random = new Prng(`swarm ${this.#seed}`, 'distances')
    const far = [0.45 * roundTripMs, 0.5 * roundTripMs] as const
    const near = simulation.network.latencyMs
    if (hasDistantClients) simulation.network.latencyMs = far
    for (const [index, host] of hosts.entries()) {
      const ownMs = syncMs * anyOf(random, [0.25, 1, 1])
      host.node.disk.latency = { ...USUAL_LATENCY, sync: [0.8 * ownMs, ownMs] }
      for (const other of hosts.slice(0, index)) {
        const latencyMs = random.chance(0.7) ? far : near
        simulation.network.delay(host.name, other.name, latencyMs)
        simulation.network.delay(other.name, host.name, latencyMs)
      }
    }
  }

  async #createTopics(): Promise<Place[]> {
    const { topics, partitions, replicationFactor } = this.#faultSchedule
    const names = Array.from({ length: topics }, (_, index) => `t${index}`)
    const { simulation } = this.#cluster
    const lagMs = Number(this.#faultSchedule.settings['replica.lag.time.max.ms'])
    for (const name of names) {
      const startMs = simulation.nowMs
      await this.#cluster.createTopic(name, { partitions, replicationFactor })
      // A follower that needs more than a shortened lag time to create its logs rightly leaves the ISR. Load is not the cause.
      if (simulation.nowMs - startMs > lagMs) await this.#cluster.pass(lagMs)
    }
    return names.flatMap((topic) =>
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition })),
    )
  }

  /** Transactions write jobs, which a group and a queue both read. @returns What stops them and checks that all was read. */
  async #startApplications(): Promise<() => Promise<void>> {
    const cluster = this.#cluster
    const client = cluster.client('applications')
    await cluster.run(client.admin().createQueue('jobs'), RECOVERY_MS)
    const [handled, worked] = [new Set<number>(), new Set<number>()]
    const watch = (work: Promise<unknown>): Promise<unknown> =>
      work.catch((error: unknown) => (this.#error ??= error))
    const consumer = client.consumer({ group: 'readers', topics: ['jobs'], from: 'beginning' })
    void watch(consumer.run(({ value }) => void handled.add(value![0]!)))
    void watch(
      client.queue({ group: 'jobs', topics: ['jobs'] }).run(({ value }) => void worked.add(value![0]!)),
    )
    const producer = client.producer({ transactionalId: 'writer' })
    let count = 0
    const write = async (): Promise<void> => {
      for (; !this.#isStopping && count < 256; count++) {
        await producer.transaction((transaction) =>
          transaction.send({ topic: 'jobs', value: Uint8Array.of(count) }),
        )
        await new Promise<void>((resolve) =>
          cluster.simulation.schedule(1000, 'the next transaction', resolve),
        )
      }
    }
    const writing = watch(write())
    await cluster.run(() => this.#error !== null || (handled.size > 0 && worked.size > 0), RECOVERY_MS)
    return async () => {
      this.#isStopping = true
      await cluster.run(writing)
      await cluster.run(() => this.#error !== null || (handled.size >= count && worked.size >= count))
      await cluster.run(client.close())
    }
  }

  async #stayCalm(durationMs: number, checkClients: () => void): Promise<void> {
    const cluster = this.#cluster
    const startMs = cluster.simulation.nowMs
    const before = cluster.image
    while (cluster.simulation.nowMs < startMs + durationMs) {
      await cluster.pass(HEALTH_INTERVAL_MS)
      const change = findChange(before, cluster.image)
      if (change !== null) fail('S10', change)
      const [warning] = cluster.saidSince(startMs)
      if (warning !== undefined) fail('S10', `a warning without a fault: ${formatSaid(warning)}`)
      checkClients()
      const findings = await cluster.run(this.#findings())
      if (findings !== '') fail('S10', `health reports ${findings}`)
    }
  }

  async #stopAndStart(act: Act): Promise<void> {
    const cluster = this.#cluster
    const random = new Prng(`swarm ${this.#seed}`, `act ${act.index}`)
    this.#options.watcher?.act(act)
    this.actsDone.push(act.index)
    this.faults.set(act.fault, this.actsDone.length)
    const hosts = random.chance(0.2) ? cluster.hosts : [anyOf(random, cluster.hosts)]
    const startMs = cluster.simulation.nowMs
    await cluster.run(Promise.all(hosts.map((host) => cluster.end(host, 'close'))))
    const failed = cluster
      .saidSince(startMs)
      .find(({ fields }) => fields['event'] === 'broker.controlled_shutdown_failed')
    if (failed !== undefined && hosts.length === 1) fail('S11', formatSaid(failed))
    await cluster.pass(random.between(0, 3000))
    const deadlineMs = cluster.simulation.nowMs + RECOVERY_MS
    await cluster.run(Promise.all(hosts.map((host) => cluster.revive(host))), RECOVERY_MS)
    for (;;) {
      const findings = await cluster.run(this.#findings())
      if (findings === '') return
      if (cluster.simulation.nowMs > deadlineMs) fail('S11', `health still reports ${findings}`)
      await cluster.pass(HEALTH_INTERVAL_MS)
    }
  }

  /** Empty if the cluster is healthy. */
  async #findings(): Promise<string> {
    const admin = this.#operator.admin()
    const [cluster, topics, quorum] = await Promise.all([
      admin.describeCluster(),
      admin.describeTopics(null),
      admin.describeQuorum(),
    ])
    const { findings } = assessHealth({
      cluster,
      topics,
      quorum,
      reassignments: [],
      minInsyncReplicas: new Map(topics.map(({ name }) => [name, this.#faultSchedule.minIsr])),
      ...(await describeDisks(
        admin,
        this.#cluster.hosts.map(({ id }) => id),
        {},
      )),
    })
    return findings.map(({ name, message }) => `${name}: ${message}`).join('; ')
  }

  #enter(phase: RunPhase): void {
    this.phase = phase
    this.#options.watcher?.phase(phase)
  }
}

function findChange(before: ClusterImage, now: ClusterImage): string | null {
  if (now.epoch !== before.epoch) return 'a controller was elected'
  for (const { name, partitions } of before.topicsByName.values())
    for (const [index, { partitionEpoch }] of partitions.entries()) {
      const partition = now.topicsByName.get(name)!.partitions[index]!
      if (partition.partitionEpoch !== partitionEpoch)
        return `the leader or ISR of ${name}-${index} changed, to ${partition.leader} and ${partition.isr.join()}`
    }
  return null
}
