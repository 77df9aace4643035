/**
 * The file port over `node:fs`.
 *
 * Operations on paths (open, rename, list…) go through the threadpool: they are rare, and any of them may wait for the file
 * system's journal.
 * `inline-lookups.ts` has the exception.
 * For reads and writes, see `node-file.ts`. Files are made with mode 0600 and directories with 0700 (faults.md X33).
 *
 * Windows has no fsync for directories and refuses to open them; NTFS journals names itself, so there
 * `syncDirectory` only checks that the directory is there. Windows also rejects operations on a file that another program has open:
 * see `busy-files.ts`.
 */
import * as fs from 'node:fs/promises'
import * as nodeFs from 'node:fs'
import { totalmem } from 'node:os'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { DurationHistogram } from '../../base/duration-histogram.ts'
import { FileError, type File, type FileStat, type FileSystem, type OpenMode } from '../files.ts'
import { pathParts } from '../paths.ts'
import { BusyFiles } from './busy-files.ts'
import { lockDirectory, type DirectoryLock } from './directory-lock.ts'
import { DiskGauge } from './disk-gauge.ts'
import { errnoOf, toFileError, toReadError, toSyncError } from './file-errors.ts'
import { HeldDirectories } from './held-directories.ts'
import { InlineLookups } from './inline-lookups.ts'
import { NodeFile } from './node-file.ts'
import { processDescriptors } from './descriptors.ts'
import { openFileLimit } from './file-limit.ts'
import { timedSync } from './timed-sync.ts'
import { volumeSpace } from './volume-space.ts'

const { constants } = nodeFs
const open = promisify(nodeFs.open)
const close = promisify(nodeFs.close)
const fstat = promisify(nodeFs.fstat)
const sync = promisify(timedSync)

const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700

/**
 * The open flags for each mode. O_APPEND is not used, because a handle tracks its own end position, and Windows cannot truncate a
 * file that is opened for appending.
 */
const FLAGS: Readonly<Record<OpenMode, number>> = {
  read: constants.O_RDONLY,
  append: constants.O_RDWR | constants.O_CREAT,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_EXCL,
}

/**
 * The fraction of memory that may hold unsynced data. Linux starts to throttle writers, and with them the event loop, at 15 % of
 * free memory. Several brokers on one machine together stay below that.
 */
const UNSYNCED_SHARE = 1 / 40
/**
 * The most unsynced bytes, which a slow disk takes several seconds to write. A sync of another file may have to wait that long,
 * but only once.
 */
const UNSYNCED_BYTES_MAX = 2 ** 29

