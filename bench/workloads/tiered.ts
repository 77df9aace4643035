/**
 * Tiered storage: producing with and without uploads, a cold read beside plain ranged GETs, and the bytes that a replaced broker
 * copies. The bucket is MinIO on this machine, or a directory if MinIO is not installed.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Client } from '../../src/index.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import type { ConsumeWork, ProduceWork } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import { awaitInSync, type TopicSpec } from '../load/topics.ts'
import { readRanges, startMinio, type Minio } from '../peers/minio.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case, type Metric, type Workload } from '../workload.ts'
import { awaitStorage, memoryCases, storageOf, TIERING } from './tiered-memory.ts'

const MIB = 2 ** 20
const RECORD_BYTES = 1024
/** The broker's block size, and its read-ahead plus one. */
const RANGE_BYTES = 4 * MIB
const RANGES_IN_FLIGHT = 4
const HISTORY = 'history'
const CONDITIONS = {
  ...NO_CONDITIONS,
  durability: 'disk',
  recordBytes: RECORD_BYTES,
  replicas: CLUSTER_SIZE,
  partitions: 1,
  transport: 'TCP',
} as const

interface Bench {
  readonly directory: string
  readonly cluster: ClusterProcess
  readonly minio: Minio | null
  readonly client: Client
  readonly writer: Worker
  readonly reader: Worker
  readonly work: ProduceWork
}

export const tiered: Workload = {
  name: 'tiered',
  summary: 'three replicas and a bucket: uploads, cold reads, replacing a broker, and memory per segment',
  fillsMemory: true,
  open: async (context) => {
    const minio = await startMinio(context, context.packages)
    const directory = join(context.directory, 'cluster')
    const settings = {
      ...TIERING,
      // Smaller than the history, so that every read is cold.
      'remote.log.cache.bytes': String(context.isToy ? 0 : 48 * MIB),
      ...(minio?.settings ?? {
        'remote.log.storage.url': pathToFileURL(join(context.directory, 'bucket')).href,
      }),
    }
    const cluster = await ClusterProcess.start(context, { directory, settings })
    const client = new Client({ bootstrap: cluster.bootstrap })
    context.onClose(() => client.close())
    const writer = await startLoad(context, 'client-load', cluster.bootstrap)
    const reader = await startLoad(context, 'client-load', cluster.bootstrap)
    const work = { records: ((context.isToy ? 20 : 320) * MIB) / RECORD_BYTES }
    const bench = { directory, cluster, minio, client, writer, reader, work }
    let history: Promise<void> | null = null
    const withHistory = (each: Case): Case => ({
      ...each,
      run: () => (history ??= writeHistory(bench)).then(() => each.run()),
    })
    const plainReads = minio === null ? [] : [1, RANGES_IN_FLIGHT].map((count) => rangeCase(minio, count))
    return [
      ...[false, true].map((uploads) => produceCase(bench, uploads)),
      ...[readCase(bench), ...plainReads, replaceCase(bench)].map(withHistory),
      ...memoryCases(context),
    ]
  },
}

/** The log has twenty segments, of which about two stay on the disks if it is tiered. */
function specOf({ work }: Bench, topic: string, isTiered: boolean): TopicSpec {
  const segmentBytes = (work.records * RECORD_BYTES) / 20
  const tiering = { 'remote.storage.enable': 'true', 'local.retention.bytes': segmentBytes }
  const configs = { 'segment.bytes': segmentBytes, 'file.delete.delay.ms': 0, ...(isTiered ? tiering : {}) }
  return {
    topic,
    partitions: 1,
    durability: 'disk',
    replicas: CLUSTER_SIZE,
    assignments: [[1, 2, 3]],
    configs,
  }
}

