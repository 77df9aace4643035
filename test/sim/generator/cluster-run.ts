/**
 * One random run of a whole cluster, a function of its seed alone. Its phases (docs/development/simulation.md):
 *
 *   storm       faults as the fault schedule has them, while idempotent producers write with acks=all, consumers read, an operator
 *               creates and deletes topics, and members of a group come and go; what must hold always is checked throughout
 *   healing     no more faults: the cluster must become whole by itself within a bound (S3), and make progress
 *   liveness    in every second run, one machine stays faulty and the others must serve (S9)
 *   verdict     every acknowledged record is there, once and in order (R1, P1), on all replicas alike (R16); the group has
 *               handled it, and has committed that (G1 to G4, G8); what the operator was told is so (M11)
 *
 * A run tells how it ended as a report, never by an exception. Parts of it can be left out (Cuts), and somebody may look on.
 */
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import type { Place } from '../support/cluster-clients.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { SteadyOperator } from '../support/cluster-operator.ts'
import { GroupLoad } from '../support/group-load.ts'
import { GROUP_SETTINGS } from '../support/group-members.ts'
import { SimCluster, type Settings } from '../support/sim-cluster.ts'
import { CALM_SETTINGS, CalmCluster, CalmRun, drawCalmSchedule } from './calm-run.ts'
import { DRAWN_KINDS, FAULTS } from './faults.ts'
import { grow, votersSetting } from './growth.ts'
import { proveLiveness } from './lasting-faults.ts'
import { marksOf } from './marks.ts'
import { RecoveryRun } from './recovery-run.ts'
import { Scene } from './scene.ts'
import { createTieredTopic, SERVICE_SETTINGS, ServiceLoad } from './service-load.ts'
import { createTransactionTopics, SimTransactions, TRANSACTION_SETTINGS } from './transactions.ts'
import { createJobTopics, TransformLoad } from './transform-load.ts'
import { drawFaultSchedule, STORM_MS, type Act, type FaultSchedule } from './fault-schedule.ts'
import { VOLUME_BYTES, type World } from './world.ts'

/** After the storm the cluster must be whole within this, in virtual ms. */
const HEALING_MS = 60_000
/**
 * Around each fault producers are busy for so long, in virtual ms; at other times they send now and then. What is under way when
 * something breaks is what finds bugs, and everything else costs as much.
 */
const ROUSED_MS = 45

/**
 * What is left out of a run, so that less is there to read when it fails. The draws of what stays are what they were, but for
 * those that all share (order of simultaneous events, delays of links): a smaller run may go another way.
 */
export interface Cuts {
  /** Numbers of the acts that do not happen. */
  readonly without?: ReadonlySet<number>
  /** Only the first so many producers, consumers; at least one producer. */
  readonly producers?: number
  readonly consumers?: number
  /** False: there is none. */
  readonly hasGroup?: boolean
  readonly hasOperator?: boolean
  /** The storm ends after so long, in virtual ms. */
  readonly stormMs?: number
}

/** Somebody who looks on. Must only read, and draw nothing. */
export interface RunWatcher {
  /** Before the first event. */
  begun(cluster: SimCluster, faultSchedule: FaultSchedule): void
  /** An act of the storm, before it happens. */
  act(act: Act): void
  phase(name: RunPhase): void
}

export const RUN_PHASES = ['start', 'faults', 'healing', 'progress', 'liveness', 'verdict', 'end'] as const
export type RunPhase = (typeof RUN_PHASES)[number]

export interface SimRunOptions extends Cuts {
  /** The kinds of faults that may be drawn. Default: all. */
  readonly kinds?: readonly string[]
  readonly groupChance?: number
  /** Steady load without faults (calm-run.ts). */
  readonly isCalm?: boolean
  /** Keeps the trace, event for event. */
  readonly keepsTrace?: boolean
  readonly watcher?: RunWatcher
}

