/** The truncation that the controller orders for a mirrored topic. Every replica runs it before it takes a role. */
import { sleep } from '../base/wait.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { MirrorRules } from '../metadata/mirrored-topics.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { isControl, isTransactional, readBatchHeader } from '../records/batch-header.ts'
import { splitBatches } from '../records/fetched-batches.ts'
import type { Clock, Logger } from '../env/index.ts'

/**
 * Limits of the search for an offset that no transaction spans. Each step replays the log and searches
 * further back. The last step covers 2^24 offsets.
 */
const STEPS_MAX = 8
const SEARCH_GROWTH = 8
const READ_BYTES = 2 ** 20
const RETRY_MS = 1000
const PRESERVE = { preserve: true }

export function needsMirrorTruncation(log: PartitionLog, rules: MirrorRules | null): boolean {
  if (rules === null) return false
  return log.logEndOffset > rules.truncationOffset || (isReturning(rules) && firstOpenOffset(log) < Infinity)
}

/**
 * Truncates a mirrored log as its rules require. A former primary also removes every transaction whose marker is truncated,
 * because the marker's offset now belongs to the new primary. It also discards a compacted log entirely, because compaction may
 * have removed values in favour of the truncated records. The mirror then copies the missing records.
 *
 * @throws {LogError} As `PartitionLog.truncateTo`.
 */
export async function truncateForMirror(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  log: PartitionLog,
  rules: MirrorRules,
): Promise<void> {
  const { directory, logEndOffset: from } = log
  try {
    await truncate(log, rules)
  } catch (error) {
    // Pause before failing, because the replica retries the truncation at once.
    await sleep(clock, RETRY_MS)
    throw error
  }
  logger.warn('Truncated a mirrored log, and set its records aside', {
    event: 'replication.mirror_truncated',
    directory,
    from,
    to: log.logEndOffset,
  })
}

async function truncate(log: PartitionLog, rules: MirrorRules): Promise<void> {
  const { truncationOffset } = rules
  if (!isReturning(rules)) return log.truncateTo(truncationOffset, PRESERVE)
  for (let step = 0; step < STEPS_MAX && !log.compaction.mayHaveJudged; step++) {
    const offset = await findBoundary(
      log,
      Math.min(truncationOffset, firstOpenOffset(log)),
      SEARCH_GROWTH ** (step + 1),
    )
    if (offset <= log.logStartOffset) break
    await log.truncateTo(offset, PRESERVE)
    if (!needsMirrorTruncation(log, rules)) return
  }
  // Restart the empty log at offset 0, because its old start offset may lie inside a batch of the source cluster.
  await log.truncateFullyAndStartAt(0, PRESERVE)
}

/**
 * Finds the last offset at which no transaction is open, among the `count` offsets up to `endOffset`. A
 * transaction without a batch in that range is not detected, so the result may be too high, but never too
 * low.
 */
async function findBoundary(log: PartitionLog, endOffset: number, count: number): Promise<number> {
  const producerIds = new Set<number>()
  let boundary = Math.min(endOffset, Math.max(log.logStartOffset, endOffset - count))
  for (let offset = boundary; offset < endOffset;) {
    const slice = await log.read(offset, endOffset, READ_BYTES, true)
    if (slice.bytes === 0) break
    for (const chunk of slice.chunks)
      for (const batch of splitBatches(chunk)) {
        const { attributes, producerId, baseOffset, lastOffsetDelta } = readBatchHeader(batch)
        if (isControl(attributes)) producerIds.delete(producerId)
        else if (isTransactional(attributes)) producerIds.add(producerId)
        if (producerIds.size === 0) boundary = baseOffset + lastOffsetDelta + 1
      }
    offset = slice.endOffset
  }
  return producerIds.size === 0 ? endOffset : boundary
}

function isReturning({ state }: MirrorRules): boolean {
  return state === MirrorState.RETURNING
}

function firstOpenOffset(log: PartitionLog): number {
  return log.producers().transactions.firstOpenOffset
}
