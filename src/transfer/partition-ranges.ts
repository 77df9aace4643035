/** Looks up the start and end offsets of partitions. */
import type { ListOffsetsOptions } from '../client/admin/admin-types.ts'
import type { Client } from '../client/client.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'

/** A partition that holds the offsets `[startOffset, endOffset)`. */
export interface PartitionRange extends TopicPartition {
  readonly startOffset: number
  readonly endOffset: number
}

/** Fails if a partition has no leader. */
export async function listRanges(
  client: Client,
  partitions: readonly TopicPartition[],
  options: ListOffsetsOptions = {},
): Promise<PartitionRange[]> {
  const list = (at: 'earliest' | 'latest') =>
    client.admin().listOffsets(
      partitions.map((partition) => ({ ...partition, at })),
      options,
    )
  const [starts, ends] = await Promise.all([list('earliest'), list('latest')])
  return partitions.map((partition, index) => ({
    ...partition,
    startOffset: starts[index]!.offset ?? 0,
    endOffset: ends[index]!.offset ?? 0,
  }))
}
