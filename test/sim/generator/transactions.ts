/** Runs the transactional workload of test/support/transaction-load.ts in a simulated cluster. */
import type { Client } from '../../../src/client/client.ts'
import type { Prng } from '../../../src/env/sim/prng.ts'
import { TransactionLoad, transactionTopics } from '../../support/transaction-load.ts'
import type { Settings, SimCluster } from '../support/sim-cluster.ts'
import { anyOf } from './fault-schedule.ts'

export const TRANSACTION_SETTINGS: Settings = {
  'transaction.state.log.num.partitions': '2',
  'log.cleaner.backoff.ms': '400',
}
const FINISH_MS_MAX = 120_000

export async function createTransactionTopics(cluster: SimCluster, replicationFactor: number): Promise<void> {
  for (const { name, ...topic } of transactionTopics(1024))
    await cluster.createTopic(name, { ...topic, replicationFactor })
}

export class SimTransactions {
  readonly load: TransactionLoad
  readonly #cluster: SimCluster
  readonly #clients: readonly Client[]
  /** Ends the current pause of each writer. */
  readonly #wakers = new Map<string, () => void>()
  readonly #random: Prng

  constructor(cluster: SimCluster) {
    const { simulation } = cluster
    const random = simulation.stream('transactions')
    this.#cluster = cluster
    this.#random = random
    const commitsOffsets = random.chance(0.4)
    const pauseMsMax = anyOf(random, [300, 900])
    const writers = ['tx0', 'tx1'].map((name) => ({
      name,
      client: cluster.client(name),
      random: simulation.stream(name),
      commitsOffsets,
      producer: {
        transactionTimeoutMs: anyOf(random, [800, 4000]),
        deliveryTimeoutMs: anyOf(random, [1500, 20_000]),
        transactionProtocol: anyOf(random, [1, 'auto', 'auto'] as const),
      },
      pause: () =>
        new Promise<void>((resolve) => {
          this.#wakers.set(name, resolve)
          simulation.schedule(random.between(1, pauseMsMax), `${name} continues`, resolve)
        }),
    }))
    const reader = cluster.client('tx reader')
    this.#clients = [reader, ...writers.map(({ client }) => client)]
    this.load = new TransactionLoad({
      writers,
      reader,
      partitionBytesMax: anyOf(random, [200, 100_000]),
      sleep: (ms) => new Promise((resolve) => simulation.schedule(ms, 'tx reader polls', resolve)),
    })
  }

  /** Wakes the writers within `ms`, so that requests are in flight when the next fault is injected. */
  rouse(ms: number): void {
    for (const [name, wake] of this.#wakers)
      this.#cluster.simulation.schedule(this.#random.between(0, ms), `${name} wakes`, wake)
  }

  async finish(): Promise<void> {
    const faults = await this.#cluster.run(this.load.finish(), FINISH_MS_MAX)
    if (faults.length > 0)
      throw new Error(faults.map(({ kind, message }) => `${message} (${kind})`).join('\n'))
    await this.#cluster.run(Promise.all(this.#clients.map((client) => client.close())))
  }
}
