/** The load generator of the `schemas` workload: validated writes, and the Avro serializers of Millrace and Confluent. */
import { createRequire } from 'node:module'
import { Client } from '../../src/index.ts'
import { timed, type LoadResult } from '../usage.ts'
import type { Durability } from '../workload.ts'

/** What the workload uses of `@confluentinc/schemaregistry`. */
interface Confluent {
  readonly SchemaRegistryClient: new (config: { baseURLs: string[] }) => unknown
  readonly AvroSerializer: new (
    client: unknown,
    part: string,
    config: object,
  ) => { serialize(topic: string, value: unknown): Promise<Uint8Array> }
  readonly SerdeType: { readonly VALUE: string }
}

const TOPIC = 'orders'
const CHUNK_RECORDS = 10_000
const CHUNKS_IN_FLIGHT = 4
const SCHEMA = {
  type: 'record',
  name: 'Order',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'customer', type: 'string' },
    { name: 'total', type: 'double' },
    { name: 'note', type: ['null', 'string'] },
    { name: 'items', type: { type: 'array', items: 'string' } },
  ],
}

function order(id: number): unknown {
  return {
    id: 1e12 + id,
    customer: 'customer-0123456789',
    total: 19.99,
    note: 'leave it at the front door, please',
    items: ['sku-000001', 'sku-000002'],
  }
}

export async function schemaLoad(bootstrap: string): Promise<{
  produce(work: { records: number; validates: boolean; durability: Durability }): Promise<LoadResult>
  serialize(work: { records: number; confluentPath: string | null }): Promise<LoadResult>
}> {
  const client = new Client({ bootstrap })
  const serde = await client.schemas().serde({ subject: `${TOPIC}-value`, schema: SCHEMA })
  let topicCount = 0
  return {
    produce: async ({ records, validates, durability }) => {
      const topic = `${TOPIC}-${topicCount++}`
      await client.schemas().register(`${topic}-value`, { schema: SCHEMA })
      const configs = { durability, 'confluent.value.schema.validation': String(validates) }
      await client.admin().createTopics([{ name: topic, partitions: 1, configs }])
      const chunk = Array.from({ length: CHUNK_RECORDS }, (_, id) => ({
        topic,
        value: serde.serialize(order(id)),
      }))
      const producer = client.producer()
      await producer.sendAll(chunk)
      let sent = 0
      const sendOn = async (): Promise<void> => {
        while (sent < records) {
          sent += CHUNK_RECORDS
          await producer.sendAll(chunk)
        }
      }
      const cost = await timed(async () => {
        await Promise.all(Array.from({ length: CHUNKS_IN_FLIGHT }, sendOn))
      })
      await producer.close()
      await client.admin().deleteTopics([topic])
      return {
        ...cost,
        records: sent,
        bytes: sent * chunk[0]!.value.length,
        work: `${sent} records delivered`,
      }
    },

    serialize: async ({ records, confluentPath }) => {
      let serialize: (value: unknown) => Uint8Array | Promise<Uint8Array> = serde.serialize
      if (confluentPath !== null) {
        const { SchemaRegistryClient, AvroSerializer, SerdeType } = createRequire(import.meta.url)(
          confluentPath,
        ) as Confluent
        const theirs = new AvroSerializer(
          new SchemaRegistryClient({ baseURLs: [`http://${bootstrap}`] }),
          SerdeType.VALUE,
          { useLatestVersion: true },
        )
        serialize = (value) => theirs.serialize(TOPIC, value)
      }
      const sample = Buffer.from(await serialize(order(0))).toString('hex')
      let bytes = 0
      const cost = await timed(async () => {
        for (let id = 0; id < records; id++) {
          const value = serialize(order(id))
          bytes += (value instanceof Promise ? await value : value).length
        }
      })
      return { ...cost, records, bytes, work: `${bytes} bytes, the first value ${sample}` }
    },
  }
}