export interface RunReport {
  readonly seed: number
  readonly faultSchedule: FaultSchedule
  /** The part of the schedule that ran. */
  readonly ran: FaultSchedule
  /** When the storm began, in virtual ms; 0: it did not. */
  readonly stormAtMs: number
  /** Why the run failed; null: it did not. */
  readonly failure: string | null
  /** Where it failed; 'end': it did not. */
  readonly phase: RunPhase
  /** Of all events: equal seeds have equal ones (S7). */
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  readonly ackedCount: number
  /** Numbers of the acts that happened. */
  readonly actsDone: readonly number[]
  /** How often each kind of fault was made. */
  readonly faults: ReadonlyMap<string, number>
  /** How often each rare path was taken. */
  readonly marks: ReadonlyMap<string, number>
  /** The world as it was at the end, for whoever looks into a failure. */
  readonly cluster: SimCluster
}

export async function simulateRun(seed: number, options: SimRunOptions = {}): Promise<RunReport> {
  const { isCalm = false } = options
  const faultSchedule = isCalm
    ? drawCalmSchedule(seed)
    : drawFaultSchedule(new Prng(`swarm ${seed}`, 'weather'), {
        faults: options.kinds ?? DRAWN_KINDS,
        ...(options.groupChance === undefined ? {} : { groupChance: options.groupChance }),
      })
  const { brokers, founders, settings, minIsr } = faultSchedule
  const voters = votersSetting(Array.from({ length: founders }, (_, index) => index + 1))
  const recovers = !isCalm && seed % 10 === 7 && options.kinds === undefined
  const cluster = new (isCalm ? CalmCluster : SimCluster)({
    seed: `swarm ${seed}`,
    brokers,
    settings: {
      ...(isCalm ? CALM_SETTINGS : stormSettings(seed, recovers)),
      ...settings,
      ...{ 'min.insync.replicas': String(minIsr), 'controller.quorum.voters': voters },
    },
    keepsTrace: options.keepsTrace ?? false,
  })
  // By seed, so that no random stream shifts.
  for (const { node } of cluster.hosts) {
    node.disk.rejectsRenameOverOpenFiles = seed % 2 === 1
    node.disk.isCaseInsensitive = seed % 8 === 1
    if (seed % 5 === 0) node.disk.openFilesMax = 80
  }
  const ran = cut(faultSchedule, options)
  options.watcher?.begun(cluster, ran)
  const simRun = new (isCalm ? CalmRun : recovers ? RecoveryRun : ClusterRun)(cluster, ran, seed, options)
  const failure = await simRun.live().then(
    () => null,
    (error: unknown) => (error instanceof Error ? error.message : String(error)),
  )
  const { simulation } = cluster
  return {
    seed,
    faultSchedule,
    ran,
    stormAtMs: simRun.stormAtMs,
    failure,
    phase: simRun.phase,
    hash: simulation.trace.hash,
    events: simulation.eventCount,
    virtualMs: simulation.nowMs,
    ackedCount: simRun.ackedCount,
    actsDone: simRun.actsDone,
    faults: simRun.faults,
    marks: simRun.marks,
    cluster,
  }
}

/** For the message of a failed test: how to run it again, what the fault schedule was, the last that was logged, the state, and why. */
export function formatFailure({ seed, faultSchedule, cluster, failure }: RunReport): string {
  const { acts, ...climate } = faultSchedule
  return [
    `npm run sim -- --seed ${seed}${faultSchedule.calm ? ' --calm' : ''} fails after ${acts.length} faults in ${JSON.stringify(climate)}`,
    cluster.tail(),
    cluster.describe(),
    failure,
  ].join('\n')
}

function stormSettings(seed: number, recovers: boolean): Settings {
  return {
    ...GROUP_SETTINGS,
    ...(hasTransactions(seed) || hasJob(seed) ? TRANSACTION_SETTINGS : {}),
    ...(recovers || hasServices(seed) ? SERVICE_SETTINGS : {}),
    // The default keeps restore points for longer than a run lasts, so that nothing in the bucket is deleted.
    ...(seed % 5 >= 2 ? { 'remote.log.restore.point.retention.ms': '0' } : {}),
    // A few records are then bulk data, so topics move between the fetch lanes.
    ...(seed % 7 >= 4 ? { 'replica.fetch.bulk.bytes': '400' } : {}),
  }
}

