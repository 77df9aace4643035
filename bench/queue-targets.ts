/** The targets of the `queues` workload. */
import { atLeastShare, atMostTimes, type Reader, type TargetResult } from './target.ts'

/** Garbage collection alone varies a broker's resident set by about a tenth. */
const MEMORY_TOLERANCE = 1.1

export function findQueueTargets(get: Reader): TargetResult[] {
  const rate = (name: string): number | null => get('queues', name, 'records', '1/s')
  const peak = (backlog: number): number | null =>
    get('queues', `backlog of ${backlog} records`, 'largest RSS peak', 'MB')
  return [
    ...['1 worker', '20 workers'].map((workers) =>
      atLeastShare(
        `share group of ${workers}`,
        "Kafka's throughput",
        1,
        'records/s',
        rate(`${workers}, Millrace`),
        rate(`${workers}, Apache Kafka`),
      ),
    ),
    atMostTimes(
      'broker RSS with a backlog of ten million records',
      'that with one million',
      MEMORY_TOLERANCE,
      'MB',
      peak(10_000_000),
      peak(1_000_000),
    ),
  ]
}
