/**
 * Reads for consumers, which omit the empty batches that compaction leaves. Followers read the log unfiltered.
 *
 * segmentio/kafka-go panics on consecutive empty batches, and kafkajs refetches a response without records forever. A
 * response therefore has at most one empty batch, as its last, where it advances the consumer's position. It consists of
 * that batch alone only if no record is left below `endOffset`.
 *
 * Data plane: two header fields per batch; nothing is copied.
 */
import type { BufferLease } from '../../base/buffer-pool.ts'
import { baseOffsetAt, batchSizeAt, recordCountAt } from '../../records/batch-header.ts'
import type { LogSlice } from '../log-slice.ts'

interface Readable {
  read(
    startOffset: number,
    endOffset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
    lease?: BufferLease,
  ): LogSlice | Promise<LogSlice>
}

/** As `PartitionLog.read`. */
export function readPastEmpty(
  log: Readable,
  startOffset: number,
  endOffset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
  lease?: BufferLease,
): LogSlice | Promise<LogSlice> {
  const slice = log.read(startOffset, endOffset, bytesMax, atLeastOneBatch, lease)
  if (slice instanceof Promise) {
    return slice.then((read) =>
      hasRecord(read)
        ? withoutEmpty(read)
        : readToNextRecord(log, read, endOffset, bytesMax, atLeastOneBatch, lease),
    )
  }
  return hasRecord(slice)
    ? withoutEmpty(slice)
    : readToNextRecord(log, slice, endOffset, bytesMax, atLeastOneBatch, lease)
}

/** Reads on to the next slice that has a record. If there is none, returns the last slice. */
async function readToNextRecord(
  log: Readable,
  empty: LogSlice,
  endOffset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
  lease?: BufferLease,
): Promise<LogSlice> {
  for (let last = empty; ;) {
    const slice = await log.read(last.endOffset, endOffset, bytesMax, atLeastOneBatch, lease)
    if (slice.bytes === 0) return withoutEmpty(last)
    if (hasRecord(slice)) return withoutEmpty(slice)
    last = slice
  }
}

/** Removes every empty batch except one that ends the slice. */
function withoutEmpty(slice: LogSlice): LogSlice {
  const chunks: Uint8Array[] = []
  let remaining = slice.bytes
  let bytes = slice.bytes
  for (const chunk of slice.chunks) {
    let start = 0
    for (let at = 0; at < chunk.length;) {
      const size = batchSizeAt(chunk, at)
      remaining -= size
      if (recordCountAt(chunk, at) === 0 && remaining > 0) {
        if (at > start) chunks.push(chunk.subarray(start, at))
        start = at + size
        bytes -= size
      }
      at += size
    }
    if (start < chunk.length) chunks.push(start === 0 ? chunk : chunk.subarray(start))
  }
  if (bytes === slice.bytes) return slice
  return { ...slice, chunks, bytes, startOffset: baseOffsetAt(chunks[0]!, 0) }
}

/** Whether the slice has a record. Also true for a slice without batches, where there is nothing to skip. */
function hasRecord(slice: LogSlice): boolean {
  if (slice.bytes === 0) return true
  for (const chunk of slice.chunks) {
    for (let at = 0; at < chunk.length; at += batchSizeAt(chunk, at))
      if (recordCountAt(chunk, at) > 0) return true
  }
  return false
}
