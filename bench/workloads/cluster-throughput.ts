/**
 * A cluster of three brokers under load: writing, reading and single records, replication factor 3, one load generator.
 * An acknowledgement stands on all three replicas: they are in sync before a repetition and after it, or it fails.
 *
 * Beside writing, in the same rounds, runs the bare replication skeleton: the ceiling of this machine.
 */
import { join } from 'node:path'
import { CLUSTER_SIZE, type ClusterProcess } from '../cluster-process.ts'
import { formatBytes } from '../core/format.ts'
import { skeletonCases } from '../limits/skeleton.ts'
import { IN_FLIGHT_BYTES_DEFAULT } from '../core/writers.ts'
import { UNBATCHED, type ConsumeWork, type ProducerSpec, type ProduceWork } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case, type Workload, type WorkloadContext } from '../workload.ts'
import { startHeatedCluster } from './heating.ts'

const CHUNK_BYTES = 2 ** 20
const RECORD_BYTES = [1024, 100] as const
const DURABILITIES = ['os', 'disk'] as const
/** Megabytes of values per repetition, by record size; each of them is written three times. */
const CHUNKS: ReadonlyMap<number, number> = new Map([
  [1024, 384],
  [100, 256],
])
const TOY_CHUNKS = 8
/** Megabytes that are read, more than once where the sizes are real. */
const CONSUME_CHUNKS = 96
const CONSUME_PASSES = 6
const TOY_CONSUME_CHUNKS = 4
const REQUESTS = 400_000
const TOY_REQUESTS = 3000
const IN_FLIGHT_MAX = 256

let topicCount = 0

const nextTopic = (): string => `cluster-${topicCount++}`

const startCluster = (context: WorkloadContext): Promise<ClusterProcess> =>
  startHeatedCluster(context, join(context.directory, 'cluster'))

const conditions = {
  ...NO_CONDITIONS,
  acks: 'all' as const,
  replicas: CLUSTER_SIZE,
  partitions: 1,
  transport: 'WebSocket' as const,
}

export const clusterProduce: Workload = {
  name: 'cluster-produce',
  summary: 'three brokers, three replicas: the producer, as fast as it goes, beside bare replication',
  fillsMemory: true,
  open: async (context) => {
    const cluster = await startCluster(context)
    const load = await startLoad(context, 'client-load', cluster.url)
    const cases = DURABILITIES.flatMap((durability) =>
      RECORD_BYTES.map((recordBytes): Case => {
        const chunks = context.isToy ? TOY_CHUNKS : CHUNKS.get(recordBytes)!
        const work: ProduceWork = { records: chunks * Math.floor(CHUNK_BYTES / recordBytes) }
        return {
          name: `${formatBytes(recordBytes)}, ${durability}`,
          conditions: {
            ...conditions,
            durability,
            recordBytes,
            inFlightBytesMax: IN_FLIGHT_BYTES_DEFAULT,
          },
          run: () => {
            const spec: ProducerSpec = {
              topic: nextTopic(),
              recordBytes,
              partitions: 1,
              durability,
              replicas: CLUSTER_SIZE,
            }
            return measureOn(load, spec, () =>
              measureUsage(cluster, () => load.call('run', work) as Promise<LoadResult>),
            )
          },
        }
      }),
    )
    return [...cases, ...(await skeletonCases(context, 'throughput'))]
  },
}

export const clusterConsume: Workload = {
  name: 'cluster-consume',
  summary: 'three brokers, three replicas: the consumer, as fast as it goes',
  fillsMemory: true,
  open: async (context) => {
    const cluster = await startCluster(context)
    const writer = await startLoad(context, 'client-load', cluster.url)
    const reader = await startLoad(context, 'client-load', cluster.url)
    const durability = 'os'
    const consumeCase = (recordBytes: number, isGroup: boolean): Case => {
      const chunks = context.isToy ? TOY_CONSUME_CHUNKS : CONSUME_CHUNKS
      const fill: ProduceWork = { records: chunks * Math.floor(CHUNK_BYTES / recordBytes) }
      return {
        name: `${isGroup ? 'by a group of one, ' : ''}${formatBytes(recordBytes)}`,
        conditions: { ...conditions, acks: null, durability, recordBytes },
        run: () => {
          const spec: ProducerSpec = {
            topic: nextTopic(),
            recordBytes,
            partitions: 1,
            durability,
            replicas: CLUSTER_SIZE,
          }
          const passes = context.isToy ? 1 : CONSUME_PASSES
          const group = isGroup ? `reads ${spec.topic}` : null
          const work: ConsumeWork = { topic: spec.topic, passes, group }
          return measureOn(writer, spec, async () => {
            await writer.call('run', fill)
            return await measureUsage(cluster, () => reader.call('read', work) as Promise<LoadResult>)
          })
        },
      }
    }
    return RECORD_BYTES.flatMap((recordBytes) => [
      consumeCase(recordBytes, false),
      consumeCase(recordBytes, true),
    ])
  },
}

export const clusterRequests: Workload = {
  name: 'cluster-requests',
  summary:
    'three brokers, three replicas: single records, 256 in flight on one connection, each a request or batched as they come',
  open: async (context) => {
    const cluster = await startCluster(context)
    const load = await startLoad(context, 'client-load', cluster.url)
    const recordBytes = 100
    const work: ProduceWork = {
      records: context.isToy ? TOY_REQUESTS : REQUESTS,
      inFlightMax: IN_FLIGHT_MAX,
    }
    const caseOf = (
      way: string,
      producer: NonNullable<ProducerSpec['producer']>,
      durability: (typeof DURABILITIES)[number],
    ): Case => ({
      name: `${way}, ${durability}`,
      conditions: { ...conditions, durability, recordBytes, inFlightMax: IN_FLIGHT_MAX },
      run: () => {
        const spec: ProducerSpec = {
          topic: nextTopic(),
          recordBytes,
          partitions: 1,
          durability,
          replicas: CLUSTER_SIZE,
        }
        return measureOn(load, { ...spec, producer }, () =>
          measureUsage(cluster, () => load.call('run', work) as Promise<LoadResult>),
        )
      },
    })
    return DURABILITIES.flatMap((durability) => [
      caseOf(
        'a record a request',
        { ...UNBATCHED, idempotent: false, inFlightMax: IN_FLIGHT_MAX },
        durability,
      ),
      caseOf('batched as they come', {}, durability),
    ])
  },
}

/** Makes the topic, measures, and removes the topic. */
async function measureOn<T>(load: Worker, preparation: ProducerSpec, measure: () => Promise<T>): Promise<T> {
  await load.call('prepare', preparation)
  try {
    return await measure()
  } finally {
    await load.call('remove')
  }
}
