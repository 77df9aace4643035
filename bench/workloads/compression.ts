/**
 * What validation and recompression cost the broker. Compare the broker's CPU time per record between cases: throughput is
 * limited by the producer, which compresses.
 */
import { join } from 'node:path'
import { BrokerProcess } from '../broker-process.ts'
import type { ProducerSpec, ProduceWork } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import { NO_CONDITIONS, type Case, type Workload } from '../workload.ts'

const RECORD_BYTES = 1024
const RECORDS = 128 * 1024
const TOY_RECORDS = 1024

/** The producer's codec and the topic's `compression.type`. */
const CODECS = [
  ['none', 'producer'],
  ['gzip', 'producer'],
  ['snappy', 'producer'],
  ['lz4', 'producer'],
  ['zstd', 'producer'],
  ['none', 'lz4'],
  ['lz4', 'zstd'],
] as const

export const compression: Workload = {
  name: 'compression',
  summary: 'broker CPU time to validate and recompress batches of JSON text, by codec',
  fillsMemory: true,
  open: async (context) => {
    const { durability, isToy } = context
    const broker = await BrokerProcess.start(context, { directory: join(context.directory, 'broker') })
    const load = await startLoad(context, 'client-load', broker.bootstrap)
    const work: ProduceWork = { records: isToy ? TOY_RECORDS : RECORDS }
    let topicCount = 0
    return CODECS.map(([sent, stored]): Case => ({
      name: stored === 'producer' ? sent : `${sent}, stored as ${stored}`,
      conditions: {
        ...NO_CONDITIONS,
        durability,
        acks: 'all',
        recordBytes: RECORD_BYTES,
        replicas: 1,
        partitions: 1,
        transport: 'TCP',
      },
      run: async () => {
        const spec: ProducerSpec = {
          topic: `compression-${topicCount++}`,
          partitions: 1,
          durability,
          recordBytes: RECORD_BYTES,
          producer: { compression: sent },
          configs: { durability, 'file.delete.delay.ms': 0, 'compression.type': stored },
        }
        await load.call('prepare', spec)
        try {
          return await measureUsage(broker, () => load.call('run', work) as Promise<LoadResult>)
        } finally {
          await load.call('remove')
        }
      },
    }))
  },
}
