/**
 * How long a producer gets no acknowledgement when the leader of its partition goes away: killed with SIGKILL, with and without
 * being the controller too, and shut down cleanly, which hands leadership over first.
 *
 * Afterwards all is read back: what was acknowledged is there, each record
 * once and in order (load/fail-over-load.ts), or the repetition fails.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrokerProcess } from '../broker-process.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { Histogram } from '../core/histogram.ts'
import type { FailOverResult, FailOverSetup, FailOverWork } from '../load/fail-over-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import type { Worker } from '../worker.ts'
import {
  NO_CONDITIONS,
  type Conditions,
  type Durability,
  type Measurement,
  type Workload,
  type WorkloadContext,
} from '../workload.ts'

const RATE_PER_SECOND = 1000
const RECORD_BYTES = 100
/** Records flow for this long before the leader goes. */
const BEFORE_MS = 1000
const TOY_BEFORE_MS = 300
/** Records are due for this long after the leader went. A longer pause is still measured in full: they wait in the producer. */
const AFTER_MS = 2000
const TOY_AFTER_MS = 700

export const failOver: Workload = {
  name: 'fail-over',
  summary:
    'time without acknowledgements when a leader or the controller is killed, and when a leader is shut down',
  open: async (context) => {
    const cluster = await ClusterProcess.start(context, { directory: join(context.directory, 'cluster') })
    const load = await startLoad(context, 'fail-over-load', cluster.url)
    const endings: readonly Ending[] = [
      ...KILLINGS,
      { name: 'leader shut down', isController: false, end: (broker) => broker.stop() },
    ]
    return endings.map((ending) => ({
      name: ending.name,
      conditions: failOverConditions('os'),
      run: () => measureFailOver(context, cluster, load, ending, 'os'),
    }))
  },
}

interface Ending {
  readonly name: string
  /** Whether the partition's leader is also the active controller. */
  readonly isController: boolean
  readonly end: (broker: BrokerProcess) => Promise<void>
}

export const KILLINGS: readonly Ending[] = [
  { name: 'leader killed', isController: false, end: (broker) => broker.kill() },
  { name: 'leader and controller killed', isController: true, end: (broker) => broker.kill() },
]

export function failOverConditions(durability: Durability): Conditions {
  return {
    ...NO_CONDITIONS,
    durability,
    acks: 'all',
    recordBytes: RECORD_BYTES,
    replicas: CLUSTER_SIZE,
    partitions: 1,
    transport: 'WebSocket',
    ratePerSecond: RATE_PER_SECOND,
  }
}

let topicCount = 0

/** @param load - A `fail-over-load` worker. */
export async function measureFailOver(
  { isToy }: WorkloadContext,
  cluster: ClusterProcess,
  load: Worker,
  { isController, end }: Ending,
  durability: Durability,
): Promise<Measurement> {
  const [beforeMs, afterMs] = isToy ? [TOY_BEFORE_MS, TOY_AFTER_MS] : [BEFORE_MS, AFTER_MS]
  const records = (RATE_PER_SECOND * (beforeMs + afterMs)) / 1000
  const spec: TopicSpec = {
    topic: `fail-over-${topicCount++}`,
    partitions: 1,
    durability,
    replicas: CLUSTER_SIZE,
  }
  const { leader, sessionTimeoutMs } = (await load.call('prepare', { spec, isController })) as FailOverSetup
  const work: FailOverWork = { recordBytes: RECORD_BYTES, records, ratePerSecond: RATE_PER_SECOND }
  const running = load.call('run', work) as Promise<FailOverResult>
  running.catch(() => undefined) // It is awaited below; the ending may fail first.
  await sleep(beforeMs)
  await end(cluster.get(leader))
  const result = await running
  await cluster.restart(leader)
  await load.call('remove')
  return {
    metrics: [
      { name: 'without acks', unit: 'ms', value: result.gapMs, better: 'lower' },
      { name: 'session timeout', unit: 'ms', value: sessionTimeoutMs, better: 'lower' },
    ],
    latency: Histogram.fromData(result.latency),
    work: result.work,
  }
}
