/** The schema registry: what validation costs a producer, the Avro serializer beside Confluent's, and a registry of two sizes. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { BrokerProcess } from '../broker-process.ts'
import { startLoad } from '../load/start-load.ts'
import { measureUsage, type LoadResult } from '../usage.ts'
import { NO_CONDITIONS, type Case, type Workload } from '../workload.ts'

/** `npm run compat` installs it. Without it, its case is left out. */
const CONFLUENT = join(import.meta.dirname, '../../../test/compat/node_modules/@confluentinc/schemaregistry')

export const schemas: Workload = {
  name: 'schemas',
  summary: "schema validation, the Avro serializer beside Confluent's, and lookups among many schemas",
  open: async (context) => {
    const { isToy, durability, directory } = context
    const broker = await BrokerProcess.start(context, { directory: join(directory, 'broker') })
    const load = await startLoad(context, 'schema-load', broker.bootstrap)
    const cases = [false, true].map((validates): Case => ({
      name: validates ? 'produce with validation' : 'produce without validation',
      section: 'validation',
      conditions: { ...NO_CONDITIONS, durability, acks: 'all', replicas: 1, partitions: 1, transport: 'TCP' },
      run: () =>
        measureUsage(
          broker,
          () =>
            load.call('produce', {
              records: isToy ? 10_000 : 1_500_000,
              validates,
              durability,
            }) as Promise<LoadResult>,
        ),
    }))
    for (const confluentPath of !isToy && existsSync(CONFLUENT) ? [null, CONFLUENT] : [null])
      cases.push({
        name: `Avro serializer, ${confluentPath === null ? 'Millrace' : 'Confluent'}`,
        section: 'serializer',
        conditions: NO_CONDITIONS,
        run: async () => {
          const { records, elapsedMs, work } = (await load.call('serialize', {
            records: isToy ? 1000 : 50_000,
            confluentPath,
          })) as LoadResult
          return {
            work,
            metrics: [
              { name: 'records', unit: '1/s', value: (1000 * records) / elapsedMs, better: 'higher' },
            ],
          }
        },
      })
    for (const count of isToy ? [100] : [10_000, 100_000]) {
      const registry = await startLoad(context, 'registry-load', {
        count,
        directory: join(directory, `registry-${count}`),
      })
      cases.push({
        name: `registry of ${count} schemas`,
        section: 'registry',
        conditions: { ...NO_CONDITIONS, replicas: 1, inFlightMax: 1, transport: 'TCP' },
        run: async () => {
          const { records, elapsedMs, work, heapBytesPerSchema } = (await registry.call(
            'lookUp',
            isToy ? 100 : 4000,
          )) as LoadResult & { heapBytesPerSchema: number }
          return {
            work,
            metrics: [
              { name: 'lookup', unit: 'µs', value: (1000 * elapsedMs) / records, better: 'lower' },
              { name: 'heap per schema', unit: 'B', value: heapBytesPerSchema, better: 'lower' },
            ],
          }
        },
      })
    }
    return cases
  },
}
