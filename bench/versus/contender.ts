/** A cluster that speaks Kafka's protocol, with its load generators. It starts and warms up when a case first needs it. */
import type { Reading } from '../core/meter.ts'
import { startLoad } from '../load/start-load.ts'
import type { ReadOrder, TopicLoadParameters, WriteOrder } from '../load/topic-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import type { Measured } from '../usage.ts'
import type { Worker } from '../worker.ts'
import type { WorkloadContext } from '../workload.ts'

export interface RunningCluster {
  readonly servers: Measured
  readonly bootstrap: string
  /** For WebSocket; null if the cluster has none. */
  readonly url: string | null
}

export interface ContenderOptions {
  readonly start: () => Promise<RunningCluster>
  readonly library: string | null
  readonly warmUpMs: number
  /** The topics of the warm-up take turns with these settings. */
  readonly warmUpTopics: readonly TopicSettings[]
}

export type TopicSettings = Pick<TopicSpec, 'durability' | 'configs'>

export const REPLICAS = 3

/** Large batches, many small batches, and many requests: a just-in-time compiler needs to see each path often. */
const WARM_UP: readonly (WriteOrder & { readonly partitions: number })[] = [
  { partitions: 3, recordBytes: 1024, records: 49_152, warmUpRecords: 0 },
  { partitions: 24, recordBytes: 1024, records: 24_576, warmUpRecords: 0, producers: 8 },
  { partitions: 3, recordBytes: 100, records: 3000, warmUpRecords: 0, inFlightBytes: 1, producers: 4 },
  { partitions: 1, recordBytes: 1024, records: 2000, warmUpRecords: 0, ratePerSecond: 4000, consumers: 4 },
]

let topicCount = 0

export class Contender {
  readonly #context: WorkloadContext
  readonly #options: ContenderOptions
  #starting: Promise<RunningCluster> | null = null
  #cluster: RunningCluster | null = null
  /** The reader has its own process, so that reading does not delay the writer's event loop. */
  readonly #workers = new Map<'writer' | 'reader', Promise<Worker>>()

  constructor(context: WorkloadContext, options: ContenderOptions) {
    this.#context = context
    this.#options = options
  }

  /** Null until it runs. */
  get servers(): Measured | null {
    return this.#cluster?.servers ?? null
  }

  start(): Promise<RunningCluster> {
    return (this.#starting ??= this.#start())
  }

  async createTopic(settings: TopicSettings, partitions: number): Promise<TopicSpec> {
    const spec = { ...settings, topic: `versus-${topicCount++}`, partitions, replicas: REPLICAS }
    await this.#call('writer', 'create', spec)
    return spec
  }

  async withTopic<T>(
    settings: TopicSettings,
    partitions: number,
    work: (spec: TopicSpec) => Promise<T>,
  ): Promise<T> {
    const spec = await this.createTopic(settings, partitions)
    try {
      return await work(spec)
    } finally {
      await this.#call('writer', 'remove', spec)
    }
  }

  /** Connects, warms up, and gives `measure` the function that writes. @throws {Error} If a replica left the ISR. */
  async write<T>(
    spec: TopicSpec,
    order: WriteOrder,
    measure: (run: () => Promise<Reading>) => Promise<T>,
  ): Promise<T> {
    await this.#call('writer', 'prepare', { ...order, spec })
    try {
      return await measure(() => this.#call('writer', 'run') as Promise<Reading>)
    } finally {
      await this.#call('writer', 'finish')
    }
  }

  read(order: ReadOrder): Promise<Reading> {
    return this.#call('reader', 'read', order) as Promise<Reading>
  }

  /** After a case has hung: its load must not run on under the next one. */
  async killWorkers(): Promise<void> {
    const workers = [...this.#workers.values()]
    this.#workers.clear()
    await Promise.allSettled(workers.map(async (worker) => (await worker).kill()))
  }

  async #start(): Promise<RunningCluster> {
    const { start, warmUpMs, warmUpTopics } = this.#options
    this.#cluster = await start()
    await this.#worker('writer')
    const endMs = performance.now() + warmUpMs
    for (let turn = 0; !this.#context.isToy && performance.now() < endMs; turn++) {
      const { partitions, ...order } = WARM_UP[turn % WARM_UP.length]!
      const settings = warmUpTopics[Math.floor(turn / WARM_UP.length) % warmUpTopics.length]!
      await this.withTopic(settings, partitions, async (spec) => {
        await this.write(spec, order, (run) => run())
        await this.read({ spec, passes: 1, durationMs: 0 })
      })
    }
    return this.#cluster
  }

  async #call(role: 'writer' | 'reader', method: string, argument?: unknown): Promise<unknown> {
    return (await this.#worker(role)).call(method, argument)
  }

  #worker(role: 'writer' | 'reader'): Promise<Worker> {
    const parameters: TopicLoadParameters = {
      bootstrap: this.#cluster!.bootstrap,
      library: this.#options.library,
    }
    if (!this.#workers.has(role)) this.#workers.set(role, startLoad(this.#context, 'topic-load', parameters))
    return this.#workers.get(role)!
  }
}
