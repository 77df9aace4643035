/**
 * The file port: the disk operations that a log needs, with their failure modes made explicit.
 *
 * What a caller may rely on, and no more (docs/development/faults.md):
 * - Bytes survive a power cut once `sync` resolved after their `append`; before that any part of them may be
 *   there, torn at sector size, in any order.
 * - A created, renamed or removed name survives a power cut once `syncDirectory` of its directory resolved.
 * - After a rejected `append` the file's length is unknown: truncate it to the last known size before the
 *   next append. Until then every append through that handle is rejected, also those already called: their
 *   bytes would land in the wrong place.
 * - After a rejected `sync` nothing about unsynced bytes is known and the file must never be synced again as if
 *   clean (faults.md ST-7, D4): close it, recover from a fresh open.
 * - A read-only operation (`read`, `stat`, `list`, `size`, opening to read) that fails with `FILE_UNREADABLE` has changed nothing.
 *
 * Paths are absolute, with `/` as separator. Buffers given to `append` are borrowed until it settles. A buffer that `read`
 * returns belongs to the caller, and may be the memory that the caller passed in.
 */

export interface File {
  /**
   * Reads up to `length` bytes from `position`.
   *
   * @param memory - An optional buffer of at least `length` bytes for the result, because allocating one for every read costs
   * more than the read. An adapter need not use it.
   * @returns A buffer of the bytes there; shorter than `length` only at the end of the file, empty past it.
   * @throws {FileError} `FILE_UNREADABLE` if the device fails.
   */
  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array>

  /**
   * Appends all chunks, in order, as one gathered write. Appends take effect in call order, without waiting for
   * one another's promise; reads and `size` see them once they are done.
   *
   * @returns Undefined if it was done within the call, so that dependent work can continue in the same turn.
   *   Rejects with {FileError} `FILE_NO_SPACE` (also for quotas and file-size limits), `FILE_IO`; never
   *   throws.
   */
  append(chunks: readonly Uint8Array[]): Promise<void> | undefined

  /**
   * Writes at `position`, which is at most the file's size; the file grows if the bytes end beyond it. Returns, fails and becomes
   * durable like `append`. After a power cut, each unsynced sector holds its old or its new bytes. Must not run concurrently with
   * another change.
   *
   * Absent where overwriting is no cheaper than appending.
   */
  writeAt?(position: number, bytes: Uint8Array): Promise<void> | undefined

  /** Truncates or (with zeros) extends the file to `size` bytes. Must not run concurrently with an `append` or `sync`. */
  truncate(size: number): Promise<void>

  /**
   * Makes all that was appended before the call survive a power cut (fdatasync).
   *
   * @throws {FileError} `FILE_IO`, also for a lack of space that is detected only now. The failure is final.
   */
  sync(): Promise<void>

  /** Size in bytes. */
  size(): Promise<number>

  /** Releases the handle; waits for the operations in progress. Calling it twice is harmless. */
  close(): Promise<void>
}

export interface FileSystem {
  /** The total unsynced bytes, over all files, above which a writer may have to wait for the disk. */
  readonly unsyncedBytesMax: number

  /** The limit on the process's file descriptors, sockets included. Undefined or Infinity: no known limit. */
  readonly openFilesMax?: number | undefined

  /** How many of the `openFilesMax` descriptors are currently available to files, after those of sockets. Undefined if unknown. @internal */
  readonly descriptorsLeft?: (() => number) | undefined

  /**
   * Opens a file.
   *
   * @param mode - `read`: must exist, only `read` and `size` are allowed. `append`: created when missing (mode
   *   0600), readable too. `create`: as `append`, but fails when the name exists.
   * @throws {FileError} `FILE_NOT_FOUND`, `FILE_EXISTS`, `FILE_NO_ACCESS`, `FILE_TOO_MANY_OPEN`, `FILE_IO`, and to read
   *   `FILE_UNREADABLE`.
   */
  open(path: string, mode: OpenMode): Promise<File>

  /** What is at `path`, or null when nothing is. */
  stat(path: string): Promise<FileStat | null>

  /** Names in a directory, sorted by code unit, without `.` and `..`. @throws {FileError} `FILE_NOT_FOUND`. */
  list(directory: string): Promise<readonly string[]>

  /**
   * Renames a file or directory; replaces a file that has the new name, atomically.
   *
   * @throws {FileError} `FILE_NO_ACCESS` on Windows if the replaced file, or a file in the renamed directory, stays open
   *   for 30 s.
   */
  rename(from: string, to: string): Promise<void>

  /**
   * Removes a file or an empty directory; a missing one is no error.
   *
   * @param busyMsMax - How long to wait on Windows while another program has the file open. Default 30,000.
   */
  remove(path: string, busyMsMax?: number): Promise<void>

  /** Creates a directory (mode 0700) and its parents; an existing one is no error. */
  makeDirectory(path: string): Promise<void>

  /**
   * Makes creations, renames and removals inside `directory` survive a power cut.
   *
   * @throws {FileError} `FILE_TOO_MANY_OPEN`: nothing was tried. `FILE_IO`, as `File.sync`: final.
   */
  syncDirectory(directory: string): Promise<void>

  /**
   * Runs a task during which no client waits for the event loop, such as a broker's startup. The adapter may then block the
   * loop for short periods to save CPU time.
   */
  whileNotServing?<T>(task: () => Promise<T>): Promise<T>

  /** Size and free space in bytes of the volume that holds `path`. */
  space(path: string): Promise<{ readonly totalBytes: number; readonly usableBytes: number }>

  /**
   * Locks `directory` exclusively until the lock is released or the process ends, however it ends. If the
   * directory at that path is removed or replaced meanwhile, every use of a name in it fails with
   * `FILE_LOCK_LOST`, because the path no longer leads to the locked directory.
   *
   * @throws {FileError} `FILE_LOCKED` when another live process (or another owner in this one) holds it; its
   *   message names the holder where that is known.
   */
  lock(directory: string): Promise<{ release(): Promise<void> }>
}

export type OpenMode = 'read' | 'append' | 'create'

export interface FileStat {
  readonly kind: 'file' | 'directory'
  /** Bytes; 0 for a directory. */
  readonly size: number
  readonly modifiedMs: number
}

export type FileErrorCode =
  | 'FILE_NOT_FOUND'
  | 'FILE_EXISTS'
  | 'FILE_NO_ACCESS'
  | 'FILE_NO_SPACE'
  | 'FILE_TOO_MANY_OPEN'
  | 'FILE_LOCKED'
  | 'FILE_LOCK_LOST'
  | 'FILE_NOT_EMPTY'
  | 'FILE_CLOSED'
  | 'FILE_UNREADABLE'
  | 'FILE_IO'

/** @internal The suffix of the error message when Windows keeps rejecting an operation. The CLI matches it to choose its advice. */
export const FILE_BUSY_HINT =
  'another program, such as a virus scanner or a sync client, probably has it open'

/** The error of a failed file operation, in every adapter. */
export class FileError extends Error {
  override readonly name = 'FileError'
  readonly code: FileErrorCode
  readonly path: string

  constructor(code: FileErrorCode, message: string, path: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.path = path
  }
}
