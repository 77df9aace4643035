/** Which partitions of a share session a fetch may take records from, in a queue with priorities. */
import { priorityOfTopic } from '../../../protocol/queue-topics.ts'
import type { SharePartition } from '../partition/share-partition.ts'

/**
 * Groups the items by the priority of their partitions, most urgent first. An item without a partition is left out.
 *
 * @returns One list for each priority. If a priority's jobs are waiting for the rate limit, the lists of all lower priorities are
 * empty, so that their jobs cannot use up the limit.
 */
export function byPriority<T extends { readonly source: SharePartition | null }>(
  groupId: string,
  priorities: readonly string[],
  items: readonly T[],
): T[][] {
  const priorityOf = ({ source }: T): string | null =>
    source && priorityOfTopic(groupId, priorities, source.topic)
  let isBlocked = false
  return priorities.map((priority) => {
    const some = isBlocked ? [] : items.filter((item) => priorityOf(item) === priority)
    isBlocked ||= some.some(({ source }) => source!.awaitsPermits)
    return some
  })
}
