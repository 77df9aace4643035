/**
 * A replicated cluster embedded in a test's process. Each broker has an in-memory disk and its own listener.
 *
 * Faults can be injected into brokers, disks and links between brokers. For client faults and virtual time, use
 * `simulate()`.
 */
import { checkOptions } from '../client/check-options.ts'
import { maxOf } from '../base/arrays.ts'
import type { Broker } from '../server/broker.ts'
import { flagsOf, type Settings } from '../broker/config/broker-config.ts'
import { Links } from '../env/memory/links.ts'
import { nodeEnv } from '../env/node/index.ts'
import type { Client } from './client.ts'
import { UnreferencedClients, type TestClientOptions } from './unreferenced-client.ts'
import { keepProcessAlive } from './keep-process-alive.ts'
import { IN_PROCESS_SUFFIX } from './in-process.ts'
import { startBrokerOn } from './start-broker.ts'
import { ClusterBroker } from './test-machine.ts'
import { adminOptions, createTestSecurity, requireSecurity, type TestSecurity } from './test-security.ts'

export interface ClusterOptions {
  /** Number of brokers, from 1 to 9. Default 3. */
  readonly brokers?: number | undefined
  /** Settings of every broker by key, such as `{ 'num.partitions': 3 }`. */
  readonly settings?: Settings | undefined
  /** The `broker.rack` of each broker, in node ID order. Default: none. */
  readonly racks?: readonly string[] | undefined
  /** Whether to listen on TCP ports too. Default true. */
  readonly listens?: boolean | undefined
  /** Turns on TLS, SASL and ACLs. `client()` logs in as a super user, and `security` has the credentials. Default false. */
  readonly secure?: boolean | undefined
}

/** A broker of the cluster. */
export interface ClusterNode {
  readonly nodeId: number
  readonly isRunning: boolean
  /** `host:port` for any Kafka client. Prefix it with `ws://` for WebSocket. */
  readonly bootstrap: string
}

const TCP_LISTENER = 'any'
const IN_PROCESS_LISTENER = 'in-process'
const BROKERS = 3
const BROKERS_MAX = 9
const REPLICAS = 3

/**
 * Shorter timeouts, for a faster failover than in production. In production a pause of seconds may just be a busy machine, but
 * here all brokers share a process and pause together.
 */
const QUICK: Readonly<Record<string, string>> = {
  'broker.session.timeout.ms': '2000',
  'broker.heartbeat.interval.ms': '200',
  'controller.quorum.fetch.timeout.ms': '800',
  'controller.quorum.election.timeout.ms': '100',
}

let startedCount = 0

/** An embedded replicated cluster with fault injection. Create one with {@link Cluster.start}. */
export class Cluster {
  readonly #options: ClusterOptions
  /** The brokers, ordered by node ID, which starts at 1. */
  readonly brokers: readonly ClusterBroker[]
  readonly #hosts: readonly string[]
  /** Each broker's loopback port. It is assigned at the broker's first start, and kept across restarts. */
  readonly #ports = new Map<ClusterBroker, number>()
  readonly #links: Links
  readonly #clients = new UnreferencedClients()
  readonly #clusterId: string
  readonly #clusterSecret: string
  readonly #security: TestSecurity | undefined

  private constructor(options: ClusterOptions, count: number, security: TestSecurity | undefined) {
    startedCount++
    const machine = nodeEnv({ isGuest: true })
    this.#options = options
    this.#clusterId = machine.random.uuid()
    this.#clusterSecret = machine.random.uuid()
    this.#security = security
    this.#links = new Links(machine)
    const ids = Array.from({ length: count }, (_, index) => index + 1)
    this.#hosts = ids.map((nodeId) => `cluster-${startedCount}-${nodeId}${IN_PROCESS_SUFFIX}`)
    const host = {
      start: (broker: ClusterBroker) => this.#startBroker(broker),
      links: this.#links,
      nameOf: (url: string) => {
        const index = this.#hosts.findIndex((name) => url.startsWith(urlOf(name)))
        return this.brokers[index]?.name ?? null
      },
    }
    this.brokers = ids.map((nodeId) => new ClusterBroker(nodeId, machine, host))
  }

  /** Starts a cluster and resolves when every broker is ready and has all the others in its metadata. */
  static start(options: ClusterOptions = {}): Promise<Cluster> {
    return keepProcessAlive(Cluster.#start(options))
  }

  static async #start(options: ClusterOptions): Promise<Cluster> {
    checkOptions('the options of a cluster', options, {
      brokers: true,
      settings: true,
      racks: true,
      listens: true,
      secure: true,
    })
    const { brokers = BROKERS } = options
    if (!Number.isInteger(brokers) || brokers < 1 || brokers > BROKERS_MAX)
      throw new Error(`Cannot start a cluster of ${brokers} brokers: expected 1 to ${BROKERS_MAX}`)
    const secured = options.secure === true ? await createTestSecurity(options.settings) : undefined
    const settings = secured?.settings ?? options.settings ?? {}
    const cluster = new Cluster({ ...options, settings }, brokers, secured?.security)
    try {
      await Promise.all(cluster.brokers.map((broker) => broker.start()))
      // Wait until every broker has applied the newest metadata image that any of them has. Each broker is live in its own image,
      // so the newest image lists all brokers as live.
      const running = cluster.brokers.flatMap(({ broker }) => broker ?? [])
      const endOffset = maxOf(running.map(({ image }) => image.endOffset))
      await Promise.all(running.map((broker) => Promise.race([broker.inEffect(endOffset), broker.stopped])))
    } catch (error) {
      await cluster.close()
      throw error
    }
    return cluster
  }

  /** The addresses for Millrace clients in this process. They use no socket. */
  get url(): string[] {
    return this.#hosts.map(urlOf)
  }

