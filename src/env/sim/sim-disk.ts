/**
 * A node's disk: the image, how long operations take, and the faults a test may switch on. The file port of
 * each incarnation of the node's process (`sim-files.ts`) works on it through `perform`.
 *
 * An operation takes a random time, and has its whole effect at its end. After a crash, a seeded prefix of
 * the operations in progress has taken effect, and perhaps a prefix of the bytes of one write.
 */
import { FileError } from '../files.ts'
import type { ChunkedBytes } from '../memory/chunked-bytes.ts'
import { pathParts } from '../paths.ts'
import {
  copyDurable,
  DiskImage,
  newDirectory,
  type DirectoryInode,
  type FileInode,
  type Inode,
  type PowerCutModes,
} from './disk-image.ts'
import type { Prng } from './prng.ts'
import type { SimProcess } from './sim-node.ts'
import type { Simulation } from './simulation.ts'

export type DiskOperationKind =
  | 'open'
  | 'open-to-append'
  | 'create'
  | 'read'
  | 'append'
  | 'truncate'
  | 'sync'
  | 'stat'
  | 'list'
  | 'rename'
  | 'remove'
  | 'make-directory'
  | 'sync-directory'

/** The minimum and maximum duration of each kind of operation, in ms. Durations are uniformly distributed. */
export interface DiskLatency {
  readonly read: readonly [number, number]
  readonly write: readonly [number, number]
  readonly sync: readonly [number, number]
  /** The latency of operations on file names, such as opening, renaming and listing. */
  readonly names: readonly [number, number]
}

/** The latencies of a good local disk, including occasional slow operations. */
export const USUAL_LATENCY: DiskLatency = {
  read: [0.005, 0.2],
  write: [0.005, 0.1],
  sync: [0.1, 2],
  names: [0.01, 0.5],
}

/** An injected error of the device (faults.md F-EIO): `FILE_IO`, or `FILE_UNREADABLE` for a read-only operation. */
export interface DiskFault {
  readonly kind: DiskOperationKind
  /** Restricts the fault to the paths for which this returns true. Absent: all paths. */
  readonly path?: (path: string) => boolean
  /** How many matching operations succeed before the first failure. */
  readonly after?: number
  /** Whether all later matching operations fail too. Otherwise only one fails. */
  readonly isSticky?: boolean
}

/** The operations that change the disk. Each is a point at which a test can crash the node. */
const CHANGES: ReadonlySet<DiskOperationKind> = new Set([
  'create',
  'append',
  'truncate',
  'sync',
  'rename',
  'remove',
  'make-directory',
  'sync-directory',
])

/** The read-only operations. */
const READ_ONLY_OPERATIONS: ReadonlySet<DiskOperationKind> = new Set(['open', 'read', 'stat', 'list'])

/** The trace label of each operation's event. */
const EVENTS: Readonly<Record<DiskOperationKind, string>> = {
  open: 'disk open',
  'open-to-append': 'disk open',
  create: 'disk create',
  read: 'disk read',
  append: 'disk append',
  truncate: 'disk truncate',
  sync: 'disk sync',
  stat: 'disk stat',
  list: 'disk list',
  rename: 'disk rename',
  remove: 'disk remove',
  'make-directory': 'disk make-directory',
  'sync-directory': 'disk sync-directory',
}

/** The minimum time between two operations on one file, so that their order never depends on a tie-break. */
const MINIMAL_STEP_MS = 1e-6
const VOLUME_BYTES = 2 ** 40

interface Performing {
  readonly kind: DiskOperationKind
  readonly effect: (share: number) => void
}

/**
 * Applies an operation when it completes. Its result or error becomes the operation's.
 *
 * @param share - The fraction of the work to do: 1 normally, less for an interrupted operation, and negative for a sync that fails.
 * @param call - The operation's sequence number on this disk.
 */
export type DiskEffect<T> = (share: number, call: number) => T

export class SimDisk {
  readonly image = new DiskImage()
  latency: DiskLatency = USUAL_LATENCY
  /**
   * The probability that, before the process restarts, the page cache drops the unwritten pages that a failed sync left in it. It
   * is 1 for a machine whose operator drops the cache first, as docs/operations/recovery.md advises.
   */
  evictionChance = 0.5
  /** Bytes that can still be written before the disk is full (faults.md F-FULL). Removing files frees bytes. */
  freeBytes = VOLUME_BYTES
  /** The size that the volume reports, from which a broker derives its reserve. @internal */
  totalBytes = VOLUME_BYTES
  /** Names keep their case but match in any case, as on default macOS and Windows volumes. */
  isCaseInsensitive = false
  /** Windows' rule: a rename fails if its target is open, or if it moves a directory that holds an open file. */
  rejectsRenameOverOpenFiles = false
  /** Files that a process may have open (`ulimit -n`). */
  openFilesMax = Infinity
  /** The number of disk-changing operations called so far. A run's crash points are numbered from 1 to this value. */
  operationCount = 0
  /**
   * Called before each operation that changes the disk, with its number from 1. If it crashes the node, the
   * operation does not happen.
   */
  onOperation: (number: number, kind: DiskOperationKind, path: string) => void = () => undefined

