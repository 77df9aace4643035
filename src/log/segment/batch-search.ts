/** Finds the next valid batch after invalid bytes in a segment. Control plane. */
import type { File } from '../../env/index.ts'
import { BATCH_HEADER_BYTES, baseOffsetAt, MAGIC, magicAt } from '../../records/batch-header.ts'
import { findHeaderFault } from '../../records/batch-validator.ts'
import { findNextValid } from '../fs/torn-write.ts'
import { scanBatches } from './batch-scan.ts'

/** @returns The position of the first valid batch in the range whose base offset is at least `offsetMin`, or null. */
export function findNextBatch(
  file: File,
  startPosition: number,
  endPosition: number,
  offsetMin: number,
): Promise<number | null> {
  return findNextValid(file, startPosition, endPosition, {
    headerBytes: BATCH_HEADER_BYTES,
    mayBegin: (bytes, at, position) =>
      magicAt(bytes, at) === MAGIC &&
      findHeaderFault(bytes, at, endPosition - position) === null &&
      baseOffsetAt(bytes, at) >= offsetMin,
    isValid: async (position) => {
      const range = { startPosition: position, endPosition, verifies: true }
      return (await scanBatches(file, range, () => false)).fault === null
    },
  })
}
