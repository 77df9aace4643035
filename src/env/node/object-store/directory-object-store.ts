/**
 * The object store port on a directory, which several machines may share over NFS. A key is a path below the root.
 *
 * A put writes and syncs a file in `~tmp`, gives it its name by `rename`, or by `link` if it must be absent, and syncs the
 * directories above it. Both are atomic on NFS too. `~tmp` is not a valid key, so listings omit it.
 *
 * The first put creates a missing root if its parent exists. A root that disappears after this store has seen it is not
 * created again: it was probably unmounted, and the objects would go to the disk underneath.
 */
import * as fs from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FILE_BUSY_HINT } from '../../files.ts'
import { isFileManagerFile } from '../../../base/file-manager-files.ts'
import { checkDirectory, checkKey, describeRemoval, isValidName, storeError } from '../../object-names.ts'
import { ObjectStoreError, type ByteRange, type ListedObject, type ObjectStore } from '../../object-store.ts'
import { BusyFiles } from '../busy-files.ts'
import { errnoOf } from '../file-errors.ts'
import { onMountThread } from './mount-threads.ts'
import { allocate, SLICE_BYTES, slices } from './slices.ts'
import type { StoreCall, StoreCalls, StorePorts } from './store-calls.ts'

const TEMPORARY_DIRECTORY = '~tmp'
/** The age at which an unmodified temporary file counts as a leftover. Removing one that is still in use only fails its put. */
const LEFTOVER_AGE_MS = 60 * 60 * 1000
/** How often a put tries to give the file its name. A concurrent remove may prune the directory between its creation and the rename. */
const PUBLISH_ATTEMPTS_MAX = 10
/** The size of one read or write. Each takes a turn of the event loop, so small ones would be slow on a busy broker. */
const TRANSFER_BYTES = 4 * SLICE_BYTES
const PAGE_NAMES_MAX = 256
/** Owner-only permissions, because restore points hold credentials. An existing root keeps its own mode. */
const MODE = { file: 0o600, directory: 0o700 }
const MISSING = ['ENOENT', 'ENOTDIR']
const DENIED = ['EACCES', 'EPERM', 'EROFS']

export class DirectoryObjectStore implements ObjectStore {
  readonly url: string
  readonly #ports: StorePorts
  readonly #calls: StoreCalls
  readonly #root: string
  readonly #busy: BusyFiles
  #hasSeenRoot = false
  #nextCollectionMs = -Infinity

  constructor(ports: StorePorts, calls: StoreCalls, url: string) {
    this.url = url
    this.#ports = ports
    this.#calls = calls
    this.#busy = new BusyFiles({ clock: ports.clock })
    try {
      this.#root = fileURLToPath(url)
    } catch (error) {
      throw storeError(
        'STORE_INVALID_URL',
        `open ${url}`,
        'it is not a valid path. Write "%" as "%25"',
        error,
      )
    }
  }