  readonly #simulation: Simulation
  readonly #name: string
  readonly #random: Prng
  readonly #faults: { readonly fault: DiskFault; left: number; isSpent: boolean }[] = []
  readonly #locks = new Map<string, SimProcess>()
  /** When the last operation on a file ends: those on one file take effect in the order they were called. */
  readonly #busyUntilMs = new WeakMap<FileInode, number>()
  #callCount = 0
  #performing: Performing[] = []
  #stalled: (() => void)[] | null = null

  constructor(simulation: Simulation, name: string) {
    this.#simulation = simulation
    this.#name = name
    this.#random = simulation.stream(`disk of ${name}`)
  }

  /** Injects a fault. Returns a function that removes it. */
  fail(fault: DiskFault): () => void {
    const entry = { fault, left: fault.after ?? 0, isSpent: false }
    this.#faults.push(entry)
    return () => {
      entry.isSpent = true
    }
  }

  /** Whether an injected fault is still to happen, or is permanent. */
  get isFailing(): boolean {
    return this.#faults.some(({ isSpent }) => !isSpent)
  }

  /** Nothing completes until `unstall` (faults.md F-SLOW: a stuck disk). */
  stall(): void {
    this.#stalled ??= []
  }

  unstall(): void {
    const stalled = this.#stalled ?? []
    this.#stalled = null
    stalled.forEach((run, index) =>
      this.#simulation.schedule(index * MINIMAL_STEP_MS, `${this.#name} unstalled`, run),
    )
  }

