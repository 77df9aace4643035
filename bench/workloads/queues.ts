/**
 * Share groups with three replicas and one partition. Millrace's client drives both Millrace and Kafka, and `--durability` also
 * applies to their share state. Kafka is left out unless its jars are installed.
 */
import { join, resolve } from 'node:path'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { QUEUE_CONCURRENCY, QUEUE_RECORD_BYTES } from '../load/queue-load.ts'
import type { FillWork, QueueWork } from '../load/queue-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { awaitKafka, kafka, startKafka } from '../peers/kafka.ts'
import type { LoadResult } from '../usage.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS } from '../workload.ts'
import type { Case, Conditions, Workload, WorkloadContext } from '../workload.ts'

const FULL = { records: 30_000, warmUpRuns: 3, backlogs: [1_000_000, 10_000_000], backlogRecords: 20_000 }
const TOY = { records: 500, warmUpRuns: 0, backlogs: [2_000], backlogRecords: 500 }
const WORKER_COUNTS = [1, 20]
const TOPIC = 'jobs'
const SETTINGS = { 'offsets.topic.num.partitions': '3' }

const sizesOf = ({ isToy }: WorkloadContext): typeof FULL => (isToy ? TOY : FULL)

function specOf({ durability }: WorkloadContext): TopicSpec {
  return { topic: TOPIC, partitions: 1, durability, replicas: CLUSTER_SIZE }
}

function conditionsOf({ durability }: WorkloadContext, workers: number): Conditions {
  return {
    ...NO_CONDITIONS,
    durability,
    acks: 'all',
    recordBytes: QUEUE_RECORD_BYTES,
    inFlightMax: workers * QUEUE_CONCURRENCY,
    replicas: CLUSTER_SIZE,
    partitions: 1,
    transport: 'TCP',
  }
}

export const queues: Workload = {
  name: 'queues',
  summary: 'three replicas: share groups of 1 and 20 workers beside Kafka, and memory with a long backlog',
  open: async (context) => {
    const { load } = await startCluster(context, 'throughput')
    const cases = [
      ...(await throughputCases(context, 'Millrace', load, specOf(context))),
      ...(await kafkaCases(context)),
    ]
    for (const backlog of sizesOf(context).backlogs) cases.push(await backlogCase(context, backlog))
    return cases
  },
}

async function startCluster(
  context: WorkloadContext,
  name: string,
): Promise<{ cluster: ClusterProcess; load: Worker }> {
  const settings = { ...SETTINGS, 'log.durability': context.durability }
  const cluster = await ClusterProcess.start(context, { directory: join(context.directory, name), settings })
  return { cluster, load: await startLoad(context, 'queue-load', cluster.bootstrap) }
}

function workOff(load: Worker, workers: number, records: number): Promise<LoadResult> {
  return load.call('work', { topic: TOPIC, workers, records } satisfies QueueWork) as Promise<LoadResult>
}

async function throughputCases(
  context: WorkloadContext,
  system: string,
  load: Worker,
  spec: TopicSpec,
): Promise<Case[]> {
  const { records, warmUpRuns } = sizesOf(context)
  await load.call('fill', { spec, records } satisfies FillWork)
  for (let run = 0; run < warmUpRuns; run++) await workOff(load, Math.max(...WORKER_COUNTS), records)
  return WORKER_COUNTS.map((workers) => ({
    name: `${workers === 1 ? '1 worker' : `${workers} workers`}, ${system}`,
    conditions: conditionsOf(context, workers),
    run: async () => {
      const { elapsedMs, cpuMs, work } = await workOff(load, workers, records)
      return {
        metrics: [
          { name: 'records', unit: '1/s', value: (records * 1e3) / elapsedMs, better: 'higher' },
          { name: 'client cores', unit: 'cores', value: cpuMs / elapsedMs, better: 'lower' },
        ],
        work,
      }
    },
  }))
}

async function kafkaCases(context: WorkloadContext): Promise<Case[]> {
  const peerContext = { ...context, packages: resolve('bench-results/packages') }
  if ((await kafka.findObstacle(peerContext)) !== null) return []
  const flush = context.durability === 'disk' ? { 'log.flush.interval.messages': 1 } : {}
  const { servers, bootstrap } = await startKafka(peerContext, context.directory, {
    settings: {
      ...SETTINGS,
      ...flush,
      'share.coordinator.state.topic.num.partitions': 3,
      // Only shortens the joining, which is not measured.
      'group.share.assignment.interval.ms': 0,
    },
  })
  const spec = { ...specOf(context), configs: {} }
  await awaitKafka(servers, { bootstrap })
  return throughputCases(context, 'Apache Kafka', await startLoad(context, 'queue-load', bootstrap), spec)
}

/** Each backlog has its own cluster, which restarts after the fill, because a process rarely returns memory. */
async function backlogCase(context: WorkloadContext, backlog: number): Promise<Case> {
  const { cluster, load } = await startCluster(context, `backlog-${backlog}`)
  const workers = Math.max(...WORKER_COUNTS)
  await load.call('fill', { spec: specOf(context), records: backlog } satisfies FillWork)
  await cluster.stop()
  await cluster.startAgain()
  return {
    name: `backlog of ${backlog} records`,
    conditions: conditionsOf(context, workers),
    run: async () => {
      cluster.resetPeak()
      const { work } = await workOff(load, workers, sizesOf(context).backlogRecords)
      const peaks = cluster.brokers.flatMap((broker) => broker.findResidentSet()?.peakBytes ?? [])
      const value = Math.max(...peaks) / 1e6
      return {
        metrics: peaks.length === 0 ? [] : [{ name: 'largest RSS peak', unit: 'MB', value, better: 'lower' }],
        work,
      }
    },
  }
}
