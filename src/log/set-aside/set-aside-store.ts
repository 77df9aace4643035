/**
 * Keeps the bytes that recovery or a truncation removes from the logs of a data directory, for an operator.
 *
 * Invariants:
 * - A copy is durable, under its final name, before `save` resolves. The caller removes the original afterwards.
 * - Nothing is removed here. The broker limits the files' total size, because it knows which records have another copy (`kept-data.ts`).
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

const COPY_STEP_BYTES = 2 ** 20

export interface SetAsideFile extends SetAsideName {
  readonly path: string
  readonly bytes: number
}

/** A range of bytes in one file. */
export interface ByteRange {
  readonly path: string
  readonly startPosition: number
  readonly endPosition: number
}

export type SetAsideRequest = Omit<SetAsideName, 'timeMs'>

export class SetAsideStore {
  readonly #files = new Map<string, SetAsideFile>()
  /** Serializes the copies. It needs no limit, because each log has at most one request waiting. */
  readonly #queue = new SerialQueue(Infinity)

  /** Registers the set-aside files among the entries of `directory`. */
  async adopt(files: FileSystem, directory: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const parsed = parseSetAsideName(name)
      if (parsed === null) continue
      const path = `${directory}/${name}`
      const found = await files.stat(path)
      if (found?.kind === 'file') this.#files.set(path, { ...parsed, path, bytes: found.size })
    }
  }

  /** Forgets the files of a directory that was deleted or renamed. */
  forget(directory: string): void {
    for (const path of this.#files.keys()) if (path.startsWith(`${directory}/`)) this.#files.delete(path)
  }

  /** Lists the set-aside files, oldest first, omitting those that an operator has removed. */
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
      let reason = 'they exceed half of the free space'
      try {
        if (await holdsOnlyZeros(files, ranges)) return true
        const { usableBytes } = await files.space(directory)
        const fitting = Math.min(size, Math.floor(usableBytes / 2))
        if (fitting === size || (isPartial && fitting > 0)) {
          const file = this.#describe(ports, directory, request, fitting)
          await writeAtomically(
            files,
            directory,
            formatSetAsideName(file),
            readRanges(files, ranges, fitting),
          )
          bytes = fitting
          this.#added(ports, file)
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

  /** Sets a corrupt journal file aside by renaming it, which needs no disk space. @throws {FileError} */
  keepJournal(ports: LogPorts, directory: string, path: string): Promise<void> {
    return this.keepFile(ports, directory, { ...NO_OFFSETS, cause: 'corrupt' }, path)
  }

  /** @internal Sets a whole file aside by renaming it, if it exists. That needs no disk space. @throws {FileError} */
  keepFile(ports: LogPorts, directory: string, request: SetAsideRequest, path: string): Promise<void> {
    const { files } = ports
    return this.#queue.run(async () => {
      const bytes = (await files.stat(path))?.size
      if (bytes === undefined) return
      const file = this.#describe(ports, directory, request, bytes)
      await files.rename(path, file.path)
      await files.syncDirectory(directory)
      this.#added(ports, file)
    })
  }

  #describe({ clock }: LogPorts, directory: string, request: SetAsideRequest, bytes: number): SetAsideFile {
    for (let timeMs = Math.max(0, Math.floor(clock.wallTimeMs())); ; timeMs++) {
      const path = `${directory}/${formatSetAsideName({ ...request, timeMs })}`
      if (!this.#files.has(path)) return { ...request, timeMs, path, bytes }
    }
  }

  #added({ logger }: LogPorts, added: SetAsideFile): void {
    logger.warn(
      'Set aside bytes that may hold acknowledged records; "millrace salvage" copies those of a log',
      {
        event: 'log.set_aside',
        ...added,
      },
    )
    this.#files.set(added.path, added)
  }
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
