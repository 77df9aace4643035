/** Keys and locks beside etcd, the cost of a conditional append, and memory with many leases. etcd is left out unless installed. */
import { join } from 'node:path'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { Histogram } from '../core/histogram.ts'
import {
  VALUE_BYTES,
  type CrowdResult,
  type CrowdWork,
  type OperationsResult,
  type OperationsWork,
} from '../load/key-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { startEtcd } from '../peers/etcd.ts'
import type { Measured } from '../usage.ts'
import type { Worker } from '../worker.ts'
import {
  NO_CONDITIONS,
  type Case,
  type Conditions,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

/** Operations of one run, with one client and with many. */
const COUNTS = {
  cas: [500, 8000],
  lock: [250, 500],
  append: [500, 5000],
  conditional: [500, 5000],
  keyed: [500, 20_000],
  'key-condition': [500, 20_000],
} as const
const TOY_COUNT = 20
const NAMES = {
  cas: 'compare-and-set',
  lock: 'lock handover',
  append: 'plain append',
  conditional: 'conditional append',
  keyed: 'append to 1,000 keys',
  'key-condition': 'append with a key condition',
}

const CONDITIONS: Conditions = {
  ...NO_CONDITIONS,
  durability: 'disk',
  acks: 'all',
  recordBytes: VALUE_BYTES,
  replicas: CLUSTER_SIZE,
  transport: 'TCP',
}

interface System {
  readonly name: 'Millrace' | 'etcd'
  readonly servers: Pick<Measured, 'findCpuMs'>
  run(work: OperationsWork): Promise<OperationsResult>
}

export const keys: Workload = {
  name: 'keys',
  summary:
    'three replicas: compare-and-set and locks beside etcd, conditional append, and many leases and watchers',
  open: async (context) => {
    const cluster = await ClusterProcess.start(context, { directory: join(context.directory, 'cluster') })
    const load = await startLoad(context, 'key-load', cluster.bootstrap)
    const manyClients = context.isToy ? 4 : 100
    for (const topic of ['append', 'conditional', 'keyed', 'key-condition']) {
      const configs = {
        durability: 'disk',
        'conditional.append.enable': String(topic === 'conditional'),
        'key.condition.enable': String(topic === 'key-condition'),
      }
      const spec: TopicSpec = {
        topic,
        partitions: topic.startsWith('key') ? 1 : manyClients,
        durability: 'disk',
        replicas: CLUSTER_SIZE,
        configs,
      }
      await load.call('prepare', spec)
    }
    const run = (work: OperationsWork): Promise<OperationsResult> =>
      load.call('run', work) as Promise<OperationsResult>
    const millrace: System = { name: 'Millrace', servers: cluster, run }
    const etcd = await startEtcd(context, context.packages)
    const systems: System[] = etcd === null ? [millrace] : [millrace, { name: 'etcd', ...etcd }]
    const cases = [1, manyClients].flatMap((clients) => [
      ...(['cas', 'lock'] as const).flatMap((kind) =>
        systems.map((system) => caseOf(context, system, kind, clients)),
      ),
      ...(['append', 'conditional'] as const).map((kind) => caseOf(context, millrace, kind, clients)),
    ])
    const keyed = (['keyed', 'key-condition'] as const).map((kind) =>
      caseOf(context, millrace, kind, context.isToy ? 4 : 48),
    )
    return [...cases, ...keyed, crowdCase(context, cluster, load)]
  },
}

function caseOf(
  { isToy }: WorkloadContext,
  system: System,
  kind: OperationsWork['kind'],
  clients: number,
): Case {
  const count = isToy ? TOY_COUNT : COUNTS[kind][clients === 1 ? 0 : 1]
  return {
    name: `${NAMES[kind]}, ${clients === 1 ? '1 client' : `${clients} clients`}, ${system.name}`,
    conditions: { ...CONDITIONS, acks: system.name === 'etcd' ? 'majority' : 'all', inFlightMax: clients },
    run: async () => {
      const cpuBeforeMs = system.servers.findCpuMs()
      const { elapsedMs, latency, conflicts } = await system.run({ kind, clients, count })
      const cpuMs = cpuBeforeMs === null ? null : system.servers.findCpuMs()! - cpuBeforeMs
      return {
        metrics: [
          { name: 'operations', unit: '1/s', value: (count * 1e3) / elapsedMs, better: 'higher' },
          ...(conflicts === undefined
            ? []
            : ([
                { name: 'conflicts', unit: '%', value: (100 * conflicts.all) / count, better: 'lower' },
                {
                  name: 'false conflicts',
                  unit: '%',
                  value: (100 * conflicts.wrong) / count,
                  better: 'lower',
                },
              ] as const)),
          ...(cpuMs === null
            ? []
            : [{ name: 'server CPU', unit: 'µs', value: (cpuMs * 1e3) / count, better: 'lower' } as const]),
        ],
        latency: Histogram.fromData(latency),
        work: `${count} operations`,
      }
    },
  }
}

/** With the default budgets, which would refuse what does not fit. */
function crowdCase({ isToy }: WorkloadContext, cluster: ClusterProcess, load: Worker): Case {
  const work: CrowdWork = isToy ? { leases: 100, watchers: 10 } : { leases: 10_000, watchers: 1000 }
  return {
    name: `${work.leases} leases and ${work.watchers} watchers`,
    section: 'memory',
    conditions: { ...CONDITIONS, recordBytes: null },
    run: async () => {
      for (const broker of cluster.brokers) broker.resetPeak()
      const { fanOutMs, liveLeases } = (await load.call('crowd', work)) as CrowdResult
      if (liveLeases !== work.leases)
        throw new Error(
          `Cannot measure memory: the cluster has ${liveLeases} leases, expected ${work.leases}`,
        )
      const peaks = cluster.brokers.flatMap((broker) => broker.findResidentSet()?.peakBytes ?? [])
      const peak = {
        name: 'largest RSS peak',
        unit: 'MB',
        value: Math.max(...peaks) / 1e6,
        better: 'lower',
      } as const
      return {
        metrics: [
          { name: 'fan-out', unit: 'ms', value: fanOutMs, better: 'lower' },
          ...(peaks.length === 0 ? [] : [peak]),
        ],
        work: `${liveLeases} leases`,
      }
    },
  }
}