  async put(
    key: string,
    chunks: readonly Uint8Array[],
    options: { readonly ifAbsent?: boolean } = {},
  ): Promise<void> {
    checkKey(this.url, key)
    const action = `write ${this.url}/${key}`
    await this.#run(action, async (call) => {
      if (!(await this.#checkRoot(call, action))) await this.#createRoot(call)
      const temporary = join(this.#root, TEMPORARY_DIRECTORY, this.#ports.random.uuid())
      await this.#attempt(call, ['EEXIST'], () => fs.mkdir(dirname(temporary), MODE.directory))
      let isWritten: boolean
      try {
        await this.#write(call, temporary, chunks)
        await this.#collectLeftovers(call, temporary)
        isWritten = await this.#publish(call, temporary, key, options.ifAbsent === true)
      } finally {
        // Remove the temporary file, unless the rename already has. If that fails, a later put collects it.
        await onMountThread(this.#root, null, () => fs.unlink(temporary)).catch(() => undefined)
      }
      // Sync existing directories too: the put that created them may not have synced them yet.
      for (const directory of [...this.#directoriesOf(key).reverse(), this.#root])
        await this.#sync(call, directory)
      if (!isWritten) throw storeError('OBJECT_EXISTS', action, 'the object exists')
    })
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    checkKey(this.url, key)
    const action = `read ${this.url}/${key}`
    return this.#run(action, async (call) => {
      const bytes = await this.#withFile(call, join(this.#root, key), 'r', (file) =>
        this.#read(call, file, range),
      ).catch((error: unknown) => nullIf(MISSING, error))
      if (bytes === null) {
        await this.#checkRoot(call, action)
        throw storeError('OBJECT_NOT_FOUND', action, 'the object does not exist')
      }
      this.#hasSeenRoot = true
      return bytes
    })
  }

  async *list(directory: string, startAfter = ''): AsyncIterable<ListedObject> {
    checkDirectory(this.url, directory)
    const action = `list ${this.url}/${directory}`
    const path = join(this.#root, directory)
    const names = await this.#run(action, async (call) =>
      (await this.#readNames(call, path)).filter((name) => name > startAfter).sort(),
    )
    do {
      const page = names.splice(0, PAGE_NAMES_MAX)
      yield* await this.#run(action, async (call) => {
        const objects = await this.#describe(call, path, page)
        // Check the root after listing, so that an unmounted directory is never reported as empty.
        await this.#checkRoot(call, action)
        return objects
      })
    } while (names.length > 0)
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) checkKey(this.url, key)
    if (keys.length === 0) return
    const action = describeRemoval(this.url, keys)
    await this.#run(action, async (call) => {
      for (const key of keys) await this.#removeFile(call, join(this.#root, key))
      if (!(await this.#checkRoot(call, action))) return
      const directories = new Set(keys.flatMap((key) => this.#directoriesOf(key)))
      for (const directory of [...directories].sort((a, b) => b.length - a.length)) {
        await this.#sync(call, directory)
        // Prune the directory if it is empty. A failure is harmless, because listings omit empty directories.
        await this.#do(call, () => fs.rmdir(directory)).catch(() => undefined)
      }
      await this.#sync(call, this.#root)
    })
  }

  close(): void {
    this.#calls.close()
  }

  /** @returns False if the root has yet to be created. */
  async #checkRoot(call: StoreCall, action: string): Promise<boolean> {
    const root = await this.#attempt(call, MISSING, () => fs.stat(this.#root))
    if (root?.isDirectory() === true) {
      this.#hasSeenRoot = true
      return true
    }
    const missing = (reason: string): ObjectStoreError =>
      storeError('STORE_NOT_FOUND', action, `${reason}. Mount or create it, or correct the URL`)
    if (root !== null) throw missing(`${this.#root} is not a directory`)
    const parent = await this.#attempt(call, MISSING, () => fs.stat(dirname(this.#root)))
    if (parent?.isDirectory() !== true) throw missing(`the directory ${dirname(this.#root)} does not exist`)
    // A concurrent put may have created the root since the first look.
    if (this.#hasSeenRoot && (await this.#attempt(call, MISSING, () => fs.stat(this.#root))) === null)
      throw missing(`the directory ${this.#root} no longer exists`)
    return this.#hasSeenRoot
  }

  async #createRoot(call: StoreCall): Promise<void> {
    await this.#attempt(call, ['EEXIST'], () => fs.mkdir(this.#root, MODE.directory))
    await this.#sync(call, dirname(this.#root))
    this.#hasSeenRoot = true
  }

