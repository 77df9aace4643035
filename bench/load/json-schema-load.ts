/** The load generator of the `json-schema` workload: a serde, and plain ajv with the platform's JSON, on the same value. */
import { Ajv } from 'ajv'
import { Client } from '../../src/index.ts'
import { timed, type LoadResult } from '../usage.ts'

export interface JsonSchemaWork {
  readonly system: 'Millrace' | 'ajv'
  readonly operation: 'write' | 'read'
  readonly records: number
}

const TEXT = { type: 'string', maxLength: 100 }
const SCHEMA = objectOf({
  id: { type: 'integer' },
  user: TEXT,
  total: { type: 'number' },
  tags: { type: 'array', items: TEXT },
  items: { type: 'array', items: objectOf({ sku: TEXT, count: { type: 'integer', minimum: 0 } }) },
})
const ORDER = {
  id: 12345,
  user: 'user-77',
  total: 12.5,
  tags: ['a', 'bb', 'ccc'],
  items: [1, 2, 3].map((count) => ({ sku: `sku-${count}`, count })),
}

export async function jsonSchemaLoad(
  bootstrap: string,
): Promise<{ run(work: JsonSchemaWork): Promise<LoadResult> }> {
  const serde = await new Client({ bootstrap })
    .schemas()
    .serde({ subject: 'orders-value', type: 'JSON', schema: SCHEMA })
  const record = serde.serialize(ORDER)
  await serde.decode(record)
  const validate = new Ajv().compile(SCHEMA)
  const text = Buffer.from(JSON.stringify(ORDER))
  /** Each returns whether the value was valid. */
  const calls = {
    Millrace: {
      write: () => serde.serialize(ORDER).length > 0,
      read: () => serde.deserialize(record) !== null,
    },
    ajv: {
      write: () => validate(ORDER) && Buffer.from(JSON.stringify(ORDER)).length > 0,
      read: () => validate(JSON.parse(text.toString())),
    },
  }
  return {
    run: async ({ system, operation, records }) => {
      const call = calls[system][operation]
      let validCount = 0
      const cost = await timed(() => {
        for (let count = 0; count < records; count++) if (call()) validCount++
        return Promise.resolve()
      })
      return {
        ...cost,
        records,
        bytes: records * text.length,
        work: `${validCount} valid values of ${text.length} bytes`,
      }
    },
  }
}

function objectOf(properties: Readonly<Record<string, object>>): object {
  return { type: 'object', properties, required: Object.keys(properties) }
}
