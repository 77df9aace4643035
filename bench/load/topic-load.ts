/** Millrace's client as a `Generator`: the load generators of `millrace bench` (`bench/core/`) in a worker. */
import { pathToFileURL } from 'node:url'
import * as current from '../../src/index.ts'
import { Meter } from '../core/meter.ts'
import { awaitOffsetRanges } from '../core/offset-ranges.ts'
import { Readers } from '../core/readers.ts'
import { Writers } from '../core/writers.ts'
import type { Order, Outcome, ReadOrder, WriteOrder } from './generator.ts'

type Connect = (count: number) => Promise<current.Client[]>
type Run = (durationMs: number) => Promise<Outcome>

/** The parent ends a worker by ending its process. */
const NEVER = new AbortController().signal

/** @param library - The `index.js` of another build; null: this build's. */
export async function topicLoad(library: string | null): Promise<{
  prepare(order: Order): Promise<void>
  run(): Promise<Outcome>
}> {
  const { Client } =
    library === null ? current : ((await import(pathToFileURL(library).href)) as typeof current)
  const clients: current.Client[] = []
  const close = (): Promise<unknown> => Promise.all(clients.splice(0).map((client) => client.close()))
  let measure: (() => Promise<Outcome>) | null = null
  return {
    prepare: async (order) => {
      await close()
      const connect: Connect = async (count) => {
        for (let index = 0; index < count; index++) {
          clients.push(
            new Client({
              bootstrap: order.bootstrap,
              ...(order.ca !== undefined && { tls: { ca: order.ca } }),
            }),
          )
          await clients.at(-1)!.connect()
        }
        return clients.slice(clients.length - count)
      }
      const run = await (order.kind === 'write' ? openWriters(order, connect) : openReader(order, connect))
      await run(order.leadInMs)
      measure = () => run(order.durationMs)
    },
    run: () => measure!().finally(close),
  }
}

async function openWriters(order: WriteOrder, connect: Connect): Promise<Run> {
  const { topic, partitions, recordBytes, compression, ratePerSecond } = order
  const clients = await connect(order.producers)
  await awaitOffsetRanges(clients[0]!, topic, partitions, NEVER)
  const writers = new Writers(clients, {
    topic,
    partitions,
    recordBytes,
    keys: 0,
    values: compression === 'none' ? 'random' : 'json',
    producer: { compression },
  })
  return async (durationMs) => {
    const meter = new Meter()
    const work = { records: order.recordsMax ?? Infinity, durationMs, inFlightBytes: order.inFlightBytes }
    await writers.write({ ...work, ratePerSecond }, meter, NEVER)
    return meter.read()
  }
}

async function openReader({ topic, partitions }: ReadOrder, connect: Connect): Promise<Run> {
  const clients = await connect(1)
  const ranges = await awaitOffsetRanges(clients[0]!, topic, partitions, NEVER)
  return async (durationMs) => {
    const total = new Meter()
    do {
      const readers = await Readers.open([{ group: null, clients }], topic, ranges, NEVER)
      const meter = new Meter()
      await readers.readBacklog({ records: Infinity, durationMs: Infinity }, meter, NEVER)
      await readers.close()
      total.add(meter.records, meter.bytes)
    } while (total.elapsedMs < durationMs)
    return total.read()
  }
}
