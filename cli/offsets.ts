/** Resolves topics to their partitions' offset ranges, and positions given on the command line to offsets. */
import type { AdminOptions, Client, TopicPartition } from '../src/index.ts'
import type { Position } from './arguments.ts'
import { withTopic } from './connect.ts'
import { CommandError } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import { counted } from './terminal/format.ts'
import type { PartitionRange } from '../src/transfer/partition-ranges.ts'

/** @param selected - Partition numbers; by default, all. @throws {CommandError} If the topic or a partition does not exist. */
export async function selectPartitions(
  client: Client,
  topic: string,
  selected: readonly number[] | undefined,
  options: AdminOptions = {},
): Promise<TopicPartition[]> {
  const [described] = await withTopic(client, topic, () => client.admin().describeTopics([topic], options))
  const all = described!.partitions.map(({ partition }) => partition)
  const missing = selected?.find((partition) => partition >= all.length)
  if (missing === undefined) return (selected ?? all).map((partition) => ({ topic, partition }))
  throw new CommandError(
    EXIT.notFound,
    `Cannot find partition ${missing} of ${topic}: the topic has ${counted(all.length, 'partition')}, numbered from 0`,
  )
}

/** Adds the offset of `position`, clamped to each range. A time selects the first record at or after it, or else the end. */
export async function resolvePosition(
  client: Client,
  ranges: readonly PartitionRange[],
  position: Position,
  options: AdminOptions = {},
): Promise<(PartitionRange & { readonly offset: number })[]> {
  const clamp = (range: PartitionRange, offset: number) => ({
    ...range,
    offset: Math.min(Math.max(offset, range.startOffset), range.endOffset),
  })
  switch (position.kind) {
    case 'beginning':
      return ranges.map((range) => clamp(range, range.startOffset))
    case 'end':
      return ranges.map((range) => clamp(range, range.endOffset))
    case 'offset':
      return ranges.map((range) => clamp(range, position.offset))
    case 'time': {
      const at = { timestamp: position.timestampMs }
      const queries = ranges.map(({ topic, partition }) => ({ topic, partition, at }))
      const found = await client.admin().listOffsets(queries, options)
      return ranges.map((range, index) => clamp(range, found[index]!.offset ?? range.endOffset))
    }
  }
}
