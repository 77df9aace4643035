/** One simulated run of a program on one build: that build's simulated cluster, its clients, and the results so far. */
import type { Client } from '../../../src/client/client.ts'
import type { Env } from '../../../src/env/index.ts'
import type { SimConnection } from '../../../src/env/sim/sim-connection.ts'
import type { SimCluster } from '../../../src/sim/sim-cluster.ts'
import type { ProgramOf } from './programs.ts'
import { FLOORS, Tally } from './verdict.ts'

/** The virtual time for any one phase. It is three times what the slowest handlers and quotas need together. */
export const PHASE_MS = 1_300_000
/** Collections are slow, so a sample is skipped unless memory with its garbage exceeds the floor, and the peak by this factor. */
const SAMPLE_STEP = 1.25
/**
 * The factor between the times of two samples. Its product with `SAMPLE_STEP` is below 2, so the same steady growth cannot look twice
 * as bad on one build because the other ended just before a sample.
 */
const TIME_STEP = 1.5

/** Imports a module of the build under test, by its path in `src`. */
export type Load = (module: string) => Promise<Record<string, unknown>>

export class Run extends Tally {
  readonly cluster: SimCluster
  readonly #newClient: typeof Client
  #startMemory: NodeJS.MemoryUsage | null = null

  private constructor(cluster: SimCluster, newClient: typeof Client) {
    super()
    this.cluster = cluster
    this.#newClient = newClient
  }

  static async start(load: Load, { seed, brokers, latencyMs }: ProgramOf<'write' | 'read'>): Promise<Run> {
    const settings = { 'offsets.topic.num.partitions': '4' }
    const cluster = new (await load('sim/sim-cluster')).SimCluster({ seed, brokers, settings })
    cluster.simulation.network.latencyMs = [latencyMs / 2, latencyMs]
    await cluster.begun()
    await cluster.untilWhole()
    return new Run(cluster, (await load('client')).Client)
  }

  get nowMs(): number {
    return this.cluster.simulation.nowMs
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.simulation.schedule(ms, 'program', resolve))
  }

  /** Waits for `work`, and counts it as unfinished if a phase's time passes first. */
  async finish(subject: string, work: Promise<unknown>): Promise<void> {
    const isLate = await Promise.race([work.then(() => false), this.sleep(PHASE_MS).then(() => true)])
    if (isLate) this.add('unfinished', subject)
  }

  /**
   * A client on its own machine, whose connections and requests are counted. `onResponse` gets the size of each response.
   *
   * @param role - Of clients with one role, the most connections count, because one may be killed before it has opened all.
   */
  client(name: string, options = {}, onResponse?: (bytes: number) => void, role = name): Client {
    const env = this.cluster.simulation.env(name)
    let opened: SimConnection[] = []
    const connect: Env['network']['connect'] = async (...args) => {
      const connection = await env.network.connect(...args)
      this.add('dials')
      opened = [...opened.filter(({ isClosed }) => !isClosed), connection as SimConnection]
      this.raise('connections', role, opened.length)
      const send = connection.send.bind(connection)
      connection.send = (message) => {
        this.add('requests')
        send(message)
      }
      let { onMessage } = connection
      const receive = (message: Uint8Array) => {
        onResponse?.(message.length)
        onMessage(message)
      }
      return Object.defineProperty(connection, 'onMessage', {
        get: () => receive,
        set: (listener) => (onMessage = listener),
      })
    }
    const bootstrap = this.cluster.hosts.map((host) => `${host.name}:9092`)
    return new this.#newClient(
      { ...env, network: { ...env.network, connect } },
      { ...options, bootstrap, clientId: name },
    )
  }

  /** Kills a client's process or resets its connections, when the fault is due. Resolves only after a kill. */
  async inject(
    nameOf: () => string,
    fault: { kind: 'kill' | 'reset'; atMs: number } | undefined,
  ): Promise<void> {
    const { simulation, hosts } = this.cluster
    if (fault !== undefined) await this.sleep(fault.atMs)
    const name = nameOf()
    if (fault?.kind === 'kill') return simulation.node(name).crash()
    if (fault?.kind === 'reset') for (const host of hosts) simulation.network.reset(name, host.name)
    await new Promise(() => undefined)
  }

  /** Measures the growth of memory while `work` runs, at ever longer intervals. Brokers, their disks and clients share the process. */
  async measureMemory(work: () => Promise<unknown>): Promise<void> {
    gc!()
    this.#startMemory = process.memoryUsage()
    for (let ms = 4; ms < PHASE_MS; ms *= TIME_STEP) void this.sleep(ms).then(() => this.sampleMemory())
    await work()
    this.sampleMemory()
    this.#startMemory = null
  }

  sampleMemory(): void {
    const start = this.#startMemory
    if (start === null) return
    const growth = () => {
      const { heapUsed, external } = process.memoryUsage()
      const heapBytes = heapUsed - start.heapUsed
      return [
        ['heapBytes', heapBytes],
        ['memoryBytes', heapBytes + external - start.external],
      ] as const
    }
    const threshold = (measure: keyof typeof FLOORS) =>
      Math.max(FLOORS[measure], SAMPLE_STEP * (this.numbers[measure] ?? 0))
    if (growth().every(([measure, bytes]) => bytes < threshold(measure))) return
    gc!()
    for (const [measure, bytes] of growth()) this.raise(measure, '', bytes)
  }
}
