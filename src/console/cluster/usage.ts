/** Derives throughput and replica lag from successive readings of offsets and log sizes. */
import type { OffsetRange, ReplicaDescription, TopicDescription } from '../../browser.ts'
import { sumOf } from '../ui/format.ts'
import { withSample, type Sample } from '../ui/history.ts'

export interface Reading {
  readonly topics: readonly TopicDescription[]
  readonly ranges: readonly OffsetRange[]
  readonly replicas: readonly ReplicaDescription[]
  readonly timeMs: number
}

export interface ReplicaUsage {
  /** For an unreachable broker, the records written since it last responded; null if it never did. */
  readonly lag: number | null
  readonly lastKnownOffset: number | null
}

export interface PartitionUsage {
  readonly startOffset: number | null
  readonly endOffset: number | null
  /** The size of the leader's log. */
  readonly sizeBytes: number | null
  readonly recordsPerSecond: number | null
  readonly bytesPerSecond: number | null
  readonly replicas: ReadonlyMap<number, ReplicaUsage>
}

export interface Usage {
  readonly timeMs: number
  /** By topic, then indexed by partition. */
  readonly topics: ReadonlyMap<string, readonly PartitionUsage[]>
  readonly recordRates: readonly Sample[]
  readonly byteRates: readonly Sample[]
}

export function nextUsage(previous: Usage | undefined, { topics, ranges, replicas, timeMs }: Reading): Usage {
  const rangeOf = new Map(ranges.map((one) => [`${one.topic} ${one.partition}`, one]))
  const replicaOf = new Map(replicas.map((one) => [`${one.topic} ${one.partition} ${one.brokerId}`, one]))
  const seconds = (timeMs - (previous?.timeMs ?? timeMs)) / 1000
  // Clamp the rate at zero, because retention and truncation shrink a log.
  const rate = (now: number | null, before: number | null = null): number | null =>
    now === null || before === null || seconds <= 0 ? null : Math.max(0, now - before) / seconds

  const usageOf = ({ name, partitions }: TopicDescription): PartitionUsage[] =>
    partitions.map(({ partition, leader, replicas: brokerIds }) => {
      const before = previous?.topics.get(name)?.[partition]
      const { startOffset = null, endOffset = null } = rangeOf.get(`${name} ${partition}`) ?? {}
      const reportOf = (id: number): ReplicaDescription | undefined =>
        replicaOf.get(`${name} ${partition} ${id}`)
      const sizeBytes = leader === null ? null : (reportOf(leader)?.sizeBytes ?? null)
      return {
        startOffset,
        endOffset,
        sizeBytes,
        recordsPerSecond: rate(endOffset, before?.endOffset),
        bytesPerSecond: rate(sizeBytes, before?.sizeBytes),
        replicas: new Map(
          brokerIds.map((id) => [
            id,
            replicaUsage(reportOf(id)?.lag ?? null, endOffset, before?.replicas.get(id)),
          ]),
        ),
      }
    })

  const byTopic = new Map(topics.map((topic) => [topic.name, usageOf(topic)]))
  const all = [...byTopic.values()].flat()
  const total = (field: 'recordsPerSecond' | 'bytesPerSecond'): number | null =>
    all.length === 0 ? 0 : sumOf(all.map((one) => one[field]))
  return {
    timeMs,
    topics: byTopic,
    recordRates: withSample(previous?.recordRates, timeMs, total('recordsPerSecond')),
    byteRates: withSample(previous?.byteRates, timeMs, total('bytesPerSecond')),
  }
}

/** The offsets that a partition spans. Compaction and transaction markers make the true number of records smaller. */
export function recordCountOf({ startOffset, endOffset }: PartitionUsage): number | null {
  return startOffset === null || endOffset === null ? null : endOffset - startOffset
}

function replicaUsage(
  reportedLag: number | null,
  endOffset: number | null,
  before: ReplicaUsage | undefined,
): ReplicaUsage {
  const lastKnownOffset = before?.lastKnownOffset ?? null
  if (endOffset === null) return { lag: reportedLag, lastKnownOffset }
  if (reportedLag !== null) return { lag: reportedLag, lastKnownOffset: endOffset - reportedLag }
  return { lag: lastKnownOffset === null ? null : Math.max(0, endOffset - lastKnownOffset), lastKnownOffset }
}
