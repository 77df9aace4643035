/** Which partitions of a share session a fetch may take records from, in a queue with priorities. */
import { priorityOfTopic } from '../../../queue-model/queue-topics.ts'
import type { SharePartition } from '../partition/share-partition.ts'
import type { SessionPartition } from '../leader/share-sessions.ts'
import type { ShareCall } from './share-acknowledge.ts'

/** How long a partition holds back lower priorities while it is unavailable, and while it searches its log, in ms. */
const HOLD_MS = { unavailable: 2000, searching: 10_000 }

interface Item {
  readonly wanted: SessionPartition
  /** Null if the share partition is not available. */
  readonly source: SharePartition | null
}

/**
 * Groups the items by the priority of their partitions, most urgent first.
 *
 * @returns One list for each priority. The lists after a partition that `holdsBack` are empty.
 */
export function byPriority<T extends Item>(
  call: ShareCall,
  priorities: readonly string[],
  items: readonly T[],
): T[][] {
  const { services, session } = call
  const priorityOf = ({ source, wanted }: T): string =>
    priorityOfTopic(
      session.groupId,
      priorities,
      source?.topic ?? services.image().topicsById.get(wanted.topicId)?.name ?? '',
    )
  let isBlocked = false
  return priorities.map((priority) => {
    const some = isBlocked ? [] : items.filter((item) => priorityOf(item) === priority)
    for (const item of some) isBlocked = holdsBack(call, item) || isBlocked
    return some
  })
}

/**
 * Whether lower priorities must wait for this partition, although it delivers nothing now. Either its jobs wait for the rate limit,
 * which the others must not use up, or it is not known yet whether one is ready. Notes in the session when that doubt began.
 */
export function holdsBack({ services }: ShareCall, { source, wanted }: Item): boolean {
  if (source !== null && !source.isSearching) {
    wanted.undecidedSinceMs = undefined
    return source.awaitsPermits
  }
  const nowMs = services.clock.monotonicMs()
  wanted.undecidedSinceMs ??= nowMs
  return (
    nowMs - wanted.undecidedSinceMs < (source === null ? HOLD_MS.unavailable : HOLD_MS.searching) ||
    source?.awaitsPermits === true
  )
}
