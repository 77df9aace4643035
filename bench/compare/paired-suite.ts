/**
 * The paired comparison of builds: each build's cluster gets the same batches at the same moment, and their CPU time is compared round
 * by round.
 *
 * Taking turns is the simpler method, but a shared machine changes its speed between two turns by more than most changes gain. Clusters
 * that run together are slowed alike. The batches are fixed, because a producer that batches freely sends larger batches to a slower
 * broker, which hides its cost. The clusters compete for the cores and the disk, so their throughput means nothing.
 */
import { join } from 'node:path'
import { findBaseline } from '../broker-process.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import type { ConsumeWork, ProducerSpec, ProduceWork } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import { findCpuMs } from '../process-stats.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case, type Measurement, type Workload } from '../workload.ts'
import { CASE_WARM_UP_SHARE, once, suiteOf, type Arena } from './arena.ts'
import { PAIRED_WORKLOAD, SYSTEM, type SystemName } from './names.ts'

/** The work of one round. */
interface Plan extends Pick<ProducerSpec, 'partitions' | 'recordBytes' | 'producer'> {
  readonly title: string
  readonly producers: number
  /** The records in each batch. */
  readonly batchRecords: number
  /** How many batches each partition gets. */
  readonly batches: number
  /** If given, the writes are not measured, and the round reads the topic this many times. */
  readonly passes?: number
}

const BASE = { partitions: 16, recordBytes: 1024, producers: 1 }

/** A round takes each cluster about a second of CPU time, which Linux reports in steps of 10 ms. */
const PLANS: readonly Plan[] = [
  { ...BASE, title: '1 partition', partitions: 1, batchRecords: 900, batches: 70 },
  { ...BASE, title: '128 partitions', partitions: 128, batchRecords: 12, batches: 30 },
  { ...BASE, title: 'read a backlog', partitions: 128, batchRecords: 12, batches: 30, passes: 10 },
  { ...BASE, title: '100 B', recordBytes: 100, batchRecords: 500, batches: 50 },
  { ...BASE, title: 'lz4', producer: { compression: 'lz4' }, batchRecords: 100, batches: 80 },
  { ...BASE, title: 'zstd', producer: { compression: 'zstd' }, batchRecords: 100, batches: 60 },
  { ...BASE, title: '100 producers', producers: 100, batchRecords: 2, batches: 1000 },
  { ...BASE, title: 'single writes', partitions: 1, batchRecords: 1, batches: 1000 },
]

/** At toy size, a round has at most this many partitions, producers and passes, and a tenth of the batches. */
const TOY = { count: 4, batchDivisor: 10 } as const

export const pairedSuite: Workload = {
  name: PAIRED_WORKLOAD,
  summary: "the brokers' CPU time of two builds, which get the same batches at the same moment",
  flags: ['--baseline', '--entrants', '--warm-up'],
  rounds: { full: 8, toy: 2 },
  isPaired: true,
  ...suiteOf(async (arena) => {
    const { context } = arena
    if (findCpuMs(process.pid) === null)
      throw new Error('Cannot compare builds: this system has no /proc, which reports the CPU time')
    const builds = [
      new Build(arena, SYSTEM.disk, undefined),
      ...(context.baseline === null
        ? []
        : [new Build(arena, SYSTEM.baselineDisk, findBaseline(context, 'dist/cli/main.js'))]),
      ...(context.entrants.includes('again') ? [new Build(arena, SYSTEM.again, undefined)] : []),
    ]
    if (builds.length === 1)
      throw new Error('Cannot compare builds: there is only one; give --baseline, or add again to --entrants')
    let isCold = true
    return PLANS.map((plan) => (context.isToy ? toyOf(plan) : plan)).flatMap((plan) => {
      // The builds warm up together, so that each has compiled its code on the same amount of work.
      const warmUp = once(() => {
        const durationMsMin = (isCold ? 1 : CASE_WARM_UP_SHARE) * context.warmUpMs
        isCold = false
        const turn = async (): Promise<Measurement[]> => {
          await Promise.all(builds.map((build) => build.prepare(plan)))
          return Promise.all(builds.map((build) => build.measure(plan)))
        }
        return arena.warmUp({ system: 'All builds', load: plan.title }, turn, durationMsMin)
      })
      return builds.map((build) => caseOf(arena, build, plan, warmUp))
    })
  }),
}

function caseOf(arena: Arena, build: Build, plan: Plan, warmUp: () => Promise<void>): Case {
  const { title, recordBytes, partitions } = plan
  return arena.caseOf({
    system: build.name,
    what: title,
    conditions: {
      ...NO_CONDITIONS,
      durability: 'disk',
      acks: 'all',
      recordBytes,
      partitions,
      replicas: CLUSTER_SIZE,
      transport: 'TCP',
    },
    open: async () => {
      await warmUp()
      await build.prepare(plan)
    },
    run: () => build.measure(plan),
  })
}

/** One build's cluster, with a process that loads it. Every cluster is loaded by this checkout's client. */
class Build {
  readonly name: SystemName
  readonly #open: () => Promise<{ servers: ClusterProcess; load: Worker }>
  #topicCount = 0

  /** @param main - The `main.js` of another checkout. */
  constructor(arena: Arena, name: SystemName, main: string | undefined) {
    const { context } = arena
    this.name = name
    this.#open = arena.enter(async () => {
      const servers = await ClusterProcess.start(context, { directory: join(context.directory, name), main })
      return { servers, load: await startLoad(context, 'client-load', servers.bootstrap) }
    })
  }

  /** Replaces the topic. Retention could bound the data too, but would delete at different moments in each cluster. */
  async prepare(plan: Plan): Promise<void> {
    const { load } = await this.#open()
    if (this.#topicCount++ > 0) await load.call('remove')
    const spec: ProducerSpec = { ...plan, topic: this.#topic, durability: 'disk', replicas: CLUSTER_SIZE }
    await load.call('prepare', spec)
    if (plan.passes !== undefined) await load.call('run', writesOf(plan))
  }

  async measure(plan: Plan): Promise<Measurement> {
    const { servers, load } = await this.#open()
    const { passes } = plan
    return measureUsage(
      servers,
      () =>
        (passes === undefined
          ? load.call('run', writesOf(plan))
          : load.call('read', {
              topic: this.#topic,
              passes,
              group: null,
            } satisfies ConsumeWork)) as Promise<LoadResult>,
    )
  }

  get #topic(): string {
    return `paired-${this.#topicCount}`
  }
}

function writesOf({ partitions, batchRecords, batches }: Plan): ProduceWork {
  return { records: partitions * batchRecords * batches, batchRecords }
}

function toyOf(plan: Plan): Plan {
  return {
    ...plan,
    partitions: Math.min(plan.partitions, TOY.count),
    producers: Math.min(plan.producers, TOY.count),
    batches: plan.batches / TOY.batchDivisor,
    ...(plan.passes !== undefined && { passes: TOY.count }),
  }
}
