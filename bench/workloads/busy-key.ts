/** A partition on three brokers with `keyConcurrency`: the jobs of other keys, before and behind a million jobs of one key. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, silentLogger, text } from '../../src/index.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { NO_CONDITIONS, type Measurement, type Workload, type WorkloadContext } from '../workload.ts'

const QUEUE = 'tenants'
const BUSY = 'busy'
const FULL = { busyCount: 1_000_000, otherCount: 50_000 }
const TOY = { busyCount: 2000, otherCount: 200 }
const KEY_CONCURRENCY = 4
const OTHER_KEYS = 1000
/** How long a job of the busy key takes, in ms. The others take no time. */
const BUSY_JOB_MS = 20
const BULK_JOBS = 1000
const SINGLE_JOBS = 20
const POLL_MS = 5
const WAIT_MS = 300_000

export const busyKey: Workload = {
  name: 'busy-key',
  summary: 'three nodes: other keys behind a million jobs of one key, with keyConcurrency',
  flags: ['--durability'],
  warmsItself: true,
  open: (context) => {
    const size = context.isToy ? TOY : FULL
    const { durability } = context
    return Promise.resolve([
      {
        name: `${size.busyCount} jobs of one key`,
        conditions: { ...NO_CONDITIONS, durability, replicas: CLUSTER_SIZE, partitions: 1, transport: 'TCP' },
        run: () => measure(context, size),
      },
    ])
  },
}

async function measure(
  context: WorkloadContext,
  { busyCount, otherCount }: typeof FULL,
): Promise<Measurement> {
  const cluster = await ClusterProcess.start(context, {
    directory: mkdtempSync(join(context.directory, 'cluster-')),
  })
  const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
  const producer = client.producer()
  let leftCount = 0
  const add = async (count: number, keyOf: (index: number) => string): Promise<void> => {
    for (let sent = 0; sent < count; sent += BULK_JOBS) {
      const keys = Array.from({ length: Math.min(BULK_JOBS, count - sent) }, (_, at) => keyOf(sent + at))
      await producer.sendAll(keys.map((key) => ({ topic: QUEUE, key, value: key.padEnd(64) })))
    }
  }
  /** @returns The time from the first add until that many jobs of other keys have started, in ms. */
  const runOthers = async (count: number): Promise<number> => {
    const startMs = performance.now()
    leftCount = count
    await add(count, (index) => `other-${index % OTHER_KEYS}`)
    while (leftCount > 0) {
      if (performance.now() - startMs > WAIT_MS)
        throw new Error(`Cannot measure the queue: ${leftCount} jobs have not started`)
      await sleep(POLL_MS)
    }
    return performance.now() - startMs
  }
  try {
    await client.admin().createQueue(QUEUE, {
      partitions: 1,
      replicationFactor: CLUSTER_SIZE,
      topicConfigs: { durability: context.durability },
      keyConcurrency: KEY_CONCURRENCY,
    })
    const running = client.queue({ group: QUEUE, topics: [QUEUE], value: text }).run(
      async ({ value }) => {
        if (value!.startsWith(BUSY)) await sleep(BUSY_JOB_MS)
        else leftCount--
      },
      { concurrency: 64 },
    )
    // A worker that fails shows as jobs that do not start.
    running.catch(() => undefined)
    await runOthers(otherCount)
    const beforeMs = await runOthers(otherCount)
    const startMs = performance.now()
    await add(busyCount, () => BUSY)
    await runOthers(1)
    const readMs = performance.now() - startMs
    let slowestMs = 0
    for (let count = 0; count < SINGLE_JOBS; count++) slowestMs = Math.max(slowestMs, await runOthers(1))
    const afterMs = await runOthers(otherCount)
    const [topic] = await client.admin().describeTopics([QUEUE])
    await cluster.get(topic!.partitions[0]!.leader!).kill()
    const failoverMs = await runOthers(1)
    const rateOf = (ms: number): number => (1000 * otherCount) / ms
    return {
      metrics: [
        { name: 'other keys alone', unit: 'jobs/s', value: rateOf(beforeMs), better: 'higher' },
        { name: 'other keys behind the busy one', unit: 'jobs/s', value: rateOf(afterMs), better: 'higher' },
        { name: 'slowest start of a single job', unit: 'ms', value: slowestMs, better: 'lower' },
        { name: 'adding and reading the busy key', unit: 'ms', value: readMs, better: 'lower' },
        { name: 'kill of the leader to first job', unit: 'ms', value: failoverMs, better: 'lower' },
      ],
      work: `${busyCount} jobs wait`,
    }
  } finally {
    await client.close()
    await Promise.all(cluster.brokers.map((broker) => broker.stop()))
  }
}
