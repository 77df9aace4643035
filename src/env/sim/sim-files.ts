/**
 * The file port on a simulated disk, for one incarnation of a node's process. Checks and effects of an
 * operation happen together, at its end; buffers are read then and not before, so a caller that changes a
 * borrowed buffer too early is found out.
 */
import { FileError, type File, type FileStat, type FileSystem, type OpenMode } from '../files.ts'
import { parentOf, pathParts } from '../paths.ts'
import {
  newDirectory,
  newFile,
  type DirectoryInode,
  type FileInode,
  type Inode,
  type NameEdit,
} from './disk-image.ts'
import type { DiskEffect, DiskOperationKind, SimDisk } from './sim-disk.ts'
import type { SimProcess } from './sim-node.ts'

export class SimFileSystem implements FileSystem {
  readonly unsyncedBytesMax = 2 ** 25
  readonly #disk: SimDisk
  readonly #process: SimProcess

  constructor(disk: SimDisk, process: SimProcess) {
    this.#disk = disk
    this.#process = process
  }

  get openFilesMax(): number {
    return this.#disk.openFilesMax
  }

  async open(path: string, mode: OpenMode): Promise<File> {
    const isNew = mode !== 'read' && this.#disk.find(path) === null
    const kind = isNew ? 'create' : mode === 'read' ? 'open' : 'open-to-append'
    const inode = await this.#disk.perform(this.#process, kind, path, null, () => {
      if (this.#process.openFiles.size >= this.openFilesMax)
        throw new FileError('FILE_TOO_MANY_OPEN', `Cannot open ${path}: too many open files`, path)
      const existing = this.#disk.find(path)
      if (existing?.kind === 'directory')
        throw new FileError('FILE_IO', `Cannot open ${path}: it is a directory`, path)
      if (existing !== null) {
        if (mode === 'create') throw new FileError('FILE_EXISTS', `Cannot create ${path}: it exists`, path)
        return existing
      }
      if (mode === 'read') throw notFound('Cannot open', path)
      const created = newFile(this.#wallMs())
      this.#edit('Cannot create', [{ path, inode: created }])
      return created
    })
    return new SimFile(this.#disk, this.#process, inode, path, mode)
  }

  stat(path: string): Promise<FileStat | null> {
    return this.#disk.perform(this.#process, 'stat', path, null, () => {
      const inode = this.#disk.find(path)
      if (inode === null) return null
      const size = inode.kind === 'file' ? inode.live.size : 0
      return { kind: inode.kind, size, modifiedMs: inode.modifiedMs }
    })
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#disk.perform(this.#process, 'list', directory, null, () =>
      [...this.#directory('Cannot list', directory).live.keys()].sort(),
    )
  }

  rename(from: string, to: string): Promise<void> {
    return this.#disk.perform(this.#process, 'rename', from, null, () => {
      const inode = this.#disk.find(from)
      if (inode === null) throw notFound('Cannot rename', from)
      const target = this.#disk.find(to)
      if (target === inode) return
      if (this.#disk.rejectsRenameOverOpenFiles && this.#isInUse(inode.kind === 'directory' ? inode : target))
        throw new FileError('FILE_NO_ACCESS', `Cannot rename ${from} to ${to}: a file is open`, from)
      if (
        inode.kind === 'directory' &&
        pathParts(to)
          .join('/')
          .startsWith(pathParts(from).join('/') + '/')
      ) {
        throw new FileError('FILE_IO', `Cannot rename ${from}: ${to} lies inside it`, to)
      }
      if (target?.kind === 'directory' && (inode.kind === 'file' || target.live.size > 0)) {
        throw new FileError('FILE_NOT_EMPTY', `Cannot rename ${from}: a directory is at ${to}`, to)
      }
      if (target?.kind === 'file' && inode.kind === 'directory') {
        throw new FileError('FILE_EXISTS', `Cannot rename ${from}: a file is at ${to}`, to)
      }
      if (target?.kind === 'file' && target.isRotten && inode.kind === 'file' && isCopy(target, inode))
        inode.isRotten = true
      this.#edit('Cannot rename', [
        { path: from, inode: null },
        { path: to, inode },
      ])
      this.#giveBack(target)
    })
  }

  remove(path: string): Promise<void> {
    return this.#disk.perform(this.#process, 'remove', path, null, () => {
      const inode = this.#disk.find(path)
      if (inode === null) return
      if (inode.kind === 'directory' && inode.live.size > 0) {
        throw new FileError('FILE_NOT_EMPTY', `Cannot remove ${path}: the directory is not empty`, path)
      }
      this.#edit('Cannot remove', [{ path, inode: null }])
      this.#giveBack(inode)
    })
  }

  async makeDirectory(path: string): Promise<void> {
    const parts = pathParts(path)
    for (let depth = 1; depth <= parts.length; depth++) {
      const part = '/' + parts.slice(0, depth).join('/')
      if (this.#disk.find(part)?.kind === 'directory') continue
      await this.#disk.perform(this.#process, 'make-directory', part, null, () => {
        const existing = this.#disk.find(part)
        if (existing?.kind === 'directory') return
        if (existing !== null)
          throw new FileError('FILE_EXISTS', `Cannot create the directory ${part}: a file is there`, part)
        this.#edit('Cannot create the directory', [{ path: part, inode: newDirectory(this.#wallMs()) }])
      })
    }
  }

  syncDirectory(directory: string): Promise<void> {
    const inode = this.#disk.find(directory)
    const covered = inode?.kind === 'directory' ? this.#disk.image.pendingNames(inode) : null
    return this.#disk.perform(this.#process, 'sync-directory', directory, null, () => {
      if (covered === null) throw notFound('Cannot sync the directory', directory)
      this.#disk.image.syncNames(covered)
    })
  }

  space(path: string): Promise<{ readonly totalBytes: number; readonly usableBytes: number }> {
    return this.#disk.perform(this.#process, 'stat', path, null, () => ({
      totalBytes: this.#disk.totalBytes,
      usableBytes: Math.max(0, this.#disk.freeBytes),
    }))
  }

  lock(directory: string): Promise<{ release(): Promise<void> }> {
    return this.#disk.perform(this.#process, 'open', directory, null, () => {
      this.#directory('Cannot lock', directory)
      const name = '/' + pathParts(directory).join('/')
      if (!this.#disk.lock(name, this.#process)) {
        throw new FileError(
          'FILE_LOCKED',
          `Cannot lock ${directory}: this node's process holds it already`,
          directory,
        )
      }
      return {
        release: async () => {
          this.#disk.unlock(name, this.#process)
        },
      }
    })
  }

  #isInUse(inode: Inode | null): boolean {
    if (inode?.kind === 'directory') return [...inode.live.values()].some((child) => this.#isInUse(child))
    return [...this.#process.openFiles.keys()].some((file) => file instanceof SimFile && file.inode === inode)
  }

  #directory(prefix: string, path: string): DirectoryInode {
    const inode = this.#disk.find(path)
    if (inode?.kind !== 'directory') throw notFound(prefix, path)
    return inode
  }

  #edit(prefix: string, edits: readonly { readonly path: string; readonly inode: Inode | null }[]): void {
    const resolved = edits.map(({ path, inode }): NameEdit => {
      const directory = this.#directory(prefix, parentOf(path))
      directory.modifiedMs = this.#wallMs()
      return { directory, name: this.#disk.storedName(directory, pathParts(path).at(-1) ?? ''), inode }
    })
    this.#disk.image.editNames(resolved)
  }

  #giveBack(inode: Inode | null): void {
    if (inode?.kind === 'file') this.#disk.freeBytes += inode.live.size
  }

  #wallMs(): number {
    return this.#process.node.time.wallMs
  }
}

