/**
 * Wraps a healthy file system and injects disk faults for tests: slow, stuck, full or failing.
 *
 * An operation takes effect when it is called, but completes later, after earlier operations on the same file. If a process dies,
 * its operations in progress have therefore reached the files, as with a page cache. The losses of a power cut are not simulated
 * here, because memory has no sync (`src/env/sim/` does).
 */
import type { Clock } from '../clock.ts'
import { FileError, type File, type FileSystem, type OpenMode } from '../files.ts'
import type { Random } from '../random.ts'
import type { Gate } from './gate.ts'

/** The minimum and maximum duration of a slow disk's operations, in ms. Omitted fields default to `SLOW_DISK`. */
export interface DiskSlowness {
  readonly readMs?: readonly [number, number] | undefined
  readonly writeMs?: readonly [number, number] | undefined
  readonly syncMs?: readonly [number, number] | undefined
}

/** Which operations of a failing disk fail. */
export interface DiskFailure {
  /** Default: `write` and `sync`. */
  readonly operations?: readonly DiskOperation[] | undefined
  /** Restricts the failure to the files of this topic. Default: all files. */
  readonly topic?: string | undefined
  /** Whether only the first matching operation fails. Default: all fail, until `healDisk`. */
  readonly once?: boolean | undefined
}

export type DiskOperation = 'read' | 'write' | 'sync'

/** The default latencies of a slow disk, about a hundred times those of a healthy one. */
export const SLOW_DISK: Record<keyof DiskSlowness, readonly [number, number]> = {
  readMs: [1, 20],
  writeMs: [1, 20],
  syncMs: [20, 200],
}

function slownessOf(given: DiskSlowness): typeof SLOW_DISK {
  const { readMs = SLOW_DISK.readMs, writeMs = SLOW_DISK.writeMs, syncMs = SLOW_DISK.syncMs } = given
  return { readMs, writeMs, syncMs }
}

const FAILING: readonly DiskOperation[] = ['write', 'sync']
/** Maps each operation to its field in `DiskSlowness`. */
const LATENCY_FIELDS = { read: 'readMs', write: 'writeMs', sync: 'syncMs' } as const

/** Whether a path is one of a topic's files: every partition has a directory `<topic>-<partition>`. */
export function isOfTopic(path: string, topic: string): boolean {
  return path
    .split('/')
    .some((part) => part.startsWith(`${topic}-`) && /^\d+$/.test(part.slice(topic.length + 1)))
}

/** Returns a predicate for whether an operation on a path fails under the given `DiskFailure`. */
export function failing({ operations = FAILING, topic, once = false }: DiskFailure) {
  let isSpent = false
  return (operation: DiskOperation, path: string): boolean => {
    if (isSpent || !operations.includes(operation)) return false
    if (topic !== undefined && !isOfTopic(path, topic)) return false
    isSpent = once
    return true
  }
}

interface Ports {
  readonly clock: Pick<Clock, 'after' | 'monotonicMs'>
  readonly random: Pick<Random, 'below'>
  /** Holds back the completions of disk operations while the emulated process is paused. */
  readonly gate: Gate
}

export class DiskFaultInjector {
  readonly #ports: Ports
  #slowness: Required<DiskSlowness> | null = null
  #failures: ((operation: DiskOperation, path: string) => boolean)[] = []
  #stalled: (() => void)[] | null = null
  #isDying = false
  /** The free space of the simulated disk, in bytes. */
  freeBytes = Infinity

  constructor(ports: Ports) {
    this.#ports = ports
  }

  slow(slowness: DiskSlowness): void {
    this.#slowness = slownessOf(slowness)
  }

  stall(): void {
    this.#stalled ??= []
  }

  fail(failure: DiskFailure): void {
    this.#failures.push(failing(failure))
  }

  heal(): void {
    this.#slowness = null
    this.#failures = []
    this.freeBytes = Infinity
    const stalled = this.#stalled ?? []
    this.#stalled = null
    for (const end of stalled) end()
  }

