/** The writers and readers of `bench/core/` as a worker's task, for workloads that count records instead of time. */
import { Client } from '../../src/index.ts'
import { Meter } from '../core/meter.ts'
import { awaitOffsetRanges } from '../core/offset-ranges.ts'
import { Readers, type Team } from '../core/readers.ts'
import { IN_FLIGHT_BYTES_DEFAULT, Writers, type WritersOptions } from '../core/writers.ts'
import type { LoadResult } from '../usage.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from './topics.ts'

export interface ProducerSpec extends TopicSpec {
  readonly recordBytes: number
  /** With `compression`, values are JSON. */
  readonly producer?: WritersOptions['producer']
  /** Each has connections of its own. Default: one. */
  readonly producers?: number
}

export interface ProduceWork {
  readonly records: number
  /**
   * Fixes the batches: each producer sends this many records to every partition, and waits for their acknowledgements before it sends
   * more. Default: the producers keep several calls in flight, and batches grow when the brokers are slow.
   */
  readonly batchRecords?: number
}

export interface ConsumeWork extends Omit<Team, 'clients'> {
  readonly topic: string
  /** How often the topic is read from its beginning. */
  readonly passes: number
  /** A pass ends after about this many. Default: all. */
  readonly records?: number
}

const NEVER = new AbortController().signal
const UNTIMED = { durationMs: Infinity, ratePerSecond: null, inFlightBytes: IN_FLIGHT_BYTES_DEFAULT }

export async function clientLoad(bootstrap: string): Promise<{
  prepare(spec: ProducerSpec): Promise<void>
  run(work: ProduceWork): Promise<LoadResult>
  read(work: ConsumeWork): Promise<LoadResult>
  remove(): Promise<void>
}> {
  const client = new Client({ bootstrap })
  await client.connect()
  let spec: ProducerSpec
  let writers: Writers
  /** The clients of the further producers. */
  let others: Client[] = []
  const write = async ({ records, batchRecords }: ProduceWork): Promise<Meter> => {
    const { partitions, recordBytes, producers = 1 } = spec
    const fixed = batchRecords !== undefined && {
      lanes: 1,
      inFlightBytes: producers * partitions * batchRecords * recordBytes,
    }
    const meter = new Meter()
    await writers.write({ ...UNTIMED, records, ...fixed }, meter, NEVER)
    return meter
  }
  return {
    prepare: async (wanted) => {
      spec = wanted
      await createTopic(client, spec)
      const { partitions, producer = {}, producers = 1 } = spec
      const values = producer.compression === undefined ? 'random' : 'json'
      others = Array.from({ length: producers - 1 }, () => new Client({ bootstrap }))
      writers = new Writers([client, ...others], { ...spec, producer, values, keys: 0 })
      // Each producer writes one record to every partition, so that connecting is not measured.
      await write({ records: producers * partitions, batchRecords: 1 })
    },
    run: async (work) => {
      const reading = (await write(work)).read()
      await requireInSync(client, spec)
      return { ...reading, work: `${reading.records} records of ${spec.recordBytes} bytes delivered` }
    },
    read: (work) => read(client, work),
    remove: async () => {
      await writers.close()
      await Promise.all(others.map((other) => other.close()))
      await deleteTopic(client, spec.topic)
    },
  }
}

/** Joining a group is not timed. */
async function read(
  client: Client,
  { topic, passes, records = Infinity, ...team }: ConsumeWork,
): Promise<LoadResult> {
  const [description] = await client.admin().describeTopics([topic])
  const ranges = await awaitOffsetRanges(client, topic, description!.partitions.length, NEVER)
  const total = { records: 0, bytes: 0, elapsedMs: 0, cpuMs: 0 }
  for (let pass = 0; pass < passes; pass++) {
    const readers = await Readers.open([{ ...team, clients: [client] }], topic, ranges, NEVER)
    try {
      const meter = new Meter()
      await readers.readBacklog({ records, durationMs: Infinity }, meter, NEVER)
      const reading = meter.read()
      for (const key of ['records', 'bytes', 'elapsedMs', 'cpuMs'] as const) total[key] += reading[key]
    } finally {
      await readers.close()
    }
  }
  return { ...total, work: `${total.records} records of ${total.bytes} bytes in all, read` }
}
