/** Compares a member's locks with the deliveries that it says it has received. */
import type { Delivery } from '../../../protocol/messages/share-acknowledge.ts'
import { OffsetRuns } from '../../../queue-model/offset-runs.ts'
import { gapsOf, type RecordRange } from '../../../queue-model/record-ranges.ts'

/**
 * The parts of the locks that are not among the deliveries. The count tells two deliveries of a record apart: one request can
 * release a record and acquire it again.
 */
export function findUnreceived(locks: readonly RecordRange[], received: readonly Delivery[]): RecordRange[] {
  const byCount = new Map(locks.map(({ deliveryCount }) => [deliveryCount, new OffsetRuns()]))
  const [startOffset, endOffset] = [locks[0]?.startOffset ?? 0, locks.at(-1)?.endOffset ?? 0]
  for (const { firstOffset, lastOffset, deliveryCount } of received) {
    const span = {
      startOffset: Math.max(startOffset, firstOffset),
      endOffset: Math.min(endOffset, lastOffset + 1),
    }
    if (span.startOffset < span.endOffset) byCount.get(deliveryCount)?.set(span, true)
  }
  return locks.flatMap((lock) =>
    gapsOf(lock, byCount.get(lock.deliveryCount)!.within(lock)).map((gap) => ({ ...lock, ...gap })),
  )
}