  /** Completes all operations at once until `death` settles, so that a dying process can be cleaned up despite a stalled disk. */
  async whileDying(death: Promise<void>): Promise<void> {
    this.#isDying = true
    const stalled = this.#stalled ?? []
    if (this.#stalled !== null) this.#stalled = []
    for (const end of stalled) end()
    try {
      await death
    } finally {
      this.#isDying = false
    }
  }

  /** @throws {FileError} `FILE_IO`, or `FILE_UNREADABLE` for a read, if this operation is to fail. */
  check(operation: DiskOperation, path: string): void {
    if (!this.#failures.some((fails) => fails(operation, path))) return
    const code = operation === 'read' ? 'FILE_UNREADABLE' : 'FILE_IO'
    throw new FileError(code, `Cannot perform ${operation} on ${path}: the device failed`, path)
  }

  /**
   * The time at which an operation completes, or null for at once. @param afterMs - When the previous operation on the same file
   * completes.
   */
  endMs(operation: DiskOperation, afterMs: number): number | null {
    const nowMs = this.#ports.clock.monotonicMs()
    if (this.#isDying) return null
    const isWell = this.#slowness === null && this.#stalled === null && !this.#ports.gate.isShut
    if (isWell && afterMs <= nowMs) return null
    const [low, high] = this.#slowness?.[LATENCY_FIELDS[operation]] ?? [0, 0]
    const drawnMs = low + ((high - low) * this.#ports.random.below(1000)) / 1000
    return Math.max(afterMs, nowMs + drawnMs)
  }

  /** Settles as `work` did, at `endMs` or when the disk's stall ends. */
  async at<T>(endMs: number, work: Promise<T> | T): Promise<T> {
    const { clock, gate } = this.#ports
    const ended = new Promise<void>((resolve) => {
      clock.after(Math.max(0, endMs - clock.monotonicMs()), () => {
        const end = () => gate.pass(resolve)
        if (this.#stalled === null || this.#isDying) end()
        else this.#stalled.push(end)
      })
    })
    try {
      return await work
    } finally {
      await ended
    }
  }
}

/** Wraps `files` so that its operations suffer the faults in `injector`. */
export function withDiskFaults(files: FileSystem, injector: DiskFaultInjector): FileSystem {
  const perform = async <T>(operation: DiskOperation, path: string, work: () => Promise<T>): Promise<T> => {
    injector.check(operation, path)
    const endMs = injector.endMs(operation, 0)
    return endMs === null ? work() : injector.at(endMs, work())
  }
  return {
    unsyncedBytesMax: files.unsyncedBytesMax,
    openFilesMax: files.openFilesMax,
    descriptorsLeft: files.descriptorsLeft,
    open: async (path, mode) =>
      new FaultyFile(
        await perform(mode === 'read' ? 'read' : 'write', path, () => files.open(path, mode)),
        injector,
        path,
        mode,
      ),
    stat: (path) => perform('read', path, () => files.stat(path)),
    list: (directory) => perform('read', directory, () => files.list(directory)),
    rename: (from, to) => perform('write', from, () => files.rename(from, to)),
    remove: (path) =>
      perform('write', path, async () => {
        const found = await files.stat(path)
        await files.remove(path)
        injector.freeBytes += found?.size ?? 0
      }),
    makeDirectory: (path) => perform('write', path, () => files.makeDirectory(path)),
    syncDirectory: (directory) => perform('sync', directory, () => files.syncDirectory(directory)),
    space: async (path) => {
      const { totalBytes, usableBytes } = await files.space(path)
      return { totalBytes, usableBytes: Math.min(usableBytes, injector.freeBytes) }
    },
    lock: (directory) => files.lock(directory),
  }
}

class FaultyFile implements File {
  readonly #file: File
  readonly #injector: DiskFaultInjector
  readonly #path: string
  readonly #mode: OpenMode
  /** When the last operation that changes this file completes. */
  #endMs = 0
  /** Set by a failed append. Later appends fail with this error until `truncate` defines the file's length again. */
  #failure: FileError | null = null

  constructor(file: File, injector: DiskFaultInjector, path: string, mode: OpenMode) {
    this.#file = file
    this.#injector = injector
    this.#path = path
    this.#mode = mode
  }

  read(position: number, length: number): Promise<Uint8Array> {
    return this.#perform('read', () => this.#file.read(position, length))
  }

  append(chunks: readonly Uint8Array[]): Promise<void> | undefined {
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    try {
      if (this.#failure !== null) throw this.#failure
      if (this.#mode !== 'read') this.#injector.check('write', this.#path)
      if (bytes > this.#injector.freeBytes)
        throw new FileError(
          'FILE_NO_SPACE',
          `Cannot append ${bytes} bytes to ${this.#path}: disk full`,
          this.#path,
        )
    } catch (error) {
      this.#failure = error as FileError
      return Promise.reject(this.#failure)
    }
    this.#injector.freeBytes -= bytes
    const endMs = this.#injector.endMs('write', this.#endMs)
    const appended = this.#file.append(chunks)
    if (endMs === null) return appended
    this.#endMs = endMs
    return this.#injector.at(endMs, appended)
  }

  truncate(size: number): Promise<void> {
    return this.#perform('write', async () => {
      this.#injector.freeBytes += (await this.#file.size()) - size
      await this.#file.truncate(size)
      this.#failure = null
    })
  }

  sync(): Promise<void> {
    return this.#perform('sync', () => this.#file.sync())
  }

  size(): Promise<number> {
    return this.#file.size()
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  async #perform<T>(operation: DiskOperation, work: () => Promise<T>): Promise<T> {
    this.#injector.check(operation, this.#path)
    const endMs = this.#injector.endMs(operation, operation === 'read' ? 0 : this.#endMs)
    if (endMs === null) return work()
    if (operation === 'write') this.#endMs = endMs
    return this.#injector.at(endMs, work())
  }
}