/** Chosen by seed, so that no random stream of the other runs shifts. */
function hasTransactions(seed: number): boolean {
  return seed % 3 === 0
}

function hasJob(seed: number): boolean {
  return seed % 6 === 4
}

function hasServices(seed: number): boolean {
  return seed % 6 === 5
}

/** The fault schedule without what is left out. */
function cut(
  faultSchedule: FaultSchedule,
  { without, producers, consumers, hasGroup, stormMs = STORM_MS }: Cuts,
): FaultSchedule {
  return {
    ...faultSchedule,
    producers: faultSchedule.producers.slice(0, producers),
    consumers: faultSchedule.consumers.slice(0, consumers),
    newcomersAtMs: faultSchedule.newcomersAtMs
      .slice(0, consumers === undefined ? undefined : Math.max(0, consumers - faultSchedule.consumers.length))
      .filter((atMs) => atMs < stormMs),
    hasGroup: faultSchedule.hasGroup && hasGroup !== false,
    acts: faultSchedule.acts.filter(({ index, atMs }) => without?.has(index) !== true && atMs < stormMs),
  }
}

class ClusterRun {
  readonly marks = new Map<string, number>()
  readonly actsDone: number[] = []
  readonly faults = new Map<string, number>()
  phase: RunPhase = 'start'
  stormAtMs = 0
  readonly #cluster: SimCluster
  readonly #faultSchedule: FaultSchedule
  readonly #seed: number
  readonly #options: SimRunOptions
  #load: ClusterLoad | null = null
  #transactions: SimTransactions | null = null

  constructor(cluster: SimCluster, faultSchedule: FaultSchedule, seed: number, options: SimRunOptions) {
    this.#cluster = cluster
    this.#faultSchedule = faultSchedule
    this.#seed = seed
    this.#options = options
    cluster.listeners.push((line) => {
      for (const mark of marksOf(line)) this.#mark('', new Map([[mark, 1]]))
    })
  }

  get ackedCount(): number {
    return this.#load?.ackedCount ?? 0
  }

