/**
 * What many partitions cost Millrace, another build of it, and Kafka: creation, an idle cluster, a failover and a restart after
 * SIGKILL. Each case has a new cluster and runs once. docs/operations/sizing.md describes the steps.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, ClientError, silentLogger } from '../../src/index.ts'
import { findBaseline } from '../broker-process.ts'
import { ClusterProcess } from '../cluster-process.ts'
import { startLoad } from '../load/start-load.ts'
import type { SteadyLoadParameters } from '../load/steady-load.ts'
import { kafka, startServingKafka } from '../peers/kafka.ts'
import { REPLICAS } from '../peers/system.ts'
import type { ProcessGroup } from '../process-group.ts'
import {
  NO_CONDITIONS,
  type Case,
  type Durability,
  type Metric,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const COUNTS = [1000, 10_000]
const TOY_COUNTS = [100]
const PARTITIONS_PER_TOPIC = 100
const STEADY = { topic: 'steady', partitions: 6, recordBytes: 100, ratePerSecond: 100 } as const
/** The idle CPU is measured for this long, after a pause of the same length. */
const IDLE_MS = 20_000
const UNDISTURBED_MS = 5000
const TOY_MS = 500
const POLL_MS = 250

type Servers = ProcessGroup & {
  readonly bootstrap: string
  kill(nodeId: number): Promise<void>
  restart(nodeId: number): Promise<void> | void
}

interface Entrant {
  readonly name: string
  readonly durability: Durability
  start(context: WorkloadContext, directory: string): Promise<Servers>
}

export const partitionsSuite: Workload = {
  name: 'partitions',
  summary: 'beside Kafka: creation, idle cost, failover and restart with the counts that follow the name',
  flags: ['--baseline', '--entrants', '--timeout'],
  rounds: { full: 1, toy: 1 },
  warmsItself: true,
  open: async (context) => {
    const entrants = context.entrants.includes('millrace') ? [buildEntrant('Millrace', undefined)] : []
    if (context.baseline !== null)
      entrants.push(buildEntrant('Baseline', findBaseline(context, 'dist/cli/main.js')))
    if (context.entrants.includes('kafka')) {
      const why = await kafka.findObstacle(context)
      if (why === null) entrants.push({ name: 'Kafka', durability: 'os', start: startServingKafka })
      else context.onAbsent({ system: kafka.name, why })
    }
    const preset = context.isToy ? TOY_COUNTS : COUNTS
    const counts = context.partitionCounts.length > 0 ? context.partitionCounts : preset
    return counts.flatMap((count) => entrants.map((entrant) => caseOf(context, entrant, count)))
  },
}

function buildEntrant(name: string, main: string | undefined): Entrant {
  return {
    name,
    durability: 'disk',
    start: async (context, directory) => {
      const cluster = await ClusterProcess.start(context, { directory, main })
      return Object.assign(cluster, { kill: (nodeId: number) => cluster.get(nodeId).kill() })
    },
  }
}

function caseOf(context: WorkloadContext, entrant: Entrant, partitions: number): Case {
  const name = `${entrant.name}, ${partitions} partitions`
  const { durability } = entrant
  return {
    name,
    isSingle: true,
    conditions: { ...NO_CONDITIONS, durability, acks: 'all', replicas: REPLICAS, partitions },
    run: async () => {
      // The previous cluster's pages must not be written back during this case. Its files stay until the end of the run, because
      // ext4 is slower to allocate inodes after many were deleted.
      if (process.platform === 'linux' && !context.isToy)
        execFileSync('sync', ['-f', context.directory], { timeout: context.stepMsMax })
      const servers = await entrant.start(context, join(context.directory, `${entrant.name}-${partitions}`))
      const metrics: Metric[] = []
      try {
        for await (const metric of measure(context, servers, partitions, context.stepMsMax))
          metrics.push(metric)
      } catch (error) {
        // The earlier steps keep their figures.
        context.onAbsent({ system: name, why: (error as Error).message.split('\n', 1)[0]! })
      } finally {
        for (let nodeId = 1; nodeId <= REPLICAS; nodeId++) await servers.kill(nodeId)
      }
      return { metrics, work: `${metrics.length} figures` }
    },
  }
}

