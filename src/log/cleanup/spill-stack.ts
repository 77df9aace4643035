/**
 * Stacks of records' offsets and keys in a scratch file, for a compaction pass whose keys exceed its memory. All stacks
 * share one append-only file, and each holds one block in memory.
 *
 *   block := previousPosition: int64 | previousSize: uint32 | previousCrc: uint32 | entry, newest first
 *   entry := link: varlong | previousTag: uint8, only if link < 0 | key
 *   tag   := key length × 2 + isExpired
 *
 * A stack knows the offset and tag of its top entry, and each entry restores those of the entry below it. `link` is the
 * distance between the two offsets, negated if the tags differ. In the same way a stack knows the position, size and
 * CRC-32C of its top block, so a corrupt, lost or misplaced write is detected before any entry is used.
 *
 * The file is never synced, and no other process reads it. Data plane of compaction.
 */
import { assert } from '../../base/assert.ts'
import { crc32c } from '../../bytes/crc32c.ts'
import { VARLONG_BYTES_MAX, varlongSize, writeVarlong } from '../../bytes/varint.ts'
import { type File, FileError } from '../../env/index.ts'
import { int64At, setInt32At, setInt64At, uint32At } from '../../records/integers.ts'
import { VarintCursor } from '../../records/varint-cursor.ts'

const HEADER_BYTES = 16
export const SPILLED_KEY_BYTES_MAX = 16
const ENTRY_BYTES_MAX = VARLONG_BYTES_MAX + 1 + SPILLED_KEY_BYTES_MAX

interface BlockAddress {
  readonly position: number
  /** The block's size in bytes. 0 means that there is no such block: the stack ends here. */
  readonly size: number
  readonly crc: number
}

export class SpillFile {
  readonly #file: File
  readonly #path: string
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #sizeBytes = 0

  /** @param file - Empty. The caller closes it. */
  constructor(file: File, path: string) {
    this.#file = file
    this.#path = path
  }

  /** The size of the blocks that wait for `flush`. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** Queues a block, which is readable after the next `flush`. @param block - The file takes ownership of the buffer. */
  add(block: Uint8Array): BlockAddress {
    const address = { position: this.#sizeBytes, size: block.length, crc: crc32c(block) }
    this.#pending.push(block)
    this.#pendingBytes += block.length
    this.#sizeBytes += block.length
    return address
  }

  /** @throws {FileError} */
  async flush(): Promise<void> {
    const blocks = this.#pending
    this.#pending = []
    this.#pendingBytes = 0
    if (blocks.length > 0) await this.#file.append(blocks)
  }

  /** @throws {FileError} `FILE_UNREADABLE`, also for a block that differs from what was written. */
  async read({ position, size, crc }: BlockAddress, memory: Uint8Array): Promise<Uint8Array> {
    const block = await this.#file.read(position, size, memory)
    if (block.length === size && crc32c(block) === crc) return block
    const message = `Cannot read ${this.#path}: the block at position ${position} is corrupt`
    throw new FileError('FILE_UNREADABLE', message, this.#path)
  }
}

/** One stack in the scratch file. Use it in this order: `push` all entries, `seal`, flush the file, then `load` and `pop`. */
export class SpillStack {
  readonly #file: SpillFile
  readonly #direction: 1 | -1
  /** The block being written. It is filled from its end, so that reading it forwards yields the newest entry first. */
  readonly #buffer: Uint8Array
  #freeBytes: number
  #cursor = new VarintCursor(new Uint8Array(0))
  #nextBlock: BlockAddress = { position: 0, size: 0, crc: 0 }
  #count = 0
  #offset = 0
  #tag = 0

  /**
   * @param direction - 1 if pushed offsets increase, -1 if they decrease.
   * @param buffer - Borrowed until `seal`. Its length is the block size.
   */
  constructor(file: SpillFile, direction: 1 | -1, buffer: Uint8Array) {
    this.#file = file
    this.#direction = direction
    this.#buffer = buffer
    this.#freeBytes = buffer.length
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** The offset of the top entry. */
  get offset(): number {
    return this.#offset
  }

  /** Whether the top entry is an expired tombstone. */
  get isExpired(): boolean {
    return (this.#tag & 1) === 1
  }

  /** Whether `pop` must be preceded by `load`. */
  get needsLoad(): boolean {
    return this.#cursor.position === this.#cursor.end
  }

  /** @param key - At most `SPILLED_KEY_BYTES_MAX` bytes; copied. */
  push(offset: number, isExpired: boolean, key: Uint8Array): void {
    const distance = this.isEmpty ? 1 : (offset - this.#offset) * this.#direction
    assert(distance > 0, 'Spilled offsets must be strictly monotonic')
    if (this.#freeBytes < HEADER_BYTES + ENTRY_BYTES_MAX) this.seal()
    const tag = key.length * 2 + (isExpired ? 1 : 0)
    const link = tag === this.#tag ? distance : -distance
    this.#freeBytes -= key.length
    this.#buffer.set(key, this.#freeBytes)
    if (link < 0) this.#buffer[--this.#freeBytes] = this.#tag
    this.#freeBytes -= varlongSize(link)
    writeVarlong(this.#buffer, this.#freeBytes, link)
    this.#offset = offset
    this.#tag = tag
    this.#count++
  }

  /** Moves the buffered entries to the file. */
  seal(): void {
    if (this.#freeBytes === this.#buffer.length) return
    const block = this.#buffer.slice(this.#freeBytes - HEADER_BYTES)
    setInt64At(block, 0, this.#nextBlock.position)
    setInt32At(block, 8, this.#nextBlock.size)
    setInt32At(block, 12, this.#nextBlock.crc)
    this.#nextBlock = this.#file.add(block)
    this.#freeBytes = this.#buffer.length
  }

  /**
   * Reads the block of the top entry.
   *
   * @param memory - At least the block size; borrowed until the block's last entry is popped.
   * @returns The bytes read. @throws As `SpillFile.read`.
   */
  async load(memory: Uint8Array): Promise<number> {
    const block = await this.#file.read(this.#nextBlock, memory)
    this.#nextBlock = { position: int64At(block, 0), size: uint32At(block, 8), crc: uint32At(block, 12) }
    this.#cursor = new VarintCursor(block, HEADER_BYTES)
    return block.length
  }

  /** Removes the top entry. @returns Its key, valid until the next `load`. */
  pop(): Uint8Array {
    const cursor = this.#cursor
    const keyBytes = this.#tag >> 1
    const link = cursor.varlong()
    if (link < 0) this.#tag = cursor.bytes[cursor.position++]!
    this.#offset -= Math.abs(link) * this.#direction
    this.#count--
    cursor.position += keyBytes
    return cursor.bytes.subarray(cursor.position - keyBytes, cursor.position)
  }
}
