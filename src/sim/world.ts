/**
 * A simulated cluster and its clients' machines on virtual time, for testing applications that use Millrace.
 *
 *   b1  b2  b3 …            brokers, each on a machine with its own disk
 *   any other name          a machine for the code under test
 *
 * The brokers and clients are the production code. A seed determines their whole environment: timers, disks, connections and randomness.
 * So the same seed gives the same run, a minute of cluster time takes a few tenths of a second, and machines can be killed between two
 * instructions. The real clock and real I/O are not simulated, so code under test must use its machine's clock.
 */
import type { Settings } from '../broker/config/broker-config.ts'
import type { Client } from '../client/client.ts'
import { CODEC_NAMES } from '../records/compression/codec.ts'
import { loadCodec } from '../records/compression/codec-set.ts'
import { Machine } from './machine.ts'
import type { Said } from './captured-logs.ts'
import { PATIENCE_MS, SimCluster } from './sim-cluster.ts'
import { PORT } from './sim-host.ts'
import { VirtualTime, type RealPorts } from './virtual-time.ts'
import { WorldBroker } from './world-broker.ts'
import { WorldError, checkNames, checkNumber } from './world-error.ts'

export interface SimulateOptions {
  /** Determines every random choice. Default 1. */
  readonly seed?: number | string | undefined
  /** Number of brokers, 1 to 9. Default 3. */
  readonly brokers?: number | undefined
  /**
   * Settings for every broker, such as `{ 'num.partitions': '3' }`. Other settings, including timeouts, have their
   * production defaults, except that `offsets.topic.num.partitions` is 4.
   */
  readonly settings?: Settings | undefined
  /** The `broker.rack` of each broker, in id order. Default: none. */
  readonly racks?: readonly string[] | undefined
  /** Default timeout of a wait, in virtual ms. Default 60,000. */
  readonly limitMs?: number | undefined
  /** Wall clock of every machine at the start, ms since the Unix epoch. Default: the first instant of 2026, UTC. */
  readonly startMs?: number | undefined
  /**
   * Warn when clients have waited this many real ms without virtual time advancing; `Infinity` disables the warning.
   * Default 1,000.
   */
  readonly stallMs?: number | undefined
}

const OPTIONS: readonly (keyof SimulateOptions)[] = [
  'seed',
  'brokers',
  'settings',
  'racks',
  'limitMs',
  'startMs',
  'stallMs',
]

export interface WaitOptions {
  /** Timeout in virtual ms; `Infinity` for none. Default: the world's `limitMs`. */
  readonly limitMs?: number | undefined
}

/** Reference virtual time, unaffected by clock drift and jumps. */
export interface WorldClock {
  /** Virtual ms since the world began. */
  readonly elapsedMs: number
  /** Wall clock in ms since the Unix epoch. */
  now(): number
  /** Lets `ms` of virtual time pass. */
  advance(ms: number): Promise<void>
}

/** Minimum and maximum delay of a link, in ms. */
export type LinkDelayMs = readonly [number, number]

const BROKERS = 3
const BROKERS_MAX = 9
const STALL_MS = 1000

const SETTINGS: Settings = {
  // Use few partitions, because with the default of 50 a short test would spend most of its time on the offsets topic's logs.
  'offsets.topic.num.partitions': '4',
  // No disk reserve, so that `fullDisk(freeBytes)` leaves exactly that much for records.
  'log.disk.reserve.bytes': '0',
}

export class World {
  readonly seed: number | string
  readonly clock: WorldClock
  /** The brokers, in ID order from 1. */
  readonly brokers: readonly WorldBroker[]
  readonly #cluster: SimCluster
  readonly #time: VirtualTime
  readonly #machines = new Map<string, Machine>()