async function* measure(
  context: WorkloadContext,
  servers: Servers,
  count: number,
  timeoutMs: number,
): AsyncGenerator<Metric> {
  const { bootstrap } = servers
  const topics = Array.from({ length: Math.ceil(count / PARTITIONS_PER_TOPIC) }, (_, index) => ({
    name: `many-${index}`,
    partitions: Math.min(PARTITIONS_PER_TOPIC, count - index * PARTITIONS_PER_TOPIC),
  }))
  const records = topics.flatMap(({ name: topic, partitions }) =>
    Array.from({ length: partitions }, (_, partition) => ({ topic, partition, value: 'x' })),
  )
  const client = new Client({ bootstrap, logger: silentLogger })
  const producer = client.producer({ deliveryTimeoutMs: timeoutMs })
  const create = (topic: (typeof topics)[number]): Promise<unknown> =>
    client.admin().createTopics([{ ...topic, replicationFactor: REPLICAS }], { timeoutMs })
  const ended = new AbortController()
  try {
    await create({ name: STEADY.topic, partitions: STEADY.partitions })
    const parameters: SteadyLoadParameters = { ...STEADY, bootstrap, deliveryTimeoutMs: timeoutMs }
    const steady = await startLoad(context, 'steady-load', parameters)
    ended.signal.addEventListener('abort', () => void steady.kill())
    const step = async function* (name: string, work: () => Promise<unknown>): AsyncGenerator<Metric> {
      await steady.call('start')
      const startMs = performance.now()
      await within(name, timeoutMs, work())
      yield lower(name, 's', (performance.now() - startMs) / 1e3)
      yield lower(
        `${name} p99`,
        'ms',
        (await within(`${name} p99`, timeoutMs, steady.call('stop'))) as number,
      )
    }

    yield* step('creation', async () => {
      for (const topic of topics) await create(topic)
      // Kafka acknowledges a creation long before its brokers know the topic.
      while (!(await isInSync(client, topics.at(-1)!.name)))
        await sleep(POLL_MS, undefined, { signal: ended.signal })
      while (!(await producer.sendAll(records).then(() => true, falseIfUnknown)))
        await sleep(POLL_MS, undefined, { signal: ended.signal })
    })
    yield* measureIdle(servers, context.isToy ? TOY_MS : IDLE_MS)
    yield* step('undisturbed', () => sleep(context.isToy ? TOY_MS : UNDISTURBED_MS))
    const { leaderId } = await within('failover', timeoutMs, client.admin().describeQuorum())
    const victim = leaderId === 1 ? 2 : 1
    yield* step('failover', async () => {
      await servers.kill(victim)
      await producer.sendAll(records)
    })
    yield* step('restart', async () => {
      await servers.restart(victim)
      for (const { name } of topics)
        while (!(await isInSync(client, name))) await sleep(POLL_MS, undefined, { signal: ended.signal })
    })
  } finally {
    ended.abort()
    await producer.abort()
    await client.close()
  }
}

async function* measureIdle(servers: Servers, durationMs: number): AsyncGenerator<Metric> {
  await sleep(durationMs)
  const beforeMs = servers.findCpuMs()
  await sleep(durationMs)
  const [afterMs, resident] = [servers.findCpuMs(), servers.findResidentSet()]
  if (beforeMs !== null && afterMs !== null)
    yield lower('idle CPU', '% of a core', (100 * (afterMs - beforeMs)) / durationMs)
  if (resident !== null) yield lower('idle RSS', 'MiB', resident.bytes / 2 ** 20)
}

function falseIfUnknown(error: unknown): false {
  if (error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return false
  throw error
}

async function isInSync(client: Client, topic: string): Promise<boolean> {
  try {
    const [description] = await client.admin().describeTopics([topic])
    return description!.partitions.every(({ isr }) => isr.length === REPLICAS)
  } catch (error) {
    if (error instanceof ClientError) return false // The restarted broker may not serve yet.
    throw error
  }
}

/** @throws {Error} Naming the step, if `work` fails or is late. */
async function within<T>(step: string, timeoutMs: number, work: Promise<T>): Promise<T> {
  const late = sleep(timeoutMs, undefined, { ref: false }).then(() => {
    throw new Error(`it took more than ${timeoutMs / 1e3} s`)
  })
  try {
    return await Promise.race([work, late])
  } catch (cause) {
    throw new Error(`Cannot measure the step '${step}': ${(cause as Error).message}`, { cause })
  }
}

function lower(name: string, unit: string, value: number): Metric {
  return { name, unit, value, better: 'lower' }
}
