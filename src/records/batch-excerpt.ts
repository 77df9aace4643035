/** Copies some of the records of a batch into a smaller batch, so that a reader can free the memory of the others. */
import { sealCrc } from './batch-builder.ts'
import { BATCH_HEADER_BYTES, codecId, readBatchHeader, writeBatchHeader } from './batch-header.ts'
import { CodecSet } from './compression/codec-set.ts'
import { RecordError } from './record-error.ts'
import { readRecords } from './record-reader.ts'

/**
 * Returns a batch of the records from `startOffset` on, up to and including the one that reaches `bytesMin`. It ends at its last
 * record, unless no record follows. A compressed batch is returned whole, and so is a corrupt one, whose reader reports it.
 */
export function excerptOf(batch: Uint8Array, startOffset: number, bytesMin: number): Uint8Array {
  const header = readBatchHeader(batch)
  if (codecId(header.attributes) !== 0) return batch
  try {
    const cursor = readRecords(batch, new CodecSet({ canWrite: false }))
    cursor.skipTo(startOffset)
    const { unreadBytes, remaining } = cursor
    while (unreadBytes - cursor.unreadBytes < bytesMin && cursor.next());
    const records = batch.subarray(batch.length - unreadBytes, batch.length - cursor.unreadBytes)
    const excerpt = new Uint8Array(BATCH_HEADER_BYTES + records.length)
    excerpt.set(records, BATCH_HEADER_BYTES)
    writeBatchHeader(excerpt, 0, {
      ...header,
      batchSize: excerpt.length,
      recordCount: remaining - cursor.remaining,
      lastOffsetDelta: cursor.remaining === 0 ? header.lastOffsetDelta : cursor.offset - header.baseOffset,
    })
    sealCrc(excerpt)
    return excerpt
  } catch (thrown) {
    if (thrown instanceof RecordError) return batch
    throw thrown
  }
}
