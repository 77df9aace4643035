/**
 * The file system of a data directory's logs: any number of handles over a bounded number of descriptors (docs/development/faults.md ST-9).
 *
 * Because it knows every handle, it also closes those that would make a rename fail on Windows: handles of the replaced
 * file, and of files directly inside a renamed directory. Their later operations fail with `FILE_NOT_FOUND`.
 */
import type { File, FileError, FileStat, FileSystem, OpenMode } from '../../env/index.ts'
import { DescriptorBudget } from './descriptor-budget.ts'
import { ReopeningFile, type ReopeningHost } from './reopening-file.ts'

/** File descriptors reserved for the runtime and the metadata log. Logs may use half of the process's limit minus this number. */
const RESERVED_DESCRIPTORS = 32
const DESCRIPTORS_MIN = 4

export class BoundedFileSystem implements FileSystem {
  readonly unsyncedBytesMax: number
  readonly #files: FileSystem
  readonly #host: ReopeningHost
  readonly #handlesByDirectory = new Map<string, Set<ReopeningFile>>()
  /** Renames in progress, each keyed by both its old and its new path. */
  readonly #renames = new Map<string, Promise<void>>()

  /** @param evictionFailed - Called when written data could not be synced before its descriptor was closed. */
  constructor(files: FileSystem, evictionFailed: (error: FileError) => void) {
    this.#files = files
    this.unsyncedBytesMax = files.unsyncedBytesMax
    const share = Math.floor((files.openFilesMax ?? Infinity) / 2) - RESERVED_DESCRIPTORS
    this.#host = {
      budget: new DescriptorBudget(() =>
        Math.max(DESCRIPTORS_MIN, Math.min(share, files.descriptorsLeft?.() ?? Infinity)),
      ),
      open: (path, mode) => files.open(path, mode),
      pendingRename: (path) => this.#renames.get(path) ?? this.#renames.get(directoryOf(path)),
      evictionFailed,
      closed: (handle) => this.#forget(handle),
    }
  }

  async open(path: string, mode: OpenMode): Promise<File> {
    const handle = new ReopeningFile(this.#host, path, mode)
    this.#register(handle)
    try {
      await handle.open()
      return handle
    } catch (error) {
      this.#forget(handle)
      throw error
    }
  }

  async rename(from: string, to: string): Promise<void> {
    const renaming = this.#rename(from, to)
    const end = (): void => {
      this.#renames.delete(from)
      this.#renames.delete(to)
    }
    const ended = renaming.then(end, end)
    this.#renames.set(from, ended).set(to, ended)
    await renaming
  }

  async remove(path: string, busyMsMax?: number): Promise<void> {
    await this.#files.remove(path, busyMsMax)
    for (const handle of this.#handlesOf(path)) handle.unlinked()
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#withDescriptor(() => this.#files.list(directory))
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#withDescriptor(() => this.#files.syncDirectory(directory))
  }

  stat(path: string): Promise<FileStat | null> {
    return this.#files.stat(path)
  }

  makeDirectory(path: string): Promise<void> {
    return this.#files.makeDirectory(path)
  }

  space(path: string): ReturnType<FileSystem['space']> {
    return this.#files.space(path)
  }

  lock(directory: string): ReturnType<FileSystem['lock']> {
    return this.#files.lock(directory)
  }

  async #rename(from: string, to: string): Promise<void> {
    const displaced = [...this.#handlesOf(to), ...(this.#handlesByDirectory.get(from) ?? [])]
    for (const handle of [...displaced, ...this.#handlesOf(from)]) await handle.settleOpen()
    for (const handle of displaced) await handle.evict()
    await this.#files.rename(from, to)
    for (const handle of displaced) handle.unlinked()
    for (const handle of this.#handlesOf(from)) {
      this.#forget(handle)
      handle.path = to
      this.#register(handle)
    }
  }

  async #withDescriptor<T>(operation: () => Promise<T>): Promise<T> {
    await this.#host.budget.acquire()
    try {
      return await operation()
    } finally {
      this.#host.budget.release()
    }
  }

  #handlesOf(path: string): ReopeningFile[] {
    return [...(this.#handlesByDirectory.get(directoryOf(path)) ?? [])].filter(
      (handle) => handle.path === path,
    )
  }

  #register(handle: ReopeningFile): void {
    const directory = directoryOf(handle.path)
    const handles = this.#handlesByDirectory.get(directory) ?? new Set()
    this.#handlesByDirectory.set(directory, handles.add(handle))
  }

  #forget(handle: ReopeningFile): void {
    const directory = directoryOf(handle.path)
    const handles = this.#handlesByDirectory.get(directory)
    handles?.delete(handle)
    if (handles?.size === 0) this.#handlesByDirectory.delete(directory)
  }
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}
