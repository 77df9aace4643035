/** A queue with names, priorities and outcomes on three brokers: the delays that an application sees, also after a failover. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, type Jobs } from '../../src/index.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import {
  NO_CONDITIONS,
  type Measurement,
  type Metric,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const QUEUE = 'reports'
const TEXT = 'x'.repeat(64)
/** In each round, one job in eleven has a name and is delayed by a day. The others run, and finish. */
const ROUND = { plain: 1000, named: 100 }
const DAY_MS = 86_400_000
const URGENT_COUNT = 10
const POLL_MS = 20

export const namedJobs: Workload = {
  name: 'named-jobs',
  summary: 'three nodes: an urgent job behind a backlog, and the first named job after a failover',
  flags: ['--durability'],
  warmsItself: true,
  open: (context) => {
    const rounds = context.isToy ? 1 : 1000
    const { durability } = context
    return Promise.resolve([
      {
        name: `${rounds * ROUND.named} named jobs among ${rounds * ROUND.plain}`,
        conditions: { ...NO_CONDITIONS, durability, replicas: CLUSTER_SIZE, partitions: 1, transport: 'TCP' },
        run: () => measure(context, rounds),
      },
    ])
  },
}

async function measure(context: WorkloadContext, rounds: number): Promise<Measurement> {
  const cluster = await ClusterProcess.start(context, {
    directory: mkdtempSync(join(context.directory, 'cluster-')),
  })
  const client = new Client({ bootstrap: cluster.bootstrap })
  try {
    const jobs = client.jobs<string>(QUEUE, {
      priorities: ['urgent', 'normal'],
      partitions: 1,
      replicationFactor: CLUSTER_SIZE,
      topicConfigs: { durability: context.durability },
    })
    await fill(client, jobs, rounds)
    const urgentMs = await runBacklog(jobs, rounds * ROUND.plain)
    const failoverMs = await failOver(cluster, client, jobs)
    const metric = (name: string, value: number): Metric => ({ name, unit: 'ms', value, better: 'lower' })
    return {
      metrics: [
        metric('slowest urgent job, add to start', urgentMs),
        metric('election to first named job', failoverMs),
      ],
      work: `${rounds * ROUND.plain} jobs run`,
    }
  } finally {
    await client.close()
    await Promise.all(cluster.brokers.map((broker) => broker.stop()))
  }
}

async function fill(client: Client, jobs: Jobs<string>, rounds: number): Promise<void> {
  const producer = client.producer()
  const plain = Array.from({ length: ROUND.plain }, () => ({ topic: QUEUE, value: JSON.stringify(TEXT) }))
  for (let round = 0; round < rounds; round++) {
    const notBefore = Date.now() + DAY_MS
    await Promise.all(
      Array.from({ length: ROUND.named }, (_, index) =>
        jobs.add(TEXT, { name: `${round}:${index}`, notBefore }),
      ),
    )
    await producer.sendAll(plain)
  }
}

/** @returns The longest time from the `add` of an urgent job to its start, while the backlog runs. */
async function runBacklog(jobs: Jobs<string>, count: number): Promise<number> {
  const stop = new AbortController()
  const delays: number[] = []
  let leftCount = count
  const worker = jobs.run(
    ({ value, priority }) => {
      if (priority === 'urgent') delays.push(performance.now() - Number(value))
      else leftCount--
    },
    { concurrency: 64, prefetch: 1000, signal: stop.signal },
  )
  while (leftCount === count) await Promise.race([worker, sleep(POLL_MS)])
  for (let index = 0; index < URGENT_COUNT; index++) {
    await jobs.add(String(performance.now()), { priority: 'urgent' })
    await sleep(POLL_MS * index)
  }
  while (leftCount > 0 || delays.length < URGENT_COUNT) await Promise.race([worker, sleep(POLL_MS)])
  stop.abort()
  await worker
  return delays.reduce((a, b) => Math.max(a, b))
}

/** @returns The time from the election of a new leader until a worker starts a named job that was ready before. */
async function failOver(cluster: ClusterProcess, client: Client, jobs: Jobs<string>): Promise<number> {
  const findLeader = async (): Promise<number | null> =>
    (await client.admin().describeTopics([QUEUE]))[0]!.partitions[0]!.leader
  await jobs.add(TEXT, { name: 'ready' })
  const former = (await findLeader())!
  await cluster.get(former).kill()
  while ([former, null].includes(await findLeader().catch(() => null))) await sleep(POLL_MS)
  const electedMs = performance.now()
  const stop = new AbortController()
  let startedMs = NaN
  const handler = (): void => {
    startedMs = performance.now()
    stop.abort()
  }
  await jobs.run(handler, { signal: stop.signal })
  return startedMs - electedMs
}
