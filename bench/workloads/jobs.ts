/** A job queue on one node beside BullMQ on Redis, which is left out unless both are installed. Each run has new processes. */
import { existsSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'
import { BrokerProcess, findBaseline, LIBRARY } from '../broker-process.ts'
import { JOB_CONCURRENCY, type JobResult, type JobTarget, type JobWork } from '../load/job-load.ts'
import { startLoad } from '../load/start-load.ts'
import { bullmqPath } from '../peers/install.ts'
import { startRedis } from '../peers/redis.ts'
import { findCommand } from '../peers/server-process.ts'
import { findCpuMs } from '../process-stats.ts'
import {
  NO_CONDITIONS,
  type Measurement,
  type Metric,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const DELAYS = { leadMs: 20_000, spreadMs: 3_600_000, runMs: 60_000 }
const FULL: readonly JobWork[] = [
  { count: 20_000, delays: null },
  { count: 100_000, delays: DELAYS },
  { count: 1_000_000, delays: DELAYS },
  { count: 1000, delays: null, oneKeyMs: 2 },
]
const TOY: readonly JobWork[] = [
  { count: 300, delays: { leadMs: 0, spreadMs: 1000, runMs: 300 } },
  { count: 5, delays: null, oneKeyMs: 2 },
]
/** The larger case compares Millrace with itself. */
const BULLMQ_JOBS_MAX = 100_000

export const jobs: Workload = {
  name: 'jobs',
  summary: 'one node: the CPU time of ready and delayed jobs, beside BullMQ on Redis',
  flags: ['--durability', '--baseline'],
  warmsItself: true,
  open: async (context) => {
    const hasBullmq = existsSync(bullmqPath(context.packages)) && findCommand('redis-server') !== null
    return (context.isToy ? TOY : FULL).flatMap((work) =>
      [
        'Millrace',
        ...(context.baseline === null ? [] : ['baseline']),
        ...(hasBullmq && work.oneKeyMs === undefined && work.count <= BULLMQ_JOBS_MAX ? ['BullMQ'] : []),
      ].map((system) => ({
        name: `${work.count} ${kindOf(work)}, ${system}`,
        conditions: {
          ...NO_CONDITIONS,
          durability: context.durability,
          inFlightMax: JOB_CONCURRENCY,
          replicas: 1,
          transport: 'TCP',
        },
        run: () => measure(context, system, work),
      })),
    )
  },
}

function kindOf({ delays, oneKeyMs }: JobWork): string {
  if (oneKeyMs !== undefined) return `of one key, ${oneKeyMs} ms each`
  return delays === null ? 'ready' : 'delayed'
}

async function startServer(
  context: WorkloadContext,
  system: string,
): Promise<[{ readonly pid: number; stop(): Promise<void> }, JobTarget]> {
  const directory = mkdtempSync(join(context.directory, 'server-'))
  if (system === 'BullMQ') {
    const redisPort = (await freePorts(1))[0]!
    return [startRedis(context, directory, redisPort), { redisPort, bullmq: bullmqPath(context.packages) }]
  }
  const isBaseline = system === 'baseline'
  const broker = await BrokerProcess.start(context, {
    directory,
    main: isBaseline ? findBaseline(context, 'dist/cli/main.js') : undefined,
    settings: { 'log.durability': context.durability },
  })
  return [
    broker,
    {
      bootstrap: broker.bootstrap,
      library: isBaseline ? findBaseline(context, 'dist/lib/index.js')! : LIBRARY,
    },
  ]
}

async function measure(context: WorkloadContext, system: string, work: JobWork): Promise<Measurement> {
  const [server, target] = await startServer(context, system)
  const load = await startLoad(context, 'job-load', target)
  const serverMs = (): number => findCpuMs(server.pid) ?? 0
  const startMs = serverMs()
  const addMs = (await load.call('add', work)) as number
  const addedMs = serverMs()
  const { cpuMs, count, p99LateMs, elapsedMs } = (await load.call('run', null)) as JobResult
  const endMs = serverMs()
  await load.stop()
  await server.stop()
  const metric = (name: string, value: number, unit = 'ms'): Metric => ({
    name,
    unit,
    value,
    better: 'lower',
  })
  const metrics = [
    metric('total CPU', endMs - startMs + addMs + cpuMs),
    metric('server CPU to add', addedMs - startMs),
    metric('server CPU to run', endMs - addedMs),
    metric('server CPU per job run', (1000 * (endMs - addedMs)) / count, 'µs'),
    metric('client CPU', addMs + cpuMs),
    ...(work.delays === null ? [] : [metric('p99 lateness', p99LateMs)]),
    ...(work.oneKeyMs === undefined ? [] : [metric('time per job', elapsedMs / count)]),
  ]
  return { metrics, work: `${count} of ${work.count} jobs run` }
}
