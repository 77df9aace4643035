/**
 * What the balancer costs producers. They write as fast as they can to three brokers, which builds up the backlog. Then the
 * balancer fills a fourth at its default throttle while they go on.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { replicationSettings } from '../../src/env/node/launch/cluster-settings.ts'
import { LocalCluster } from '../../src/env/node/launch/local-cluster.ts'
import { Client } from '../../src/index.ts'
import { BrokerProcess, launchOptionsOf } from '../broker-process.ts'
import { createTopic } from '../load/topics.ts'
import { NO_CONDITIONS, type Measurement, type Workload, type WorkloadContext } from '../workload.ts'

const TOPIC = 'balanced'
const PARTITIONS = 24
const REPLICAS = 3
const RECORD_BYTES = 200
const RECORDS_PER_SEND = 200
/** For each partition. */
const SENDS_IN_FLIGHT = 2
const PHASES_MS = { warmUp: 3000, baseline: 6000, movingMax: 12_000 }
const TOY_PHASES_MS = { warmUp: 50, baseline: 200, movingMax: 300 }
const POLL_MS = 100

export const balance: Workload = {
  name: 'balance',
  summary: 'producer throughput while the balancer fills a fourth broker at its default throttle',
  fillsMemory: true,
  warmsItself: true,
  open: async (context) => [
    {
      name: 'three brokers to four',
      conditions: {
        ...NO_CONDITIONS,
        durability: context.durability,
        acks: 'all',
        recordBytes: RECORD_BYTES,
        inFlightMax: PARTITIONS * SENDS_IN_FLIGHT * RECORDS_PER_SEND,
        replicas: REPLICAS,
        partitions: PARTITIONS,
        transport: 'TCP',
      },
      run: () => run(context),
    },
  ],
}

async function run(context: WorkloadContext): Promise<Measurement> {
  const directory = join(context.directory, 'balance')
  const cluster = await LocalCluster.plan(
    REPLICAS + 1,
    launchOptionsOf(context, { directory, settings: replicationSettings(REPLICAS) }),
  )
  const brokers = await Promise.all(
    cluster.nodeIds.map((id) => BrokerProcess.launch(context, () => cluster.launch(id))),
  )
  const client = new Client({ bootstrap: cluster.addresses.join() })
  try {
    const assignments = Array.from({ length: PARTITIONS }, (_, index) =>
      [0, 1, 2].map((step) => 1 + ((index + step) % REPLICAS)),
    )
    await createTopic(client, {
      topic: TOPIC,
      partitions: PARTITIONS,
      durability: context.durability,
      replicas: REPLICAS,
      assignments,
    })
    return await measure(client, context.isToy ? TOY_PHASES_MS : PHASES_MS)
  } finally {
    await client.close()
    await Promise.all(brokers.map((broker) => broker.stop()))
    rmSync(directory, { recursive: true })
  }
}

async function measure(client: Client, phases: typeof PHASES_MS): Promise<Measurement> {
  const admin = client.admin()
  const producer = client.producer()
  const value = new Uint8Array(RECORD_BYTES)
  const load = { count: 0, isStopped: false }
  const writers = Promise.all(
    Array.from({ length: PARTITIONS * SENDS_IN_FLIGHT }, async (_, index) => {
      const records = Array.from({ length: RECORDS_PER_SEND }, () => ({
        topic: TOPIC,
        partition: index % PARTITIONS,
        value,
      }))
      while (!load.isStopped) {
        await producer.sendAll(records)
        load.count += records.length
      }
    }),
  )
  const rateDuring = async (phase: () => Promise<void>): Promise<{ perSecond: number; seconds: number }> => {
    const [count, startMs] = [load.count, performance.now()]
    await Promise.race([phase(), writers])
    const seconds = (performance.now() - startMs) / 1000
    return { perSecond: (load.count - count) / seconds, seconds }
  }
  await rateDuring(() => sleep(phases.warmUp))
  const before = await rateDuring(() => sleep(phases.baseline))
  await admin.startBalance()
  const moving = await rateDuring(async () => {
    const endMs = performance.now() + phases.movingMax
    do await sleep(POLL_MS)
    while (performance.now() < endMs && (await admin.describeBalance()).state === 'running')
  })
  const { doneBytes } = await admin.describeBalance()
  load.isStopped = true
  await writers
  return {
    metrics: [
      {
        name: 'throughput kept',
        unit: '%',
        value: (100 * moving.perSecond) / Math.max(1, before.perSecond),
        better: 'higher',
      },
      { name: 'before', unit: 'records/s', value: before.perSecond, better: 'higher' },
      { name: 'while moving', unit: 'records/s', value: moving.perSecond, better: 'higher' },
      { name: 'backlog moved', unit: 'MB/s', value: doneBytes / 1e6 / moving.seconds, better: 'higher' },
    ],
    work: `${PARTITIONS} partitions from ${REPLICAS} brokers to ${REPLICAS + 1}`,
  }
}
