/**
 * The bytes of a journal file. Integers are big-endian.
 *
 *   file  := frame*
 *   frame := crc: uint32 | size: uint32 | version: int16 | sequence: int64 | entry* | syncedBytes: uint32 (version 2)
 *   entry := ownerSize: int16 | owner | baseOffset: int64 | endOffset: int64 | size: uint32 | batches
 *   owner := "<topic>-<partition> <topic id>" in ASCII
 *
 * A frame's `size` is its whole length, and `crc` is the CRC-32C of the bytes after it. `sequence` repeats the number in the
 * file's name, so that blocks of an older file are never valid in a newer one. `batches` are the bytes that were written to the
 * segment. An entry without batches revokes all earlier entries of its log.
 *
 * `syncedBytes` is how much of the file was synced before the frame was written: an invalid frame below it is corrupt, not torn.
 * A torn write leaves a frame that extends past the end of the file or has a wrong CRC. A format change needs a new version.
 * Data plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { int16At, int64At, setInt16At, setInt32At, setInt64At, uint32At } from '../../records/integers.ts'

const VERSION = 1
const VERSION_WITH_PROOF = 2
const PROOF_BYTES = 4
export const FRAME_HEADER_BYTES = 18
/** The maximum size of a frame, and thus of an entry. A frame is written in one call, which may block the event loop. */
export const FRAME_BYTES_MAX = 2 ** 20

const SIZE_POSITION = 4
const VERSION_POSITION = 8
const SEQUENCE_POSITION = 10
const OWNER_SIZE_BYTES = 2
/** The size of an entry's `baseOffset`, `endOffset` and `size` fields together. */
const RANGE_BYTES = 20

/** One write of one log. */
export interface JournalEntry {
  /** Identifies the log, as encoded by `encodeOwner`. */
  readonly owner: Uint8Array
  readonly baseOffset: number
  readonly endOffset: number
  readonly chunks: readonly Uint8Array[]
  /** The total size of the chunks. */
  readonly size: number
}

/** An entry within a frame. */
export interface DecodedEntry {
  /** The name of the log's directory. */
  readonly log: string
  readonly topicId: string
  readonly baseOffset: number
  readonly endOffset: number
  /** Where its batches begin in the frame. */
  readonly position: number
  readonly size: number
}

export function encodeOwner(log: string, topicId: string): Uint8Array {
  return new TextEncoder().encode(`${log} ${topicId}`)
}

export function encodedSize({ owner, size }: Pick<JournalEntry, 'owner' | 'size'>): number {
  return OWNER_SIZE_BYTES + owner.length + RANGE_BYTES + size
}

/** Builds one frame after another in the same memory. */
export class FrameBuilder {
  readonly #bytes = new Uint8Array(FRAME_BYTES_MAX)
  #end = FRAME_HEADER_BYTES

  hasSpaceFor(entry: JournalEntry): boolean {
    return this.#end + encodedSize(entry) + PROOF_BYTES <= FRAME_BYTES_MAX
  }

  add({ owner, baseOffset, endOffset, chunks, size }: JournalEntry): void {
    const bytes = this.#bytes
    setInt16At(bytes, this.#end, owner.length)
    bytes.set(owner, this.#end + OWNER_SIZE_BYTES)
    let position = this.#end + OWNER_SIZE_BYTES + owner.length
    setInt64At(bytes, position, baseOffset)
    setInt64At(bytes, position + 8, endOffset)
    setInt32At(bytes, position + 16, size)
    position += RANGE_BYTES
    for (const chunk of chunks) {
      bytes.set(chunk, position)
      position += chunk.length
    }
    this.#end = position
  }

  /**
   * Completes the frame's header and CRC.
   *
   * @param syncedBytes - Null writes version 1, for a file that appears only after it has been synced.
   * @returns The frame, borrowed until the next `add`.
   */
  seal(sequence: number, syncedBytes: number | null = null): Uint8Array {
    const frame = this.#bytes.subarray(0, this.#end + (syncedBytes === null ? 0 : PROOF_BYTES))
    // Cap `syncedBytes` to fit its 32-bit field. Understating how much of the file was synced is safe.
    if (syncedBytes !== null) setInt32At(frame, this.#end, Math.min(syncedBytes, 2 ** 31 - 1))
    this.#end = FRAME_HEADER_BYTES
    setInt32At(frame, SIZE_POSITION, frame.length)
    setInt16At(frame, VERSION_POSITION, syncedBytes === null ? VERSION : VERSION_WITH_PROOF)
    setInt64At(frame, SEQUENCE_POSITION, sequence)
    setInt32At(frame, 0, crc32c(frame, SIZE_POSITION))
    return frame
  }
}

/** The length of the frame that begins with `header`; null if this is not a frame of the file with that sequence number. */
export function findFrameSize(header: Uint8Array, sequence: number, at = 0): number | null {
  if (header.length - at < FRAME_HEADER_BYTES || int64At(header, at + SEQUENCE_POSITION) !== sequence)
    return null
  const size = uint32At(header, at + SIZE_POSITION)
  return size >= FRAME_HEADER_BYTES && size <= FRAME_BYTES_MAX ? size : null
}

/**
 * Decodes a frame's entries. Returns `torn` for a wrong size or CRC, and `unsupported` for an intact frame in an unknown format.
 *
 * @param frame - Must hold at least a frame header.
 */
export function decodeFrame(frame: Uint8Array): DecodedEntry[] | 'torn' | 'unsupported' {
  const isWhole = uint32At(frame, SIZE_POSITION) === frame.length
  if (!isWhole || uint32At(frame, 0) !== crc32c(frame, SIZE_POSITION) >>> 0) return 'torn'
  const version = int16At(frame, VERSION_POSITION)
  const end = frame.length - (version === VERSION_WITH_PROOF ? PROOF_BYTES : 0)
  if ((version !== VERSION && version !== VERSION_WITH_PROOF) || end < FRAME_HEADER_BYTES)
    return 'unsupported'
  const decoder = new TextDecoder()
  const entries: DecodedEntry[] = []
  for (let start = FRAME_HEADER_BYTES; start < end;) {
    if (start + OWNER_SIZE_BYTES > end) return 'unsupported'
    const ownerStart = start + OWNER_SIZE_BYTES
    const ownerEnd = ownerStart + int16At(frame, start)
    const position = ownerEnd + RANGE_BYTES
    if (ownerEnd <= ownerStart || position > end) return 'unsupported'
    const [log, topicId] = decoder.decode(frame.subarray(ownerStart, ownerEnd)).split(' ')
    const size = uint32At(frame, ownerEnd + 16)
    start = position + size
    if (log === undefined || topicId === undefined || start > end) return 'unsupported'
    const baseOffset = int64At(frame, ownerEnd)
    entries.push({ log, topicId, baseOffset, endOffset: int64At(frame, ownerEnd + 8), position, size })
  }
  return entries
}

/** How much of the file was synced before a valid frame was written; null if its version does not record that. */
export function syncedBytesOf(frame: Uint8Array): number | null {
  const hasProof = int16At(frame, VERSION_POSITION) === VERSION_WITH_PROOF
  return hasProof ? uint32At(frame, frame.length - PROOF_BYTES) : null
}
