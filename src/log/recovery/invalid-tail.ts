/**
 * Examines what follows the valid part of a log, and tells corruption from a torn write (Alagappan et al., "Protocol-Aware
 * Recovery for Consensus-Based Storage", FAST 2018).
 *
 * A valid batch after the fault proves nothing alone, because unsynced sectors reach the disk in any order. The tail is corrupt
 * if there is such a batch and no lost sector or early end of the file explains the fault: see `torn-write.ts`. A crash alone
 * therefore never makes a log corrupt. Reads only. Control plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import type { File } from '../../env/index.ts'
import {
  BATCH_HEADER_BYTES,
  baseOffsetAt,
  batchSizeAt,
  CRC_RANGE_START,
  crcAt,
  lastOffsetAt,
  leaderEpochAt,
  MAGIC,
  magicAt,
  NO_LEADER_EPOCH,
} from '../../records/batch-header.ts'
import type { PooledDirectory } from '../fs/file-pool.ts'
import { hasZeroSector, nextSectorStart } from '../fs/torn-write.ts'
import { BATCH_BYTES_MAX, scanBatches } from '../segment/batch-scan.ts'
import { findNextBatch } from '../segment/batch-search.ts'
import type { Segment } from '../segment/segment.ts'
import type { ValidEnd } from './chain-check.ts'

/** The size of a batch's first four fields: base offset, length, leader epoch and magic. The magic is never zero. */
const PREFIX_BYTES = 17
/** The most invalid ranges to skip in one segment. Each one costs a search for the next valid batch. */
const FAULTS_MAX = 1000

export interface InvalidTail {
  readonly isCorrupt: boolean
  /** The end of the last valid batch after the fault, or the offset of the fault. */
  readonly endOffset: number
  /** The leader epoch of the last valid batch after the fault, or -1. */
  readonly leaderEpoch: number
}

export async function examineTail(
  pool: Pick<PooledDirectory, 'withFile'>,
  segments: readonly Pick<Segment, 'path' | 'writtenBytes'>[],
  end: ValidEnd,
): Promise<InvalidTail> {
  const last = { endOffset: end.offset, leaderEpoch: NO_LEADER_EPOCH }
  const segment = segments[end.segmentIndex]!
  const next = await pool.withFile(segment.path, (file) =>
    walkValid(file, end.position + 1, segment.writtenBytes, last),
  )
  for (const later of segments.slice(end.segmentIndex + 1))
    await pool.withFile(later.path, (file) => walkValid(file, 0, later.writtenBytes, last))
  const isCorrupt =
    last.endOffset > end.offset &&
    !(await pool.withFile(segment.path, (file) => mayBeTorn(file, end, next, segment.writtenBytes)))
  return { isCorrupt, ...last }
}

/** Advances `last` over the valid batches in the range. @returns The position of the first, or null. */
async function walkValid(
  file: File,
  startPosition: number,
  endPosition: number,
  last: { endOffset: number; leaderEpoch: number },
): Promise<number | null> {
  let first: number | null = null
  for (let position = startPosition, faults = 0; faults < FAULTS_MAX; faults++) {
    const found = await findNextBatch(file, position, endPosition, last.endOffset)
    if (found === null) break
    first ??= found
    const scan = await scanBatches(
      file,
      { startPosition: found, endPosition, verifies: true },
      (bytes, at) => {
        last.endOffset = Math.max(last.endOffset, lastOffsetAt(bytes, at) + 1)
        last.leaderEpoch = leaderEpochAt(bytes, at)
        return true
      },
    )
    position = scan.position + 1
  }
  return first
}

/** Whether an interrupted write can explain the invalid bytes. @param next - The position of the next valid batch in this file. */
async function mayBeTorn(
  file: File,
  { position, offset }: ValidEnd,
  next: number | null,
  fileBytes: number,
): Promise<boolean> {
  if (fileBytes - position < BATCH_HEADER_BYTES) return true
  const header = await file.read(position, BATCH_HEADER_BYTES)
  const batchEnd = position + batchSizeAt(header, 0)
  const invalidEnd = next ?? fileBytes
  const isExpected = magicAt(header, 0) === MAGIC && baseOffsetAt(header, 0) === offset
  // The header's first fields are intact, so the first sector was written. Look for a lost sector after it.
  if (isExpected && batchEnd === invalidEnd) return hasZeroSector(file, nextSectorStart(position), batchEnd)
  if (await hasZeroSector(file, position, position + PREFIX_BYTES)) return true
  if (isExpected && batchEnd > invalidEnd) {
    // Either the length field is corrupt, or the batch is unfinished and `next` lies inside one of its record values. The CRC
    // tells which.
    if (await hasCrc(file, position, invalidEnd, crcAt(header, 0))) return false
    return batchEnd > fileBytes || hasZeroSector(file, position, batchEnd)
  }
  const hasSize = batchEnd >= position + BATCH_HEADER_BYTES && batchEnd < invalidEnd
  if (hasSize && (await hasZeroSector(file, position, batchEnd))) return true
  return hasZeroSector(file, position, invalidEnd)
}

async function hasCrc(file: File, position: number, endPosition: number, crc: number): Promise<boolean> {
  const size = endPosition - position
  if (size < BATCH_HEADER_BYTES || size > BATCH_BYTES_MAX) return false
  return crc32c(await file.read(position, size), CRC_RANGE_START) === crc
}