  /** Flips one bit of a file, in durable storage and in the cache (faults.md F-ROT). `bit` is from 0 to 7. */
  flipBit(path: string, position: number, bit: number): void {
    this.#rot(path, (bytes) => {
      if (position >= bytes.size) return
      const byte = bytes.read(position, 1)
      byte[0]! ^= 1 << bit
      bytes.write(position, byte)
    })
  }

  /** Zeroes a part of a file, in durable storage and in the cache, as far as it reaches (faults.md F-ROT). */
  zero(path: string, position: number, length: number): void {
    this.#rot(path, (bytes) => {
      const count = Math.min(length, bytes.size - position)
      if (count > 0) bytes.write(position, new Uint8Array(count))
    })
  }

  /**
   * Truncates a file, in durable storage and in the cache; what was not synced is lost with the rest
   * (faults.md F-ROT).
   */
  cutOff(path: string, size: number): void {
    this.#rot(path, (bytes) => {
      if (size < bytes.size) bytes.truncate(size)
    }).pending = []
  }

  /** Returns a backup of the volume for `restore`. It holds only synced data, as after a power cut. */
  backUp(): DirectoryInode {
    return copyDurable(this.image.root)
  }

  /** Puts the volume back to what it was at a backup (faults.md F-DISK). The machine must be off. */
  restore(backup: DirectoryInode): void {
    this.image.replace(copyDurable(backup))
  }

  /** What a file holds now, as a process would see it, without taking virtual time; null when there is none. */
  contents(path: string): Uint8Array | null {
    const file = this.find(path)
    return file?.kind === 'file' ? file.live.read(0, file.live.size) : null
  }

  find(path: string): Inode | null {
    let inode: Inode | undefined = this.image.root
    for (const part of pathParts(path)) {
      inode = inode?.kind === 'directory' ? inode.live.get(this.storedName(inode, part)) : undefined
    }
    return inode ?? null
  }

  /** The spelling under which `directory` holds `name`; `name` itself if it has no such entry. */
  storedName(directory: DirectoryInode, name: string): string {
    if (!this.isCaseInsensitive) return name
    const folded = name.toLowerCase()
    return [...directory.live.keys()].find((stored) => stored.toLowerCase() === folded) ?? name
  }

  /** Makes a directory that is durable from the start, such as a mount point an operator made long ago. */
  prepareDirectory(path: string): void {
    let directory: DirectoryInode = this.image.root
    for (const part of pathParts(path)) {
      let next = directory.live.get(part)
      if (next?.kind !== 'directory') {
        next = newDirectory(this.#simulation.nowMs)
        directory.live.set(part, next)
        directory.durable.set(part, next)
      }
      directory = next
    }
  }

  lock(directory: string, process: SimProcess): boolean {
    if (this.#locks.get(directory)?.isAlive === true) return false
    this.#locks.set(directory, process)
    return true
  }

  unlock(directory: string, process: SimProcess): void {
    if (this.#locks.get(directory) === process) this.#locks.delete(directory)
  }

  /**
   * Performs one operation for `process`.
   *
   * @param file - The file whose other operations it must follow; null for operations on names, which take effect
   *   in any order unless the caller waits for one before the next.
   * @returns Never settles if the process dies first.
   */
  perform<T>(
    process: SimProcess,
    kind: DiskOperationKind,
    path: string,
    file: FileInode | null,
    effect: DiskEffect<T>,
  ): Promise<T> {
    if (process.isAlive && CHANGES.has(kind)) this.onOperation(++this.operationCount, kind, path)
    if (!process.isAlive) return new Promise(() => undefined)
    const fails = this.#drawsFault(kind, path)
    const call = ++this.#callCount
    return new Promise((resolve, reject) => {
      const act = (share: number): T => {
        if (!fails) return effect(share, call)
        // Apply the side effects of the failure: a failed append may have written some of its bytes, and a failed sync drops the
        // file's dirty pages.
        if (kind === 'append') effect(this.#random.between(0, 1), call)
        if (kind === 'sync') effect(-1, call)
        const code = READ_ONLY_OPERATIONS.has(kind) ? 'FILE_UNREADABLE' : 'FILE_IO'
        throw new FileError(code, `Cannot perform ${kind} on ${path}: the device failed`, path)
      }
      const performing: Performing = { kind, effect: act }
      this.#performing.push(performing)
      const finish = () => {
        if (!process.isAlive) return
        if (this.#stalled !== null) {
          this.#stalled.push(finish)
          return
        }
        this.#performing.splice(this.#performing.indexOf(performing), 1)
        try {
          resolve(act(1))
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)))
        }
      }
      process.schedule(this.#drawDelay(kind, file), EVENTS[kind], finish, path)
    })
  }

  #rot(path: string, change: (bytes: ChunkedBytes) => void): FileInode {
    const file = this.find(path)
    if (file?.kind !== 'file')
      throw new FileError('FILE_NOT_FOUND', `Cannot corrupt ${path}: no such file`, path)
    for (const bytes of [file.live, file.durable]) change(bytes)
    file.isRotten = true
    return file
  }

  onProcessKilled(): void {
    this.#cutShort()
    // The page cache survives the process, but may evict pages at any time. A failed sync has left some pages
    // that exist nowhere else.
    for (const file of this.image.files())
      if (this.#random.chance(this.evictionChance)) this.image.evictCleanPages(file)
  }

  onPowerCut(modes: PowerCutModes): void {
    this.#cutShort()
    this.image.powerCut(modes, this.#random)
  }

  /** Interrupts the operations in progress: the first few take effect, and one more takes effect in part. */
  #cutShort(): void {
    const performing = this.#performing
    this.#performing = []
    this.#stalled = null
    const whole = this.#random.below(performing.length + 1)
    const share = this.#random.between(0, 1)
    performing.slice(0, whole + 1).forEach((operation, index) => {
      const isWhole = index < whole
      if (!isWhole && operation.kind !== 'append') return
      try {
        operation.effect(isWhole ? 1 : share)
      } catch {
        // The process is dead, so no caller can get the error.
      }
    })
  }

  #drawsFault(kind: DiskOperationKind, path: string): boolean {
    for (const entry of this.#faults) {
      if (entry.isSpent || entry.fault.kind !== kind || !(entry.fault.path?.(path) ?? true)) continue
      if (entry.left-- > 0) continue
      entry.isSpent = entry.fault.isSticky !== true
      return true
    }
    return false
  }

  #drawDelay(kind: DiskOperationKind, file: FileInode | null): number {
    const law = latencyFieldOf(kind)
    const drawn = this.#random.between(...this.latency[law])
    if (file === null) return drawn
    const nowMs = this.#simulation.nowMs
    const busyUntilMs = Math.max(nowMs, this.#busyUntilMs.get(file) ?? 0)
    const endMs = (law === 'sync' ? busyUntilMs : Math.max(busyUntilMs, nowMs + drawn)) + MINIMAL_STEP_MS
    // A sync waits for the writes before it but does not hold up the ones after it.
    if (law === 'sync') return endMs + drawn - nowMs
    this.#busyUntilMs.set(file, endMs)
    return endMs - nowMs
  }
}

function latencyFieldOf(kind: DiskOperationKind): keyof DiskLatency {
  switch (kind) {
    case 'read':
      return 'read'
    case 'append':
    case 'truncate':
      return 'write'
    case 'sync':
    case 'sync-directory':
      return 'sync'
    case 'open':
    case 'open-to-append':
    case 'create':
    case 'stat':
    case 'list':
    case 'rename':
    case 'remove':
    case 'make-directory':
      return 'names'
  }
}
