/** The load generators of `millrace bench` (`bench/core/`) as a worker task, for any cluster that speaks Kafka's protocol. */
import { pathToFileURL } from 'node:url'
import * as current from '../../src/index.ts'
import { measureEndToEnd } from '../core/end-to-end.ts'
import { Meter, type Reading } from '../core/meter.ts'
import { awaitOffsetRanges, following } from '../core/offset-ranges.ts'
import { Readers } from '../core/readers.ts'
import { IN_FLIGHT_BYTES_DEFAULT, Writers, type WritersOptions } from '../core/writers.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from './topics.ts'

export interface TopicLoadParameters {
  readonly bootstrap: string
  /** The `index.js` of another build, whose client makes the load; null: this build's. */
  readonly library: string | null
}

export interface WriteOrder extends Partial<Pick<WritersOptions, 'values' | 'producer'>> {
  readonly recordBytes: number
  readonly records: number
  /** Sent first, in the same way, and not measured. */
  readonly warmUpRecords: number
  readonly ratePerSecond?: number
  readonly inFlightBytes?: number
  readonly producers?: number
  /** Latency ends at each of this many consumers, rather than at the acknowledgement. It needs a rate. */
  readonly consumers?: number
  /** Default: the task's. The scheme chooses the transport. */
  readonly bootstrap?: string
}

export interface ReadOrder {
  readonly spec: TopicSpec
  /** The topic is read this many times, and then again until `durationMs` has passed. */
  readonly passes: number
  readonly durationMs: number
}

/** `run` does what `prepare` set up, so that the parent measures the brokers over just that time. */
interface TopicLoad {
  readonly create: (spec: TopicSpec) => Promise<void>
  readonly prepare: (order: WriteOrder & { readonly spec: TopicSpec }) => Promise<void>
  readonly run: () => Promise<Reading>
  readonly finish: () => Promise<void>
  readonly read: (order: ReadOrder) => Promise<Reading>
  readonly remove: (spec: TopicSpec) => Promise<void>
}

/** The parent ends a worker by ending its process. */
const NEVER = new AbortController().signal

export async function topicLoad({
  bootstrap,
  library,
}: TopicLoadParameters): Promise<Pick<TopicLoad, keyof TopicLoad>> {
  const { Client } =
    library === null ? current : ((await import(pathToFileURL(library).href)) as typeof current)
  const admin = new current.Client({ bootstrap, bootstrapTimeoutMs: 90_000 })
  const reader = new Client({ bootstrap })
  const clients: current.Client[] = []
  let prepared: { spec: TopicSpec; run: () => Promise<Reading> } | null = null

  const connect = async (address: string, count: number): Promise<current.Client[]> => {
    for (let index = 0; index < count; index++) {
      clients.push(new Client({ bootstrap: address }))
      await clients.at(-1)!.connect()
    }
    return clients.slice(clients.length - count)
  }
  const load: TopicLoad = {
    create: (spec) => createTopic(admin, spec),
    prepare: async (order) => {
      const {
        spec,
        recordBytes,
        values = 'random',
        producer = {},
        ratePerSecond = null,
        consumers = 0,
      } = order
      const { topic, partitions } = spec
      const address = order.bootstrap ?? bootstrap
      const ranges = await awaitOffsetRanges(admin, topic, partitions, NEVER)
      const writers = new Writers(await connect(address, order.producers ?? 1), {
        topic,
        partitions,
        recordBytes,
        values,
        keys: 0,
        producer,
      })
      const teams = (await connect(address, consumers)).map((client) => ({ group: null, clients: [client] }))
      const readers = await Readers.open(teams, topic, following(ranges), NEVER)
      const send = async (records: number): Promise<Reading> => {
        const meter = new Meter()
        const work = {
          records,
          durationMs: Infinity,
          inFlightBytes: order.inFlightBytes ?? IN_FLIGHT_BYTES_DEFAULT,
        }
        if (consumers === 0) await writers.write({ ...work, ratePerSecond }, meter, NEVER)
        else await measureEndToEnd(writers, readers, { ...work, ratePerSecond: ratePerSecond! }, meter, NEVER)
        return meter.read()
      }
      await send(order.warmUpRecords)
      prepared = { spec, run: () => send(order.records) }
    },
    run: () => prepared!.run(),
    finish: async () => {
      await Promise.all(clients.splice(0).map((client) => client.close()))
      await requireInSync(admin, prepared!.spec)
    },
    read: async ({ spec: { topic, partitions }, passes, durationMs }) => {
      const ranges = await awaitOffsetRanges(reader, topic, partitions, NEVER)
      const total = new Meter()
      for (let pass = 0; pass < passes || total.elapsedMs < durationMs; pass++) {
        const readers = await Readers.open([{ group: null, clients: [reader] }], topic, ranges, NEVER)
        const meter = new Meter()
        await readers.readBacklog(
          { records: Infinity, durationMs: pass < passes ? Infinity : durationMs - total.elapsedMs },
          meter,
          NEVER,
        )
        await readers.close()
        total.add(meter.records, meter.bytes)
      }
      return total.read()
    },
    remove: ({ topic }) => deleteTopic(admin, topic),
  }
  await admin.connect()
  return load
}
