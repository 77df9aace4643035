/**
 * A whole cluster on simulated machines in one network: real brokers, each of which is also a controller, and real clients.
 *
 *   b1:9092  b2:9092  b3:9092 …     all voters of the metadata quorum; each has its own disk with /data
 *   any other name                  a client's machine
 *
 * Both `millrace/testing` (world.ts) and the project's own simulations are built on this class.
 */
import type { Broker } from '../server/broker.ts'
import type { BrokerObserver } from '../broker/broker-view.ts'
import type { Settings } from '../broker/config/broker-config.ts'
import { Client } from '../client/client.ts'
import type { ClientOptions } from '../client/client-options.ts'
import type { Logger } from '../env/index.ts'
import { newDirectory, type PowerCutModes } from '../env/sim/disk-image.ts'
import { Simulation } from '../env/sim/simulation.ts'
import type { ClusterImage, PartitionImage } from '../metadata/cluster-image.ts'
import { isNothingLeft, leakedResourcesOf, type LeakedResources } from './leaked-resources.ts'
import { formatSaid, captureLogs, type Said } from './captured-logs.ts'
import { DIRECTORY, Host, PORT, startBroker, type Death, type Ended } from './sim-host.ts'

export const CLUSTER_ID = 'simulated-cluster-0001'
/** The default timeout of every wait, in virtual ms. */
export const PATIENCE_MS = 60_000
/** The default number of brokers, and the default replication factor if the cluster has enough brokers. */
const BROKERS = 3
const REPLICAS = 3

/** The virtual time in which a process must exit after it has closed everything. The CLI allows the same time (cli/main.ts). */
const END_MS = 5000
const END_STEP_MS = 50

export interface SimClusterOptions {
  readonly seed?: number | string
  /** The number of brokers. Default 3. */
  readonly brokers?: number
  /** Settings of every broker. */
  readonly settings?: Settings
  /** Keeps a line for each event, for comparing two runs. */
  readonly keepsTrace?: boolean
  /** The number of events after which a run is considered endless. Default: many million. */
  readonly eventsMax?: number
  /** Wall clock of every machine at the start, ms since the Unix epoch. Default: the first instant of 2026, UTC. */
  readonly startWallMs?: number
  /** Places this cluster in another cluster's simulation. Its machine names start with `prefix` instead of `b`. @internal */
  readonly beside?: { readonly simulation: Simulation; readonly prefix: string }
}

export class SimCluster {
  readonly simulation: Simulation
  /** Everything logged but debug lines. */
  readonly said: Said[] = []
  /** Called with every line as it is logged. */
  readonly listeners: ((line: Said) => void)[] = []
  /** Leaks: the resources that kept a broker's process alive too long after the broker was closed. */
  readonly held: LeakedResources[] = []
  /** The delay in ms before restarting a broker that stopped by itself or could not start; null: no restart. */
  restartMs: number | null = null
  /** The starts that failed, and the brokers that stopped by themselves. */
  readonly ended: Ended[] = []
  /** Sees each committed metadata batch and each rise of a high watermark as it happens, on any broker. */
  observer: {
    onImage(host: Host, image: ClusterImage): void
    onHighWatermark(host: Host, partition: Parameters<BrokerObserver['onHighWatermark']>[0]): void
  } | null = null
  readonly settings: Settings
  /** The metadata image that `isWhole` checked last, and whether all partitions in it had their replicas in sync. */
  #judgedImage: ClusterImage | null = null
  #isFullImage = false
  /** All hosts, including retired ones, in ID order from 1. */
  readonly #hosts: Host[] = []
  readonly #prefix: string
  readonly #retired = new Set<Host>()

  constructor(options: SimClusterOptions = {}) {
    const { seed = 'cluster', brokers = BROKERS, keepsTrace = false, eventsMax, startWallMs } = options
    this.#prefix = options.beside?.prefix ?? 'b'
    this.simulation =
      options.beside?.simulation ??
      new Simulation({
        seed,
        keepsTrace,
        logger: captureLogs(this.said, this.listeners),
        ...(eventsMax === undefined ? {} : { eventsMax }),
        ...(startWallMs === undefined ? {} : { startWallMs }),
      })
    const voters = Array.from(
      { length: brokers },
      (_, index) => `${index + 1}@${this.#prefix}${index + 1}:${PORT}`,
    )
    const replicas = Math.min(REPLICAS, brokers)
    this.settings = {
      'cluster.id': CLUSTER_ID,
      'cluster.secret': 'what the nodes of it know',
      'default.replication.factor': String(replicas),
      'min.insync.replicas': String(Math.max(1, replicas - 1)),
      'controller.quorum.voters': voters.join(','),
      // Use a small disk reserve, because with the default each broker would write a reserve file of 4 MiB.
      'log.disk.reserve.bytes': '65536',
      ...options.settings,
    }
    for (let count = 0; count < brokers; count++) this.addHost()
  }

