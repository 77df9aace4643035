/**
 * The load generator for whatever speaks Kafka's protocol: the product's own producer and consumer, over TCP as all other
 * systems are driven, with their defaults. Or it writes frames that were encoded once, as the generators of those systems do: then
 * servers are compared, and not a real producer with one that costs nothing.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { Client } from '../../src/index.ts'
import { patternedBytes } from '../core/pattern.ts'
import { consumerLoad } from '../load/consumer-load.ts'
import { sendWindowed } from '../load/frame-load.ts'
import { produceFrame, recordBatch } from '../load/frames.ts'
import { openLoopLoad, type OpenLoopResult } from '../load/open-loop-load.ts'
import { producerLoad } from '../load/producer-load.ts'
import { leaderOf, requireInSync, type TopicSpec } from '../load/topics.ts'
import { timed, type LoadResult } from '../usage.ts'
import { CHUNK_BYTES, producedText, readText, type PeerWork } from './system.ts'

export interface KafkaLoadParameters {
  /** `host:port,…` */
  readonly bootstrap: string
  readonly spec: Omit<TopicSpec, 'topic'>
  /** Writes frames that were encoded once, without a producer id. */
  readonly isEncodedOnce?: boolean
}

/** Written by `prepare`, to open the producer's connection. */
const OPENING_RECORDS = 1
/** Of half a chunk each: as many, and as large, as RabbitMQ is sent. */
const FRAMES_IN_FLIGHT = 20

export async function kafkaLoad({ bootstrap, spec, isEncodedOnce = false }: KafkaLoadParameters) {
  const producer = await producerLoad(bootstrap)
  const consumer = await consumerLoad(bootstrap)
  const openLoop = await openLoopLoad(bootstrap)
  const client = new Client({ bootstrap })
  let topic = ''
  return {
    prepare: async (stream: string): Promise<void> => {
      topic = stream
      await producer.prepare({ ...spec, topic })
    },
    produce: async (work: PeerWork): Promise<LoadResult> => {
      const result = await (isEncodedOnce
        ? produceFrames(client, { ...spec, topic }, work)
        : producer.run(work))
      const [end] = await client.admin().listOffsets([{ topic, partition: 0, at: 'latest' }])
      const stored = (end?.offset ?? 0) - OPENING_RECORDS
      if (stored !== work.records || result.records !== work.records) {
        throw new Error(
          `Cannot write to a topic: ${result.records} acknowledged, ${stored} stored, expected ${work.records}`,
        )
      }
      return { ...result, work: producedText(work) }
    },
    consume: async ({ records }: PeerWork): Promise<LoadResult> => {
      const work = { topic, records: records + OPENING_RECORDS, passes: 1, group: null }
      const result = await consumer.run(work)
      return {
        ...result,
        work: readText(JSON.parse(result.work.replace(/ read$/, '')) as Parameters<typeof readText>[0]),
      }
    },
    openLoop: (work: PeerWork & { readonly ratePerSecond: number }): Promise<OpenLoopResult> =>
      openLoop.run({
        ...work,
        until: 'acknowledged',
        isUnbatched: false,
        spec: { ...spec, topic: `${topic}-paced` },
      }),
    remove: () => producer.remove(),
  }
}

async function produceFrames(client: Client, spec: TopicSpec, work: PeerWork): Promise<LoadResult> {
  const { recordBytes, records } = work
  const source = patternedBytes(CHUNK_BYTES)
  const count = Math.floor(CHUNK_BYTES / recordBytes)
  const values = Array.from({ length: count }, (_, index) =>
    source.subarray(index * recordBytes, (index + 1) * recordBytes),
  )
  const halves = [values.slice(0, count >> 1), values.slice(count >> 1)]
  const frames = halves.map((half) => produceFrame(spec.topic, 0, recordBatch(half, Date.now())))
  const leader = await leaderOf(client, spec.topic)
  const { host, port } = (await client.admin().describeCluster()).brokers.find(({ id }) => id === leader)!
  const socket = connect({ host, port, noDelay: true })
  try {
    await once(socket, 'connect')
    const frameCount = (records / count) * frames.length
    const cost = await timed(() => sendWindowed(socket, frames, spec.topic, frameCount, FRAMES_IN_FLIGHT))
    await requireInSync(client, spec)
    return { ...cost, records, bytes: records * recordBytes, work: producedText(work) }
  } finally {
    socket.destroy()
  }
}
