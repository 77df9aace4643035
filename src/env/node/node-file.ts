/**
 * One open file of the operating system.
 *
 * Appends are gathered writes at a position this handle keeps, in call order: on the main thread while the disk is fast and no
 * append is queued, and otherwise one at a time through the threadpool, with all queued appends combined into the next call. A
 * short write is not an error (faults.md ND-6): further calls write the rest, until it is complete or one fails. Syncs always go
 * to the threadpool.
 *
 * `fdatasync` also makes a grown size durable; on Apple's systems libuv turns it into F_FULLFSYNC, which is
 * the call that reaches durable storage there.
 */
import * as fs from 'node:fs'
import { promisify } from 'node:util'
import type { DurationHistogram } from '../../base/duration-histogram.ts'
import { FileError, type File, type OpenMode } from '../files.ts'
import { processDescriptors } from './descriptors.ts'
import { readIntoBuffers } from './broker-heap.ts'
import type { DiskGauge } from './disk-gauge.ts'
import { toFileError, toReadError, toSyncError } from './file-errors.ts'
import type { InlineLookups } from './inline-lookups.ts'
import { timedSync } from './timed-sync.ts'

const ftruncate = promisify(fs.ftruncate)
const fstat = promisify(fs.fstat)
const close = promisify(fs.close)

/** The kernel's bound on the pieces of one gathered write (IOV_MAX). */
const PIECES_MAX = 1024
/** Larger reads are not made on the main thread. It covers a consumer's default of 1 MiB per partition. */
const SYNC_READ_BYTES_MAX = 1088 * 1024
/** Larger gathered writes are not made on the main thread: 4 MiB of new pages may take 10 ms. */
const SYNC_WRITE_BYTES_MAX = 4 * 1024 * 1024
/** The largest written file that is closed on the main thread: one block, the usual size of checkpoints and snapshots. */
const INLINE_CLOSE_BYTES_MAX = 4096

export interface DiskGauges {
  readonly reads: DiskGauge
  readonly writes: DiskGauge
  readonly syncs: DurationHistogram
  readonly lookups: InlineLookups
}