  async live(): Promise<void> {
    const cluster = this.#cluster
    const faultSchedule = this.#faultSchedule
    await cluster.begun()
    const places = await this.#createTopics()
    const { producers, consumers, batchBytesMax } = faultSchedule
    const load = new ClusterLoad(cluster, {
      ...{ places, consumers },
      producers: producers.map((options) => ({ ...options, batchBytesMax })),
    })
    this.#load = load
    const operator = this.#options.hasOperator === false ? null : new SteadyOperator(cluster)
    const group = new GroupLoad(cluster, load.ledger, places)
    if (faultSchedule.hasGroup) group.start()
    if (hasTransactions(this.#seed)) this.#transactions = new SimTransactions(cluster)
    const job = hasJob(this.#seed) ? new TransformLoad(cluster) : null
    const services = hasServices(this.#seed) ? new ServiceLoad(cluster) : null
    const check = (): void => {
      services?.check()
      job?.check()
      this.#transactions?.load.check()
      load.check()
      group.history.check()
    }
    cluster.restartMs = 500
    const scene = new Scene(cluster, places)
    try {
      this.#enter('faults')
      await this.#storm(scene, check)
      operator?.stop()
      group.stop()
      job?.stop()
      this.#enter('healing')
      await this.#heal(scene)
      this.#enter('progress')
      await load.progressEverywhere()
      await scene.finish()
      let restMs = 0
      if (this.#seed % 2 === 0) {
        this.#enter('liveness')
        await cluster.untilWhole(HEALING_MS)
        restMs = await proveLiveness(this.#world(scene, 'liveness'), load)
        await cluster.untilWhole(HEALING_MS)
      }
      this.#enter('verdict')
      await this.#transactions?.finish()
      await job?.finish()
      await services?.finish(true)
      await cluster.run(() => cluster.simulation.nowMs >= restMs)
      await load.finish()
      if (faultSchedule.hasGroup) await group.finish(HEALING_MS)
      if (operator !== null) {
        await cluster.run(() => !operator.isBusy)
        operator.check()
        await cluster.run(operator.close())
      }
      await cluster.run(Promise.all(cluster.hosts.map(({ broker }) => broker!.close())))
      await load.invariants.checkClosed()
      this.#enter('end')
    } finally {
      load.invariants.close()
      this.#mark('', scene.marks)
      this.#mark('producer: ', load.outcomes)
      this.#mark('', load.invariants.marks)
      this.#mark('group: ', group.history.counts)
      if (this.#transactions !== null) this.#mark('transaction: ', this.#transactions.load.counts)
      if (services !== null) this.#mark('service: ', services.counts)
      if (job !== null) this.#mark('job: ', job.counts)
      if (operator !== null) this.#mark('operator: ', new Map(Object.entries(operator.counts)))
    }
  }

  #enter(phase: RunPhase): void {
    this.phase = phase
    this.#options.watcher?.phase(phase)
  }

  async #createTopics(): Promise<Place[]> {
    const { topics, partitions, replicationFactor } = this.#faultSchedule
    const places: Place[] = []
    for (let index = 0; index < topics; index++) {
      const topic = `t${index}`
      await this.#cluster.createTopic(topic, { partitions, replicationFactor })
      for (let partition = 0; partition < partitions; partition++) places.push({ topic, partition })
    }
    if (hasTransactions(this.#seed)) await createTransactionTopics(this.#cluster, replicationFactor)
    if (hasJob(this.#seed)) await createJobTopics(this.#cluster, replicationFactor)
    if (hasServices(this.#seed)) await createTieredTopic(this.#cluster, replicationFactor)
    return places
  }

  async #storm(scene: Scene, check: () => void): Promise<void> {
    const cluster = this.#cluster
    const startMs = cluster.simulation.nowMs
    this.stormAtMs = startMs
    const { brokers, founders } = this.#faultSchedule
    if (founders < brokers) grow(this.#world(scene, 'growth'))
    for (const atMs of this.#faultSchedule.newcomersAtMs)
      cluster.simulation.schedule(atMs, 'a consumer comes', () => this.#load!.join())
    for (const act of this.#faultSchedule.acts) {
      await cluster.pass(startMs + act.atMs - ROUSED_MS / 2 - cluster.simulation.nowMs)
      this.#load!.rouse(ROUSED_MS)
      this.#transactions?.rouse(ROUSED_MS / 2)
      await cluster.pass(startMs + act.atMs - cluster.simulation.nowMs)
      check()
      this.#options.watcher?.act(act)
      this.actsDone.push(act.index)
      this.faults.set(act.fault, (this.faults.get(act.fault) ?? 0) + 1)
      FAULTS[act.fault]!(this.#world(scene, `act ${act.index}`))
    }
    await cluster.pass(startMs + (this.#options.stormMs ?? STORM_MS) - cluster.simulation.nowMs)
    check()
  }

  /** @param draws - Name of the stream that they come from. */
  #world(scene: Scene, draws: string): World {
    const random = new Prng(`swarm ${this.#seed}`, draws)
    return { cluster: this.#cluster, random, places: scene.places, scene }
  }

  /** S3: no more faults; everybody comes back, catches up and is in sync within a bound. */
  async #heal(scene: Scene): Promise<void> {
    const cluster = this.#cluster
    scene.end()
    cluster.simulation.network.heal()
    for (const { node } of cluster.hosts) {
      node.disk.freeBytes = VOLUME_BYTES
      node.disk.latency = USUAL_LATENCY
      node.disk.unstall()
      node.resume()
    }
    await scene.settle()
    await cluster.untilWhole(HEALING_MS)
  }

  #mark(prefix: string, counts: ReadonlyMap<string, number>): void {
    for (const [name, count] of counts)
      this.marks.set(prefix + name, (this.marks.get(prefix + name) ?? 0) + count)
  }
}
