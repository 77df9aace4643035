/**
 * A sparse index of a segment: fixed-width entries in ascending order. The newest stay in memory until `flush`.
 *
 * Every index is a cache of its log (docs/development/faults.md D5): it is not synced with the log, is checked against it,
 * and is rebuilt on a mismatch. A torn, short, overlong or corrupt file therefore costs time but never causes a wrong
 * result.
 *
 * Memory: 8 or 12 bytes per `indexIntervalBytes` of log, for at most `FLUSH_ENTRIES` entries, or for a whole segment while
 * the disk is full.
 */
import { FileError, type FileSystem } from '../../env/index.ts'
import { isUnreadable } from '../fs/atomic-file.ts'
import type { PooledDirectory } from '../fs/file-pool.ts'

/** The number of in-memory entries at which the index should be flushed. At the default index interval, they cover 16 MiB of log. */
const FLUSH_ENTRIES = 4096

/** A binary search in the file reads single entries until this many remain, and then reads the rest at once (4 to 6 KiB). */
const READ_ENTRIES = 512

/** The index does not match its log or cannot be read, and must be rebuilt. */
export class IndexDamagedError extends Error {
  override readonly name = 'IndexDamagedError'
  readonly code = 'LOG_INDEX_DAMAGED'
}

export interface FoundEntry {
  readonly index: number
  readonly bytes: Uint8Array
}

export class IndexFile {
  readonly path: string
  readonly entryBytes: number
  readonly #files: FileSystem
  readonly #pool: PooledDirectory
  #fileCount: number
  #tail: Uint8Array
  #tailCount = 0
  /** Whether the file may hold more than `#fileCount` entries, and must be truncated before the next append. */
  #isFileLonger = false
  /** Whether the file may have unsynced changes. */
  #needsSync: boolean
  /** Whether the file is known to exist. */
  #hasFile: boolean
  #flushing: Promise<void> | null = null

  /** @param fileBytes - The file's size, or null if there is no file. A file that ends within an entry is invalid, and is ignored. */
  constructor(
    files: FileSystem,
    pool: PooledDirectory,
    path: string,
    entryBytes: number,
    fileBytes: number | null,
  ) {
    this.path = path
    this.entryBytes = entryBytes
    this.#files = files
    this.#pool = pool
    this.#hasFile = fileBytes !== null
    this.#needsSync = this.#hasFile
    this.#isFileLonger = (fileBytes ?? 0) % entryBytes !== 0
    this.#fileCount = this.#isFileLonger ? 0 : (fileBytes ?? 0) / entryBytes
    this.#tail = new Uint8Array(0)
  }

  get count(): number {
    return this.#fileCount + this.#tailCount
  }

  get sizeBytes(): number {
    return this.count * this.entryBytes
  }

  get needsFlush(): boolean {
    return this.#tailCount >= FLUSH_ENTRIES
  }

  get isFlushed(): boolean {
    return this.#tailCount === 0 && !this.#isFileLonger
  }

