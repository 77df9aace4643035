/**
 * The systems of the comparison with Kafka. Each starts once and stays up, idle while another is measured: a restart would discard
 * what its compiler has learned. Between cases the arena waits for deletions and compilers to finish, and syncs the volume, so
 * that no case pays for the writes of the one before.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClusterProcess } from '../cluster-process.ts'
import { awaitServing } from '../peers/await-serving.ts'
import { startKafka } from '../peers/kafka.ts'
import type { PeerContext } from '../peers/system.ts'
import { connectWorker } from '../peers/worker-load.ts'
import type { Measurement } from '../workload.ts'
import { Contender, REPLICAS, type TopicSettings } from './contender.ts'
import { SYSTEM, type SystemName } from './names.ts'

/** A cluster with the settings of its topics. */
export interface Entrant {
  readonly name: SystemName
  readonly contender: Contender
  readonly settings: TopicSettings
}

/** Kafka gets longer: its three JVMs compile for more than a minute on two cores. */
const WARM_UP_MS = { millrace: 12_000, kafka: 75_000 } as const
const CASE_MS_MAX = 150_000
const IDLE_CORES = 0.25
const IDLE_SAMPLE_MS = 200
const SETTLE_MS_MAX = 4000

const DISK: TopicSettings = { durability: 'disk' }
const OS: TopicSettings = { durability: 'os' }
const KAFKA_DEFAULT: TopicSettings = { durability: 'os', configs: {} }
const KAFKA_FLUSH: TopicSettings = { durability: 'disk', configs: { 'flush.messages': 1 } }

export class Arena {
  readonly #entrants: Entrant[] = []
  readonly context: PeerContext

  constructor(context: PeerContext) {
    this.context = context
  }

  addMillrace(): void {
    this.#addBuild(null, SYSTEM.disk, SYSTEM.os)
  }

  /** @param checkout - Of an earlier commit, built. Its own client makes its load. */
  addBaseline(checkout: string): void {
    if (!existsSync(join(checkout, 'dist/lib/index.js')))
      throw new Error(`Cannot use the baseline ${checkout}: it has no build; run npm run build there`)
    this.#addBuild(checkout, SYSTEM.baselineDisk, SYSTEM.baselineOs)
  }

  addKafka(): void {
    const { context } = this
    const contender = new Contender(context, {
      library: null,
      warmUpMs: WARM_UP_MS.kafka,
      warmUpTopics: [KAFKA_DEFAULT],
      start: async () => {
        const { servers, bootstrap } = await startKafka(context, join(context.directory, 'kafka'))
        const spec = { ...KAFKA_DEFAULT, partitions: 1, replicas: REPLICAS }
        await awaitServing(servers, () => connectWorker(context, 'kafka-load', { bootstrap, spec }))
        return { servers, bootstrap, url: null }
      },
    })
    this.#entrants.push(
      { name: SYSTEM.kafka, contender, settings: KAFKA_DEFAULT },
      { name: SYSTEM.kafkaFlush, contender, settings: KAFKA_FLUSH },
    )
  }

  /** Those of the named systems that take part. */
  select(...names: readonly SystemName[]): Entrant[] {
    return names.flatMap((name) => this.#entrants.filter((entrant) => entrant.name === name))
  }

  /** Runs one repetition on a quiet machine. @throws {Error} If it hangs. */
  async measure(contender: Contender | null, run: () => Promise<Measurement>): Promise<Measurement> {
    await contender?.start()
    await this.settle()
    const finished = new AbortController()
    const deadline = sleep(CASE_MS_MAX, null, { signal: finished.signal, ref: false })
    try {
      const measurement = await Promise.race([run(), deadline])
      if (measurement !== null) return measurement
      await contender?.killWorkers()
      throw new Error(`Cannot finish the case: it took more than ${CASE_MS_MAX / 1e3} s`)
    } finally {
      finished.abort()
    }
  }

  async settle(): Promise<void> {
    if (this.context.isToy) return
    const contenders = [...new Set(this.#entrants.map(({ contender }) => contender))]
    const cpuMs = (): number => contenders.reduce((sum, { servers }) => sum + (servers?.findCpuMs() ?? 0), 0)
    const endMs = performance.now() + SETTLE_MS_MAX
    for (let isIdle = false; !isIdle && performance.now() < endMs;) {
      const beforeMs = cpuMs()
      await sleep(IDLE_SAMPLE_MS)
      isIdle = cpuMs() - beforeMs <= IDLE_CORES * IDLE_SAMPLE_MS
    }
    spawnSync('sync', ['-f', this.context.directory]) // Where the command is missing, writeback is left to the system.
  }

  #addBuild(checkout: string | null, diskName: SystemName, osName: SystemName): void {
    const { context } = this
    const contender = new Contender(context, {
      library: checkout === null ? null : join(checkout, 'dist/src/index.js'),
      warmUpMs: WARM_UP_MS.millrace,
      warmUpTopics: [DISK, OS],
      start: async () => {
        const cluster = await ClusterProcess.start(context, {
          directory: join(context.directory, checkout === null ? 'millrace' : 'baseline'),
          ...(checkout !== null && { main: join(checkout, 'dist/cli/main.js') }),
        })
        return { servers: cluster, bootstrap: cluster.bootstrap, url: cluster.url }
      },
    })
    this.#entrants.push(
      { name: diskName, contender, settings: DISK },
      { name: osName, contender, settings: OS },
    )
  }
}
