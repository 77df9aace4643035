/**
 * One file of the journal.
 *
 *   ──── frames ────┤ size ├── padding: synced zeros ──┤
 *
 * A sync of an overwrite flushes only data, while a sync of an append must also record the new size and blocks. Small commits
 * therefore overwrite padding that an earlier commit appended. Reusing old files would save no more, and would put old frames
 * behind the new ones. With zeros, an unsynced sector still holds new bytes or zeros, as `torn-write.ts` requires.
 *
 * Invariant: the file holds nothing but its own frames, in order and without gaps, followed by zeros. Data plane.
 */
import type { File } from '../../env/index.ts'
import type { JournalMember } from './journal-member.ts'

/** Padding is written in pieces of this size. The page cache keeps a larger write in larger folios, which cost more to overwrite. */
const ZEROS = new Uint8Array(64 * 2 ** 10)

export class JournalFile {
  readonly sequence: number
  readonly path: string
  readonly handle: File
  /** For each log, the end offset of its last entry in this file. */
  readonly members = new Map<JournalMember, number>()
  /** The bytes that this file's entries count against the journal's size limit. */
  weight = 0
  #size = 0
  #paddingBytes = 0

  constructor(sequence: number, path: string, handle: File) {
    this.sequence = sequence
    this.path = path
    this.handle = handle
  }

  /** The file position at which the frames end and the padding begins. */
  get size(): number {
    return this.#size
  }

  get paddingBytes(): number {
    return this.#paddingBytes
  }

  get supportsPadding(): boolean {
    return this.handle.writeAt !== undefined
  }

  /**
   * Writes a frame after the last one. Returns and fails like `File.append`.
   *
   * @param frame - Borrowed until the write completes.
   */
  write(frame: Uint8Array): Promise<void> | undefined {
    const position = this.#size
    const overwrites = this.#paddingBytes > 0
    this.#size += frame.length
    this.#paddingBytes = Math.max(0, this.#paddingBytes - frame.length)
    return overwrites ? this.handle.writeAt!(position, frame) : this.handle.append([frame])
  }

  /** Appends zeros. Requires `supportsPadding`, and a sync before the next frame. @throws {FileError} */
  async pad(bytes: number): Promise<void> {
    this.#paddingBytes += bytes
    for (let left = bytes; left > 0; left -= ZEROS.length)
      await this.handle.append([ZEROS.subarray(0, Math.min(left, ZEROS.length))])
  }
}
