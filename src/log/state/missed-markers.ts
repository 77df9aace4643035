/**
 * Detects a follower that holds records of a transaction whose marker the leader has compacted away. Such a transaction would
 * stay open forever, or take the outcome of the producer's next one.
 *
 * Compaction removes a marker only where the cleaned log has no open transaction, and sets a flag on the filler (the empty batch)
 * that replaces the marker. A replica that reaches a flagged filler with an open transaction therefore holds batches that the
 * leader has removed.
 */
import { replacesMarker } from '../../records/batch-filter.ts'
import {
  BATCH_HEADER_BYTES,
  batchSizeAt,
  isControl,
  isTransactional,
  readBatchHeader,
  recordCountAt,
} from '../../records/batch-header.ts'
import { findBatchFault } from '../../records/batch-validator.ts'
import type { ProducerState } from './producer-state.ts'

/**
 * Whether the fetched batches show that this replica missed a marker. @param fetched - Not validated yet. For invalid batches the
 * result is false, and the append rejects them.
 */
export function hasMissedMarker(producers: ProducerState, fetched: Uint8Array): boolean {
  if (!hasEmptyBatch(fetched)) return false
  const open = new Set<number>()
  for (const entry of producers.entries()) if (entry.transactionFirstOffset >= 0) open.add(entry.producerId)
  for (let at = 0; at < fetched.length; at += batchSizeAt(fetched, at)) {
    if (findBatchFault(fetched, at, fetched.length - at) !== null) return false
    const header = readBatchHeader(fetched, at)
    if (replacesMarker(header) && open.size > 0) return true
    if (isControl(header.attributes)) open.delete(header.producerId)
    else if (isTransactional(header.attributes)) open.add(header.producerId)
  }
  return false
}

/** Data plane: two header fields per batch. */
function hasEmptyBatch(fetched: Uint8Array): boolean {
  let at = 0
  while (at + BATCH_HEADER_BYTES <= fetched.length) {
    if (recordCountAt(fetched, at) === 0) return true
    at += Math.max(BATCH_HEADER_BYTES, batchSizeAt(fetched, at))
  }
  return false
}
