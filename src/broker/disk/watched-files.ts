/** A file system that reports the start and end of every operation that waits for the disk. Data plane: results are passed through. */
import type { File, FileSystem } from '../../env/index.ts'

/** Tracks one file operation. It returns `operation` itself, so that watching does not change the order of events. */
export type Watch = <T>(operation: Promise<T>, path: string, isSync?: boolean) => Promise<T>

export function watchFiles(files: FileSystem, watch: Watch): FileSystem {
  return {
    unsyncedBytesMax: files.unsyncedBytesMax,
    openFilesMax: files.openFilesMax,
    descriptorsLeft: files.descriptorsLeft,
    open: async (path, mode) => new WatchedFile(await watch(files.open(path, mode), path), path, watch),
    stat: (path) => watch(files.stat(path), path),
    list: (directory) => watch(files.list(directory), directory),
    rename: (from, to) => watch(files.rename(from, to), from),
    remove: (path, busyMsMax) => watch(files.remove(path, busyMsMax), path),
    makeDirectory: (path) => watch(files.makeDirectory(path), path),
    syncDirectory: (directory) => watch(files.syncDirectory(directory), directory, true),
    space: (path) => watch(files.space(path), path),
    lock: (directory) => files.lock(directory),
  }
}

class WatchedFile implements File {
  /** Present only if the wrapped file implements `writeAt`. */
  readonly writeAt?: NonNullable<File['writeAt']>
  readonly #file: File
  readonly #path: string
  readonly #watch: Watch

  constructor(file: File, path: string, watch: Watch) {
    this.#file = file
    this.#path = path
    this.#watch = watch
    if (file.writeAt !== undefined)
      this.writeAt = (position, bytes) => this.#watchWrite(file.writeAt!(position, bytes))
  }

  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#watch(this.#file.read(position, length, memory), this.#path)
  }

  append(chunks: readonly Uint8Array[]): Promise<void> | undefined {
    return this.#watchWrite(this.#file.append(chunks))
  }

  truncate(size: number): Promise<void> {
    return this.#watch(this.#file.truncate(size), this.#path)
  }

  sync(): Promise<void> {
    return this.#watch(this.#file.sync(), this.#path, true)
  }

  size(): Promise<number> {
    return this.#watch(this.#file.size(), this.#path)
  }

  close(): Promise<void> {
    return this.#watch(this.#file.close(), this.#path)
  }

  #watchWrite(written: Promise<void> | undefined): Promise<void> | undefined {
    return written === undefined ? undefined : this.#watch(written, this.#path)
  }
}
