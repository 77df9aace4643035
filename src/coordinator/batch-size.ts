/** Bounds the size of records before they are written, so that an oversized write is rejected before it changes state. */
import type { EncodedRecord } from './record-codec.ts'

/** The most bytes that a record takes in a batch besides its key and value: six varints and two bytes (records/record-walk.ts). */
const RECORD_OVERHEAD_BYTES_MAX = 24

/** An upper bound on the bytes that the records take in a batch, excluding the batch header. */
export function recordBytesMax(encoded: readonly EncodedRecord[]): number {
  let bytes = 0
  for (const { key, value } of encoded) bytes += RECORD_OVERHEAD_BYTES_MAX + key.length + (value?.length ?? 0)
  return bytes
}
