/** A client of the key store, locks, the schema registry and a tiered topic. No number that it is given may repeat (K2, SR1). */
import { ClientError } from '../../../src/client/client-error.ts'
import type { Client } from '../../../src/client/client.ts'
import { CoordinationError } from '../../../src/client/keys/coordination-error.ts'
import type { Prng } from '../../../src/env/sim/prng.ts'
import { fail } from '../oracle/violation.ts'
import type { Settings, SimCluster } from '../support/sim-cluster.ts'

export const SERVICE_SETTINGS: Settings = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.storage.url': 's3://bucket/cluster',
  'remote.log.storage.timeout.ms': '1500',
  'remote.log.upload.max.delay.ms': '2000',
  'remote.log.manager.task.interval.ms': '500',
  'log.cleaner.backoff.ms': '400',
}
export const TIERED_TOPIC = 'tiered'
const FINISH_MS_MAX = 200_000

export function createTieredTopic(cluster: SimCluster, replicationFactor: number): Promise<void> {
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': '1024' }
  return cluster.createTopic(TIERED_TOPIC, { partitions: 1, replicationFactor, configs })
}

type Kind = 'key' | 'token' | 'schema' | 'record'
const KINDS: readonly Kind[] = ['key', 'token', 'schema', 'record']

export class ServiceLoad {
  readonly counts = new Map<string, number>()
  /** The names of the acknowledged keys, and the values of the acknowledged records. */
  readonly keys: string[] = []
  readonly records: string[] = []
  /** Raised when a second cluster may begin to answer, and again when it has ended. What it issues does not count. */
  era = 0
  readonly #cluster: SimCluster
  readonly #random: Prng
  readonly #schemaIds = new Set<number>()
  readonly #running: Promise<void>
  #client: Client
  #revision = 0
  #count = 0
  #isStopped = false
  #failure: Error | null = null

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
    this.#random = cluster.simulation.stream('services')
    this.#client = cluster.client('services')
    this.#running = this.#run().catch((error: unknown) => void (this.#failure = error as Error))
  }

  check(): void {
    if (this.#failure !== null) throw this.#failure
  }

  /**
   * Ends the load, and uses each service once more.
   * @param keepsKeys - Whether every acknowledged key must still exist.
   */
  async finish(keepsKeys: boolean): Promise<void> {
    this.#isStopped = true
    await this.#cluster.run(this.#running, FINISH_MS_MAX)
    this.check()
    const finishing = async (): Promise<void> => {
      await this.#reconnect()
      for (const kind of KINDS) while (!(await this.#use(kind))) await this.#pause()
      for (const key of keepsKeys ? this.keys : [])
        if ((await this.#client.keys().get(key)) === null) fail('K1', `the acknowledged key ${key} is gone`)
      await this.#client.close()
    }
    await this.#cluster.run(finishing(), FINISH_MS_MAX)
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#pause()
      await this.#use(KINDS[this.#random.below(KINDS.length)]!)
    }
  }

  #pause(): Promise<void> {
    const ms = this.#random.between(10, 300)
    return new Promise((resolve) => this.#cluster.simulation.schedule(ms, 'services continue', resolve))
  }

  /** A client remembers the epochs and schemas of the cluster that it has talked to. */
  async #reconnect(): Promise<void> {
    await this.#client.close().catch(() => undefined)
    this.#client = this.#cluster.client('services')
  }

  /** @returns Whether the service answered. */
  async #use(kind: Kind): Promise<boolean> {
    const { era } = this
    const name = `<${kind}-${this.#count++}>`
    const issued = await this.#request(kind, name).catch((error: unknown) => {
      if (error instanceof ClientError || error instanceof CoordinationError) return null
      throw error
    })
    if (issued === null || era !== this.era || era % 2 === 1) {
      await this.#reconnect()
      return false
    }
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    if (kind === 'record') this.records.push(name)
    else if (kind === 'schema') {
      if (this.#schemaIds.has(issued)) fail('SR1', `the schema ID ${issued} is issued again`)
      this.#schemaIds.add(issued)
    } else {
      if (issued <= this.#revision) fail('K2', `the ${kind} ${name} gets ${issued} after ${this.#revision}`)
      this.#revision = issued
      if (kind === 'key') this.keys.push(name)
    }
    return true
  }

  async #request(kind: Kind, name: string): Promise<number> {
    const client = this.#client
    if (kind === 'key') return client.keys().put(name, 'value')
    if (kind === 'token') return client.lock(name, ({ token }) => token)
    if (kind === 'schema') {
      const schema = JSON.stringify({ type: 'fixed', name: 'f', size: this.#count })
      return client.schemas().register(`s${this.#count}`, { schema })
    }
    const producer = client.producer({ deliveryTimeoutMs: 3000 })
    try {
      return (await producer.send({ topic: TIERED_TOPIC, partition: 0, value: name.padEnd(200) })).offset
    } finally {
      await producer.close().catch(() => undefined)
    }
  }
}
