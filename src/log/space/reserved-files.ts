/**
 * A file system that lets a broker write its checkpoints and other small files when the disk is full: a failed write is retried
 * after the reserve file has released space. Segments, indexes and the journal get no such retry, except during recovery.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { type File, FileError, type FileSystem } from '../../env/index.ts'
import {
  EPOCH_CHECKPOINT,
  LOG_SUFFIX,
  METADATA_TOPIC,
  SET_ASIDE_SUFFIX,
  SNAPSHOT_SUFFIX,
  TEMPORARY_SUFFIX,
} from '../fs/file-names.ts'
import type { ReserveFile } from './reserve-file.ts'

/**
 * How much of the reserve file may be released for a write on a full disk: all of it for `essential`, half for `useful`, and none
 * for null.
 */
type Priority = 'essential' | 'useful' | null

/**
 * The temporary files whose writes have `useful` priority. Retention needs a snapshot before it can free space, and a new leader
 * needs its epoch checkpoint and any segment that `restoreEpoch` rewrites.
 */
const USEFUL_SUFFIXES = [SNAPSHOT_SUFFIX, EPOCH_CHECKPOINT, LOG_SUFFIX].map(
  (suffix) => suffix + TEMPORARY_SUFFIX,
)

/** @param isRecovering - Whether the data directory's logs are still being opened. */
export function withReserve(
  files: FileSystem,
  reserve: ReserveFile,
  dataDirectory: string,
  isRecovering: () => boolean,
): FileSystem {
  const priorityOf = (path: string): Priority => {
    if (path.includes(SET_ASIDE_SUFFIX + TEMPORARY_SUFFIX)) return null
    const name = path.slice(dataDirectory.length + 1)
    if (isRecovering() || name.startsWith(`${METADATA_TOPIC}-0`)) return 'essential'
    if (!name.includes('/') && name.endsWith(TEMPORARY_SUFFIX)) return 'essential'
    return USEFUL_SUFFIXES.some((suffix) => name.endsWith(suffix)) ? 'useful' : null
  }
  const retrying = (priority: Priority): Retry =>
    async function retry(bytes, attempt, undo) {
      for (;;) {
        const { releaseCount } = reserve
        try {
          return await attempt()
        } catch (error) {
          const isFull = error instanceof FileError && error.code === 'FILE_NO_SPACE'
          if (
            !isFull ||
            priority === null ||
            !(await reserve.release(bytes, priority === 'essential', releaseCount))
          )
            throw error
          await undo?.()
        }
      }
    }
  return {
    unsyncedBytesMax: files.unsyncedBytesMax,
    get openFilesMax() {
      return files.openFilesMax
    },
    descriptorsLeft: files.descriptorsLeft,
    open: (path, mode) => {
      const priority = mode === 'read' ? null : priorityOf(path)
      if (priority === null) return files.open(path, mode)
      const retry = retrying(priority)
      return retry(0, () => files.open(path, mode)).then((file) =>
        RetryingFile.wrap(file, mode === 'create', retry),
      )
    },
    // Renames are essential, because they delete logs and complete atomic writes. A rename needs space if the directory must grow.
    rename: (from, to) => retrying('essential')(0, () => files.rename(from, to)),
    stat: (path) => files.stat(path),
    list: (directory) => files.list(directory),
    remove: (path, busyMsMax) => files.remove(path, busyMsMax),
    makeDirectory: (path) => files.makeDirectory(path),
    syncDirectory: (directory) => files.syncDirectory(directory),
    space: (path) => files.space(path),
    lock: (directory) => files.lock(directory),
  }
}

type Retry = <T>(bytes: number, attempt: () => Promise<T>, undo?: () => Promise<void>) => Promise<T>

/** A file that retries its changes on a full disk. Changes run one at a time, because a failed append is truncated before it is repeated. */
class RetryingFile implements File {
  readonly #file: File
  readonly #retry: Retry
  /** Serializes the changes. It needs no limit, because callers await their writes. */
  readonly #changes = new SerialQueue(Infinity)
  #size: number
  /** An append has failed permanently, and the file may be longer than `#size` until it is truncated. */
  #isTorn = false

  private constructor(file: File, size: number, retry: Retry) {
    this.#file = file
    this.#size = size
    this.#retry = retry
  }

  static async wrap(file: File, isNew: boolean, retry: Retry): Promise<File> {
    try {
      return new RetryingFile(file, isNew ? 0 : await file.size(), retry)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  append(chunks: readonly Uint8Array[]): Promise<void> {
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    const append = async (): Promise<void> => this.#file.append(chunks)
    return this.#changes.run(async () => {
      if (this.#isTorn) return append()
      this.#isTorn = true
      await this.#retry(bytes, append, () => this.#file.truncate(this.#size))
      this.#isTorn = false
      this.#size += bytes
    })
  }

  truncate(size: number): Promise<void> {
    return this.#changes.run(async () => {
      await this.#file.truncate(size)
      this.#isTorn = false
      this.#size = size
    })
  }

  sync(): Promise<void> {
    return this.#changes.run(() => this.#file.sync())
  }

  close(): Promise<void> {
    return this.#changes.run(() => this.#file.close())
  }

  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#file.read(position, length, memory)
  }

  size(): Promise<number> {
    return this.#file.size()
  }
}
