/** The writers and readers of `bench/core/` as a worker's task, for workloads that count records instead of time. */
import { Client, type NodeClientOptions } from '../../src/index.ts'
import { measureEndToEnd } from '../core/end-to-end.ts'
import { Meter, type Reading } from '../core/meter.ts'
import { awaitOffsetRanges, following } from '../core/offset-ranges.ts'
import { Readers, type Team } from '../core/readers.ts'
import { IN_FLIGHT_BYTES_DEFAULT, Writers, type WritersOptions } from '../core/writers.ts'
import type { LoadResult } from '../usage.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from './topics.ts'

export interface ProducerSpec extends TopicSpec {
  readonly recordBytes: number
  /** With `compression`, values are JSON. */
  readonly producer?: WritersOptions['producer']
}

export interface ProduceWork {
  readonly records: number
  /** Records are sent one by one, and this many are unacknowledged. Default: in bulk. */
  readonly inFlightMax?: number
}

export interface ConsumeWork extends Omit<Team, 'clients'> {
  readonly topic: string
  /** How often the topic is read from its beginning. */
  readonly passes: number
  /** A pass ends after about this many. Default: all. */
  readonly records?: number
}

export interface PacedWork {
  readonly records: number
  readonly ratePerSecond: number
  /** Where a record's latency ends. */
  readonly until: 'acknowledged' | 'consumed'
}

/** Smaller than any record, so that each is a batch. */
export const UNBATCHED = { batchBytesMax: 1 } as const

const NEVER = new AbortController().signal
const UNTIMED = { durationMs: Infinity, ratePerSecond: null, inFlightBytes: IN_FLIGHT_BYTES_DEFAULT }
const PACED_WARM_UP_RECORDS = 500

/** @param target - Client options, or only the address; its scheme chooses the transport. */
export async function clientLoad(target: string | NodeClientOptions): Promise<{
  prepare(spec: ProducerSpec): Promise<void>
  attach(spec: ProducerSpec): Promise<void>
  run(work: ProduceWork): Promise<LoadResult>
  pace(work: PacedWork): Promise<Reading>
  read(work: ConsumeWork): Promise<LoadResult>
  remove(): Promise<void>
}> {
  const client = new Client(typeof target === 'string' ? { bootstrap: target } : target)
  await client.connect()
  let spec: ProducerSpec
  let writers: Writers
  /** Connects to an existing topic, by writing one record to each partition. */
  const attach = async (wanted: ProducerSpec): Promise<void> => {
    spec = wanted
    const { producer = {} } = spec
    const values = producer.compression === undefined ? 'random' : 'json'
    writers = new Writers([client], { ...spec, producer, values, keys: 0 })
    await writers.write({ ...UNTIMED, records: spec.partitions }, new Meter(), NEVER)
  }
  const finish = async (meter: Meter): Promise<Reading & LoadResult> => {
    const reading = meter.read()
    await requireInSync(client, spec)
    return { ...reading, work: `${reading.records} records of ${spec.recordBytes} bytes delivered` }
  }
  return {
    attach,
    prepare: async (wanted) => {
      await createTopic(client, wanted)
      await attach(wanted)
    },
    run: async ({ records, inFlightMax }) => {
      const meter = new Meter()
      const singly = inFlightMax === undefined ? {} : { lanes: inFlightMax, inFlightBytes: 0 }
      await writers.write({ ...UNTIMED, records, ...singly }, meter, NEVER)
      return finish(meter)
    },
    pace: async ({ records, ratePerSecond, until }) => {
      const ranges = following(await awaitOffsetRanges(client, spec.topic, spec.partitions, NEVER))
      const readers = await Readers.open([{ group: null, clients: [client] }], spec.topic, ranges, NEVER)
      const send = async (count: number): Promise<Meter> => {
        const [work, meter] = [{ ...UNTIMED, records: count, ratePerSecond }, new Meter()]
        if (until === 'consumed') await measureEndToEnd(writers, readers, work, meter, NEVER)
        else await writers.write(work, meter, NEVER)
        return meter
      }
      try {
        await send(PACED_WARM_UP_RECORDS)
        return await finish(await send(records))
      } finally {
        await readers.close()
      }
    },
    read: (work) => read(client, work),
    remove: async () => {
      await writers.close()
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
