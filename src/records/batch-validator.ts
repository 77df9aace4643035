/**
 * Validates stored or fetched batches for recovery, followers and consumers, by checking the header and the CRC-32C. Data plane.
 * What a producer may send is checked by produced-header.ts and produced-records.ts.
 *
 * @see KIP-98 (format), docs/development/faults.md ST-1, ST-3.
 */
import { crc32c } from '../bytes/crc32c.ts'
import {
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  crcAt,
  CRC_RANGE_START,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  magicAt,
  NO_LEADER_EPOCH,
  recordCountAt,
} from './batch-header.ts'

/**
 * Checks the fixed part of a batch in a log: everything that can be checked with `BATCH_HEADER_BYTES` bytes
 * at hand, before the rest is read.
 *
 * @param available - Bytes from `position` to the end of the file or response; the batch must lie within.
 * @returns What is wrong, with the value found and the one expected, or null.
 */
export function findHeaderFault(bytes: Uint8Array, position: number, available: number): string | null {
  if (available < BATCH_HEADER_BYTES)
    return `Batch is truncated: ${available} bytes of a header of ${BATCH_HEADER_BYTES}`
  const size = batchSizeAt(bytes, position)
  if (size < BATCH_HEADER_BYTES) return `Batch size is ${size} bytes: expected at least ${BATCH_HEADER_BYTES}`
  if (size > available) return `Batch is truncated: ${available} of ${size} bytes`
  const magic = magicAt(bytes, position)
  if (magic !== MAGIC) return `Batch format is ${magic}: expected ${MAGIC}`
  const baseOffset = baseOffsetAt(bytes, position)
  const lastOffsetDelta = lastOffsetDeltaAt(bytes, position)
  if (baseOffset < 0 || !Number.isSafeInteger(baseOffset + lastOffsetDelta)) {
    return `Base offset is ${baseOffset}: expected 0 to 2^53 - 1`
  }
  if (lastOffsetDelta < 0) return `Last offset delta is ${lastOffsetDelta}: expected 0 or more`
  const recordCount = recordCountAt(bytes, position)
  if (recordCount < 0 || recordCount > lastOffsetDelta + 1) {
    return `Record count is ${recordCount}: expected 0 to ${lastOffsetDelta + 1}`
  }
  const leaderEpoch = leaderEpochAt(bytes, position)
  if (leaderEpoch < NO_LEADER_EPOCH)
    return `Leader epoch is ${leaderEpoch}: expected ${NO_LEADER_EPOCH} or more`
  return null
}

/**
 * Checks a batch in a log or in a fetch response: structure, then CRC.
 *
 * The first 17 bytes are outside the CRC. A caller that knows the neighbours must check that the base offset continues the
 * previous batch and that the leader epoch has not decreased (docs/development/faults.md, ST-3).
 *
 * @param available - How many bytes from `position` on are present in `bytes`.
 * @returns What is wrong, with the value found and the one expected, or null for a valid batch.
 */
export function findBatchFault(bytes: Uint8Array, position: number, available: number): string | null {
  return findHeaderFault(bytes, position, available) ?? findCrcFault(bytes, position)
}

/** Compares the CRC field of a whole batch with the bytes it covers. */
export function findCrcFault(bytes: Uint8Array, position: number): string | null {
  const actual = crc32c(bytes, position + CRC_RANGE_START, position + batchSizeAt(bytes, position))
  const wanted = crcAt(bytes, position)
  return actual === wanted ? null : `CRC-32C of the batch is ${hex(actual)}: its header says ${hex(wanted)}`
}

function hex(crc: number): string {
  return `0x${crc.toString(16).padStart(8, '0')}`
}
