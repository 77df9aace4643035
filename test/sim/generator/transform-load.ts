/** An exactly-once job in a random run. Its workers copy an input topic to an output topic while they crash, pause and change. */
import { ClientError } from '../../../src/client/client-error.ts'
import type { Client } from '../../../src/client/client.ts'
import type { Prng } from '../../../src/env/sim/prng.ts'
import type { SimNode } from '../../../src/env/sim/sim-node.ts'
import { text } from '../../../src/index.ts'
import { GROUP_SESSION_MS } from '../support/group-members.ts'
import type { SimCluster } from '../support/sim-cluster.ts'
import { anyOf } from './fault-schedule.ts'

const GROUP = 'job'
const INPUT = 'job-input'
const OUTPUT = 'job-output'
const PARTITIONS = 3
const WORKERS = ['job0', 'job1']
/** All durations are in virtual ms. */
const FEED_MS = [20, 400] as const
const WORKER_FAULT_MS = [500, 4000] as const
const RESTART_MS = [50, 1500] as const
const POLL_MS = 500
const FINISH_MS_MAX = 120_000
/** Longer than the fault phase. */
const PATIENCE_MS = 300_000

export async function createJobTopics(cluster: SimCluster, replicationFactor: number): Promise<void> {
  for (const name of [INPUT, OUTPUT])
    await cluster.createTopic(name, { partitions: PARTITIONS, replicationFactor })
}

