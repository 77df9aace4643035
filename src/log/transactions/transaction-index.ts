/**
 * Kafka's `<base offset>.txnindex`: the aborted transactions whose markers are in that segment.
 *
 *   entry := version: int16 = 0 | producerId: int64 | firstOffset: int64 | lastOffset: int64 | lastStableOffset: int64
 *
 * The format has no checksum, and a segment without aborts has no file, so a lost or damaged file would expose aborted
 * records. Producer snapshots therefore carry an `IndexChecksum` for each file, and recovery trusts nothing else.
 * Checkpoints replace the files atomically. Control plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { int16At, int64At, setInt64At } from '../../records/integers.ts'
import { isResourceExhausted, writeAtomically } from '../fs/atomic-file.ts'
import { offsetFileName, TRANSACTION_INDEX_SUFFIX } from '../fs/file-names.ts'
import type { LogDependencies } from '../log-options.ts'
import type { Segment } from '../segment/segment.ts'
import type { AbortedTransaction, AbortedTransactions } from './aborted-transactions.ts'

export const TRANSACTION_INDEX_ENTRY_BYTES = 34
/** The value of `Segment.transactionIndexCrc` when a file may exist and its content is unknown. */
export const UNKNOWN_CRC = -1

/** The CRC-32C of the entries whose markers are in `[startOffset, endOffset)`. */
export interface IndexChecksum {
  readonly startOffset: number
  readonly endOffset: number
  readonly crc: number
}

export function encodeTransactionIndex(entries: readonly AbortedTransaction[]): Uint8Array {
  const bytes = new Uint8Array(entries.length * TRANSACTION_INDEX_ENTRY_BYTES)
  for (const [index, entry] of entries.entries()) {
    const at = index * TRANSACTION_INDEX_ENTRY_BYTES
    setInt64At(bytes, at + 2, entry.producerId)
    setInt64At(bytes, at + 10, entry.firstOffset)
    setInt64At(bytes, at + 18, entry.lastOffset)
    setInt64At(bytes, at + 26, entry.lastStableOffset)
  }
  return bytes
}

/** The entries before the first one that is incomplete or malformed. */
export function decodeTransactionIndex(bytes: Uint8Array): AbortedTransaction[] {
  const entries: AbortedTransaction[] = []
  for (let at = 0; at + TRANSACTION_INDEX_ENTRY_BYTES <= bytes.length; at += TRANSACTION_INDEX_ENTRY_BYTES) {
    const entry = {
      producerId: int64At(bytes, at + 2),
      firstOffset: int64At(bytes, at + 10),
      lastOffset: int64At(bytes, at + 18),
      lastStableOffset: int64At(bytes, at + 26),
    }
    const isInRange = Object.values(entry).every((value) => Number.isSafeInteger(value) && value >= 0)
    if (int16At(bytes, at) !== 0 || !isInRange || entry.firstOffset >= entry.lastOffset) break
    entries.push(entry)
  }
  return entries
}

/** One checksum for each segment that has abort markers below `snapshotOffset`. */
export function indexChecksums(
  aborted: AbortedTransactions,
  segments: readonly Segment[],
  snapshotOffset: number,
): IndexChecksum[] {
  return segments.flatMap(({ baseOffset: startOffset }, index) => {
    const endOffset = Math.min(segments[index + 1]?.baseOffset ?? Infinity, snapshotOffset)
    const entries = aborted.endingIn(startOffset, endOffset)
    return entries.length === 0
      ? []
      : [{ startOffset, endOffset, crc: crc32c(encodeTransactionIndex(entries)) }]
  })
}

/**
 * Makes the files hold exactly the aborts below `endOffset`. Runs on the log's maintenance queue.
 *
 * @returns False if the disk is full. @throws {FileError} For any other failure.
 */
export async function saveTransactionIndexes(
  { files, directory, logger }: LogDependencies,
  aborted: AbortedTransactions,
  segments: readonly Segment[],
  endOffset: number,
): Promise<boolean> {
  for (const [index, segment] of segments.entries()) {
    const segmentEnd = Math.min(segments[index + 1]?.baseOffset ?? Infinity, endOffset)
    const bytes = encodeTransactionIndex(aborted.endingIn(segment.baseOffset, segmentEnd))
    const crc = bytes.length === 0 ? null : crc32c(bytes)
    if (crc === segment.transactionIndexCrc) continue
    const name = offsetFileName(segment.baseOffset, TRANSACTION_INDEX_SUFFIX)
    segment.transactionIndexCrc = UNKNOWN_CRC
    try {
      if (crc === null) {
        await files.remove(`${directory}/${name}`)
        await files.syncDirectory(directory)
      } else await writeAtomically(files, directory, name, bytes)
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      logger.warn('Cannot write a transaction index; keeping it in memory until the next checkpoint', {
        event: 'log.transaction_index_write_failed',
        path: `${directory}/${name}`,
        error,
      })
      return false
    }
    segment.transactionIndexCrc = crc
  }
  return true
}
