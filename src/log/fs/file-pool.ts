/**
 * An LRU pool of read handles for segments and indexes.
 *
 * Invariants:
 * - A handle is never closed while a reader uses it, so a segment may be deleted or its handle evicted during a read
 *   (docs/development/faults.md RP-20). At most `openMax` idle handles stay open (ST-9).
 * - A reader never gets a handle of a file that no longer has its path. Callers therefore remove or replace a file first
 *   and call `retire` afterwards: in the opposite order, a reader could reopen the old file in between, and its handle
 *   would serve reads of the next file with that path. A log that is deleted closes its `PooledDirectory` first.
 */
import type { File, FileSystem } from '../../env/index.ts'
import { closedError } from '../log-error.ts'

interface PooledFile {
  readonly opening: Promise<File>
  users: number
  isRetired: boolean
}

export class FilePool {
  readonly #files: FileSystem
  readonly #openMax: number
  /** The open handles by path, least recently used first. */
  readonly #pooled = new Map<string, PooledFile>()

  /** @param openMax - Handles kept open for reuse. */
  constructor(files: FileSystem, openMax: number) {
    this.#files = files
    this.#openMax = openMax
  }

  /** Runs `use` with the file open for reading. @throws {FileError} `FILE_NOT_FOUND` and what the port and `use` throw. */
  async withFile<T>(path: string, use: (file: File) => Promise<T>): Promise<T> {
    let pooled = this.#pooled.get(path)
    if (pooled === undefined) pooled = { opening: this.#files.open(path, 'read'), users: 0, isRetired: false }
    else this.#pooled.delete(path)
    this.#pooled.set(path, pooled)
    pooled.users++
    try {
      return await use(await pooled.opening)
    } catch (error) {
      // A handle that failed to open, or that saw an error, is not reused.
      this.#drop(path, pooled)
      throw error
    } finally {
      pooled.users--
      if (pooled.users === 0 && pooled.isRetired) await closeQuietly(pooled)
      await this.#evict()
    }
  }

  /**
   * Synchronously removes the handle of `path` from the pool. It closes after its last reader, and the next use reopens the
   * path. Call after the file was removed or replaced.
   */
  async retire(path: string): Promise<void> {
    const pooled = this.#pooled.get(path)
    if (pooled === undefined) return
    this.#drop(path, pooled)
    if (pooled.users === 0) await closeQuietly(pooled)
  }

  /** Returns a view of the pool for the files of one log directory. */
  within(directory: string): PooledDirectory {
    return new PooledDirectory(this, directory)
  }

  /** Retires all handles below `directory`. */
  async retireAll(directory: string): Promise<void> {
    const prefix = `${directory}/`
    const paths: string[] = []
    // Compare one character first as a cheap filter, because a shutdown calls this for every log.
    for (const path of this.#pooled.keys())
      if (path[directory.length - 1] === directory.at(-1) && path.startsWith(prefix)) paths.push(path)
    for (const path of paths) await this.retire(path)
  }

  #drop(path: string, pooled: PooledFile): void {
    if (this.#pooled.get(path) === pooled) this.#pooled.delete(path)
    pooled.isRetired = true
  }

  async #evict(): Promise<void> {
    if (this.#pooled.size <= this.#openMax) return
    for (const [path, pooled] of this.#pooled) {
      if (this.#pooled.size <= this.#openMax) return
      if (pooled.users > 0) continue
      this.#drop(path, pooled)
      await closeQuietly(pooled)
    }
  }
}

/** The pool as one log sees it. It closes with the log, because another log may then reuse the paths. */
export class PooledDirectory {
  readonly #pool: FilePool
  readonly #directory: string
  #isClosed = false

  constructor(pool: FilePool, directory: string) {
    this.#pool = pool
    this.#directory = directory
  }

  /** Like `FilePool.withFile`. @throws {LogError} `LOG_CLOSED`, also in place of any error after a concurrent close. */
  async withFile<T>(path: string, use: (file: File) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw closedError(this.#directory)
    try {
      return await this.#pool.withFile(path, use)
    } catch (error) {
      throw this.#explain(error)
    }
  }

  retire(path: string): Promise<void> {
    return this.#pool.retire(path)
  }

  /** Rejects further reads. Each open handle closes after its last reader. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#pool.retireAll(this.#directory)
  }

  #explain(error: unknown): unknown {
    return this.#isClosed ? closedError(this.#directory) : error
  }
}

async function closeQuietly(pooled: PooledFile): Promise<void> {
  try {
    await (await pooled.opening).close()
  } catch {
    // Closing a read handle cannot lose data, and a failed open was reported to its reader.
  }
}