  #write(call: StoreCall, path: string, chunks: readonly Uint8Array[]): Promise<void> {
    return this.#withFile(call, path, 'wx', async (file) => {
      let pending: Uint8Array[] = []
      let pendingBytes = 0
      const flush = async (): Promise<void> => {
        const { bytesWritten } = await this.#do(call, () => file.writev(pending))
        // A short write means that an error occurred: libuv repeats short writes until one fails, and then reports the byte count
        // instead of the error.
        if (bytesWritten < pendingBytes) throw new Error('the write was incomplete; the disk may be full')
        pending = []
        pendingBytes = 0
      }
      for (const slice of slices(chunks)) {
        pending.push(slice)
        pendingBytes += slice.length
        if (pendingBytes >= TRANSFER_BYTES) await flush()
      }
      if (pendingBytes > 0) await flush()
      await this.#do(call, () => file.sync())
    })
  }

  /** @returns False if the object must be absent and exists. */
  async #publish(call: StoreCall, temporary: string, key: string, ifAbsent: boolean): Promise<boolean> {
    const path = join(this.#root, key)
    for (let attempt = 1; ; attempt++) {
      try {
        if (ifAbsent) await this.#busy.create(path, () => this.#do(call, () => fs.link(temporary, path)))
        else await this.#busy.rename(temporary, path, () => this.#do(call, () => fs.rename(temporary, path)))
        return true
      } catch (error) {
        const errno = errnoOf(error)
        // NFS answers a retransmitted link with EEXIST although the first one succeeded.
        if (ifAbsent && errno === 'EEXIST') return (await this.#do(call, () => fs.stat(temporary))).nlink > 1
        if ((errno !== 'ENOENT' && errno !== 'ESTALE') || attempt === PUBLISH_ATTEMPTS_MAX) throw error
      }
      for (const directory of this.#directoriesOf(key))
        await this.#attempt(call, ['EEXIST', 'ENOENT', 'ESTALE'], () => fs.mkdir(directory, MODE.directory))
    }
  }

  /**
   * Removes an object's file, and ignores a directory. Unlinking a directory fails with EISDIR on Linux, and with EPERM on macOS
   * and Windows.
   */
  async #removeFile(call: StoreCall, path: string): Promise<void> {
    const unlink = (): Promise<void> =>
      fs.unlink(path).catch(async (error: unknown) => {
        if (errnoOf(error) !== 'EPERM' || !(await fs.lstat(path)).isDirectory()) throw error
      })
    await this.#busy.remove(path, () => this.#attempt(call, [...MISSING, 'EISDIR'], unlink))
  }

  /**
   * Removes old temporary files. @param fresh - A file that was just written. Its time serves as "now", because the file server's
   * clock may differ from ours.
   */
  async #collectLeftovers(call: StoreCall, fresh: string): Promise<void> {
    const nowMs = this.#ports.clock.monotonicMs()
    if (nowMs < this.#nextCollectionMs) return
    this.#nextCollectionMs = nowMs + LEFTOVER_AGE_MS
    const { mtimeMs } = await this.#do(call, () => fs.stat(fresh))
    for (const name of await this.#do(call, () => fs.readdir(dirname(fresh)))) {
      const path = join(dirname(fresh), name)
      await this.#do(call, async () => {
        if ((await fs.lstat(path)).mtimeMs < mtimeMs - LEFTOVER_AGE_MS) await fs.unlink(path)
      }).catch(() => undefined) // The file is already gone, or may not be removed. Neither affects this put.
    }
  }

  /** @returns Null for a directory. */
  async #read(call: StoreCall, file: FileHandle, range?: ByteRange): Promise<Uint8Array | null> {
    const stats = await this.#do(call, () => file.stat())
    if (!stats.isFile()) return null
    const start = range?.position ?? 0
    const bytes = allocate(Math.max(0, Math.min(stats.size - start, range?.length ?? Infinity)))
    for (let done = 0; done < bytes.length;) {
      const length = Math.min(TRANSFER_BYTES, bytes.length - done)
      const { bytesRead } = await this.#do(call, () => file.read(bytes, done, length, start + done))
      if (bytesRead === 0) throw new Error('the file was truncated while it was read')
      done += bytesRead
    }
    return bytes
  }

  /** Lists a directory, in no particular order. Names of subdirectories end with a slash. */
  async #readNames(call: StoreCall, path: string): Promise<string[]> {
    const entries = await this.#attempt(call, MISSING, () => fs.readdir(path, { withFileTypes: true }))
    return (entries ?? [])
      .filter(
        (entry) =>
          isValidName(entry.name) && (entry.isFile() ? !isFileManagerFile(entry.name) : entry.isDirectory()),
      )
      .map((entry) => (entry.isDirectory() ? `${entry.name}/` : entry.name))
  }

  async #describe(call: StoreCall, path: string, names: readonly string[]): Promise<ListedObject[]> {
    const objects: ListedObject[] = []
    for (const name of names) {
      if (name.endsWith('/')) {
        if (await this.#holdsObject(call, join(path, name))) objects.push({ name, sizeBytes: 0 })
        continue
      }
      const stats = await this.#attempt(call, MISSING, () => fs.stat(join(path, name)))
      if (stats !== null) objects.push({ name, sizeBytes: stats.size })
    }
    return objects
  }

  async #holdsObject(call: StoreCall, path: string): Promise<boolean> {
    const names = await this.#readNames(call, path)
    if (names.some((name) => !name.endsWith('/'))) return true
    for (const name of names) if (await this.#holdsObject(call, join(path, name))) return true
    return false
  }

  /** The directories between the root and an object, outermost first. */
  #directoriesOf(key: string): string[] {
    const parts = key.split('/').slice(0, -1)
    return parts.map((_, index) => join(this.#root, parts.slice(0, index + 1).join('/')))
  }

  /** Syncs a directory where possible. Windows and some network file systems cannot, and a missing directory was pruned after a remove. */
  async #sync(call: StoreCall, directory: string): Promise<void> {
    if (process.platform === 'win32') return
    await this.#withFile(call, directory, 'r', (file) => this.#do(call, () => file.sync())).catch(
      (error: unknown) => nullIf([...MISSING, 'EINVAL'], error),
    )
  }

  async #withFile<T>(
    call: StoreCall,
    path: string,
    flags: string,
    use: (file: FileHandle) => Promise<T>,
  ): Promise<T> {
    const file = await this.#do(call, () => fs.open(path, flags, MODE.file))
    try {
      return await use(file)
    } finally {
      await onMountThread(this.#root, null, () => file.close())
    }
  }

  /** @returns Null if the operation fails with one of these error numbers. */
  #attempt<T>(call: StoreCall, errnos: readonly string[], operation: () => Promise<T>): Promise<T | null> {
    return this.#do(call, operation).catch((error: unknown) => nullIf(errnos, error))
  }

  /**
   * Runs one file operation of a call, unless the call has already failed. A failed put, whose chunks may have been reused, is
   * therefore never published.
   */
  #do<T>(call: StoreCall, operation: () => Promise<T>): Promise<T> {
    return onMountThread(this.#root, call.signal, operation).finally(call.progress)
  }

  #run<T>(action: string, work: (call: StoreCall) => Promise<T>): Promise<T> {
    return this.#calls.run(action, async (call) => {
      call.waitingFor = `the file system. Check the mount of ${this.#root}`
      try {
        return await work(call)
      } catch (error) {
        if (error instanceof ObjectStoreError) throw error
        const reason = error instanceof Error ? error.message : String(error)
        if (!DENIED.includes(errnoOf(error)) || reason.endsWith(FILE_BUSY_HINT))
          throw storeError('STORE_UNAVAILABLE', action, reason, error)
        const remedy = `This user needs read and write access to ${this.#root}, on a file system with hard links`
        throw storeError('STORE_DENIED', action, `${reason}. ${remedy}`, error)
      }
    })
  }
}

function nullIf(errnos: readonly string[], error: unknown): null {
  if (errnos.includes(errnoOf(error))) return null
  throw error
}