  /** The machines that belong to the cluster, up or down. */
  get hosts(): readonly Host[] {
    return this.#retired.size === 0 ? this.#hosts : this.#hosts.filter((host) => !this.#retired.has(host))
  }

  /** Adds a machine with an empty disk. Start its broker with `begin`. It is not a voter unless `controller.quorum.voters` lists it. */
  addHost(): Host {
    const id = this.#hosts.length + 1
    const host = new Host(id, this.simulation.node(`${this.#prefix}${id}`))
    host.node.disk.prepareDirectory(DIRECTORY)
    this.#hosts.push(host)
    return host
  }

  /** Removes a machine from the cluster permanently. Its broker has been decommissioned, and stops. */
  retire(host: Host): void {
    this.#retired.add(host)
    this.kill(host, 'crash')
  }

  /** Starts all brokers; resolves when they serve. */
  async begun(): Promise<void> {
    await this.run(Promise.all(this.hosts.map((host) => this.begin(host))))
  }

  host(id: number): Host {
    return this.#hosts[id - 1]!
  }

  /** Starts the broker in the machine's current process. Resolves when it serves. */
  begin(host: Host, settings: Settings = {}): Promise<Broker> {
    host.isClosing = false
    host.failure = null
    const { generation } = host.node
    const isStill = (): boolean => host.node.generation === generation && host.node.isUp
    const starting = startBroker(
      host.node.env,
      host.id,
      { listeners: `any://${host.name}:${PORT}`, ...this.settings, ...host.settings, ...settings },
      {
        features: host.features,
        observer: {
          onImage: (image) => this.observer?.onImage(host, image),
          onHighWatermark: (partition) => this.observer?.onHighWatermark(host, partition),
        },
      },
    )
    host.starting = starting
    const failed = (error: Error): void => {
      host.broker = null
      host.failure = error
      this.ended.push({ node: host.name, error })
      if (this.restartMs !== null && isStill() && !host.isClosing)
        this.simulation.schedule(this.restartMs, `${host.name} started again`, () => {
          if (isStill()) void this.revive(host)
        })
    }
    starting.then(
      (broker) => {
        if (!isStill()) return
        host.broker = broker
        void broker.stopped.then((error) => {
          if (error !== null && isStill()) failed(error)
        })
      },
      (error: unknown) => {
        if (isStill()) failed(error as Error)
      },
    )
    return starting
  }

  /** Stops a broker. A clean shutdown takes virtual time. */
  async end(host: Host, how: Death): Promise<void> {
    if (how === 'close' && host.broker !== null) {
      host.isClosing = true
      const { broker, node } = host
      const { generation } = node
      await broker.close().catch(() => undefined)
      if (node.generation === generation) await this.#letGo(host)
      if (node.generation !== generation) return
    }
    this.kill(host, how === 'power cut' ? how : 'crash')
  }