class SimFile implements File {
  readonly #disk: SimDisk
  readonly #process: SimProcess
  readonly inode: FileInode
  readonly #path: string
  readonly #mode: OpenMode
  readonly #underWay = new Set<Promise<unknown>>()
  /** Set by a failed append. Later appends fail with this error until `truncate` defines the file's length again. */
  #failure: FileError | null = null
  #isClosed = false

  constructor(disk: SimDisk, process: SimProcess, inode: FileInode, path: string, mode: OpenMode) {
    this.#disk = disk
    this.#process = process
    this.inode = inode
    this.#path = path
    this.#mode = mode
    process.openFiles.set(this, path)
  }

  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#perform('read', () => {
      const bytes = this.inode.live.read(position, length)
      if (memory === undefined) return bytes
      memory.set(bytes)
      return memory.subarray(0, bytes.length)
    })
  }

  append(chunks: readonly Uint8Array[]): Promise<void> {
    return this.#write(chunks, null)
  }

  writeAt(position: number, bytes: Uint8Array): Promise<void> {
    return this.#write([bytes], position)
  }

  /** @param startPosition - Null appends. */
  #write(chunks: readonly Uint8Array[], startPosition: number | null): Promise<void> {
    return this.#perform('append', (share, call) => {
      if (this.#failure !== null) throw this.#failure
      const wanted = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
      // Like a device: what fits is written, then the error comes (faults.md F-FULL, ND-6).
      let position = startPosition ?? this.inode.live.size
      const overwritable = this.inode.live.size - position
      let left = Math.min(Math.floor(wanted * share), overwritable + Math.max(0, this.#disk.freeBytes))
      const isFull = left < wanted && share === 1
      this.#disk.freeBytes -= Math.max(0, left - overwritable)
      for (const chunk of chunks) {
        const taken = Math.min(left, chunk.length)
        if (taken > 0) this.#disk.image.write(this.inode, position, chunk.subarray(0, taken), call)
        position += taken
        left -= taken
      }
      this.inode.modifiedMs = this.#process.node.time.wallMs
      if (share < 1)
        this.#failure = new FileError(
          'FILE_IO',
          `Cannot append to ${this.#path}: a write failed before`,
          this.#path,
        )
      if (!isFull) return
      this.#failure = new FileError(
        'FILE_NO_SPACE',
        `Cannot append ${wanted} bytes to ${this.#path}: disk full`,
        this.#path,
      )
      throw this.#failure
    })
  }

  truncate(size: number): Promise<void> {
    return this.#perform('truncate', (_share, call) => {
      this.#disk.freeBytes += this.inode.live.size - size
      this.#disk.image.cut(this.inode, size, call)
      this.#failure = null
      this.inode.modifiedMs = this.#process.node.time.wallMs
    })
  }

  sync(): Promise<void> {
    return this.#perform('sync', (share, call) => {
      if (share < 0) this.#disk.image.dropDirtyPages(this.inode, call)
      else this.#disk.image.syncFile(this.inode, call)
    })
  }

  size(): Promise<number> {
    return this.#perform('stat', () => this.inode.live.size)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#process.openFiles.delete(this)
    await Promise.allSettled(this.#underWay)
  }

  async #perform<T>(kind: DiskOperationKind, effect: DiskEffect<T>): Promise<T> {
    if (this.#isClosed)
      throw new FileError('FILE_CLOSED', `Cannot perform ${kind} on ${this.#path}: it is closed`, this.#path)
    const changes = kind === 'append' || kind === 'truncate' || kind === 'sync'
    if (changes && this.#mode === 'read') {
      throw new FileError(
        'FILE_NO_ACCESS',
        `Cannot perform ${kind} on ${this.#path}: it is open for reading`,
        this.#path,
      )
    }
    const performed = this.#disk.perform(this.#process, kind, this.#path, this.inode, effect)
    this.#underWay.add(performed)
    try {
      return await performed
    } finally {
      this.#underWay.delete(performed)
    }
  }
}

/**
 * Whether a replacement file is identical to the old one. It then counts as a copy, which inherits any
 * corruption.
 */
function isCopy({ live }: FileInode, { live: copy }: FileInode): boolean {
  const { size } = live
  if (size !== copy.size) return false
  const bytes = copy.read(0, size)
  return live.read(0, size).every((byte, position) => byte === bytes[position])
}

function notFound(prefix: string, path: string): FileError {
  return new FileError('FILE_NOT_FOUND', `${prefix} ${path}: no such file or directory`, path)
}
