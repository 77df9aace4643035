/** A case of latency at a fixed rate, against one broker or a cluster. */
import { Histogram } from '../core/histogram.ts'
import type { Reading } from '../core/meter.ts'
import { UNBATCHED, type PacedWork } from '../load/client-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { memoryMetrics, type Measured } from '../usage.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case } from '../workload.ts'

export interface OpenLoopCase extends Omit<PacedWork, 'records'> {
  readonly recordBytes: number
  /** One record in each batch. */
  readonly isUnbatched: boolean
  readonly name: string
  readonly seconds: number
  readonly spec: Omit<TopicSpec, 'topic'>
}

let topicCount = 0

/** @param measured - What serves; its CPU and memory are told. @param load - A `client-load` connected to it. */
export function openLoopCase(measured: Measured, load: Worker, wanted: OpenLoopCase): Case {
  const { name, seconds, spec: wantedSpec, ...rate } = wanted
  const { recordBytes, ratePerSecond } = rate
  const records = ratePerSecond * seconds
  return {
    name,
    conditions: {
      ...NO_CONDITIONS,
      durability: wantedSpec.durability,
      acks: 'all',
      recordBytes,
      replicas: wantedSpec.replicas ?? 1,
      partitions: wantedSpec.partitions,
      transport: 'WebSocket',
      ratePerSecond,
    },
    run: async () => {
      const spec: TopicSpec = { ...wantedSpec, topic: `open-loop-${topicCount++}` }
      await load.call('prepare', { ...spec, recordBytes, producer: rate.isUnbatched ? UNBATCHED : {} })
      measured.resetPeak()
      const cpuBeforeMs = measured.findCpuMs()
      const result = (await load.call('pace', { ...rate, records })) as Reading
      const cpuAfterMs = measured.findCpuMs()
      await load.call('remove')
      const latency = Histogram.fromData(result.latency!)
      const cpu =
        cpuBeforeMs === null || cpuAfterMs === null
          ? []
          : [{ name: `${measured.who} cores`, unit: 'cores', value: (cpuAfterMs - cpuBeforeMs) / result.elapsedMs, better: 'lower' as const }] // prettier-ignore
      return {
        metrics: [...cpu, ...memoryMetrics(measured)],
        latency,
        work: `${latency.count} records of ${recordBytes} bytes ${rate.until}`,
      }
    },
  }
}
