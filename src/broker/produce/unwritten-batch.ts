/**
 * Keeps a batch in the memory budget after its request has ended. A request stops counting when it times out or its
 * connection closes, but the log holds the batch until the disk has taken it. Without this, producers that retry against a
 * stalled disk would fill the memory.
 */
import type { Partition } from '../../replication/partition.ts'
import type { ByteBudget } from '../../rpc/byte-budget.ts'

/** @returns A function to call when the request has ended early. Further calls do nothing. */
export function chargeUntilWritten(
  budget: ByteBudget,
  partition: Partition,
  endOffset: number,
  bytes: number,
): () => void {
  let isCharged = false
  return () => {
    if (isCharged) return
    isCharged = true
    budget.take(bytes)
    partition.whenAcked(endOffset, 1, Infinity, () => budget.release(bytes))
  }
}
