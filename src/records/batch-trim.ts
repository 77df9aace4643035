/**
 * Drops the records at both ends of an uncompressed batch, for a reader that needs few of them. The result has the form that
 * compaction leaves: the same offset range and base timestamp, with fewer records. Data plane.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { sealCrc } from './batch-builder.ts'
import {
  BATCH_HEADER_BYTES,
  codecId,
  CRC_RANGE_START,
  readBatchHeader,
  writeBatchHeader,
} from './batch-header.ts'
import { VarintCursor } from './varint-cursor.ts'

/** Below this size, sending the whole batch costs less than trimming it. */
const TRIM_BYTES_MIN = 4096

/**
 * @param batch - Exactly one batch; it is not changed.
 * @returns A batch with at least the records from `startOffset` up to `endOffset`: `batch` itself if it is compressed or
 *   corrupt, or if trimming would save less than half.
 */
export function trimBatch(batch: Uint8Array, startOffset: number, endOffset: number): Uint8Array {
  if (batch.length < TRIM_BYTES_MIN) return batch
  const header = readBatchHeader(batch)
  if (codecId(header.attributes) !== 0 || 2 * (endOffset - startOffset) > header.recordCount) return batch
  // A new checksum must not hide corruption from the reader.
  if (crc32c(batch, CRC_RANGE_START, batch.length) !== header.crc) return batch
  const cursor = new VarintCursor(batch, BATCH_HEADER_BYTES, batch.length)
  let startPosition = BATCH_HEADER_BYTES
  let endPosition = BATCH_HEADER_BYTES
  let recordCount = 0
  for (let index = 0; index < header.recordCount; index++) {
    const length = cursor.varint()
    const recordEnd = cursor.position + length
    cursor.position++ // attributes
    cursor.varlong() // timestamp delta
    const offset = header.baseOffset + cursor.varint()
    if (offset >= endOffset) break
    if (offset < startOffset) startPosition = recordEnd
    else recordCount++
    cursor.position = endPosition = recordEnd
  }
  if (recordCount === 0) return batch
  const trimmed = new Uint8Array(BATCH_HEADER_BYTES + endPosition - startPosition)
  trimmed.set(batch.subarray(startPosition, endPosition), BATCH_HEADER_BYTES)
  writeBatchHeader(trimmed, 0, { ...header, batchSize: trimmed.length, recordCount })
  sealCrc(trimmed)
  return trimmed
}
