/**
 * The load generator for writing: the product's own producer, with its defaults, fed through `sendAll`.
 *
 * Records are made once and sent again and again: what is measured is the way of a record, not the making of values.
 * Values come from a fixed generator and by default do not compress.
 */
import { Client, type Producer, type ProducerRecord, type NodeClientOptions } from '../../src/index.ts'
import { patternedBytes } from '../core/pattern.ts'
import { timed, type LoadResult } from '../usage.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from './topics.ts'

export interface ProducerSpec extends TopicSpec {
  /** If given, values are JSON text, which compresses. */
  readonly compression?: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
}

export interface ProduceWork {
  readonly recordBytes: number
  readonly records: number
}

/** Bytes of values in one `sendAll`. */
const CHUNK_BYTES = 2 ** 20
/** Calls of `sendAll` under way: as many bytes as the bare limits have that producing is held against. */
export const CHUNKS_IN_FLIGHT = 4

/** @param target - Client options, or only the address; its scheme chooses the transport. */
export async function producerLoad(target: string | NodeClientOptions): Promise<{
  prepare(spec: ProducerSpec): Promise<void>
  attach(spec: ProducerSpec): Promise<void>
  run(work: ProduceWork): Promise<LoadResult>
  remove(): Promise<void>
}> {
  const client = new Client(typeof target === 'string' ? { bootstrap: target } : target)
  await client.connect()
  let spec: ProducerSpec | null = null
  let producer: Producer | null = null

  const attach = async (wanted: ProducerSpec): Promise<void> => {
    spec = wanted
    producer = client.producer(wanted.compression === undefined ? {} : { compression: wanted.compression })
    const { topic } = wanted
    await Promise.all(partitionsOf(wanted).map((partition) => producer!.send({ topic, partition })))
  }
  return {
    /** Makes the topic and a producer with an open connection and a producer id. */
    prepare: async (wanted) => {
      await createTopic(client, wanted)
      await attach(wanted)
    },
    /** As `prepare`, to a topic that is there. */
    attach,
    run: async ({ recordBytes, records }) => {
      const chunks = chunksOf(spec!, recordBytes)
      const chunkRecords = chunks[0]!.length
      let sent = 0
      let delivered = 0
      const cost = await timed(async () => {
        const sendOn = async (): Promise<void> => {
          while (sent < records) {
            const chunk = chunks[(sent / chunkRecords) % chunks.length]!
            sent += chunkRecords
            for (const { count } of await producer!.sendAll(chunk)) delivered += count
          }
        }
        await Promise.all(Array.from({ length: CHUNKS_IN_FLIGHT }, sendOn))
      })
      await requireInSync(client, spec!)
      const bytes = delivered * recordBytes
      return {
        ...cost,
        records: delivered,
        bytes,
        work: `${delivered} records of ${recordBytes} bytes delivered`,
      }
    },
    remove: async () => {
      await producer!.close()
      await deleteTopic(client, spec!.topic)
    },
  }
}

const partitionsOf = ({ partitions }: ProducerSpec): number[] =>
  Array.from({ length: partitions }, (_, index) => index)

/** One chunk per partition: a partition gets whole chunks in turn. */
function chunksOf(spec: ProducerSpec, recordBytes: number): ProducerRecord[][] {
  const { topic } = spec
  const source = spec.compression === undefined ? patternedBytes(CHUNK_BYTES) : jsonLines(CHUNK_BYTES)
  const count = Math.floor(CHUNK_BYTES / recordBytes)
  return partitionsOf(spec).map((partition) =>
    Array.from({ length: count }, (_, index) => {
      return { topic, partition, value: source.subarray(index * recordBytes, (index + 1) * recordBytes) }
    }),
  )
}

/** At least `size` bytes of events that differ in their numbers. */
function jsonLines(size: number): Uint8Array {
  let text = ''
  for (let id = 0; text.length < size; id++) {
    const user = Math.imul(id, 0x9e37_79b1) >>> 12
    text += `${JSON.stringify({ id, user, event: 'page_view', path: `/products/${user % 997}` })}\n`
  }
  return new TextEncoder().encode(text)
}
