/**
 * The speeds of a job queue that an application feels, on one node with default settings. BullMQ takes turns with Millrace, on Redis
 * in memory, on Redis with a sync for each write, and on PostgreSQL. A system that is not installed is reported as absent.
 */
import { existsSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'
import { BrokerProcess, findBaseline, LIBRARY } from '../broker-process.ts'
import { JOB_TEXT_BYTES, type JobSpeedTarget, type JobSpeedWork } from '../load/job-speed-load.ts'
import { startLoad } from '../load/start-load.ts'
import { bullmqPath } from '../peers/install.ts'
import { findPostgres, startPostgres } from '../peers/postgres.ts'
import { startRedis } from '../peers/redis.ts'
import { findCommand } from '../peers/server-process.ts'
import {
  NO_CONDITIONS,
  type Case,
  type Durability,
  type Metric,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const WITH_RESULTS = { concurrency: 8, hasResults: true }
const COST = { ...WITH_RESULTS, kind: 'cost', count: 10_000, concurrency: 1 } as const
const SECTIONS: Readonly<Record<string, JobSpeedWork>> = {
  'add, 1 at a time': { kind: 'add', count: 1000, concurrency: 1 },
  'add, 64 at a time': { kind: 'add', count: 5000, concurrency: 64 },
  'add to start': { kind: 'start', count: 100, concurrency: 8 },
  'empty handler, 8 at a time': { kind: 'run', count: 4000, concurrency: 8, handlerMs: 0 },
  'handler of 5 ms, 8 at a time': { kind: 'run', count: 2000, concurrency: 8, handlerMs: 5 },
  'handler of 20 ms, 100 at a time': { kind: 'run', count: 4000, concurrency: 100, handlerMs: 20 },
  'handler of 15 ms, 1 at a time': { kind: 'run', count: 100, concurrency: 1, handlerMs: 15 },
  'named add, 64 at a time': { ...WITH_RESULTS, kind: 'add', count: 3000, concurrency: 64, naming: 'all' },
  'half named add, 64 at a time': {
    ...WITH_RESULTS,
    kind: 'add',
    count: 3000,
    concurrency: 64,
    naming: 'half',
  },
  'debounced add, 64 at a time': {
    ...WITH_RESULTS,
    kind: 'add',
    count: 1500,
    concurrency: 64,
    naming: 'debounced',
  },
  'lookup by name, 16 at a time': { ...WITH_RESULTS, kind: 'get', count: 1000, concurrency: 16 },
  'priorities and results, 8 at a time': { ...WITH_RESULTS, kind: 'run', count: 2000, handlerMs: 0 },
  'add to start with priorities': { ...WITH_RESULTS, kind: 'start', count: 60 },
  'add to result': { ...WITH_RESULTS, kind: 'result', count: 60, handlerMs: 0 },
  'end of a handler of 300 ms to result': { ...WITH_RESULTS, kind: 'result', count: 5, handlerMs: 300 },
  'awaited results, 64 callers': { ...WITH_RESULTS, kind: 'results', count: 1500, concurrency: 64 },
  'new queue to first result': { ...WITH_RESULTS, kind: 'first', count: 1 },
  'cancel, 64 at a time': { ...COST, call: 'cancel', callCount: 256, count: 5000, concurrency: 64 },
  'add behind 200 calls of cancel': { ...WITH_RESULTS, kind: 'behind', count: 5000, concurrency: 200 },
  'get with its value, 16 at a time': { ...COST, call: 'getWithValue', callCount: 256, concurrency: 16 },
  'list of 20': { ...COST, call: 'list', callCount: 50 },
  'counts on a backlog': { ...COST, call: 'counts', callCount: 50, count: 20_000, textBytes: 2000 },
  '100 idle queues with workers': { kind: 'idle', count: 100, concurrency: 10 },
}
const METRICS: Readonly<Record<JobSpeedWork['kind'], Omit<Metric, 'value'>>> = {
  add: { name: 'throughput', unit: 'adds/s', better: 'higher' },
  get: { name: 'throughput', unit: 'lookups/s', better: 'higher' },
  results: { name: 'throughput', unit: 'results/s', better: 'higher' },
  result: { name: 'median wait', unit: 'ms', better: 'lower' },
  first: { name: 'wait', unit: 'ms', better: 'lower' },
  start: { name: 'median wait', unit: 'ms', better: 'lower' },
  run: { name: 'throughput', unit: 'jobs/s', better: 'higher' },
  cost: { name: 'CPU of client and server', unit: 'ms/call', better: 'lower' },
  behind: { name: 'wait', unit: 'ms', better: 'lower' },
  idle: { name: 'CPU of the server', unit: 'ms/s', better: 'lower' },
}
/** These cases run only on a system with a `serverPid`. */
const SERVER_KINDS: readonly JobSpeedWork['kind'][] = ['cost', 'behind', 'idle']
const TOY_DIVISOR = 20

interface QueueSystem {
  readonly name: string
  readonly durability: Durability
  readonly target: JobSpeedTarget
  /** Given for Millrace and for its peer, Redis with fsync. */
  readonly serverPid?: number | undefined
}

export const jobSpeeds: Workload = {
  name: 'job-speeds',
  summary: 'one node: the rates and waits of adds, jobs and results, beside BullMQ on Redis and PostgreSQL',
  flags: ['--baseline'],
  open: async (context) => {
    const { bootstrap, pid } = await BrokerProcess.start(context, {
      directory: join(context.directory, 'broker'),
    })
    const systems: QueueSystem[] = [
      { name: 'Millrace', durability: 'disk', target: { bootstrap, library: LIBRARY }, serverPid: pid },
      ...(context.baseline === null ? [] : [await startBaseline(context)]),
      ...(context.isToy ? [] : await startBullmqSystems(context)),
    ]
    const cases: Case[] = []
    for (const { name, durability, target, serverPid } of systems) {
      const load = await startLoad(context, 'job-speed-load', target)
      for (const [section, full] of Object.entries(SECTIONS)) {
        // BullMQ on PostgreSQL does not finish this case.
        if (full.kind === 'results' && 'backend' in target && target.backend === 'postgres') continue
        if (SERVER_KINDS.includes(full.kind) && serverPid === undefined) continue
        const work = {
          ...full,
          serverPid,
          count: context.isToy ? Math.ceil(full.count / TOY_DIVISOR) : full.count,
        }
        cases.push({
          name: `${section}, ${name}`,
          section,
          conditions: {
            ...NO_CONDITIONS,
            durability,
            recordBytes: work.textBytes ?? JOB_TEXT_BYTES,
            inFlightMax: work.concurrency,
            replicas: 1,
            transport: 'TCP',
          },
          run: async () => ({
            work: `${work.count} jobs`,
            metrics: [{ ...METRICS[work.kind], value: (await load.call('measure', work)) as number }],
          }),
        })
      }
    }
    return cases
  },
}

async function startBaseline(context: WorkloadContext): Promise<QueueSystem> {
  const main = findBaseline(context, 'dist/cli/main.js')
  const { bootstrap, pid } = await BrokerProcess.start(context, {
    directory: join(context.directory, 'baseline'),
    main,
  })
  return {
    name: 'baseline',
    serverPid: pid,
    durability: 'disk',
    target: { bootstrap, library: findBaseline(context, 'dist/lib/index.js')! },
  }
}

async function startBullmqSystems(context: WorkloadContext): Promise<QueueSystem[]> {
  const bullmq = bullmqPath(context.packages)
  const isInstalled = (system: string, isFound: boolean, remedy: string): boolean => {
    if (!isFound) context.onAbsent({ system, why: `it is not installed. ${remedy}` })
    return isFound
  }
  if (!isInstalled('BullMQ', existsSync(bullmq), 'Run install-peers')) return []
  const newDirectory = (): string => mkdtempSync(join(context.directory, 'server-'))
  const [memoryPort, syncedPort, postgresPort] = (await freePorts(3)) as [number, number, number]
  const systems: QueueSystem[] = []
  if (isInstalled('Redis', findCommand('redis-server') !== null, 'Install the package redis-server'))
    for (const [name, durability, port] of [
      ['BullMQ on Redis in memory', 'memory', memoryPort],
      ['BullMQ on Redis with fsync', 'disk', syncedPort],
    ] as const) {
      const { pid } = startRedis({ ...context, durability }, newDirectory(), port)
      const serverPid = durability === 'disk' ? pid : undefined
      systems.push({ name, durability, target: { bullmq, backend: 'redis', port }, serverPid })
    }
  if (isInstalled('PostgreSQL', findPostgres() !== null, 'Install the package postgresql')) {
    await startPostgres(context, newDirectory(), postgresPort)
    const target = { bullmq, backend: 'postgres', port: postgresPort } as const
    systems.push({ name: 'BullMQ on PostgreSQL', durability: 'disk', target })
  }
  return systems
}
