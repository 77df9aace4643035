/**
 * Keeps the bytes that recovery or a truncation removes from the logs of a data directory, for an operator.
 *
 * Invariants:
 * - A copy is durable, under its final name, before `save` resolves. The caller removes the original afterwards.
 * - All files together stay within the bound; a corrupt journal file is kept whole even if it exceeds it.
 * - Files are evicted for newer ones: torn tails first, then the oldest. A torn tail displaces only other torn tails.
 * - A copy takes at most half of the free space, and never waits for space.
 *
 * Control plane.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import type { FileSystem } from '../../env/index.ts'
import { isResourceExhausted, isUnreadable, writeAtomically } from '../fs/atomic-file.ts'
import { isZero } from '../fs/torn-write.ts'
import type { LogPorts } from '../log-config.ts'
import { formatSetAsideName, NO_OFFSETS, parseSetAsideName, type SetAsideName } from './set-aside-name.ts'

/** The bound is the smaller of these two. A truncation waits for its copy, which takes seconds at this size. */
const BYTES_MAX = 2 ** 30
const VOLUME_SHARE_MAX = 0.1
/** Every file is listed in DescribeLogDirs. */
const FILES_MAX = 4096
const COPY_STEP_BYTES = 2 ** 20

export interface SetAsideFile extends SetAsideName {
  readonly path: string
  readonly bytes: number
}

/** Bytes of one file. */
export interface ByteRange {
  readonly path: string
  readonly startPosition: number
  readonly endPosition: number
}

export type SetAsideRequest = Omit<SetAsideName, 'timeMs'>

export class SetAsideStore {
  readonly #files = new Map<string, SetAsideFile>()
  /** Each log has at most one request waiting. */
  readonly #queue = new SerialQueue(Infinity)

