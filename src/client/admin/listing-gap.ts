/** Finds and reports what a listing lacks because a partition of its coordinators' topic has no leader. Control plane. */
import type { ListingCoverage } from '../../protocol/messages/list-groups.ts'
import { ClientError } from '../client-error.ts'
import type { AdminRequests } from './admin-requests.ts'
import { describeTopics } from './admin-topics.ts'
import type { AdminOptions, ListingGap, ListingOptions } from './admin-types.ts'
import { NO_LEADER } from './ask-coordinators.ts'

const CONTENTS = {
  __consumer_offsets: 'groups and queues',
  __transaction_state: 'transactional IDs',
} as const
const PARTITIONS_NAMED_MAX = 10
/** The timeout for the metadata lookup. It is short, because the listing itself is already complete. */
const DESCRIBE_TIMEOUT_MS = 5000

/**
 * Finds what a listing of groups or transactions lacks because a coordinator partition has no leader.
 * @param views - The brokers' responses to the listing.
 */
export async function findListingGap(
  requests: AdminRequests,
  topic: keyof typeof CONTENTS,
  views: readonly ListingCoverage[],
  { signal }: AdminOptions,
): Promise<ListingGap | null> {
  const leaderless = views.some(({ coordinatorIds }) => coordinatorIds === null)
    ? await describeLeaderless(requests, topic, signal)
    : views.flatMap(({ coordinatorIds: ids }) =>
        [...ids!.keys()].filter((index) => ids![index] === NO_LEADER),
      )
  const listed = new Set(views.flatMap(({ listedPartitions }) => listedPartitions))
  const partitions = [...new Set(leaderless)].filter((index) => !listed.has(index)).sort((a, b) => a - b)
  if (partitions.length === 0) return null
  const moreCount = partitions.length - PARTITIONS_NAMED_MAX
  const named =
    partitions.slice(0, PARTITIONS_NAMED_MAX).join(', ') + (moreCount > 0 ? ` and ${moreCount} more` : '')
  const message =
    partitions.length === 1
      ? `partition ${named} of ${topic} has no leader, so its ${CONTENTS[topic]} are missing`
      : `partitions ${named} of ${topic} have no leader, so their ${CONTENTS[topic]} are missing`
  return { topic, partitions, message }
}

/** @throws {ClientError} `COORDINATOR_NOT_AVAILABLE`, unless `onIncomplete` accepts the gap. */
export function reportListingGap(
  attempted: string,
  gap: ListingGap | null,
  { onIncomplete }: ListingOptions,
): void {
  if (gap === null) return
  if (onIncomplete === undefined) throw gapError(attempted, gap)
  onIncomplete(gap)
}

/** Converts the description of an incomplete listing to an error, for callers that need a complete list. */
export function gapError(attempted: string, { topic, message }: ListingGap): ClientError {
  return new ClientError('COORDINATOR_NOT_AVAILABLE', `${attempted}: ${message}`, { retriable: true, topic })
}

/** Finds the leaderless partitions from metadata. This is for Kafka, which does not report what a listing covers. */
async function describeLeaderless(
  requests: AdminRequests,
  topic: string,
  signal: AbortSignal | undefined,
): Promise<number[]> {
  try {
    const [described] = await describeTopics(requests, [topic], { signal, timeoutMs: DESCRIBE_TIMEOUT_MS })
    return described!.partitions.filter(({ leader }) => leader === null).map(({ partition }) => partition)
  } catch (error) {
    // Assume no gap if the lookup fails. The topic may not exist yet, or the user may not be allowed to describe it.
    if (!(error instanceof ClientError) || signal?.aborted === true) throw error
    return []
  }
}
