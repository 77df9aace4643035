/**
 * Validates fetched batches before a follower appends them. They crossed a network, so this checks CRCs
 * (docs/development/faults.md NW-3), contiguous offsets (RP-19; compacted logs have filler batches in place of removed
 * ones) and non-decreasing leader epochs (R5). Data plane: one pass.
 */
import { fillerBatch, hadTombstone, isFiller, replacesMarker } from '../records/batch-filter.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  readBatchHeader,
} from '../records/batch-header.ts'
import { findBatchFault } from '../records/batch-validator.ts'

/**
 * @param logEndOffset - Where the first batch must begin.
 * @param latestEpoch - The log's latest leader epoch.
 * @returns A description of the first fault, or null if all bytes form valid batches.
 */
export function findFetchedFault(
  batches: Uint8Array,
  logEndOffset: number,
  latestEpoch: number,
): string | null {
  let expected = logEndOffset
  let epoch = latestEpoch
  for (let at = 0; at < batches.length; at += batchSizeAt(batches, at)) {
    const fault = findBatchFault(batches, at, batches.length - at)
    if (fault !== null) return `byte ${at}: ${fault}`
    const baseOffset = baseOffsetAt(batches, at)
    if (baseOffset !== expected) {
      return `byte ${at}: base offset is ${baseOffset}, expected ${expected}`
    }
    if (leaderEpochAt(batches, at) < epoch) {
      return `byte ${at}: leader epoch is ${leaderEpochAt(batches, at)}, expected ${epoch} or more`
    }
    epoch = leaderEpochAt(batches, at)
    expected = lastOffsetAt(batches, at) + 1
  }
  return null
}

/**
 * Trims the first batch if it is a filler (a batch without records that covers offsets removed by compaction) and spans the log
 * end offset. That happens when the leader has compacted a range of which this replica had fetched only a part.
 *
 * @returns The trimmed batches, or `batches` itself if there is nothing to trim.
 */
export function continuedFrom(batches: Uint8Array, logEndOffset: number): Uint8Array {
  if (batches.length === 0 || baseOffsetAt(batches, 0) >= logEndOffset) return batches
  const endOffset = lastOffsetAt(batches, 0) + 1
  if (endOffset <= logEndOffset || findBatchFault(batches, 0, batches.length) !== null) return batches
  const header = readBatchHeader(batches, 0)
  if (!isFiller(header)) return batches
  const rest = fillerBatch(
    logEndOffset,
    endOffset,
    header.leaderEpoch,
    replacesMarker(header),
    hadTombstone(batches, 0),
  )
  const continued = new Uint8Array(rest.length + batches.length - batchSizeAt(batches, 0))
  continued.set(rest)
  continued.set(batches.subarray(batchSizeAt(batches, 0)), rest.length)
  return continued
}
