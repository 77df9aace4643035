/**
 * Replaces a filler batch at the end of a log with a synthetic transaction marker in fetch responses (docs/development/faults.md MR10).
 *
 * A filler is a batch without records that only covers offsets. A mirror or a restore stores one where its source has a marker.
 * If a log ends with a filler, librdkafka's position stays below the end offset and kafkajs refetches the filler forever. Storing
 * real markers instead would not fix existing copies and backups.
 *
 * Data plane: a read that does not end with a filler costs one header field.
 */
import { hadTombstone, isFiller, replacesMarker } from '../../records/batch-filter.ts'
import {
  assignOffsets,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  readBatchHeader,
} from '../../records/batch-header.ts'
import { buildEndTransactionMarker } from '../../records/control-batch.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import type { LogSlice } from '../log-slice.ts'

/** The fields of the synthetic transaction marker. No producer has this producer ID, so the marker ends no transaction. */
const MARKER = {
  producerId: Number.MAX_SAFE_INTEGER,
  producerEpoch: 0,
  coordinatorEpoch: 0,
  timestampMs: 0,
  verdict: 'commit',
} as const

export function withFinalMarker(slice: LogSlice, lastStableOffset: number): readonly Uint8Array[] {
  const { chunks, endOffset } = slice
  const chunk = chunks.at(-1)
  if (chunk === undefined || endOffset < lastStableOffset) return chunks
  const position = chunk.length - BATCH_HEADER_BYTES
  if (position < 0 || batchSizeAt(chunk, position) !== BATCH_HEADER_BYTES) return chunks
  // Walk the batches to find the real last one: the bytes tested above may be part of a record.
  const last = [...splitBatches(chunk)].at(-1)!
  const header = readBatchHeader(last)
  // Leave the last batch unchanged unless it is a filler (an empty batch) that a mirror or a restore wrote. When compaction
  // leaves a filler at the end of a log, it flags the filler as replacing a marker or a tombstone.
  if (!isFiller(header) || replacesMarker(header) || hadTombstone(last, 0)) return chunks
  const marker = buildEndTransactionMarker(MARKER)
  assignOffsets(marker, 0, header.baseOffset + header.lastOffsetDelta, header.leaderEpoch)
  return [...chunks.slice(0, -1), ...(position > 0 ? [chunk.subarray(0, position)] : []), marker]
}
