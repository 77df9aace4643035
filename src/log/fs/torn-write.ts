/**
 * What an interrupted write can leave in a file, for the readers of segments and of the journal. In the disk model
 * (docs/development/recovery-design.md) an unsynced sector holds its new bytes or zeros, and the file may end early. Invalid bytes that are neither
 * zeros nor missing, with valid data after them, were therefore changed after they were written. Control plane.
 */
import type { File } from '../../env/index.ts'

/** The smallest unit in which a disk writes. */
const SECTOR_BYTES = 512
const READ_BYTES = 2 ** 20

export function nextSectorStart(position: number): number {
  return (Math.floor(position / SECTOR_BYTES) + 1) * SECTOR_BYTES
}

/** Whether the range is all zeros within at least one sector. */
export async function hasZeroSector(
  file: File,
  startPosition: number,
  endPosition: number,
): Promise<boolean> {
  for (let position = startPosition; position < endPosition;) {
    const readEnd = Math.min(endPosition, nextSectorStart(position + READ_BYTES))
    const bytes = await file.read(position, readEnd - position)
    for (let at = 0; at < bytes.length;) {
      const next = nextSectorStart(position + at) - position
      if (isZero(bytes.subarray(at, next))) return true
      at = next
    }
    position = readEnd
  }
  return false
}

/** The position after the last byte of the range that is not zero; `startPosition` if there is none. */
export async function findDataEnd(file: File, startPosition: number, endPosition: number): Promise<number> {
  for (let end = endPosition; end > startPosition; end -= READ_BYTES) {
    const start = Math.max(startPosition, end - READ_BYTES)
    const bytes = await file.read(start, end - start)
    // Use a plain loop: a journal ends with 256 KiB of padding, and a callback per byte would slow every startup.
    let last = bytes.length - 1
    while (last >= 0 && bytes[last] === 0) last--
    if (last >= 0) return start + last + 1
  }
  return startPosition
}

export function isZero(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === 0)
}

export interface Search {
  readonly headerBytes: number
  /** A cheap test of whether a batch or frame may begin at index `at` of `bytes`, which is `position` in the file. */
  mayBegin(bytes: Uint8Array, at: number, position: number): boolean
  /** Fully validates the batch or journal frame that may begin at `position`. */
  isValid(position: number): Promise<boolean>
}

/** The most candidate headers that one search verifies. Record values can imitate headers, and each candidate costs a checksum. */
const CANDIDATES_MAX = 256

/** The first position in the range at which a valid batch or frame begins, or null. */
export async function findNextValid(
  file: File,
  startPosition: number,
  endPosition: number,
  search: Search,
): Promise<number | null> {
  let candidates = 0
  for (let position = startPosition; position < endPosition; position += READ_BYTES) {
    const bytes = await file.read(
      position,
      Math.min(READ_BYTES + search.headerBytes - 1, endPosition - position),
    )
    for (let at = 0; at + search.headerBytes <= bytes.length; at++) {
      if (!search.mayBegin(bytes, at, position + at)) continue
      if (await search.isValid(position + at)) return position + at
      if (++candidates === CANDIDATES_MAX) return null
    }
  }
  return null
}
