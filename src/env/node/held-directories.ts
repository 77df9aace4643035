/**
 * Detects that a locked directory has been removed or replaced.
 *
 * An operator may remove the data directory of a running broker and start a new broker there. The old broker
 * keeps its open files, but its paths now lead to the new broker's logs of the same names. Two brokers would
 * then write the same files. So every use of a name in a locked directory first checks that the path still
 * leads to the directory that was locked.
 *
 * Limit: microseconds pass between the check and the use, since Node cannot open a name relative to an open directory.
 */
import { closeSync, constants, openSync, statSync } from 'node:fs'
import { FileError } from '../files.ts'
import type { DirectoryLock } from './directory-lock.ts'
import { toFileError } from './file-errors.ts'

interface HeldDirectory {
  /** The locked directory's path, ending with `/`. */
  readonly prefix: string
  readonly device: bigint
  readonly inode: bigint
}

export class HeldDirectories {
  readonly #held = new Set<HeldDirectory>()

  /**
   * Takes a lock, and watches over its directory until the lock is released.
   *
   * @param path - Absolute. @throws What `lock` throws, and errors of the system.
   */
  async hold(path: string, lock: () => Promise<DirectoryLock>): Promise<DirectoryLock> {
    // Keep the directory open, because its inode number can be reused once no process has it open. Windows
    // cannot open a directory, and never reuses the number.
    const fd = process.platform === 'win32' ? null : openSync(path, constants.O_RDONLY)
    const letGo = (): void => {
      if (fd !== null) closeSync(fd)
    }
    try {
      const { dev: device, ino: inode } = statSync(path, { bigint: true })
      const taken = await lock()
      const held = { prefix: withSlash(path), device, inode }
      this.#held.add(held)
      return {
        release: async () => {
          if (this.#held.delete(held)) letGo()
          await taken.release()
        },
      }
    } catch (error) {
      letGo()
      throw error
    }
  }

  /** @throws {FileError} `FILE_LOCK_LOST` if `path` is or lies in a locked directory that has been removed or replaced. */
  check(path: string): void {
    for (const { prefix, device, inode } of this.#held) {
      if (!withSlash(path).startsWith(prefix)) continue
      const found = identify(prefix)
      if (found?.ino === inode && found.dev === device) continue
      const directory = prefix.slice(0, -1)
      const fate = found === undefined ? 'was removed or renamed' : 'was replaced by another'
      throw new FileError(
        'FILE_LOCK_LOST',
        `Cannot use ${directory}: it ${fate} while this process held its lock`,
        path,
      )
    }
  }
}

/** Stats a locked directory. This takes microseconds and no disk I/O, because the kernel caches an open directory. */
function identify(directory: string) {
  try {
    return statSync(directory, { bigint: true, throwIfNoEntry: false })
  } catch (error) {
    throw toFileError(error, 'Cannot stat', directory)
  }
}

const withSlash = (path: string): string => (path.endsWith('/') ? path : `${path}/`)
