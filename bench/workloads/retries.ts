/** A partition on three brokers in which a million jobs wait for a retry: the rate of ready jobs, and a failover. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, RetryError, silentLogger, text } from '../../src/index.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { findCpuMs } from '../process-stats.ts'
import { NO_CONDITIONS, type Measurement, type Workload, type WorkloadContext } from '../workload.ts'

const QUEUE = 'webhooks'
const FULL = { retryCount: 1_000_000, readyCount: 100_000 }
const TOY = { retryCount: 2000, readyCount: 200 }
/** While the retries build up, one job in this many succeeds. */
const SUCCESS_EVERY = 5
const BULK_JOBS = 1000
const HOUR_MS = 3_600_000
const POLL_MS = 20

export const retries: Workload = {
  name: 'retries',
  summary: 'three nodes: ready jobs and a failover while a million jobs wait for a retry',
  flags: ['--durability'],
  warmsItself: true,
  open: (context) => {
    const size = context.isToy ? TOY : FULL
    const { durability } = context
    return Promise.resolve([
      {
        name: `${size.retryCount} retries`,
        conditions: { ...NO_CONDITIONS, durability, replicas: CLUSTER_SIZE, partitions: 1, transport: 'TCP' },
        run: () => measure(context, size),
      },
    ])
  },
}

async function measure(
  context: WorkloadContext,
  { retryCount, readyCount }: typeof FULL,
): Promise<Measurement> {
  const cluster = await ClusterProcess.start(context, {
    directory: mkdtempSync(join(context.directory, 'cluster-')),
  })
  const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
  const cpuMs = (): number => cluster.brokers.reduce((sum, { pid }) => sum + (findCpuMs(pid) ?? 0), 0)
  const runReady = async (): Promise<{ rate: number; cpuUs: number }> => {
    await add(client, readyCount, () => false)
    const startCpuMs = cpuMs()
    const elapsedMs = await work(client, readyCount)
    return { rate: (1000 * readyCount) / elapsedMs, cpuUs: (1000 * (cpuMs() - startCpuMs)) / readyCount }
  }
  try {
    const topicConfigs = { durability: context.durability }
    await client.admin().createQueue(QUEUE, { partitions: 1, replicationFactor: CLUSTER_SIZE, topicConfigs })
    await runReady()
    const before = await runReady()
    const mixedCount = (retryCount * SUCCESS_EVERY) / (SUCCESS_EVERY - 1)
    await add(client, mixedCount, (index) => index % SUCCESS_EVERY !== 0)
    await work(client, mixedCount)
    const after = await runReady()
    const failoverMs = await failOver(cluster, client)
    const [queue] = await client.admin().describeQueues([QUEUE])
    if (queue!.delayed !== retryCount)
      throw new Error(`Cannot measure the queue: ${queue!.delayed} of ${retryCount} jobs wait for a retry`)
    return {
      metrics: [
        { name: 'ready jobs without retries', unit: 'jobs/s', value: before.rate, better: 'higher' },
        { name: 'ready jobs with retries', unit: 'jobs/s', value: after.rate, better: 'higher' },
        { name: 'server CPU per job without retries', unit: 'µs', value: before.cpuUs, better: 'lower' },
        { name: 'server CPU per job with retries', unit: 'µs', value: after.cpuUs, better: 'lower' },
        { name: 'election to first job', unit: 'ms', value: failoverMs, better: 'lower' },
      ],
      work: `${retryCount} jobs wait`,
    }
  } finally {
    await client.close()
    await Promise.all(cluster.brokers.map((broker) => broker.stop()))
  }
}

async function add(client: Client, count: number, fails: (index: number) => boolean): Promise<void> {
  const producer = client.producer()
  for (let sent = 0; sent < count; sent += BULK_JOBS)
    await producer.sendAll(
      Array.from({ length: Math.min(BULK_JOBS, count - sent) }, (_, at) => ({
        topic: QUEUE,
        value: (fails(sent + at) ? 'down' : 'up').padEnd(64),
      })),
    )
  await producer.close()
}

/** Runs that many jobs. @returns The time until the last one started, in ms. */
async function work(client: Client, count: number): Promise<number> {
  const stop = new AbortController()
  const queue = client.queue({ group: QUEUE, topics: [QUEUE], value: text })
  const startMs = performance.now()
  let [leftCount, endMs] = [count, NaN]
  await queue.run(
    ({ value, offset }) => {
      if (--leftCount === 0) {
        endMs = performance.now()
        stop.abort()
      }
      // The multiplier scatters the due times of neighbours over an hour.
      if (value!.startsWith('down'))
        throw new RetryError('The host is down', { afterMs: HOUR_MS + ((offset * 2_654_435) % HOUR_MS) })
    },
    { concurrency: 64, prefetch: 1000, signal: stop.signal, onError: () => undefined },
  )
  await queue.close()
  return endMs - startMs
}

/** @returns The time from the election of a new leader until a worker starts a job that was ready before. */
async function failOver(cluster: ClusterProcess, client: Client): Promise<number> {
  const findLeader = async (): Promise<number | null> =>
    (await client.admin().describeTopics([QUEUE]))[0]!.partitions[0]!.leader
  await add(client, 1, () => false)
  const former = (await findLeader())!
  await cluster.get(former).kill()
  while ([former, null].includes(await findLeader().catch(() => null))) await sleep(POLL_MS)
  return work(client, 1)
}
