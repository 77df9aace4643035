/**
 * Millrace beside Apache Kafka, with the same client, from 1 to 1,280 partitions and under mixed loads. RabbitMQ Streams, the bare
 * replication skeleton and an earlier build of Millrace join the cases whose targets refer to them.
 */
import { kafka } from '../peers/kafka.ts'
import { millrace } from '../peers/millrace.ts'
import { rabbitmq } from '../peers/rabbitmq.ts'
import { isWanted } from '../peers/system.ts'
import type { Absence } from '../report.ts'
import type { Workload } from '../workload.ts'
import { Arena } from './arena.ts'
import { VERSUS_WORKLOAD } from './names.ts'
import { readCases } from './read-cases.ts'
import { burstCases, latencyCases, manyPartitionCases, mixedCases, throughputCases } from './write-cases.ts'

export interface VersusOptions {
  readonly packages: string
  /** Parts of systems' names; empty: all. */
  readonly wanted: readonly string[]
  /** A built checkout of an earlier commit. */
  readonly baseline: string | null
  readonly onAbsent: (absence: Absence) => void
}

export function versusKafka({ packages, wanted, baseline, onAbsent }: VersusOptions): Workload {
  return {
    name: VERSUS_WORKLOAD,
    summary: 'Millrace beside Apache Kafka',
    warmsItself: true,
    open: async (context) => {
      const arena = new Arena({ ...context, packages })
      if (isWanted(millrace, wanted)) arena.addMillrace()
      if (baseline !== null) arena.addBaseline(baseline)
      if (isWanted(kafka, wanted)) {
        const why = await kafka.findObstacle(arena.context)
        if (why === null) arena.addKafka()
        else onAbsent({ system: kafka.name, why })
      }
      return [
        ...throughputCases(arena),
        ...latencyCases(arena),
        ...(await readCases(arena, isWanted(rabbitmq, wanted), onAbsent)),
        ...mixedCases(arena),
        ...burstCases(arena),
        ...manyPartitionCases(arena),
      ]
    },
  }
}
