/**
 * Test support for applications: an embedded broker, an embedded replicated cluster, and a seeded simulation on
 * virtual time.
 *
 * All three run the production broker. Millrace clients in the same process connect without a socket; other
 * Kafka clients use `bootstrap`, a free loopback port.
 */
import { checkOptions } from './client/check-options.ts'
import type { Broker } from './server/broker.ts'
import { flagsOf, type Settings } from './broker/config/broker-config.ts'
import { nodeEnv } from './env/node/index.ts'
import type { Client } from './node/client.ts'
import { UnreferencedClients, type TestClientOptions } from './node/unreferenced-client.ts'
import { keepProcessAlive } from './node/keep-process-alive.ts'
import { IN_PROCESS_SUFFIX } from './node/in-process.ts'
import { startBrokerOn } from './node/start-broker.ts'
import { adminOptions, createTestSecurity, requireSecurity, type TestSecurity } from './node/test-security.ts'
import { World, type SimulateOptions } from './sim/world.ts'

export { Cluster } from './node/test-cluster.ts'
export type { ClusterNode, ClusterOptions } from './node/test-cluster.ts'
export type { ClusterBroker, ClusterBrokerState } from './node/test-machine.ts'
export type { TestClientOptions } from './node/unreferenced-client.ts'
export type { TestSecurity } from './node/test-security.ts'
export type { CertificateOptions, KeyAndCertificate } from './env/tls.ts'
export type { Client as PortableClient } from './client/client.ts'
export type { Cancel, LogFields, Logger } from './env/index.ts'
export type { DiskFailure, DiskOperation, DiskSlowness } from './env/memory/disk-fault-injector.ts'
export type { DataLoss, NameLoss, PowerCutModes } from './env/sim/disk-image.ts'
export type { Machine, MachineClock } from './sim/machine.ts'
export { formatSaid } from './sim/captured-logs.ts'
export type { Said } from './sim/captured-logs.ts'
export type { LinkDelayMs, SimulateOptions, WaitOptions, World, WorldClock } from './sim/world.ts'
export type { BrokerState, WorldBroker } from './sim/world-broker.ts'
export { WorldError } from './sim/world-error.ts'
export type { WorldErrorCode } from './sim/world-error.ts'

export interface TestBrokerOptions {
  /** Broker settings by key, such as `{ 'num.partitions': 3 }`. */
  readonly settings?: Settings | undefined
  /** Whether to listen on a TCP port too. Default true. */
  readonly listens?: boolean | undefined
  /** Turns on TLS, SASL and ACLs. `client()` logs in as a super user, and `security` has the credentials. Default false. */
  readonly secure?: boolean | undefined
  /** A data directory, for tests that stop a broker and start it again. Default: everything in memory. */
  readonly directory?: string | undefined
}

/** An embedded broker, returned by {@link startBroker}. */
export class TestBroker {
  readonly #broker: Broker
  readonly #security: TestSecurity | undefined
  readonly #clients = new UnreferencedClients()
  /** The address for Millrace clients in this process. It uses no socket. */
  readonly url: string

  constructor(broker: Broker, url: string, security?: TestSecurity) {
    this.#security = security
    this.#broker = broker
    this.url = url
  }

  /** `host:port` for any Kafka client. Prefix it with `ws://` for WebSocket. */
  get bootstrap(): string {
    const listener = this.#broker.listeners.find(({ name }) => name === TCP_LISTENER)
    if (listener === undefined)
      throw new Error('Cannot get the bootstrap address: the broker was started with listens: false')
    return `${listener.host}:${listener.port}`
  }

  /** The CA and the admin's credentials. @throws {Error} Unless started with `secure: true`. */
  get security(): TestSecurity {
    return requireSecurity(this.#security)
  }

  /** Creates a client. It closes with the broker, and does not keep the process alive while it is idle. */
  client(options: TestClientOptions = {}): Client {
    return this.#clients.create({
      ...adminOptions(this.#security),
      ...options,
      bootstrap: options.bootstrap ?? this.url,
    })
  }

  /** Closes the clients that `client()` created, without warnings, and then the broker. */
  close(): Promise<void> {
    return keepProcessAlive(this.#clients.close().then(() => this.#broker.close()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

const TCP_LISTENER = 'any'
const IN_PROCESS_LISTENER = 'in-process'
let startedCount = 0

/** Starts an embedded broker and resolves when it accepts requests. Groups have no initial rebalance delay. */
export async function startBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  checkOptions('the options of startBroker', options, {
    settings: true,
    listens: true,
    secure: true,
    directory: true,
  })
  startedCount++
  const name = `test-${startedCount}${IN_PROCESS_SUFFIX}`
  const listeners = [
    `${IN_PROCESS_LISTENER}=kafka://${name}:1`,
    ...(options.listens === false ? [] : [`${TCP_LISTENER}://127.0.0.1:0`]),
  ]
  const secured = options.secure === true ? await createTestSecurity(options.settings) : undefined
  const settings = {
    listeners: listeners.join(','),
    'group.initial.rebalance.delay.ms': '0',
    ...(options.directory === undefined ? {} : { 'log.dir': options.directory }),
    ...(secured ?? options).settings,
  }
  const starting = startBrokerOn(
    {
      flags: flagsOf(settings),
      ephemeral: options.directory === undefined,
      logLevel: 'warn',
    },
    true,
    (env) => env,
  )
  const broker = await keepProcessAlive(starting)
  return new TestBroker(broker, `in-process://${name}`, secured?.security)
}

/**
 * Starts a simulation: brokers and application machines on virtual time, determined by a seed. Resolves when all
 * brokers are ready. Call `close()` when done.
 *
 * @throws {WorldError} `WORLD_BAD_ARGUMENT`.
 * @throws {ConfigError} If a setting is unknown or invalid.
 */
export function simulate(options: SimulateOptions = {}): Promise<World> {
  return World.start(options, nodeEnv({ logLevel: 'warn' }))
}