function produceCase(bench: Bench, uploads: boolean): Case {
  const { cluster, minio, client, writer, work } = bench
  let count = 0
  return {
    name: uploads ? 'produce with uploads' : 'produce without uploads',
    section: 'produce',
    conditions: { ...CONDITIONS, acks: 'all' },
    run: async () => {
      const topic = `${uploads ? 'tiered' : 'local'}-${count++}`
      await writer.call('prepare', { ...specOf(bench, topic, uploads), recordBytes: RECORD_BYTES })
      const storeMs = minio?.servers.findCpuMs() ?? null
      const usage = await measureUsage(cluster, () => writer.call('run', work) as Promise<LoadResult>)
      const bytes = work.records * RECORD_BYTES
      const metrics: Metric[] = [...usage.metrics]
      if (uploads) {
        const { remoteBytes } = await storageOf(client, topic)
        metrics.push({
          name: 'uploaded by the end',
          unit: '%',
          value: (100 * remoteBytes) / bytes,
          better: 'higher',
        })
        if (storeMs !== null) {
          const value = (minio!.servers.findCpuMs()! - storeMs) / (bytes / 1e6)
          metrics.push({ name: 'MinIO CPU', unit: 's/GB', value, better: 'lower' })
        }
      }
      await writer.call('remove')
      // Two restore points later its objects are deleted, which should not happen during the next case.
      if (uploads) for (let index = 0; index < 3; index++) await client.admin().createRestorePoint()
      return { ...usage, metrics }
    },
  }
}

async function writeHistory(bench: Bench): Promise<void> {
  const { client, writer, work } = bench
  await writer.call('prepare', { ...specOf(bench, HISTORY, true), recordBytes: RECORD_BYTES })
  await writer.call('run', work)
  await client.admin().createRestorePoint()
  await awaitStorage(client, HISTORY, ({ localBytes, remoteBytes }) => localBytes <= 0.101 * remoteBytes)
}

function readCase({ cluster, reader, work }: Bench): Case {
  // The last fifth is left out: some of it is still on the disks.
  const records = Math.floor(0.8 * work.records)
  const consume: ConsumeWork = { topic: HISTORY, records, passes: 1, group: null }
  return {
    name: 'cold read',
    section: 'read',
    conditions: CONDITIONS,
    run: async () => {
      const usage = await measureUsage(cluster, () => reader.call('read', consume) as Promise<LoadResult>)
      return { ...usage, work: `at least ${records} records` }
    },
  }
}

function rangeCase(minio: Minio, inFlight: number): Case {
  return {
    name: `ranged GETs, ${inFlight} in flight`,
    section: 'read',
    conditions: { ...NO_CONDITIONS, recordBytes: RANGE_BYTES, inFlightMax: inFlight, transport: 'TCP' },
    run: async () => {
      const { bytes, elapsedMs } = await readRanges(minio, `logs/${HISTORY}-`, RANGE_BYTES, inFlight)
      const value = bytes / 1e3 / elapsedMs
      return {
        metrics: [{ name: 'throughput', unit: 'MB/s', value, better: 'higher' }],
        work: `${bytes} bytes`,
      }
    },
  }
}

function replaceCase(bench: Bench): Case {
  const { directory, cluster, client } = bench
  return {
    name: 'replace a broker',
    section: 'replace',
    conditions: CONDITIONS,
    run: async () => {
      // From now on nothing leaves the disks, so the size of the new replica is all that it copied.
      await client
        .admin()
        .alterConfigs([{ type: 'topic', name: HISTORY, set: { 'local.retention.bytes': '-2' } }])
      const { localBytes, remoteBytes } = await storageOf(client, HISTORY)
      await cluster.get(CLUSTER_SIZE).stop()
      rmSync(join(directory, `broker-${CLUSTER_SIZE}`), { recursive: true })
      await cluster.restart(CLUSTER_SIZE)
      await awaitInSync(client, specOf(bench, HISTORY, true))
      const [replaced] = await client.admin().describeLogDirs([CLUSTER_SIZE])
      const copiedBytes = replaced!.partitions.find(({ topic }) => topic === HISTORY)!.sizeBytes
      const share = (name: string, bytes: number): Metric => ({
        name,
        unit: '%',
        value: (100 * bytes) / remoteBytes,
        better: 'lower',
      })
      return {
        metrics: [share('copied', copiedBytes), share('local', localBytes)],
        work: `${remoteBytes} bytes`,
      }
    },
  }
}