  /** Waits until the process has released all its resources, and records a leak if that takes longer than `END_MS`. */
  async #letGo({ node }: Host): Promise<void> {
    const { generation } = node
    for (let waitedMs = 0; waitedMs < END_MS;) {
      if (!node.isUp || node.generation !== generation || isNothingLeft(leakedResourcesOf(node))) return
      await new Promise<void>((resolve) =>
        this.simulation.schedule(END_STEP_MS, 'a look at what is left', resolve),
      )
      if (!node.isPaused) waitedMs += END_STEP_MS
    }
    this.held.push(leakedResourcesOf(node))
  }

  /**
   * Kills a broker's process, or cuts its machine's power.
   *
   * @param modes - How much unsynced data survives a power cut. Default: chosen by the seed.
   */
  kill(host: Host, how: Exclude<Death, 'close'>, modes: PowerCutModes = {}): void {
    host.broker = null
    host.starting = null
    if (how === 'power cut') host.node.powerCut(modes)
    else host.node.crash()
  }

  /** Restarts a machine and its broker, whatever state the previous process is in. */
  revive(host: Host, settings: Settings = {}): Promise<Broker> {
    if (host.node.isUp) this.kill(host, 'crash')
    host.node.restart()
    const starting = this.begin(host, settings)
    starting.catch(() => undefined)
    return starting
  }

  async restart(host: Host, how: Death, settings: Settings = {}): Promise<Broker> {
    await this.run(this.end(host, how))
    return this.run(this.revive(host, settings))
  }

  /** Erases the machine's disk (docs/development/faults.md F-DISK). The machine must be off. */
  wipe(host: Host): void {
    const { image } = host.node.disk
    image.replace(newDirectory(this.simulation.nowMs))
    host.node.disk.prepareDirectory(DIRECTORY)
  }

  /** Runs the simulation until the goal is reached. */
  run<T>(goal: Promise<T> | (() => boolean), limitMs = PATIENCE_MS): Promise<T> {
    return this.simulation.runUntil(goal, limitMs)
  }

  pass(ms: number): Promise<void> {
    return this.simulation.run(this.simulation.nowMs + ms)
  }

  /** A client on a machine of its own. */
  client(
    name: string,
    options: Omit<ClientOptions, 'bootstrap'> & {
      readonly bootstrap?: ClientOptions['bootstrap'] | undefined
    } = {},
  ): Client {
    return new Client(this.simulation.env(name), {
      ...options,
      bootstrap: options.bootstrap ?? this.hosts.map((host) => `${host.name}:${PORT}`),
      clientId: options.clientId ?? name,
    })
  }

  /** The newest metadata image among the running brokers. */
  get image(): ClusterImage {
    let newest: ClusterImage | null = null
    for (const { broker } of this.hosts)
      if (broker !== null && (newest === null || broker.image.endOffset > newest.endOffset))
        newest = broker.image
    if (newest === null) throw new Error('No broker serves')
    return newest
  }

  get hasImage(): boolean {
    return this.hosts.some(({ broker }) => broker !== null)
  }

  partition(topic: string, index = 0): PartitionImage {
    const found = this.image.topicsByName.get(topic)?.partitions[index]
    if (found === undefined) throw new Error(`No broker has ${topic}-${index}`)
    return found
  }

  /** The host that leads a partition, according to the newest metadata image. */
  leader(topic: string, index = 0): Host | null {
    const { leader } = this.partition(topic, index)
    return leader === null ? null : this.host(leader)
  }

  /** The active controller: the last node that logged that it became one, and has not resigned or died since. */
  get controller(): Host | null {
    for (let index = this.said.length - 1; index >= 0; index--) {
      const { fields, node, atMs } = this.said[index]!
      if (fields['event'] !== 'controller.active') continue
      const isOver = this.said
        .slice(index + 1)
        .some((later) => later.node === node && later.fields['event'] === 'controller.inactive')
      const host = this.#hosts.find(({ name }) => name === node)
      if (host === undefined) continue // The node belongs to another cluster in the same simulation.
      return isOver || !host.node.isUp || atMs > this.simulation.nowMs ? null : host
    }
    return null
  }

  /** Whether every broker serves and every partition has its preferred number of replicas in sync, on all brokers. */
  get isWhole(): boolean {
    // The cheapest checks come first, because a test that waits for this condition evaluates it after every simulated event.
    const { hosts } = this
    const end = hosts[0]?.broker?.image.endOffset
    for (const { broker } of hosts) if (broker === null || broker.image.endOffset !== end) return false
    if (this.image !== this.#judgedImage) {
      this.#judgedImage = this.image
      this.#isFullImage = isFull(this.image)
    }
    return this.#isFullImage && hosts.every(({ broker }) => broker!.unreadiness().length === 0)
  }

  untilWhole(limitMs = PATIENCE_MS): Promise<void> {
    return this.run(() => this.isWhole, limitMs)
  }

  /** The lines logged since a time at the given levels, for tests that expect none. */
  saidSince(atMs: number, levels: readonly (keyof Logger)[] = ['warn', 'error']): readonly Said[] {
    return this.said.filter((each) => each.atMs >= atMs && levels.includes(each.level))
  }

  /** Describes the state of the brokers and partitions, for a failure message. */
  describe(): string {
    const hosts = this.hosts.map(({ name, node, broker, failure }) => {
      const state = !node.isUp ? 'down' : node.isPaused ? 'paused' : broker === null ? 'starting' : 'up'
      const why = broker?.unreadiness().join('; ') ?? failure?.message ?? ''
      return `${name}: ${state} ${broker === null ? '' : `image ${broker.image.endOffset}`} ${why}`
    })
    const partitions = this.hasImage
      ? [...this.image.topicsByName.values()].flatMap(({ name, partitions: all }) =>
          all.map((each, index) => {
            const { leader, leaderEpoch, isr, replicas, eligibleLeaderReplicas: elr } = each
            return `${name}-${index}: leader ${leader} in ${leaderEpoch}, isr ${isr.join()} of ${replicas.join()}, elr ${elr.join()}`
          }),
        )
      : []
    return [...hosts, `controller ${this.controller?.name}`, ...partitions].join('\n')
  }

  /** The last lines of the logs. */
  tail(count = 40): string {
    return this.said.slice(-count).map(formatSaid).join('\n')
  }
}

/** Whether every partition has its preferred number of replicas in sync. */
function isFull({ topicsByName }: ClusterImage): boolean {
  for (const topic of topicsByName.values())
    for (const { isr, leader, replicas } of topic.partitions)
      if (leader === null || isr.length < replicas.length) return false
  return true
}
