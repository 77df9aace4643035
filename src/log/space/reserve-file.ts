/**
 * A file that only occupies space, and is shrunk when an essential write finds the disk full. It is released in steps and on demand,
 * because the program that filled the disk would take whatever is released early. Its content is never read. Control plane.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { isResourceExhausted, isUnreadable } from '../fs/atomic-file.ts'
import { RESERVE_FILE } from '../fs/file-names.ts'
import type { LogPorts } from '../log-config.ts'

/** Extra space to release beyond the size of the failed write, because the file system also allocates blocks of its own. */
const SLACK_BYTES = 16 * 2 ** 10
/**
 * How long the file must not grow after a release or a failed attempt to grow. A disk quota can be exhausted although the volume
 * reports free space.
 */
const GROWTH_PAUSE_MS = 10_000

export class ReserveFile {
  readonly #ports: LogPorts
  readonly #path: string
  /** Serializes changes of the file. It needs no limit, because each writer has at most one request waiting. */
  readonly #queue = new SerialQueue(Infinity)
  /** The file's size in bytes, or null while the size is unknown. */
  #size: number | null = null
  /** The size of the reserve file before any of its space was released. */
  #fullSize = 0
  #growsFromMs = -Infinity
  #isStopped = false
  /** Rises whenever space is freed. */
  releaseCount = 0

  constructor(ports: LogPorts, directory: string) {
    this.#ports = ports
    this.#path = `${directory}/${RESERVE_FILE}`
  }

  /**
   * Resizes the file to `size`, unless that would grow it by more than `spareBytes`. @returns Whether it changed. @throws
   * {FileError} If the device fails.
   */
  resize(size: number, spareBytes: number): Promise<boolean> {
    const { clock, files } = this.#ports
    return this.#run(async (current) => {
      this.#fullSize = size
      if (size === current) return false
      if (size > current && (size - current > spareBytes || clock.monotonicMs() < this.#growsFromMs))
        return false
      if (size > 0) await this.#setSize(current, size)
      else await files.remove(this.#path)
      this.#size = size
      return true
    })
  }

  /**
   * Frees space for a write of `bytes`.
   *
   * @param isEssential - If true, the whole file may be released. Otherwise half of it is kept.
   * @param seenCount - `releaseCount` before the write. Concurrent writes fail together, and one release may suffice for all.
   * @returns Whether anything was freed since then. @throws {FileError} If the device fails.
   */
  release(bytes: number, isEssential: boolean, seenCount = this.releaseCount): Promise<boolean> {
    const { clock, logger } = this.#ports
    return this.#run(async (current) => {
      if (this.releaseCount > seenCount) return true
      const size = Math.max(isEssential ? 0 : Math.ceil(this.#fullSize / 2), current - bytes - SLACK_BYTES)
      this.#growsFromMs = clock.monotonicMs() + GROWTH_PAUSE_MS
      if (size >= current) return false
      await this.#setSize(current, size)
      this.#size = size
      this.releaseCount++
      logger.warn('The disk is full; released part of the reserve file for metadata and recovery', {
        event: 'log.reserve_released',
        path: this.#path,
        remainingBytes: size,
      })
      return true
    })
  }

  /** Stops all changes, because the directory has failed or is about to be unlocked. Resolves when the file is no longer in use. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.#queue.idle()
  }

  #run(task: (size: number) => Promise<boolean>): Promise<boolean> {
    return this.#queue.run(async () => {
      if (this.#isStopped) return false
      try {
        this.#size ??= (await this.#ports.files.stat(this.#path))?.size ?? 0
        this.#fullSize ||= this.#size
        return await task(this.#size)
      } catch (error) {
        if (!isResourceExhausted(error) && !isUnreadable(error)) throw error
        this.#size = null
        this.#growsFromMs = this.#ports.clock.monotonicMs() + GROWTH_PAUSE_MS
        return false
      }
    })
  }

  async #setSize(current: number, size: number): Promise<void> {
    const file = await this.#ports.files.open(this.#path, 'append')
    try {
      if (size < current) await file.truncate(size)
      else await file.append([incompressibleBytes(size - current)])
      await file.sync()
    } finally {
      await file.close()
    }
  }
}

/** Generates pseudo-random content, because zeros would take no space on a compressing file system. */
function incompressibleBytes(size: number): Uint8Array {
  const words = new Int32Array(Math.ceil(size / 4))
  for (let index = 0, word = size | 1; index < words.length; index++) {
    word ^= word << 13
    word ^= word >>> 17
    word ^= word << 5
    words[index] = word
  }
  return new Uint8Array(words.buffer, 0, size)
}