export class TransformLoad {
  /** Worker faults, and the errors that ended a worker. */
  readonly counts = new Map<string, number>()
  readonly #cluster: SimCluster
  readonly #random: Prng
  readonly #driver: Client
  /** The running instance of each worker, by name. */
  readonly #clients = new Map<string, Client>()
  readonly #feeding: Promise<void>
  #isStopped = false
  #isClosed = false
  #failure: Error | null = null

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
    this.#random = cluster.simulation.stream('job')
    this.#driver = cluster.client('job driver', { bootstrapTimeoutMs: PATIENCE_MS })
    this.#feeding = this.#watch(this.#feed())
    for (const name of WORKERS) this.#start(name)
    this.#scheduleFault()
  }

  /** @throws If a worker has failed with something other than a client error. */
  check(): void {
    if (this.#failure !== null) throw this.#failure
  }

  /** Ends the input and the worker faults. */
  stop(): void {
    this.#isStopped = true
  }

  /** T1: once the group has committed all input, the output holds each input record once. The cluster must have recovered. */
  async finish(): Promise<void> {
    const { input, output } = await this.#cluster.run(this.#results(), FINISH_MS_MAX)
    const copies = new Map<string, number>()
    for (const value of output) copies.set(value, (copies.get(value) ?? 0) + 1)
    for (const value of input) {
      const count = copies.get(value) ?? 0
      if (count !== 1) throw new Error(`T1: input ${value} is in the job's output ${count} times`)
    }
    if (output.length !== input.length)
      throw new Error(`T1: the job wrote ${output.length} records for ${input.length} inputs`)
    const clients = [this.#driver, ...this.#clients.values()]
    this.#isClosed = true
    this.#clients.clear()
    await this.#cluster.run(Promise.all(clients.map((client) => client.close())), FINISH_MS_MAX)
  }

  async #results(): Promise<{ input: string[]; output: string[] }> {
    await this.#feeding
    this.check()
    const input = await this.#read(INPUT)
    while (!(await this.#isDone(input.length))) {
      await this.#sleep(POLL_MS)
      this.check()
    }
    return { input, output: await this.#read(OUTPUT) }
  }

  /** The input has no markers, so its offsets add up to its record count. */
  async #isDone(inputCount: number): Promise<boolean> {
    const admin = this.#driver.admin()
    const options = { timeoutMs: FINISH_MS_MAX }
    const [group] = await admin.listGroupOffsets([GROUP], options)
    if (group!.offsets.reduce((sum, { offset }) => sum + offset, 0) < inputCount) return false
    const states = ['Ongoing', 'PrepareCommit', 'PrepareAbort'] as const
    return (await admin.listTransactions({ ...options, states })).length === 0
  }

  async #read(topic: string): Promise<string[]> {
    await using consumer = this.#driver.consumer({
      topics: [topic],
      from: 'beginning',
      untilEnd: true,
      isolation: 'read_committed',
      value: text,
    })
    const values: string[] = []
    for await (const { value } of consumer) values.push(value!)
    return values
  }

  async #feed(): Promise<void> {
    const producer = this.#driver.producer({ deliveryTimeoutMs: PATIENCE_MS })
    const sends: Promise<unknown>[] = []
    while (!this.#isStopped) {
      const partition = this.#random.below(PARTITIONS)
      sends.push(this.#watch(producer.send({ topic: INPUT, partition, value: String(sends.length) })))
      await this.#sleep(this.#random.between(...FEED_MS))
    }
    await Promise.all(sends)
  }

  #start(name: string): void {
    if (this.#isClosed) return
    const node = this.#cluster.simulation.node(name)
    if (!node.isUp) node.restart()
    const client = this.#cluster.client(name, { bootstrapTimeoutMs: PATIENCE_MS })
    this.#clients.set(name, client)
    this.#work(client, node, name).catch((error: unknown) => {
      if (this.#clients.get(name) !== client) return
      if (error instanceof ClientError) this.#crash(name, error.code)
      else this.#failure ??= error as Error
    })
  }

  async #work(client: Client, node: SimNode, name: string): Promise<void> {
    const random = this.#cluster.simulation.stream(`${name} ${node.generation}`)
    const consumer = client.consumer({
      group: GROUP,
      topics: [INPUT],
      from: 'beginning',
      commit: 'manual',
      isolation: 'read_committed',
      value: text,
    })
    const producer = client.producer({
      // Under a new id, only a timeout ends the transaction of the previous instance.
      transactionalId: random.chance(0.7) ? name : `${name}-${node.generation}`,
      transactionTimeoutMs: anyOf(random, [2000, 20_000]),
      transactionProtocol: anyOf(random, [1, 'auto', 'auto'] as const),
    })
    await consumer.transform(
      producer,
      async ({ value }) => {
        await new Promise<void>((resolve) => node.env.clock.after(random.between(0, 50), resolve))
        return { topic: OUTPUT, key: value, value }
      },
      { commitIntervalMs: anyOf(random, [200, 800]) },
    )
  }

  #scheduleFault(): void {
    this.#cluster.simulation.schedule(this.#random.between(...WORKER_FAULT_MS), 'a job fault', () => {
      if (this.#isStopped) return
      const name = anyOf(this.#random, WORKERS)
      const node = this.#cluster.simulation.node(name)
      if (node.isUp && !node.isPaused) {
        if (this.#random.chance(0.5)) this.#crash(name, 'crash')
        else this.#pause(node)
      }
      this.#scheduleFault()
    })
  }

  #crash(name: string, cause: string): void {
    const { simulation } = this.#cluster
    this.#count(cause)
    this.#clients.delete(name)
    simulation.node(name).crash()
    simulation.schedule(this.#random.between(...RESTART_MS), `${name} restarts`, () => this.#start(name))
  }

  /** About half of the pauses outlast the session, so that the worker continues as a zombie. */
  #pause(node: SimNode): void {
    this.#count('pause')
    node.pause()
    const pauseMs = this.#random.between(100, 2 * GROUP_SESSION_MS)
    this.#cluster.simulation.schedule(pauseMs, `${node.name} continues`, () => node.resume())
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) =>
      this.#cluster.simulation.schedule(ms, 'the job driver continues', resolve),
    )
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  async #watch(work: Promise<unknown>): Promise<void> {
    await work.catch((error: unknown) => (this.#failure ??= error as Error))
  }
}
