/**
 * A file handle whose descriptor may be closed between operations and is reopened on demand.
 *
 * Invariants:
 * - Operations start in call order.
 * - Unsynced writes are synced before eviction: the kernel may not report a writeback error to a later descriptor. If that
 *   sync fails, so does every later operation (docs/development/faults.md D4).
 * - A handle never reopens a name that now belongs to another file.
 *
 * Data plane: while the descriptor is open, a call passes straight through.
 */
import { type File, FileError, type OpenMode } from '../../env/index.ts'
import type { DescriptorBudget, Evictable } from './descriptor-budget.ts'

export interface ReopeningHost {
  readonly budget: DescriptorBudget
  open(path: string, mode: OpenMode): Promise<File>
  /** Resolves when the rename that affects `path` has ended; undefined if there is none. */
  pendingRename(path: string): Promise<void> | undefined
  evictionFailed(error: FileError): void
  closed(file: ReopeningFile): void
}

export class ReopeningFile implements File, Evictable {
  path: string
  lastUse = 0
  /** Defined after the first open, if the underlying file supports positional writes. */
  writeAt?: NonNullable<File['writeAt']>
  readonly #host: ReopeningHost
  #mode: OpenMode
  #file: File | null = null
  #hasOpened = false
  #isUnlinked = false
  /**
   * Whether the file may have unsynced writes. Initially true for a writable file, because an earlier process may have left
   * unsynced pages.
   */
  #isDirty: boolean
  /** The size of a writable file when it was last evicted. */
  #evictedSize: number | null = null
  #failure: FileError | null = null
  /** The failed write, if any. Later appends fail with it until `truncate`, as they would on the original descriptor. */
  #appendFailure: Promise<void> | null = null
  #inFlightCount = 0
  /** Set while an eviction waits for the operations in flight. */
  #onIdle: (() => void) | null = null
  /** Resolves when the last operation that waits for a descriptor has started; null if none waits. */
  #queue: Promise<unknown> | null = null
  #opening: Promise<void> | null = null
  #evicting: Promise<void> | null = null
  #closing: Promise<void> | null = null

  constructor(host: ReopeningHost, path: string, mode: OpenMode) {
    this.#host = host
    this.path = path
    this.#mode = mode
    this.#isDirty = mode !== 'read'
  }

  /** Opens the file for the first time. */
  async open(): Promise<void> {
    await this.#run(() => undefined)
  }

