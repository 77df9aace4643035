/**
 * Keeps deleted keys deleted on a replica that was away while compaction removed their tombstones (docs/development/faults.md ST-17).
 *
 * Compaction marks a batch from which it removes a tombstone. A follower that fetches such a batch may hold
 * an older record of that key, so it fetches the log again from its start. The refetch meets the same marked
 * batches. These rules let the follower accept them instead of starting again:
 *
 * - A follower counts as *copying* from a moment at which its log is empty until it reaches the high watermark, within one leader epoch.
 * - The leader removes no tombstone that a copying follower has yet to fetch. Any tombstone that a copying follower misses was
 *   therefore removed, along with its key's older records, before the copy began.
 * - The follower stops relying on this guarantee no later than the leader stops providing it, because high
 *   watermarks only rise within an epoch.
 *
 * Data plane: one header field per fetched batch.
 */
import { minOf } from '../base/arrays.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { hadTombstone } from '../records/batch-filter.ts'
import { baseOffsetAt, BATCH_HEADER_BYTES, batchSizeAt, leaderEpochAt } from '../records/batch-header.ts'
import { findBatchFault } from '../records/batch-validator.ts'

type LogRange = Pick<PartitionLog, 'logStartOffset' | 'logEndOffset'>

/** Detects, on a follower and for one leader epoch, that compaction removed a tombstone before it was fetched. */
export class MissedTombstones {
  readonly #log: LogRange
  readonly #leaderEpoch: number
  #isCopying: boolean

  constructor(log: LogRange, leaderEpoch: number) {
    this.#leaderEpoch = leaderEpoch
    this.#log = log
    this.#isCopying = isEmpty(log)
  }

  /**
   * Whether the fetched batches show that this follower may have missed a tombstone.
   *
   * @param fetched - Not validated yet. Invalid batches give false, and the append rejects them.
   */
  isIn(fetched: Uint8Array, leaderHighWatermark: number): boolean {
    if (this.#isCopying || isEmpty(this.#log)) return false
    for (let at = 0; at + BATCH_HEADER_BYTES <= fetched.length;) {
      if (hadTombstone(fetched, at)) {
        // Ignore the "tombstone removed" flag on an uncommitted batch of this leader epoch. No cleaner has processed such a
        // batch, so the flag was set in another log, from which a restore copied the batch.
        const isNew =
          leaderEpochAt(fetched, at) === this.#leaderEpoch && baseOffsetAt(fetched, at) >= leaderHighWatermark
        return !isNew && findBatchFault(fetched, at, fetched.length - at) === null
      }
      at += Math.max(BATCH_HEADER_BYTES, batchSizeAt(fetched, at))
    }
    return false
  }

  /** Call after a full truncation. */
  restarted(): void {
    this.#isCopying = isEmpty(this.#log)
  }

  /** Call after the batches of each response are appended. */
  fetched(leaderHighWatermark: number): void {
    if (this.#log.logEndOffset >= leaderHighWatermark && !isEmpty(this.#log)) this.#isCopying = false
  }
}

/** Tracks, on the leader and for one leader epoch, the followers that are copying the log from its start. */
export class CopyingFollowers {
  /**
   * The durable end offset of each follower that is copying the log from its start, by broker ID. Fetch offsets are not used,
   * because they include batches that a follower may still lose or roll back.
   */
  readonly #durableOffsets = new Map<number, number>()

  fetched(
    brokerId: number,
    { durableOffset, logStartOffset }: { readonly durableOffset: number; readonly logStartOffset: number },
    highWatermark: number,
  ): void {
    const isCopying =
      durableOffset <= logStartOffset || (durableOffset < highWatermark && this.#durableOffsets.has(brokerId))
    if (isCopying) this.#durableOffsets.set(brokerId, durableOffset)
    else this.#durableOffsets.delete(brokerId)
  }

  /** The offset from which compaction must keep tombstones, or Infinity if no follower is copying. */
  get endOffset(): number {
    return minOf(this.#durableOffsets.values())
  }
}

function isEmpty({ logStartOffset, logEndOffset }: LogRange): boolean {
  return logStartOffset === logEndOffset
}
