/**
 * A mark: the position of a consistent cut in one partition, which its leader records in a single event-loop turn.
 *
 *   startOffset ──── all transactions have ended ──── stableOffset ──── committed, or in `dropped` ──── endOffset
 *
 * The cleaner is pinned at `stableOffset` until `release`, or until the lease lapses (cleaner-pin.ts).
 */
import type { CleanerPin } from '../../log/cleanup/cleaner-pin.ts'
import type { DroppedTransaction } from '../../records/dropped-transactions.ts'
import type { Partition } from '../../replication/partition.ts'

export class Mark {
  readonly cutId: string
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly stableOffset: number
  /** The high watermark. */
  readonly endOffset: number
  /** The open and aborted transactions that have records from `stableOffset` on. */
  readonly dropped: readonly DroppedTransaction[]
  readonly #partition: Partition
  readonly #pin: CleanerPin

  /** @param partition - Must be led by this broker, with a settled high watermark, while commits are held. */
  constructor(cutId: string, partition: Partition) {
    this.cutId = cutId
    this.leaderEpoch = partition.leaderEpoch
    this.startOffset = partition.startOffset
    this.stableOffset = partition.lastStableOffset
    this.endOffset = partition.visibleEndOffset
    this.dropped = findDropped(partition, this.stableOffset, this.endOffset)
    this.#partition = partition
    this.#pin = partition.log.compaction.pin(this.stableOffset)
  }

  /**
   * Whether this broker has been the leader, and has held back compaction, without interruption since the mark was taken. Check
   * this after reading the records.
   */
  get isValid(): boolean {
    return this.#pin.isValid && this.#partition.isLeader && this.#partition.leaderEpoch === this.leaderEpoch
  }

  renew(): void {
    if (this.isValid) this.#pin.renew()
  }

  release(): void {
    this.#pin.release()
  }
}

function findDropped({ log }: Partition, stableOffset: number, endOffset: number): DroppedTransaction[] {
  if (stableOffset === endOffset) return []
  const dropped = log.aborted
    .overlapping(stableOffset, endOffset)
    .map(({ producerId, firstOffset, lastOffset }) => ({ producerId, firstOffset, lastOffset }))
  for (const { producerId, transactionFirstOffset: firstOffset } of log.producers().entries())
    if (firstOffset >= 0 && firstOffset < endOffset)
      dropped.push({ producerId, firstOffset, lastOffset: endOffset - 1 })
  return dropped
}
