/**
 * Which part of a dead-letter topic a queue has not handled yet. The progress of redrives is stored as the committed offsets of
 * a consumer group, so dead letters are never deleted and several queues can share a topic. Control plane.
 */
import { ClientError } from '../client-error.ts'
import type { TopicPartition } from '../consumer/consumer-options.ts'
import { listGroupOffsets } from './admin-group-offsets.ts'
import { listOffsetRanges } from './admin-records.ts'
import type { AdminRequests } from './admin-requests.ts'
import { describeTopics } from './admin-topics.ts'
import type { AdminOptions } from './admin-types.ts'

export interface PendingRange extends TopicPartition {
  readonly startOffset: number
  readonly endOffset: number
}

/** It begins with the queue's ID, so a prefixed ACL on that covers it. */
export function redriveGroupOf(groupId: string): string {
  return `${groupId}.millrace-redrive`
}

/** @returns The ranges that are not empty, by partition. */
export async function pendingRanges(
  requests: AdminRequests,
  groupId: string,
  topic: string,
  options: AdminOptions,
): Promise<PendingRange[]> {
  const [described] = await describeTopics(requests, [topic], options)
  const partitions = described!.partitions.map(({ partition }) => ({ topic, partition }))
  const [committed] = await listGroupOffsets(requests, [redriveGroupOf(groupId)], { ...options, partitions })
  const progress = new Map(committed!.offsets.map(({ partition, offset }) => [partition, offset]))
  const ranges = await listOffsetRanges(requests, partitions, options)
  return ranges.flatMap(({ partition, startOffset, endOffset }) => {
    if (startOffset === null || endOffset === null) {
      const message = `Cannot read dead letters from ${topic}-${partition}: its leader does not respond`
      throw new ClientError('LEADER_NOT_AVAILABLE', message, { retriable: true, topic, partition })
    }
    const handled = progress.get(partition) ?? 0
    // Progress beyond the end belongs to records that the log has lost; what it holds now may be unhandled.
    const nextOffset = handled > endOffset ? startOffset : Math.max(startOffset, handled)
    return nextOffset < endOffset ? [{ topic, partition, startOffset: nextOffset, endOffset }] : []
  })
}
