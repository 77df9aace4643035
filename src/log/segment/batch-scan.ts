/**
 * Scans the batches of a segment file, for recovery, for rebuilding derived state, and for `dump`.
 *
 * With `verifies`, every byte is read and every CRC is checked. Without it, for bytes that are known to be valid, only
 * headers are read: one small read per batch that is longer than the buffer. Transaction markers are always read whole and
 * checked, because their outcome is not in the header.
 *
 * A scan holds at most `READ_BYTES`, or one batch of at most `BATCH_BYTES_MAX`.
 */
import type { File } from '../../env/index.ts'
import { attributesAt, BATCH_HEADER_BYTES, batchSizeAt } from '../../records/batch-header.ts'
import { findBatchFault, findHeaderFault } from '../../records/batch-validator.ts'
import { isMarker } from '../../records/control-batch.ts'

/** The size of each file read when the scan checks CRCs (`verifies`). */
const READ_BYTES = 2 ** 20

/** The size of each file read when the scan reads only batch headers (`verifies` is false). */
const HEADER_READ_BYTES = 2 ** 16

/** The largest plausible batch. No request frame can carry more, so a larger length is corrupt. */
export const BATCH_BYTES_MAX = 2 ** 28

export interface ScanResult {
  /** Where the scan stopped: the end, the batch at which `visit` returned false, or the first fault. */
  readonly position: number
  /** The fault at `position`, or null. */
  readonly fault: string | null
}

export interface ScanRange {
  /** Position of a batch. */
  readonly startPosition: number
  /** End of the bytes to walk, exclusive; at most the file's size. */
  readonly endPosition: number
  readonly verifies: boolean
}

/**
 * Calls `visit` for each batch in order, until it returns false.
 *
 * @param visit - Receives a buffer, the batch's start in it, and its position in the file. The buffer holds the header, and
 *   with `verifies` the whole batch. It is borrowed until `visit` returns.
 */
export async function scanBatches(
  file: File,
  range: ScanRange,
  visit: (bytes: Uint8Array, at: number, position: number) => boolean,
): Promise<ScanResult> {
  const { endPosition, verifies } = range
  const readBytes = verifies ? READ_BYTES : HEADER_READ_BYTES
  // Use a plain `Uint8Array`, not a `Buffer`: `visit` callbacks copy bytes with `slice`, which on a `Buffer` returns a view
  // instead of a copy.
  let memory: Uint8Array = new Uint8Array(0)
  const read = (from: number, length: number): Promise<Uint8Array> => {
    if (memory.length < length) memory = new Uint8Array(length)
    return file.read(from, length, memory)
  }
  let position = range.startPosition
  let buffer = memory
  let bufferPosition = position
  while (position < endPosition) {
    const available = endPosition - position
    let at = position - bufferPosition
    if (at < 0 || at + Math.min(BATCH_HEADER_BYTES, available) > buffer.length) {
      buffer = await read(position, Math.min(readBytes, available))
      bufferPosition = position
      at = 0
      if (buffer.length < Math.min(BATCH_HEADER_BYTES, available))
        return { position, fault: endsEarly(buffer.length) }
    }
    const headerFault = findHeaderFault(buffer, at, available)
    if (headerFault !== null) return { position, fault: headerFault }
    const size = batchSizeAt(buffer, at)
    if (size > BATCH_BYTES_MAX)
      return { position, fault: `Batch size is ${size} bytes: expected at most ${BATCH_BYTES_MAX}` }
    if (verifies || isMarker(attributesAt(buffer, at))) {
      if (at + size > buffer.length) {
        buffer = await read(position, Math.min(Math.max(readBytes, size), available))
        bufferPosition = position
        at = 0
        if (buffer.length < size) return { position, fault: endsEarly(buffer.length) }
      }
      const fault = findBatchFault(buffer, at, buffer.length - at)
      if (fault !== null) return { position, fault }
    }
    if (!visit(buffer, at, position)) return { position, fault: null }
    position += size
  }
  return { position, fault: null }
}

function endsEarly(found: number): string {
  return `File ends early: ${found} bytes left`
}
