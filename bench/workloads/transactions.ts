/**
 * The cost of transactions with three replicas. `--durability` also applies to the coordinator's log, in Millrace and in Kafka. Kafka
 * is left out unless its jars are installed.
 */
import { join } from 'node:path'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { Histogram } from '../core/histogram.ts'
import type { ConsumeWork } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import {
  CHUNK_RECORDS,
  RECORD_BYTES,
  type CommitResult,
  type CommitWork,
  type WriteWork,
} from '../load/transaction-load.ts'
import { awaitKafka, kafka, startKafka } from '../peers/kafka.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import { warmMemory } from '../warm-memory.ts'
import type { Worker } from '../worker.ts'
import {
  NO_CONDITIONS,
  type Case,
  type Conditions,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const FULL = { writeChunks: 256, readChunks: 96, passes: 6, commits: 60, warmUpProducers: 24, ids: 100_000 }
const TOY = { writeChunks: 4, readChunks: 2, passes: 1, commits: 10, warmUpProducers: 1, ids: 500 }
/** The share of the IDs that each repetition initializes again. The first run creates all of them. */
const ID_CHURN = 0.02
/** Few partitions shorten the startup and let concurrent writes share an fsync. */
const SETTINGS = { 'transaction.state.log.num.partitions': '3' }

let topicCount = 0

const sizesOf = ({ isToy }: WorkloadContext): typeof FULL => (isToy ? TOY : FULL)

function newTopic({ durability }: WorkloadContext): TopicSpec {
  return { topic: `transactions-${topicCount++}`, partitions: 1, durability, replicas: CLUSTER_SIZE }
}

function conditionsOf({ durability }: WorkloadContext): Conditions {
  return {
    ...NO_CONDITIONS,
    durability,
    acks: 'all',
    recordBytes: RECORD_BYTES,
    replicas: CLUSTER_SIZE,
    partitions: 1,
    transport: 'TCP',
  }
}

export const transactions: Workload = {
  name: 'transactions',
  summary:
    'three replicas: transactional throughput, commit latency beside Kafka, and many transactional IDs',
  open: async (context) => {
    const { cluster, load } = await startCluster(context, 'cluster')
    return [
      writeCase(context, cluster, load, null),
      writeCase(context, cluster, load, 100),
      ...(await readCases(context, cluster, load)),
      await commitCase(context, 'Millrace', load, newTopic(context)),
      ...(await kafkaCases(context)),
      await idsCase(context),
    ]
  },
}

async function startCluster(
  context: WorkloadContext,
  name: string,
): Promise<{ cluster: ClusterProcess; load: Worker }> {
  const settings = { ...SETTINGS, 'log.durability': context.durability }
  const cluster = await ClusterProcess.start(context, { directory: join(context.directory, name), settings })
  return { cluster, load: await startLoad(context, 'transaction-load', cluster.bootstrap) }
}

function writeCase(
  context: WorkloadContext,
  cluster: ClusterProcess,
  load: Worker,
  commitIntervalMs: number | null,
): Case {
  const conditions = conditionsOf(context)
  return {
    name: commitIntervalMs === null ? 'produce, idempotent' : `produce, commit every ${commitIntervalMs} ms`,
    conditions,
    run: async () => {
      const work: WriteWork = {
        spec: newTopic(context),
        chunks: sizesOf(context).writeChunks,
        commitIntervalMs,
      }
      await load.call('prepare', work.spec)
      if (!context.isToy) await warmMemory(context.directory, conditions)
      const measurement = await measureUsage(cluster, () => load.call('write', work) as Promise<LoadResult>)
      await load.call('remove', work.spec.topic)
      return measurement
    },
  }
}

/** Both isolation levels read the same committed transactions. */
async function readCases(context: WorkloadContext, cluster: ClusterProcess, writer: Worker): Promise<Case[]> {
  const { readChunks, passes } = sizesOf(context)
  const spec = newTopic(context)
  await writer.call('prepare', spec)
  await writer.call('write', { spec, chunks: readChunks, commitIntervalMs: 10 } satisfies WriteWork)
  const reader = await startLoad(context, 'client-load', cluster.bootstrap)
  const records = readChunks * CHUNK_RECORDS + 1 // The writer's first record opens its connection.
  return (['read_uncommitted', 'read_committed'] as const).map((isolation) => {
    const work: ConsumeWork = { topic: spec.topic, records, passes, group: null, isolation }
    return {
      name: `consume, ${isolation}`,
      conditions: { ...conditionsOf(context), acks: null },
      run: () => measureUsage(cluster, () => reader.call('read', work) as Promise<LoadResult>),
    }
  })
}

async function commitCase(
  context: WorkloadContext,
  system: string,
  load: Worker,
  spec: TopicSpec,
): Promise<Case> {
  const { commits: count, warmUpProducers } = sizesOf(context)
  const commit = (transactionalId: string): Promise<CommitResult> =>
    load.call('commit', {
      topic: spec.topic,
      transactionalId,
      count,
    } satisfies CommitWork) as Promise<CommitResult>
  await load.call('prepare', spec)
  await Promise.all(Array.from({ length: warmUpProducers }, (_, index) => commit(`warm-up-${index}`)))
  return {
    name: `commit, ${system}`,
    conditions: { ...conditionsOf(context), inFlightMax: 1 },
    run: async () => {
      const { elapsedMs, latency } = await commit('measured')
      return {
        metrics: [{ name: 'transactions', unit: '1/s', value: (count * 1e3) / elapsedMs, better: 'higher' }],
        latency: Histogram.fromData(latency),
        work: `${count} transactions committed`,
      }
    },
  }
}

async function kafkaCases(context: WorkloadContext): Promise<Case[]> {
  if ((await kafka.findObstacle(context)) !== null) return []
  const flush = context.durability === 'disk' ? { 'log.flush.interval.messages': 1 } : {}
  const { servers, bootstrap } = await startKafka(context, context.directory, {
    settings: { ...SETTINGS, ...flush },
  })
  const spec = { ...newTopic(context), configs: {} }
  await awaitKafka(servers, { bootstrap })
  const load = await startLoad(context, 'transaction-load', bootstrap)
  return [await commitCase(context, 'Apache Kafka', load, spec)]
}

/** Uses its own cluster, so that the peak is not that of the throughput cases. */
async function idsCase(context: WorkloadContext): Promise<Case> {
  const { cluster, load } = await startCluster(context, 'ids')
  const { ids } = sizesOf(context)
  let known = 0
  return {
    name: `${ids} transactional IDs`,
    conditions: { ...conditionsOf(context), recordBytes: null, partitions: null },
    run: async () => {
      known = (await load.call('initializeIds', known === 0 ? ids : ids * ID_CHURN)) as number
      if (known !== ids)
        throw new Error(`Cannot measure memory: the cluster has ${known} IDs, expected ${ids}`)
      const peaks = cluster.brokers.flatMap((broker) => broker.findResidentSet()?.peakBytes ?? [])
      const value = Math.max(...peaks) / 1e6
      return {
        metrics: peaks.length === 0 ? [] : [{ name: 'largest RSS peak', unit: 'MB', value, better: 'lower' }],
        work: `${known} transactional IDs`,
      }
    },
  }
}
