/**
 * A group's handlers on one partition with 200 keys: plain `run`, `orderByKey` and `runBatches`. `--baseline` adds the
 * plain `run` of another build.
 */
import { join } from 'node:path'
import { Client } from '../../src/index.ts'
import { BrokerProcess, findBaseline, LIBRARY } from '../broker-process.ts'
import type { HandlerResult, HandlerWork } from '../load/handler-load.ts'
import { startLoad } from '../load/start-load.ts'
import { NO_CONDITIONS, type Case, type Metric, type Workload } from '../workload.ts'

const TOPIC = 'backlog'
const KEY_COUNT = 200
const VALUE_BYTES = 100
const WAIT_MS = 10
const RECORDS_PER_CALL = 1_000

export const handlers: Workload = {
  name: 'handlers',
  summary: "a group's plain run, orderByKey and runBatches, with an empty and a slow handler",
  flags: ['--durability', '--baseline'],
  open: async (context) => {
    const { bootstrap } = await BrokerProcess.start(context, { directory: join(context.directory, 'broker') })
    const backlog = context.isToy ? 2_000 : 2_000_000
    await writeBacklog(bootstrap, context.durability, backlog)
    const conditions = {
      ...NO_CONDITIONS,
      recordBytes: VALUE_BYTES,
      replicas: 1,
      partitions: 1,
      transport: 'TCP',
    } as const
    const members: [string, HandlerWork['mode'], string | undefined][] = [
      ['run', 'run', LIBRARY],
      ['orderByKey', 'orderByKey', LIBRARY],
      ['runBatches', 'runBatches', LIBRARY],
      ['run of the baseline', 'run', findBaseline(context, 'dist/lib/index.js')],
    ]
    const cases: Case[] = []
    let groupCount = 0
    for (const [name, mode, path] of members) {
      if (path === undefined) continue
      const load = await startLoad(context, 'handler-load', { path, bootstrap })
      const add = (section: string, records: number, waitMs: number): void => {
        const run = async (): ReturnType<Case['run']> => {
          const work = { topic: TOPIC, group: `group-${++groupCount}`, mode, records, waitMs }
          const { elapsedMs, cpuMicroseconds } = (await load.call('consume', work)) as HandlerResult
          const metric: Metric =
            waitMs === 0
              ? { name: 'client CPU', unit: 'µs/record', value: cpuMicroseconds / records, better: 'lower' }
              : {
                  name: 'throughput',
                  unit: 'records/s',
                  value: (1000 * records) / elapsedMs,
                  better: 'higher',
                }
          return { work: `${records} records`, metrics: [metric] }
        }
        cases.push({ name: `${section}, ${name}`, section, conditions, run })
      }
      add('empty handler', backlog, 0)
      // Each of these takes a few seconds.
      const slowCount = { run: 200, orderByKey: 20_000, runBatches: 200_000 }[mode]
      add(`handler of ${WAIT_MS} ms`, context.isToy ? slowCount / 100 : slowCount, WAIT_MS)
    }
    return cases
  },
}

/** The keys are in a fixed pseudo-random order, so that a key is often busy when its next record arrives. */
async function writeBacklog(bootstrap: string, durability: string, count: number): Promise<void> {
  await using client = new Client({ bootstrap })
  await client.admin().createTopics([{ name: TOPIC, partitions: 1, configs: { durability } }])
  const producer = client.producer()
  const value = Buffer.alloc(VALUE_BYTES, 'x')
  let state = 1
  const nextKey = (): string => `key-${(state = (state * 48_271) % 0x7fff_ffff) % KEY_COUNT}`
  for (let sent = 0; sent < count; sent += RECORDS_PER_CALL)
    await producer.sendAll(
      Array.from({ length: RECORDS_PER_CALL }, () => ({ topic: TOPIC, key: nextKey(), value })),
    )
}
