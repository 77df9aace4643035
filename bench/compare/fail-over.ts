/**
 * How long a producer gets no acknowledgement when the leader of its partition is killed, with and without being the controller too.
 *
 * Afterwards the topic is read back. The repetition fails unless every acknowledged record is there, once and in order
 * (load/fail-over-load.ts).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CLUSTER_SIZE, type ClusterProcess } from '../cluster-process.ts'
import type { FailOverResult, FailOverSetup, FailOverWork } from '../load/fail-over-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case, type Measurement, type WorkloadContext } from '../workload.ts'
import { once, type Arena } from './arena.ts'
import type { MillraceEntrant } from './entrants.ts'

const RATE_PER_SECOND = 1000
const RECORD_BYTES = 100
/** Records flow for this long before the leader goes. */
const BEFORE_MS = 1000
const TOY_BEFORE_MS = 300
/** Records are due for this long after the leader went. A longer pause is still measured in full: they wait in the producer. */
const AFTER_MS = 2000
const TOY_AFTER_MS = 700

export function failOverCases(arena: Arena, { name, open }: MillraceEntrant): Case[] {
  const { context } = arena
  const prepare = once(async () => {
    const { servers } = await open()
    return { servers, load: await startLoad(context, 'fail-over-load', servers.bootstrap) }
  })
  return [false, true].map((isController) =>
    arena.caseOf({
      system: name,
      what: `failover, ${isController ? 'leader and controller' : 'leader'} killed, own client`,
      conditions: {
        ...NO_CONDITIONS,
        durability: 'disk',
        acks: 'all',
        recordBytes: RECORD_BYTES,
        replicas: CLUSTER_SIZE,
        partitions: 1,
        transport: 'TCP',
        ratePerSecond: RATE_PER_SECOND,
      },
      open: prepare,
      run: ({ servers, load }) => measureFailOver(context, servers, load, isController),
    }),
  )
}

let topicCount = 0

/** Reports no latency: the unbatched records queue behind the syncs, which says nothing about the failover. */
async function measureFailOver(
  { isToy }: WorkloadContext,
  cluster: ClusterProcess,
  load: Worker,
  isController: boolean,
): Promise<Measurement> {
  const [beforeMs, afterMs] = isToy ? [TOY_BEFORE_MS, TOY_AFTER_MS] : [BEFORE_MS, AFTER_MS]
  const records = (RATE_PER_SECOND * (beforeMs + afterMs)) / 1000
  const spec: TopicSpec = {
    topic: `fail-over-${topicCount++}`,
    partitions: 1,
    durability: 'disk',
    replicas: CLUSTER_SIZE,
  }
  const { leader, sessionTimeoutMs } = (await load.call('prepare', { spec, isController })) as FailOverSetup
  const work: FailOverWork = { recordBytes: RECORD_BYTES, records, ratePerSecond: RATE_PER_SECOND }
  const running = load.call('run', work) as Promise<FailOverResult>
  running.catch(() => undefined) // It is awaited below; the kill may fail first.
  await sleep(beforeMs)
  await cluster.get(leader).kill()
  const result = await running
  await cluster.restart(leader)
  await load.call('remove')
  return {
    metrics: [
      { name: 'without acks', unit: 'ms', value: result.gapMs, better: 'lower' },
      { name: 'session timeout', unit: 'ms', value: sessionTimeoutMs, better: 'lower' },
    ],
    work: result.work,
  }
}
