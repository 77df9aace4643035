/** The CPU time per record of our client, beside other Kafka clients for Node. `--baseline` adds the client of another build. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from '../../src/index.ts'
import { BrokerProcess, findBaseline } from '../broker-process.ts'
import { PARTITION_COUNT, VALUE_BYTES, type NodeClient } from '../load/node-client-load.ts'
import { startLoad } from '../load/start-load.ts'
import { NO_CONDITIONS, type Case, type Workload, type WorkloadContext } from '../workload.ts'

const ROOT = join(import.meta.dirname, '../../..')
const BACKLOG = 'backlog'

/** `npm run compat` installs `@platformatic/kafka`. A client that is not installed is left out. */
function findClients(context: WorkloadContext): [string, NodeClient][] {
  const baseline = findBaseline(context, 'dist/lib/index.js')
  const own: [string, NodeClient][] = [
    ['Millrace', { kind: 'millrace', path: join(ROOT, 'dist/lib/index.js') }],
  ]
  if (baseline !== undefined) own.push(['baseline', { kind: 'millrace', path: baseline }])
  const others: [string, NodeClient][] = [
    ['kafkajs', { kind: 'kafkajs', path: join(ROOT, 'node_modules/kafkajs/index.js') }],
    [
      '@platformatic/kafka',
      {
        kind: 'platformatic',
        path: join(ROOT, 'test/compat/node_modules/@platformatic/kafka/dist/index.js'),
      },
    ],
  ]
  return context.isToy ? own : [...own, ...others.filter(([, { path }]) => existsSync(path))]
}

export const clients: Workload = {
  name: 'clients',
  summary: 'CPU per record of our client, beside kafkajs and @platformatic/kafka',
  flags: ['--durability', '--baseline'],
  open: async (context) => {
    const settings = { 'group.initial.rebalance.delay.ms': '0' }
    const broker = await BrokerProcess.start(context, {
      directory: join(context.directory, 'broker'),
      settings,
    })
    const client = new Client({ bootstrap: broker.bootstrap })
    context.onClose(() => client.close())
    const configs = { durability: context.durability }
    await client
      .admin()
      .createTopics(['written', BACKLOG].map((name) => ({ name, partitions: PARTITION_COUNT, configs })))
    const records = context.isToy ? 2000 : 2_000_000
    const produce = { topic: 'written', records, recordsPerCall: 500, callsAtOnce: 4 }
    const conditions = {
      ...NO_CONDITIONS,
      durability: context.durability,
      acks: 'all',
      recordBytes: VALUE_BYTES,
      replicas: 1,
      partitions: PARTITION_COUNT,
      transport: 'TCP',
    } as const
    const cases: Case[] = []
    let groupCount = 0
    for (const [name, library] of findClients(context)) {
      const load = await startLoad(context, 'node-client-load', { ...library, bootstrap: broker.bootstrap })
      if (cases.length === 0) await load.call('produce', { ...produce, topic: BACKLOG })
      const add = (section: string, count: number, call: () => Promise<unknown>): void => {
        cases.push({
          name: `${section}, ${name}`,
          section,
          conditions,
          run: async () => ({
            work: `${count} records`,
            metrics: [
              { name: 'client CPU', unit: 'µs/record', value: Number(await call()) / count, better: 'lower' },
            ],
          }),
        })
      }
      // Fewer records for the slower cases, so that each run takes a second or two.
      const isOwn = library.kind === 'millrace'
      const count = isOwn ? records : records / 20
      add('produce 500 a call', count, () => load.call('produce', { ...produce, records: count }))
      // The other clients make a request for each call.
      const singles = {
        ...produce,
        records: isOwn ? records / 4 : records / 1000,
        recordsPerCall: 1,
        callsAtOnce: 256,
      }
      add('produce 1 a call', singles.records, () => load.call('produce', singles))
      add('consume in a group', count, () =>
        load.call('consume', { topic: BACKLOG, group: `group-${++groupCount}`, records: count }),
      )
    }
    return cases
  },
}
