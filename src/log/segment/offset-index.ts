/**
 * Offset index: maps an offset to a byte position in the segment's `.log`.
 *
 *   entry := relativeOffset: uint32 | position: uint32        8 bytes, big-endian, both ascending
 *
 * `relativeOffset` is the last offset of a batch, relative to the segment's base offset; `position` is where that batch
 * starts. As in Kafka, the first batch after every `indexIntervalBytes` gets an entry. A lookup finds the last entry at or
 * below the target offset, and the caller scans forward from there.
 *
 * A cache: see `index-file.ts`. `Segment` checks an entry against its batch before using it.
 */
import { setInt32At, uint32At } from '../../records/integers.ts'
import type { IndexFile } from './index-file.ts'

export const OFFSET_INDEX_ENTRY_BYTES = 8

export interface OffsetIndexEntry {
  /** Last offset of the batch, relative to the segment's base offset. */
  readonly relativeOffset: number
  /** Where the batch begins. */
  readonly position: number
}

/** Appends an entry. Both values must exceed those of the last entry. */
export function addOffsetEntry(index: IndexFile, relativeOffset: number, position: number): void {
  const place = index.extend()
  setInt32At(place.bytes, place.position, relativeOffset)
  setInt32At(place.bytes, place.position + 4, position)
}

/** The last entry at or below `relativeOffset`, or null. */
export async function findOffsetEntry(
  index: IndexFile,
  relativeOffset: number,
): Promise<OffsetIndexEntry | null> {
  const found = await index.findLast((entries, position) => uint32At(entries, position) <= relativeOffset)
  return found === null ? null : decode(found.bytes)
}

/** Reads entry number `at`, which must be below `index.count`. */
export async function offsetEntryAt(index: IndexFile, at: number): Promise<OffsetIndexEntry> {
  return decode(await index.entryAt(at))
}

/** Keeps the entries of batches that begin below `position`. Must not be called during a flush. */
export async function truncateOffsetIndex(index: IndexFile, position: number): Promise<void> {
  const found = await index.findLast((entries, at) => uint32At(entries, at + 4) < position)
  index.truncate(found === null ? 0 : found.index + 1)
}

function decode(bytes: Uint8Array): OffsetIndexEntry {
  return { relativeOffset: uint32At(bytes, 0), position: uint32At(bytes, 4) }
}
