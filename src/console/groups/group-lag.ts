/** Reads how far groups are behind the ends of their partitions. */
import type { Admin, GroupDescription, OffsetRange, TopicPartition } from '../../browser.ts'
import { READ } from '../session/session.ts'

export interface GroupPartition extends OffsetRange {
  /** Null if the partition is assigned but has no committed offset. */
  readonly committed: number | null
  readonly lag: number | null
}

export function partitionKey({ topic, partition }: TopicPartition): string {
  return `${topic} ${partition}`
}

/** Returns, for each group in order, the partitions that it has a committed offset for or is assigned. */
export async function readGroupPartitions(
  admin: Admin,
  groups: readonly GroupDescription[],
): Promise<GroupPartition[][]> {
  if (groups.length === 0) return []
  const committed = await admin.listGroupOffsets(
    groups.map(({ groupId }) => groupId),
    READ,
  )
  const offsets = groups.map(({ members }, index) => {
    const assigned = members
      .flatMap(({ assignment }) => assignment ?? [])
      .map((one) => ({ ...one, offset: null }))
    return distinct([...assigned, ...committed[index]!.offsets])
  })
  const ranges = await readRanges(admin, distinct(offsets.flat()))
  return offsets.map((list) =>
    list.sort(byPartition).map(({ topic, partition, offset }) => {
      const { startOffset = null, endOffset = null } = ranges.get(partitionKey({ topic, partition })) ?? {}
      const lag = offset === null || endOffset === null ? null : Math.max(0, endOffset - offset)
      return { topic, partition, startOffset, endOffset, committed: offset, lag }
    }),
  )
}

/** Reads the offset ranges. Topics that are deleted or hidden from the user are skipped, because they would fail the whole lookup. */
async function readRanges(
  admin: Admin,
  partitions: readonly TopicPartition[],
): Promise<Map<string, OffsetRange>> {
  const topics = new Set((await admin.listTopics({ ...READ, includeInternal: true })).map(({ name }) => name))
  const known = partitions
    .filter(({ topic }) => topics.has(topic))
    .map(({ topic, partition }) => ({ topic, partition }))
  return new Map((await admin.listOffsetRanges(known, READ)).map((range) => [partitionKey(range), range]))
}

/** Removes duplicate partitions, and keeps the last entry of each. */
function distinct<T extends TopicPartition>(list: readonly T[]): T[] {
  return [...new Map(list.map((one) => [partitionKey(one), one])).values()]
}

function byPartition(a: TopicPartition, b: TopicPartition): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
}