interface WaitingAppend {
  readonly chunks: readonly Uint8Array[]
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class NodeFile implements File {
  readonly #fd: number
  readonly #path: string
  readonly #mode: OpenMode
  readonly #gauges: DiskGauges
  /** Where the next append goes; the file's size. */
  #endPosition: number
  readonly #waiting: WaitingAppend[] = []
  #isWriting = false
  #hasRead = false
  /**
   * Set by a failed append, until `truncate` defines the file's length again. Later appends would land at the
   * wrong position.
   */
  #failure: FileError | null = null
  /** The operations that `close` has to wait for. */
  #pendingCount = 0
  #onIdle: (() => void) | null = null
  #closed: Promise<void> | null = null

  /** @param size - The file's size in bytes when it was opened. */
  constructor(fd: number, path: string, mode: OpenMode, size: number, gauges: DiskGauges) {
    this.#fd = fd
    this.#path = path
    this.#mode = mode
    this.#endPosition = size
    this.#gauges = gauges
    processDescriptors.fileCount++
  }

  async read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    this.#check('Cannot read', false)
    if (length > SYNC_READ_BYTES_MAX || !this.#gauges.reads.isFast)
      return this.#track(this.#readByPool(position, length, memory))
    if (this.#hasRead) return this.#readNow(position, length, memory)
    this.#hasRead = true
    return this.#gauges.lookups.firstRead(
      length,
      () => this.#readNow(position, length, memory),
      () => this.#track(this.#readByPool(position, length, memory)),
    )
  }

  #readNow(position: number, length: number, memory: Uint8Array | undefined): Uint8Array {
    const buffer = memory?.subarray(0, length) ?? Buffer.allocUnsafeSlow(length)
    return readPart(buffer, this.#fillNow(position, buffer), memory)
  }

  append(chunks: readonly Uint8Array[]): Promise<void> | undefined {
    const bytes = totalBytes(chunks)
    const isIdle = !this.#isWriting && this.#waiting.length === 0
    try {
      this.#check('Cannot append to', true)
      if (this.#failure !== null) throw this.#failure
      if (bytes === 0) return undefined
      if (isIdle && this.#gauges.writes.isFast && bytes <= SYNC_WRITE_BYTES_MAX) {
        this.#writeNow(chunks, bytes, this.#endPosition)
        return undefined
      }
    } catch (error) {
      return rejection(error)
    }
    const written = new Promise<void>((resolve, reject) => this.#waiting.push({ chunks, resolve, reject }))
    if (!this.#isWriting) void this.#track(this.#writeWaiting())
    return written
  }

  writeAt(position: number, bytes: Uint8Array): Promise<void> | undefined {
    try {
      this.#check('Cannot write to', true)
      if (this.#failure !== null) throw this.#failure
      if (!this.#gauges.writes.isFast || bytes.length > SYNC_WRITE_BYTES_MAX)
        return this.#track(this.#writeByPool([bytes], position))
      this.#writeNow([bytes], bytes.length, position)
      return undefined
    } catch (error) {
      return rejection(error)
    }
  }

  async truncate(size: number): Promise<void> {
    this.#check('Cannot truncate', true)
    try {
      await this.#track(ftruncate(this.#fd, size))
    } catch (error) {
      throw toFileError(error, 'Cannot truncate', this.#path)
    }
    this.#endPosition = size
    this.#failure = null
  }

  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#check('Cannot sync', true)
      this.#pendingCount++
      const start = (): void =>
        timedSync(this.#gauges.syncs, fs.fdatasync, this.#fd, (error) => {
          this.#ended()
          if (error === null) resolve()
          else reject(toSyncError(error, 'Cannot sync', this.#path))
        })
      // Start the sync only after the appends that are still queued for the threadpool. They report their own failures.
      if (this.#isWriting) this.#waiting.push({ chunks: [], resolve: start, reject: start })
      else start()
    })
  }

  async size(): Promise<number> {
    this.#check('Cannot get the size of', false)
    if (this.#mode !== 'read' && this.#failure === null && !this.#isWriting) return this.#endPosition
    return (
      await this.#gauges.lookups.run(
        () => fs.fstatSync(this.#fd),
        () => this.#track(fstat(this.#fd)),
      )
    ).size
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    while (this.#pendingCount > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve))
    try {
      // Close inline only a file known to be small, because closing a removed file frees its blocks, which can take long. The
      // size is known only for a writable handle.
      const isSmall = this.#mode !== 'read' && this.#endPosition <= INLINE_CLOSE_BYTES_MAX
      await this.#gauges.lookups[isSmall ? 'runCached' : 'run'](
        () => fs.closeSync(this.#fd),
        () => close(this.#fd),
      )
    } catch (error) {
      throw toFileError(error, 'Cannot close', this.#path)
    } finally {
      processDescriptors.fileCount--
    }
  }

  /**
   * Reads through the threadpool. `close` waits for all steps together, because the descriptor could otherwise be reused for
   * another file between two of them.
   */
  async #readByPool(position: number, length: number, memory: Uint8Array | undefined): Promise<Uint8Array> {
    let wanted = length
    if (memory === undefined && length > SYNC_READ_BYTES_MAX && position + length > this.#endPosition) {
      // A long read past the known end is first limited to the file's size, so that it allocates no needless
      // memory.
      const { size } = await fstat(this.#fd)
      wanted = Math.max(0, Math.min(length, size - position))
    }
    const buffer = memory?.subarray(0, length) ?? Buffer.allocUnsafeSlow(wanted)
    return readPart(buffer, await this.#fillByPool(position, buffer), memory)
  }

  /** Fills the buffer synchronously. @returns The number of bytes read. */
  #fillNow(position: number, buffer: Uint8Array): number {
    const startMs = performance.now()
    let count = 0
    try {
      while (count < buffer.length) {
        const read = fs.readSync(this.#fd, buffer, count, buffer.length - count, position + count)
        if (read === 0) break
        count += read
      }
    } catch (error) {
      throw toReadError(error, 'Cannot read', this.#path)
    }
    this.#gauges.reads.recordHere(performance.now() - startMs, count)
    return count
  }

  /** As `#fillNow`, through the threadpool. */
  async #fillByPool(position: number, buffer: Uint8Array): Promise<number> {
    const startMs = performance.now()
    let count = 0
    try {
      while (count < buffer.length) {
        const read = await readPiece(this.#fd, buffer, count, position + count)
        if (read === 0) break
        count += read
      }
    } catch (error) {
      throw toReadError(error, 'Cannot read', this.#path)
    }
    this.#gauges.reads.recordAway(performance.now() - startMs, count)
    return count
  }

  #writeNow(chunks: readonly Uint8Array[], bytes: number, startPosition: number): void {
    const startMs = performance.now()
    let rest = chunks
    try {
      for (let position = startPosition; rest.length > 0;) {
        const written = fs.writevSync(this.#fd, rest.slice(0, PIECES_MAX), position)
        position += written
        this.#endPosition = Math.max(this.#endPosition, position)
        rest = withoutFirst(rest, written)
      }
    } catch (error) {
      throw this.#failed(error, rest)
    }
    this.#gauges.writes.recordHere(performance.now() - startMs, bytes)
  }

  /** Writes the queued appends through the threadpool until the queue is empty. */
  async #writeWaiting(): Promise<void> {
    this.#isWriting = true
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0)
      try {
        await this.#writeByPool(
          batch.flatMap((append) => append.chunks),
          this.#endPosition,
        )
      } catch (error) {
        // Reject all appends of this write. The first may be complete, but a rejected append guarantees nothing either way.
        for (const append of batch) append.reject(error)
        continue
      }
      for (const append of batch) append.resolve()
    }
    this.#isWriting = false
  }

  async #writeByPool(chunks: readonly Uint8Array[], startPosition: number): Promise<void> {
    const startMs = performance.now()
    let rest = chunks
    try {
      if (this.#failure !== null) throw this.#failure
      for (let position = startPosition; rest.length > 0;) {
        const written = await writePieces(this.#fd, rest.slice(0, PIECES_MAX), position)
        position += written
        this.#endPosition = Math.max(this.#endPosition, position)
        rest = withoutFirst(rest, written)
      }
    } catch (error) {
      throw this.#failed(error, rest)
    }
    this.#gauges.writes.recordAway(performance.now() - startMs, totalBytes(chunks))
  }

  #failed(error: unknown, rest: readonly Uint8Array[]): FileError {
    this.#failure ??= toFileError(error, `Cannot append ${totalBytes(rest)} bytes to`, this.#path)
    return this.#failure
  }

  #check(prefix: string, changes: boolean): void {
    if (this.#closed !== null)
      throw new FileError('FILE_CLOSED', `${prefix} ${this.#path}: it is closed`, this.#path)
    if (changes && this.#mode === 'read') {
      throw new FileError('FILE_NO_ACCESS', `${prefix} ${this.#path}: it is open for reading`, this.#path)
    }
  }

  /** Counts an operation as pending, so that `close` waits for it. */
  async #track<T>(promise: Promise<T>): Promise<T> {
    this.#pendingCount++
    try {
      return await promise
    } finally {
      this.#ended()
    }
  }

  #ended(): void {
    if (--this.#pendingCount === 0) this.#onIdle?.()
  }
}

function totalBytes(chunks: readonly Uint8Array[]): number {
  let bytes = 0
  for (const chunk of chunks) bytes += chunk.length
  return bytes
}

/** The pieces that are left once `count` bytes of them are written. */
function withoutFirst(chunks: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  let left = count
  let index = 0
  while (index < chunks.length && left >= chunks[index]!.length) left -= chunks[index++]!.length
  if (index === 0 && left === 0) return chunks
  const rest = chunks.slice(index)
  if (left > 0) rest[0] = rest[0]!.subarray(left)
  return rest
}

/** The part of a buffer that was read. @param memory - Set if the caller supplied the buffer. */
function readPart(buffer: Uint8Array, count: number, memory: Uint8Array | undefined): Uint8Array {
  if (memory !== undefined) return buffer.subarray(0, count)
  readIntoBuffers(count)
  return firstOf(buffer, count)
}

/** The first `count` bytes of a buffer. They are copied if a view would keep much more memory alive. */
function firstOf(buffer: Uint8Array, count: number): Uint8Array {
  if (count === buffer.length) return buffer
  return count < buffer.length / 2 ? new Uint8Array(buffer.subarray(0, count)) : buffer.subarray(0, count)
}

function readPiece(fd: number, buffer: Uint8Array, from: number, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.read(fd, buffer, from, buffer.length - from, position, (error, count) => {
      if (error === null) resolve(count)
      else reject(error)
    })
  })
}

function writePieces(fd: number, pieces: readonly Uint8Array[], position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.writev(fd, pieces, position, (error, count) => {
      if (error === null) resolve(count)
      else reject(error)
    })
  })
}

async function rejection(error: unknown): Promise<never> {
  throw error
}