  async read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#run((file) => file.read(position, length, memory))
  }

  append(chunks: readonly Uint8Array[]): Promise<void> | undefined {
    return this.#run((file) => this.#appendFailure ?? this.#wrote(file.append(chunks)))
  }

  async truncate(size: number): Promise<void> {
    await this.#run((file) => {
      this.#isDirty = true
      return file.truncate(size)
    })
    this.#appendFailure = null
  }

  sync(): Promise<void> {
    if (this.#queue !== null) return this.#queue.then(() => this.sync())
    // An evicted file needs no reopening, because eviction syncs it. A sync therefore cannot fail for lack of descriptors.
    if (this.#file === null && this.#closing === null) return this.#awaitEviction()
    return this.#run((file) => {
      this.#isDirty = false
      return file.sync()
    })
  }

  async #awaitEviction(): Promise<void> {
    await this.#evicting
    if (this.#failure !== null) throw this.#failure
  }

  async size(): Promise<number> {
    return this.#run((file) => file.size())
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Resolves when this handle has no `open` call in flight. */
  async settleOpen(): Promise<void> {
    await this.#opening?.catch(() => undefined) // The error goes to the operation that triggered the open.
  }

  /** Records that the file was removed or replaced. It cannot be reopened, so it is usable only while its descriptor stays open. */
  unlinked(): void {
    this.#isUnlinked = this.#hasOpened
  }

  async evict(): Promise<void> {
    const file = this.#take()
    if (file !== null) this.#evicting = this.#evict(file)
    await this.#evicting
  }

  async #evict(file: File): Promise<void> {
    try {
      try {
        if (this.#inFlightCount > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve))
        if (this.#isDirty) await file.sync()
        this.#isDirty = false
        if (this.#mode !== 'read') this.#evictedSize = await file.size()
      } finally {
        await file.close()
      }
    } catch (cause) {
      if (this.#mode === 'read') return
      this.#failure = new FileError(
        'FILE_IO',
        `Cannot sync and close ${this.path}: ${String(cause)}`,
        this.path,
        { cause },
      )
      this.#host.evictionFailed(this.#failure)
    } finally {
      this.#host.budget.release()
    }
  }

  async #close(): Promise<void> {
    await this.#queue
    const file = this.#take()
    try {
      if (file !== null) {
        const closing = file.close().finally(() => this.#host.budget.release())
        // Make `evict`, which a rename awaits, wait for this close too.
        this.#evicting = closing.catch(() => undefined)
        await closing
      }
      await this.#evicting
    } finally {
      this.#host.closed(this)
    }
  }

  #writeAt(position: number, bytes: Uint8Array): Promise<void> | undefined {
    return this.#run((file) => this.#appendFailure ?? this.#wrote(file.writeAt!(position, bytes)))
  }

  #wrote(writing: Promise<void> | undefined): Promise<void> | undefined {
    this.#isDirty = true
    writing?.catch(() => {
      this.#appendFailure = writing
    })
    return writing
  }

  #take(): File | null {
    const file = this.#file
    this.#file = null
    this.#host.budget.evictable.delete(this)
    return file
  }

  /**
   * Runs an operation, reopening the file first if needed. Like `File.append`, returns undefined if the operation completed
   * synchronously.
   */
  #run<T>(operation: (file: File) => Promise<T>): Promise<T>
  #run(operation: (file: File) => Promise<void> | undefined): Promise<void> | undefined
  #run(operation: (file: File) => Promise<unknown> | undefined): Promise<unknown> | undefined {
    if (this.#closing !== null)
      return Promise.reject(new FileError('FILE_CLOSED', `Cannot use ${this.path}: it is closed`, this.path))
    if (this.#file !== null && this.#queue === null) return this.#start(this.#file, operation)
    return this.#enqueue(operation)
  }

  /** Queues an operation until the file is open. Separate from `#run`, which would otherwise allocate a closure context on every call. */
  #enqueue(operation: (file: File) => Promise<unknown> | undefined): Promise<unknown> {
    const started = this.#startAfter(this.#queue, operation)
    const dequeue = (): void => {
      if (this.#queue === queue) this.#queue = null
    }
    const queue = started.then(dequeue, dequeue)
    this.#queue = queue
    return started.then(({ result }) => result)
  }

  /**
   * Starts `operation` after `previous`, once the file is open. The result is wrapped in an object so that the next operation
   * waits only for this one to start, not to finish.
   */
  async #startAfter<T extends Promise<unknown> | undefined>(
    previous: Promise<unknown> | null,
    operation: (file: File) => T,
  ): Promise<{ readonly result: T }> {
    await previous
    while (this.#file === null) await this.#reopen()
    const result = this.#start(this.#file, operation)
    this.#host.budget.evictable.add(this)
    this.#host.budget.evictForWaiters()
    return { result }
  }

  #start<T extends Promise<unknown> | undefined>(file: File, operation: (file: File) => T): T {
    this.lastUse = this.#host.budget.tick()
    const result = operation(file)
    if (result !== undefined) {
      this.#inFlightCount++
      result.then(this.#ended, this.#ended)
    }
    return result
  }

  readonly #ended = (): void => {
    if (--this.#inFlightCount > 0) return
    this.#onIdle?.()
    this.#onIdle = null
  }

  async #reopen(): Promise<void> {
    await this.#evicting
    if (this.#failure !== null) throw this.#failure
    await this.#host.budget.acquire()
    try {
      while (this.#host.pendingRename(this.path) !== undefined) await this.#host.pendingRename(this.path)
      if (this.#isUnlinked)
        throw new FileError(
          'FILE_NOT_FOUND',
          `Cannot reopen ${this.path}: it was removed or replaced`,
          this.path,
        )
      this.#opening = this.#openDescriptor()
      await this.#opening
    } catch (error) {
      this.#host.budget.release()
      throw error
    }
  }

  async #openDescriptor(): Promise<void> {
    const file = await this.#host.open(this.path, this.#mode)
    try {
      if (this.#evictedSize !== null && (await file.size()) !== this.#evictedSize)
        throw new FileError(
          'FILE_IO',
          `Cannot reopen ${this.path}: its size changed outside the broker`,
          this.path,
        )
    } catch (error) {
      await file.close()
      throw error
    }
    if (this.#mode === 'create') this.#mode = 'append'
    if (file.writeAt !== undefined) this.writeAt ??= (position, bytes) => this.#writeAt(position, bytes)
    this.#hasOpened = true
    this.#file = file
  }
}
