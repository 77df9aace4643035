/**
 * Finds the offset ranges to back up if the cluster does not support consistent cuts. Each range ends at the high watermark, and is
 * returned once every transaction below that offset has ended. So it includes everything committed before the backup began.
 */
import type { TopicDescription } from '../../client/admin/admin-types.ts'
import { pause } from '../../client/abortable-waits.ts'
import type { CutRange } from '../../client/backup/take-cut.ts'
import type { Client } from '../../client/client.ts'
import type { TopicPartition } from '../../client/cluster/topic-info.ts'
import { clockOf } from '../cluster-queries.ts'
import { listRanges } from '../partition-ranges.ts'
import { TransferError } from '../transfer-error.ts'

const POLL_MS = 250

interface Limits {
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export async function listStableRanges(
  client: Client,
  topics: readonly TopicDescription[],
  options: Limits,
): Promise<CutRange[]> {
  const admin = client.admin()
  const partitions = topics.flatMap(({ name: topic, topicId, partitions: all }) =>
    all.map(({ partition }) => ({ topic, partition, topicId: topicId ?? '' })),
  )
  const listEnds = (some: readonly TopicPartition[], isolation: 'read_committed' | 'read_uncommitted') =>
    admin.listOffsets(
      some.map(({ topic, partition }) => ({ topic, partition, at: 'latest' })),
      { ...options, isolation },
    )
  const found = await listRanges(
    client,
    partitions.map(({ topic, partition }) => ({ topic, partition })),
    options,
  )
  // Read the leader epochs after the end offsets, so that no record in a range has a later epoch.
  const epochs = await listEnds(partitions, 'read_uncommitted')
  const ranges = found.map((range, index) => {
    // Retention can pass the end offset between the two lookups.
    const endOffset = Math.max(range.startOffset, range.endOffset)
    const leaderEpoch = epochs[index]!.leaderEpoch ?? 0
    return {
      ...partitions[index]!,
      ...range,
      leaderEpoch,
      stableOffset: endOffset,
      endOffset,
      dropped: [],
      isPinned: false,
    }
  })
  const deadlineMs = clockOf(client).monotonicMs() + options.timeoutMs
  for (let waiting = ranges; ;) {
    const stable = await listEnds(waiting, 'read_committed')
    waiting = waiting.filter(({ endOffset }, index) => (stable[index]!.offset ?? 0) < endOffset)
    if (waiting.length === 0) return ranges
    if (clockOf(client).monotonicMs() >= deadlineMs) throw await stillOpen(client, waiting[0]!, options)
    await pause(clockOf(client), POLL_MS, 'Cannot wait for open transactions', options.signal)
  }
}

async function stillOpen(
  client: Client,
  { topic, partition, endOffset }: CutRange,
  options: Limits,
): Promise<TransferError> {
  const admin = client.admin()
  // Ignore errors: these lookups only improve the message, and the user may lack permission for them.
  const producers = await admin.describeProducers([{ topic, partition }], options).catch(() => [])
  const open = producers.find(
    ({ transactionStartOffset }) => (transactionStartOffset ?? Infinity) < endOffset,
  )
  const listed = await admin.listTransactions({ ...options, onIncomplete: () => undefined }).catch(() => [])
  const id = listed.find(({ producerId }) => producerId === open?.producerId)?.transactionalId
  const owner = id === undefined ? `producer ${open?.producerId ?? 'unknown'}` : JSON.stringify(id)
  return new TransferError(
    'failed',
    `Cannot back up ${topic}-${partition}: a transaction of ${owner} is still open after ${options.timeoutMs / 1000} s`,
    'End it with `millrace transaction abort`, or raise --timeout',
  )
}