  /** Counts the set-aside files among the entries of `directory`. */
  async adopt(files: FileSystem, directory: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const parsed = parseSetAsideName(name)
      if (parsed === null) continue
      const path = `${directory}/${name}`
      const found = await files.stat(path)
      if (found?.kind === 'file') this.#files.set(path, { ...parsed, path, bytes: found.size })
    }
  }

  /** The directory was deleted or renamed with its files. */
  forget(directory: string): void {
    for (const path of this.#files.keys()) if (path.startsWith(`${directory}/`)) this.#files.delete(path)
  }

  /** Oldest first, without the files that an operator has removed. */
  async list(files: FileSystem): Promise<SetAsideFile[]> {
    for (const path of [...this.#files.keys()])
      if ((await files.stat(path)) === null) this.#files.delete(path)
    return [...this.#files.values()].sort((a, b) => a.timeMs - b.timeMs)
  }

  /**
   * Copies the ranges into one file of `directory`. Ranges that hold only zeros are skipped.
   *
   * @param isPartial - If not everything fits, copy the first bytes instead of nothing.
   * @returns Whether all bytes were kept. @throws {FileError} Unless space is lacking or the source is unreadable.
   */
  save(
    ports: LogPorts,
    directory: string,
    request: SetAsideRequest,
    ranges: readonly ByteRange[],
    isPartial: boolean,
  ): Promise<boolean> {
    const { files, logger } = ports
    const size = ranges.reduce((sum, range) => sum + range.endPosition - range.startPosition, 0)
    return this.#queue.run(async () => {
      let bytes = 0
      let reason = 'they exceed the bound for set-aside files, or half of the free space'
      try {
        if (await holdsOnlyZeros(files, ranges)) return true
        const { totalBytes, usableBytes } = await files.space(directory)
        const fitting = Math.min(size, this.#capacity(request, totalBytes), Math.floor(usableBytes / 2))
        if (fitting === size || (isPartial && fitting > 0)) {
          const file = this.#describe(ports, directory, request, fitting)
          await writeAtomically(
            files,
            directory,
            formatSetAsideName(file),
            readRanges(files, ranges, fitting),
          )
          bytes = fitting
          await this.#added(ports, file, totalBytes)
        }
      } catch (error) {
        if (!isResourceExhausted(error) && !isUnreadable(error)) throw error
        reason = error.message
      }
      if (bytes < size && isPartial)
        logger.error(
          `Cannot set aside all bytes that are removed from a log: ${reason}; discarding the rest`,
          {
            event: 'log.set_aside_failed',
            directory,
            ...request,
            discardedBytes: size - bytes,
          },
        )
      return bytes === size
    })
  }

  /** Renames a corrupt journal file of `directory`, which needs no space. @throws {FileError} */
  keepJournal(ports: LogPorts, directory: string, path: string): Promise<void> {
    const { files } = ports
    return this.#queue.run(async () => {
      const bytes = (await files.stat(path))?.size ?? 0
      const request = { ...NO_OFFSETS, cause: 'corrupt' } as const
      const file = this.#describe(ports, directory, request, bytes)
      await files.rename(path, file.path)
      await files.syncDirectory(directory)
      await this.#added(ports, file, (await files.space(directory)).totalBytes)
    })
  }

  #describe({ clock }: LogPorts, directory: string, request: SetAsideRequest, bytes: number): SetAsideFile {
    for (let timeMs = Math.max(0, Math.floor(clock.wallTimeMs())); ; timeMs++) {
      const path = `${directory}/${formatSetAsideName({ ...request, timeMs })}`
      if (!this.#files.has(path)) return { ...request, timeMs, path, bytes }
    }
  }

  /** Bytes that a new file may have, once those that it displaces are gone. */
  #capacity({ cause }: SetAsideRequest, totalBytes: number): number {
    const kept = [...this.#files.values()].filter((file) => cause === 'torn' && file.cause !== 'torn')
    if (kept.length >= FILES_MAX) return 0
    return kept.reduce((left, { bytes }) => left - bytes, boundOf(totalBytes))
  }

  async #added({ files, logger }: LogPorts, added: SetAsideFile, totalBytes: number): Promise<void> {
    logger.warn('Set aside bytes that may hold acknowledged records; "millrace dump" reads those of a log', {
      event: 'log.set_aside',
      ...added,
    })
    const rank = ({ cause }: SetAsideFile): number => (cause === 'torn' ? 0 : 1)
    const older = [...this.#files.values()].sort((a, b) => rank(a) - rank(b) || a.timeMs - b.timeMs)
    this.#files.set(added.path, added)
    let bytes = older.reduce((sum, file) => sum + file.bytes, added.bytes)
    for (const file of older) {
      if (bytes <= boundOf(totalBytes) && this.#files.size <= FILES_MAX) break
      logger.warn('Removing a set-aside file to stay within the bound', {
        event: 'log.set_aside_removed',
        ...file,
      })
      await files.remove(file.path)
      this.#files.delete(file.path)
      bytes -= file.bytes
    }
  }
}

function boundOf(totalBytes: number): number {
  return Math.min(BYTES_MAX, Math.floor(totalBytes * VOLUME_SHARE_MAX))
}

async function holdsOnlyZeros(files: FileSystem, ranges: readonly ByteRange[]): Promise<boolean> {
  for await (const piece of readRanges(files, ranges, Infinity)) if (!isZero(piece)) return false
  return true
}

async function* readRanges(
  files: FileSystem,
  ranges: readonly ByteRange[],
  bytesMax: number,
): AsyncGenerator<Uint8Array> {
  let left = bytesMax
  for (const { path, startPosition, endPosition } of ranges) {
    if (startPosition >= endPosition || left === 0) continue
    const file = await files.open(path, 'read')
    try {
      for (let position = startPosition; position < endPosition && left > 0; position += COPY_STEP_BYTES) {
        const length = Math.min(COPY_STEP_BYTES, endPosition - position, left)
        yield await file.read(position, length)
        left -= length
      }
    } finally {
      await file.close()
    }
  }
}
