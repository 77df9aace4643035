/** What a live page costs: event streams beside a bare `ws` server, and a record for one key among subscribers of others. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { Client } from '../../src/index.ts'
import { BrokerProcess } from '../broker-process.ts'
import { PAGE_RECORD_BYTES, PAGE_TOPIC, type PageKind } from '../limits/page-load.ts'
import { startLoad } from '../load/start-load.ts'
import { findCpuMs, findResidentSet } from '../process-stats.ts'
import { NO_CONDITIONS, type Case, type Workload, type WorkloadContext } from '../workload.ts'

const DELIVERIES = 200_000
const KEYED_RECORDS = 3000
/** Sent to one subscriber before the memory baseline, so that loading and compiling code is not charged to subscribers. */
const FIRST_RECORDS = 200
const TOY_DIVISOR = 200
const NAMES = { ws: 'bare ws', topic: 'event stream', 'own key': 'one key' } as const
const SETTINGS = {
  'http.gateway.enable': 'true',
  'http.gateway.post.topics': '*',
  'http.gateway.stream.topics': '*',
  'max.connections': '12000',
  'max.connections.per.ip': '12000',
  'max.connection.creation.rate': '100000',
}

export const gateway: Workload = {
  name: 'gateway',
  summary: 'CPU and memory of event streams, beside a bare ws server',
  warmsItself: true,
  open: async (context) => [
    ...[2000, 10_000].flatMap((count) => [
      pagesCase(context, 'ws', count),
      pagesCase(context, 'topic', count),
    ]),
    ...[1000, 10_000].map((count) => pagesCase(context, 'own key', count)),
  ],
}

function pagesCase(context: WorkloadContext, kind: PageKind, fullCount: number): Case {
  const scaled = (count: number): number => (context.isToy ? Math.ceil(count / TOY_DIVISOR) : count)
  const pageCount = scaled(fullCount)
  const recordCount = scaled(kind === 'own key' ? KEYED_RECORDS : DELIVERIES / fullCount)
  return {
    name: `${NAMES[kind]}, ${pageCount} subscribers`,
    conditions: {
      ...NO_CONDITIONS,
      recordBytes: PAGE_RECORD_BYTES,
      inFlightMax: 1,
      durability: kind === 'ws' ? null : context.durability,
    },
    async run() {
      const { pid, port, stop } = await startServer(context, kind)
      const pages = await startLoad(context, 'page-load', { port, kind })
      await pages.call('growTo', 1)
      await pages.call('publish', scaled(FIRST_RECORDS))
      const idleBytes = findResidentSet(pid)?.bytes ?? NaN
      await pages.call('growTo', pageCount)
      await pages.call('publish', Math.ceil(recordCount / 2))
      const startMs = findCpuMs(pid) ?? NaN
      const deliveries = (await pages.call('publish', recordCount)) as number
      const cpuMs = (findCpuMs(pid) ?? NaN) - startMs
      const grownBytes = Math.max(0, (findResidentSet(pid)?.bytes ?? NaN) - idleBytes)
      await pages.stop()
      await stop()
      const metrics = [
        { name: 'CPU per delivery', unit: 'µs', value: (1000 * cpuMs) / deliveries, better: 'lower' },
        { name: 'RSS per subscriber', unit: 'kB', value: grownBytes / 1000 / pageCount, better: 'lower' },
      ] as const
      return {
        metrics: metrics.filter(({ value }) => !Number.isNaN(value)),
        work: `${deliveries} deliveries`,
      }
    },
  }
}

async function startServer(
  context: WorkloadContext,
  kind: PageKind,
): Promise<{ readonly pid: number; readonly port: number; readonly stop: () => Promise<void> }> {
  if (kind === 'ws') {
    const server = fork(new URL('../limits/ws-broadcast.js', import.meta.url))
    const exited = once(server, 'exit')
    const stop = async (): Promise<void> => {
      server.kill()
      await exited
    }
    context.onClose(stop)
    const failed = exited.then(() => Promise.reject(new Error('Cannot start the ws server: it has exited')))
    const [port] = (await Promise.race([once(server, 'message'), failed])) as [number]
    return { pid: server.pid!, port, stop }
  }
  const directory = await mkdtemp(join(context.directory, 'gateway-'))
  const broker = await BrokerProcess.start(context, { directory, settings: SETTINGS })
  const client = new Client({ bootstrap: broker.bootstrap })
  await client
    .admin()
    .createTopics([{ name: PAGE_TOPIC, partitions: 1, configs: { durability: context.durability } }])
  await client.close()
  return { pid: broker.pid, port: Number(new URL(broker.url).port), stop: () => broker.stop() }
}
