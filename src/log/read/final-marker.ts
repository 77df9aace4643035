/**
 * A mirror or a restore stores a filler where its source has a transaction marker. If a log ends with one, librdkafka's position stays
 * below the end offset and kafkajs fetches it forever, so consumers get a marker instead (docs/development/faults.md MR10).
 *
 * Storing the markers would not cure existing copies and backups. Data plane: a read without a final filler costs one header field.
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

/** No producer has this ID, so the marker ends no transaction. */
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
  // Those bytes may belong to a record.
  const last = [...splitBatches(chunk)].at(-1)!
  const header = readBatchHeader(last)
  // Compaction flags each filler that it leaves at the end.
  if (!isFiller(header) || replacesMarker(header) || hadTombstone(last, 0)) return chunks
  const marker = buildEndTransactionMarker(MARKER)
  assignOffsets(marker, 0, header.baseOffset + header.lastOffsetDelta, header.leaderEpoch)
  return [...chunks.slice(0, -1), ...(position > 0 ? [chunk.subarray(0, position)] : []), marker]
}