  /** `host:port,host:port,…` for any Kafka client. */
  get bootstrap(): string {
    return this.nodes.map(({ bootstrap }) => bootstrap).join(',')
  }

  get nodes(): readonly ClusterNode[] {
    return this.brokers.map((broker) => ({
      nodeId: broker.nodeId,
      isRunning: broker.isRunning,
      bootstrap: `127.0.0.1:${this.#ports.get(broker) ?? 0}`,
    }))
  }

  /** The CA and the admin's credentials. @throws {Error} Unless started with `secure: true`. */
  get security(): TestSecurity {
    return requireSecurity(this.#security)
  }

  /** Creates a client. It closes with the cluster, and does not keep the process alive while it is idle. */
  client(options: TestClientOptions = {}): Client {
    return this.#clients.create({
      ...adminOptions(this.#security),
      ...options,
      bootstrap: options.bootstrap ?? this.url,
    })
  }

  /** @throws {Error} if there is no such broker. */
  broker(nodeId: number): ClusterBroker {
    const found = this.brokers.find((each) => each.nodeId === nodeId)
    if (found === undefined)
      throw new Error(`Cannot find broker ${nodeId}: expected 1 to ${this.brokers.length}`)
    return found
  }

  /** The node ID of the partition's current leader, or null. */
  leaderOf(topic: string, partition = 0): number | null {
    // Use the newest metadata image, because another broker may not have applied the last election yet.
    const images = this.brokers.flatMap(({ broker }) => (broker === null ? [] : [broker.image]))
    if (images.length === 0) return null
    const newest = images.reduce((a, b) => (b.endOffset > a.endOffset ? b : a))
    return newest.topicsByName.get(topic)?.partitions[partition]?.leader ?? null
  }

  /** Stops a broker with a controlled shutdown, which transfers its leaderships first. */
  async stop(nodeId: number): Promise<void> {
    await this.broker(nodeId).stop()
  }

  /** Crashes a broker, without a controlled shutdown or a checkpoint. */
  async kill(nodeId: number): Promise<void> {
    await this.broker(nodeId).kill()
  }

  /** Restarts a broker from its disk, stopping it first if necessary. Resolves when it is ready. */
  async restart(nodeId: number): Promise<void> {
    await this.broker(nodeId).restart()
  }

  /**
   * Partitions the network between two sets of brokers, named `b1`, `b2` and so on. Open connections stall and new
   * ones cannot be established. Clients can still reach every broker.
   */
  partition(side: readonly string[], other: readonly string[]): void {
    this.cut(side, other)
    this.cut(other, side)
  }

  /** Blocks traffic in one direction, from the brokers in `from` to those in `to`. */
  cut(from: readonly string[], to: readonly string[]): void {
    for (const [a, b] of this.#pairs(from, to)) this.#links.cut(a, b)
  }

  /** Delays traffic between two sets of brokers in both directions, by `[minimum, maximum]` ms. */
  delay(side: readonly string[], other: readonly string[], delayMs: readonly [number, number]): void {
    for (const [a, b] of [...this.#pairs(side, other), ...this.#pairs(other, side)])
      this.#links.delay(a, b, delayMs)
  }

  /** Removes all network faults. Data held back on connections that are still open is delivered. */
  heal(): void {
    this.#links.heal()
  }

  /** Closes the clients that `client()` created, without warnings, and stops all brokers, regardless of injected faults. */
  async close(): Promise<void> {
    this.heal()
    await this.#clients.close()
    await Promise.all(this.brokers.map((broker) => broker.close(false)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #startBroker(at: ClusterBroker): Promise<Broker> {
    const { settings = {}, racks = [], listens = true } = this.#options
    const { nodeId } = at
    const replicas = Math.min(REPLICAS, this.brokers.length)
    const all = {
      ...QUICK,
      'node.id': String(nodeId),
      'cluster.id': this.#clusterId,
      'cluster.secret': this.#clusterSecret,
      listeners: [
        `${IN_PROCESS_LISTENER}=kafka://${this.#hosts[nodeId - 1]!}:1`,
        ...(listens ? [`${TCP_LISTENER}://127.0.0.1:${this.#ports.get(at) ?? 0}`] : []),
      ].join(','),
      'controller.quorum.voters': this.#hosts.map((host, index) => `${index + 1}@${host}:1`).join(','),
      'default.replication.factor': String(replicas),
      'min.insync.replicas': String(Math.max(1, replicas - 1)),
      'group.initial.rebalance.delay.ms': '0',
      // No disk reserve, so that `fullDisk(freeBytes)` leaves exactly that much space for records.
      'log.disk.reserve.bytes': '0',
      'broker.rack': racks[nodeId - 1] ?? '',
      ...settings,
    }
    const broker = await startBrokerOn(
      {
        flags: flagsOf(all),
        ephemeral: true,
        files: at.files,
        addressOf: (other) => urlOf(this.#hosts[this.broker(other).nodeId - 1]!),
        logLevel: 'error',
      },
      true,
      (env) => at.adapt(env),
    )
    this.#ports.set(at, broker.listeners.find(({ name }) => name === TCP_LISTENER)?.port ?? 0)
    return broker
  }

  /** All pairs of one broker from each side. @throws {Error} If a name is not that of a broker. */
  #pairs(side: readonly string[], other: readonly string[]): (readonly [string, string])[] {
    const names = this.brokers.map(({ name }) => name)
    for (const name of [...side, ...other])
      if (!names.includes(name))
        throw new Error(`Cannot find broker ${JSON.stringify(name)}: expected ${names.join(', ')}`)
    return side.flatMap((a) => other.filter((b) => b !== a).map((b) => [a, b] as const))
  }
}

function urlOf(host: string): string {
  return `in-process://${host}`
}