  /** Allocates an entry. The caller writes `entryBytes` bytes at the returned position. */
  extend(): { readonly bytes: Uint8Array; readonly position: number } {
    const position = this.#tailCount * this.entryBytes
    if (position === this.#tail.length) {
      const grown = new Uint8Array(Math.max(this.entryBytes * 16, this.#tail.length * 2))
      grown.set(this.#tail)
      this.#tail = grown
    }
    this.#tailCount++
    return { bytes: this.#tail, position }
  }

  /**
   * Finds the last entry for which `isAtOrBelow` is true. The predicate must be true for a prefix of the entries and false after it.
   *
   * @returns Its index and a copy of its bytes, or null when it holds for none.
   * @throws {IndexDamagedError} If the file is shorter than it should be, or cannot be read. @throws {FileError}
   */
  async findLast(isAtOrBelow: (bytes: Uint8Array, position: number) => boolean): Promise<FoundEntry | null> {
    await this.#flushing
    if (this.#tailCount > 0 && isAtOrBelow(this.#tail, 0)) {
      const index = searchEntries(this.#tail, this.#tailCount, this.entryBytes, isAtOrBelow)
      return { index: this.#fileCount + index, bytes: this.#copy(this.#tail, index) }
    }
    let low = 0
    let high = this.#fileCount
    while (high - low > READ_ENTRIES) {
      const middle = (low + high) >>> 1
      if (isAtOrBelow(await this.#readEntries(middle, 1), 0)) low = middle
      else high = middle
    }
    if (high === 0) return null
    const entries = await this.#readEntries(low, high - low)
    const index = searchEntries(entries, high - low, this.entryBytes, isAtOrBelow)
    return index < 0 ? null : { index: low + index, bytes: this.#copy(entries, index) }
  }

  /** The bytes of entry `index`, below `count`. */
  async entryAt(index: number): Promise<Uint8Array> {
    await this.#flushing
    return index < this.#fileCount
      ? await this.#readEntries(index, 1)
      : this.#copy(this.#tail, index - this.#fileCount)
  }

  /**
   * Whether the file's entries are non-zero and strictly ascending. They may not be after a power cut, which can keep a later
   * write and lose an earlier one.
   *
   * @throws {IndexDamagedError | FileError} As `findLast`.
   * @internal
   */
  async isAscending(): Promise<boolean> {
    await this.#flushing
    if (this.#fileCount < 2) return true
    const { entryBytes } = this
    const bytes = await this.#readEntries(0, this.#fileCount)
    for (let start = 0; start < bytes.length; start += entryBytes) {
      let difference = 0
      for (let at = start; difference === 0 && at < start + entryBytes; at++)
        difference = bytes[at]! - (start === 0 ? 0 : bytes[at - entryBytes]!)
      if (difference <= 0) return false
    }
    return true
  }

  /** Keeps the first `count` entries. Must not be called during a flush. */
  truncate(count: number): void {
    if (count >= this.#fileCount) {
      this.#tailCount = Math.min(this.#tailCount, count - this.#fileCount)
      return
    }
    this.#fileCount = count
    this.#tailCount = 0
    this.#isFileLonger = true
  }

  /** Discards the file's entries as invalid and keeps those in memory. Must not be called during a flush. */
  forgetFile(): void {
    this.#isFileLonger ||= this.#fileCount > 0
    this.#fileCount = 0
  }

  /** Records that a clean shutdown synced the file, and that it has not been written since. */
  markSynced(): void {
    this.#needsSync = false
  }

  /**
   * Writes the entries in memory to the file, and syncs it if `syncs` is set.
   *
   * @throws {FileError} Then the entries are still in memory and the next flush tries again.
   */
  async flush(syncs: boolean): Promise<void> {
    while (this.#flushing !== null) await this.#flushing
    if (this.isFlushed && (!syncs || (this.#hasFile && !this.#needsSync))) return
    this.#flushing = this.#flush(syncs).finally(() => (this.#flushing = null))
    await this.#flushing
  }

  async #flush(syncs: boolean): Promise<void> {
    const count = this.#tailCount
    const file = await this.#files.open(this.path, 'append')
    this.#hasFile = true
    this.#needsSync ||= this.#isFileLonger || count > 0
    try {
      if (this.#isFileLonger) await file.truncate(this.#fileCount * this.entryBytes)
      this.#isFileLonger = true // The flag stays set if the append fails, because a partial append may leave extra bytes in the file.
      if (count > 0) await file.append([this.#tail.slice(0, count * this.entryBytes)])
      this.#fileCount += count
      this.#tail = this.#tail.slice(count * this.entryBytes)
      this.#tailCount -= count
      this.#isFileLonger = false
      if (syncs && this.#needsSync) {
        await file.sync()
        this.#needsSync = false
      }
    } finally {
      await file.close()
    }
    await this.#pool.retire(this.path) // A pooled handle may refer to an earlier file at this path.
  }

  async #readEntries(first: number, count: number): Promise<Uint8Array> {
    const length = count * this.entryBytes
    let bytes
    try {
      bytes = await this.#pool.withFile(this.path, (file) => file.read(first * this.entryBytes, length))
    } catch (error) {
      if (error instanceof FileError && error.code === 'FILE_NOT_FOUND')
        throw new IndexDamagedError(`Cannot read ${this.path}: the file is missing`)
      throw isUnreadable(error) ? new IndexDamagedError(error.message) : error
    }
    if (bytes.length < length)
      throw new IndexDamagedError(`Cannot read ${this.path}: it ends before entry ${first + count}`)
    return bytes
  }

  #copy(bytes: Uint8Array, index: number): Uint8Array {
    return bytes.slice(index * this.entryBytes, (index + 1) * this.entryBytes)
  }
}

/** Index of the last of `count` entries for which `isAtOrBelow` holds, or -1. */
function searchEntries(
  bytes: Uint8Array,
  count: number,
  entryBytes: number,
  isAtOrBelow: (bytes: Uint8Array, position: number) => boolean,
): number {
  let low = -1
  let high = count
  while (high - low > 1) {
    const middle = (low + high) >>> 1
    if (isAtOrBelow(bytes, middle * entryBytes)) low = middle
    else high = middle
  }
  return low
}