export class NodeFileSystem implements FileSystem {
  readonly unsyncedBytesMax = Math.min(UNSYNCED_BYTES_MAX, Math.floor(memoryBytes() * UNSYNCED_SHARE))
  readonly syncDurations = new DurationHistogram()
  readonly #lookups = new InlineLookups()
  readonly #gauges = {
    reads: new DiskGauge(),
    writes: new DiskGauge(),
    syncs: this.syncDurations,
    lookups: this.#lookups,
  }
  readonly #held = new HeldDirectories()
  readonly #busy: BusyFiles

  constructor(busy = new BusyFiles()) {
    this.#busy = busy
  }

  get openFilesMax(): number {
    return openFileLimit()
  }

  /** @internal */
  readonly descriptorsLeft = (): number => processDescriptors.filesMax

  whileNotServing<T>(task: () => Promise<T>): Promise<T> {
    return this.#lookups.during(task)
  }

  async open(path: string, mode: OpenMode): Promise<File> {
    this.#check(path)
    try {
      const fd = await (mode === 'read' ? this.#openForReading(path) : this.#openForWriting(path, mode))
      if (mode === 'create') return new NodeFile(fd, path, mode, 0, this.#gauges)
      try {
        const stat = await this.#lookups.runCached(
          () => nodeFs.fstatSync(fd),
          () => fstat(fd),
        )
        if (stat.isDirectory()) throw new FileError('FILE_IO', `Cannot open ${path}: it is a directory`, path)
        return new NodeFile(fd, path, mode, stat.size, this.#gauges)
      } catch (error) {
        await close(fd)
        throw error
      }
    } catch (error) {
      this.#held.check(path)
      throw mode === 'read'
        ? toReadError(error, 'Cannot open', path)
        : toFileError(error, 'Cannot open', path)
    }
  }

  async stat(path: string): Promise<FileStat | null> {
    this.#check(path)
    try {
      const stat = await this.#lookUp(
        path,
        () => nodeFs.statSync(path, { throwIfNoEntry: false }),
        () => fs.stat(path),
      )
      if (stat === undefined) return null
      const isDirectory = stat.isDirectory()
      return {
        kind: isDirectory ? 'directory' : 'file',
        size: isDirectory ? 0 : stat.size,
        modifiedMs: stat.mtimeMs,
      }
    } catch (error) {
      const failure = toReadError(error, 'Cannot stat', path)
      if (failure.code === 'FILE_NOT_FOUND') return null
      throw failure
    }
  }

  async list(directory: string): Promise<readonly string[]> {
    this.#check(directory)
    try {
      return (
        await this.#lookUp(
          directory,
          () => nodeFs.readdirSync(directory),
          () => fs.readdir(directory),
        )
      ).sort()
    } catch (error) {
      this.#held.check(directory)
      throw toReadError(error, 'Cannot list', directory)
    }
  }

  async rename(from: string, to: string): Promise<void> {
    this.#check(to)
    await this.#attempt('Cannot rename', from, async () => {
      try {
        await this.#busy.rename(from, to, () => {
          this.#held.check(to) // Check the target path again, because a retry may run long after the first check.
          return fs.rename(from, to)
        })
      } catch (error) {
        if (errnoOf(error) !== 'EISDIR') throw error
        throw new FileError('FILE_NOT_EMPTY', `Cannot rename ${from}: a directory is at ${to}`, to, {
          cause: error,
        })
      }
    })
  }

  remove(path: string, busyMsMax?: number): Promise<void> {
    return this.#attempt('Cannot remove', path, async () => {
      try {
        await this.#busy.remove(
          path,
          async () => {
            this.#held.check(path)
            const stat = await fs.lstat(path)
            await (stat.isDirectory() ? fs.rmdir(path) : fs.unlink(path))
          },
          busyMsMax,
        )
      } catch (error) {
        if (toFileError(error, 'Cannot remove', path).code !== 'FILE_NOT_FOUND') throw error
      }
    })
  }

  async makeDirectory(path: string): Promise<void> {
    await this.#attempt('Cannot create the directory', path, () =>
      this.#busy.create(path, () => makeDirectories(path)),
    )
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#attempt('Cannot sync the directory', directory, async () => {
      if (process.platform === 'win32') {
        await this.#busy.read(directory, () => fs.access(directory))
        return
      }
      const fd = await this.#lookups.runCached(
        () => nodeFs.openSync(directory, FLAGS.read),
        () => open(directory, FLAGS.read),
      )
      try {
        await sync(this.syncDurations, nodeFs.fsync, fd)
      } catch (error) {
        throw toSyncError(error, 'Cannot sync the directory', directory)
      } finally {
        await this.#lookups.runCached(
          () => nodeFs.closeSync(fd),
          () => close(fd),
        )
      }
    })
  }

  space(path: string): Promise<{ readonly totalBytes: number; readonly usableBytes: number }> {
    return this.#attempt('Cannot get the free space of', path, async () => volumeSpace(await fs.statfs(path)))
  }

  lock(directory: string): Promise<DirectoryLock> {
    return this.#attempt('Cannot lock', directory, () =>
      this.#held.hold(directory, () => lockDirectory(directory)),
    )
  }

  #openForReading(path: string): number | Promise<number> {
    return this.#lookUp(
      path,
      () => nodeFs.openSync(path, FLAGS.read),
      () => open(path, FLAGS.read),
    )
  }

  #openForWriting(path: string, mode: OpenMode): Promise<number> {
    return this.#busy.create(path, () => open(path, FLAGS[mode], FILE_MODE))
  }

  #lookUp<T>(path: string, inline: () => T, pooled: () => Promise<T>): T | Promise<T> {
    return this.#busy.read(path, () => this.#lookups.run(inline, pooled))
  }

  async #attempt<T>(prefix: string, path: string, body: () => Promise<T>): Promise<T> {
    this.#check(path)
    try {
      return await body()
    } catch (error) {
      this.#held.check(path) // If the directory was removed during the operation, report that as the cause.
      throw toFileError(error, prefix, path)
    }
  }

  /** Throws if the path is malformed, or lies in a locked directory that was removed or replaced. */
  #check(path: string): void {
    pathParts(path)
    this.#held.check(path)
  }
}

/**
 * Creates a directory with its parents. It avoids Node's `recursive` option. If a parent exists but accepts
 * no entries (/proc, the directory of an automounter), that option retries forever, at full speed and without
 * handling signals.
 */
async function makeDirectories(path: string, isParentMade = false): Promise<void> {
  try {
    await fs.mkdir(path, DIRECTORY_MODE)
  } catch (error) {
    const isThere = await fs.stat(path).then(
      (stat) => stat.isDirectory(),
      () => false,
    )
    if (isThere) return
    const parent = dirname(path)
    if (errnoOf(error) !== 'ENOENT' || isParentMade || parent === path) throw error
    await makeDirectories(parent)
    await makeDirectories(path, true)
  }
}

/** The memory that this process may use, which in a container may be less than the machine has. */
function memoryBytes(): number {
  const bytes = process.constrainedMemory()
  return bytes > 0 ? Math.min(bytes, totalmem()) : totalmem()
}
