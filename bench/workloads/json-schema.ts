/** The CPU time of writing and reading a record with a JSON Schema serde, beside plain ajv. */
import { join } from 'node:path'
import { BrokerProcess } from '../broker-process.ts'
import type { JsonSchemaWork } from '../load/json-schema-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { LoadResult } from '../usage.ts'
import { NO_CONDITIONS, type Case, type Workload } from '../workload.ts'

export const jsonSchema: Workload = {
  name: 'json-schema',
  summary: 'writing and reading with a JSON Schema serde, beside plain ajv',
  flags: [],
  open: async (context) => {
    const broker = await BrokerProcess.start(context, { directory: join(context.directory, 'broker') })
    const load = await startLoad(context, 'json-schema-load', broker.bootstrap)
    const records = context.isToy ? 1000 : 200_000
    return (['write', 'read'] as const).flatMap((operation) =>
      (['Millrace', 'ajv'] as const).map((system): Case => ({
        name: `${operation}, ${system}`,
        section: operation,
        conditions: NO_CONDITIONS,
        run: async () => {
          const task: JsonSchemaWork = { system, operation, records }
          const { cpuMs, work } = (await load.call('run', task)) as LoadResult
          return {
            work,
            metrics: [{ name: 'CPU', unit: 'µs/record', value: (1000 * cpuMs) / records, better: 'lower' }],
          }
        },
      })),
    )
  },
}