  /** Use `World.start()`. */
  private constructor(options: SimulateOptions, real: RealPorts) {
    checkNames('simulate', options, OPTIONS)
    const { seed = 1, brokers = BROKERS, racks = [], limitMs = PATIENCE_MS, startMs } = options
    if (!Number.isInteger(brokers) || brokers < 1 || brokers > BROKERS_MAX)
      throw new WorldError(
        'WORLD_BAD_ARGUMENT',
        `Cannot simulate ${brokers} brokers: expected 1 to ${BROKERS_MAX}`,
      )
    const cluster = new SimCluster({
      seed,
      brokers,
      settings: { ...SETTINGS, ...options.settings },
      ...(startMs === undefined ? {} : { startWallMs: checkNumber('startMs', startMs, 0) }),
    })
    cluster.hosts.forEach((host, index) => {
      const rack = racks[index]
      if (rack !== undefined) host.settings = { 'broker.rack': rack }
    })
    const { simulation } = cluster
    this.seed = seed
    this.#cluster = cluster
    this.#time = new VirtualTime(simulation, {
      limitMs: checkNumber('limitMs', limitMs, 1),
      stallMs: checkNumber('stallMs', options.stallMs ?? STALL_MS, 1),
      real,
      asked: () =>
        [...this.#machines.keys()].reduce((sum, name) => sum + simulation.node(name).scheduledCount, 0),
      describe: () => this.describe(),
    })
    this.brokers = cluster.hosts.map((host) => new WorldBroker(cluster, host, this.#time))
    const time = this.#time
    this.clock = {
      get elapsedMs() {
        return time.nowMs
      },
      now: () => Math.floor(simulation.startWallMs + time.nowMs),
      advance: (ms) => {
        time.checkOpen()
        return time.advance(checkNumber('a time to advance', ms, 0))
      },
    }
  }

  /**
   * Creates a world and resolves when all its brokers are ready.
   *
   * @param real - The real clock and logger, for the stall warning.
   * @throws {WorldError} `WORLD_BAD_ARGUMENT`. @throws {ConfigError} if a setting is unknown or invalid.
   */
  static async start(options: SimulateOptions, real: RealPorts): Promise<World> {
    // Load the codecs first: loading takes real time, which must not affect a run.
    for (const name of CODEC_NAMES)
      if (name !== 'none') await Promise.all([loadCodec(name), loadCodec(name, { canWrite: false })])
    const world = new World(options, real)
    try {
      await world.#time.run(Promise.all(world.#cluster.hosts.map((host) => world.#cluster.begin(host))))
      await world.untilWhole()
    } catch (error) {
      await world.close()
      throw error
    }
    return world
  }

  /** @throws {WorldError} `WORLD_BAD_ARGUMENT` if there is no such broker. */
  broker(nodeId: number): WorldBroker {
    const found = this.brokers[nodeId - 1]
    if (found !== undefined) return found
    throw new WorldError(
      'WORLD_BAD_ARGUMENT',
      `There is no broker ${nodeId}: expected 1 to ${this.brokers.length}`,
    )
  }

  /** Returns the named machine, creating and starting it on first use. */
  machine(name: string): Machine {
    this.#time.checkOpen()
    const found = this.#machines.get(name)
    if (found !== undefined) return found
    if (!/^[a-zA-Z][\w-]*$/.test(name) || this.brokers.some((broker) => broker.name === name))
      throw new WorldError(
        'WORLD_BAD_ARGUMENT',
        `Cannot name a machine ${JSON.stringify(name)}: expected a letter, then letters, digits, - or _, and not the name of a broker`,
      )
    const machine = new Machine(this.#cluster.simulation.node(name), () =>
      this.brokers.map((broker) => `${broker.name}:${PORT}`),
    )
    this.#machines.set(name, machine)
    return machine
  }

  /** A client on the machine of that name: short for `machine(name).client(options)`. */
  client(name: string, options: Parameters<Machine['client']>[0] = {}): Client {
    return this.machine(name).client(options)
  }

  /**
   * Advances virtual time until a promise settles or a condition holds. Waits can overlap and nest. A rejection of the
   * promise is rethrown.
   *
   * @throws {WorldError} `WORLD_TIMED_OUT` or `WORLD_CLOSED`.
   */
  run<T>(goal: PromiseLike<T> | (() => PromiseLike<T>), options?: WaitOptions): Promise<T>
  run(goal: () => boolean, options?: WaitOptions): Promise<void>
  async run<T>(
    goal: PromiseLike<T> | (() => PromiseLike<T>) | (() => boolean),
    options: WaitOptions = {},
  ): Promise<T> {
    this.#time.checkOpen()
    checkNames('a wait', options, ['limitMs'])
    const { limitMs } = options
    return this.#time.run(goal, limitMs === undefined ? undefined : checkNumber('limitMs', limitMs, 0))
  }

  /** Whether every broker serves and every partition has all its replicas in sync. */
  get isWhole(): boolean {
    return this.#cluster.isWhole
  }

  /** Advances virtual time until `isWhole`. */
  untilWhole(options: WaitOptions = {}): Promise<void> {
    return this.run(() => this.isWhole, options)
  }

  /** Id of the partition's leader; null if it has none or the topic does not exist. */
  leaderOf(topic: string, partition = 0): number | null {
    if (!this.#cluster.hasImage) return null
    return this.#cluster.image.topicsByName.get(topic)?.partitions[partition]?.leader ?? null
  }

  /** Id of the active controller, or null. */
  get controller(): number | null {
    return this.#cluster.controller?.id ?? null
  }

  /** Partitions the network between the two sides: connections stall, and new ones cannot be opened. */
  partition(side: readonly string[], other: readonly string[]): void {
    this.cut(side, other)
    this.cut(other, side)
  }

  /** Blocks traffic in one direction, from `from` to `to`. */
  cut(from: readonly string[], to: readonly string[]): void {
    const { network } = this.#cluster.simulation
    for (const [a, b] of this.#links(from, to)) network.cut(a, b)
  }

  /** Sets the delay between the two sides, in both directions. The default is 0.02 to 0.5 ms. */
  delay(side: readonly string[], other: readonly string[], [low, high]: LinkDelayMs): void {
    const { network } = this.#cluster.simulation
    checkNumber('the minimum of a delay', low, 0)
    checkNumber('the maximum of a delay', high, low)
    for (const [a, b] of [...this.#links(side, other), ...this.#links(other, side)])
      network.delay(a, b, [low, high])
  }

  /** Resets every connection between the two sides, as a middlebox may; both ends see it and may connect again. */
  reset(side: readonly string[], other: readonly string[]): void {
    const { network } = this.#cluster.simulation
    for (const [a, b] of this.#links(side, other)) network.reset(a, b)
  }

  /** Removes all partitions and delays. Data held on connections that are still open is delivered. */
  heal(): void {
    this.#cluster.simulation.network.heal()
  }

  /** The log lines of brokers and clients above debug level, in order. Match them by `fields.event`. */
  get said(): readonly Said[] {
    return this.#cluster.said
  }

  /** Hash of everything that has happened so far: equal for equal seeds and equal tests. */
  get fingerprint(): string {
    return this.#cluster.simulation.trace.hash
  }

  /** The state of brokers and partitions, and the last lines of the logs: a text for the message of a failed test. */
  describe(): string {
    const machines = [...this.#machines.values()].map(
      ({ name, isUp, isPaused }) => `${name}: ${!isUp ? 'down' : isPaused ? 'paused' : 'up'}`,
    )
    return [
      `seed ${this.seed}, ${this.clock.elapsedMs.toFixed(3)} ms after its beginning`,
      this.#cluster.describe(),
      ...machines,
      'last said:',
      this.#cluster.tail(LAST_LOG_LINES),
    ].join('\n')
  }

  /** Stops all machines immediately and releases their resources. */
  async close(): Promise<void> {
    if (this.#time.isClosed) return
    this.#time.close()
    for (const node of this.#cluster.simulation.nodes) node.crash()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /**
   * Returns every pair of a machine from one side and a machine from the other.
   *
   * @throws {WorldError} `WORLD_BAD_ARGUMENT` for a machine that does not exist.
   */
  #links(side: readonly string[], other: readonly string[]): (readonly [string, string])[] {
    this.#time.checkOpen()
    for (const name of [...side, ...other]) {
      if (this.#cluster.simulation.findNode(name) !== null) continue
      const names = [...this.#cluster.simulation.nodes].map((node) => node.name).join(', ')
      throw new WorldError(
        'WORLD_BAD_ARGUMENT',
        `There is no machine ${JSON.stringify(name)}: there are ${names}; world.machine(name) makes one`,
      )
    }
    return side.flatMap((a) => other.filter((b) => b !== a).map((b) => [a, b] as const))
  }
}

/** The number of log lines at the end of `describe`. */
const LAST_LOG_LINES = 20
