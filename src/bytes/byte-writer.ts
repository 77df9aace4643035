/**
 * Writes big-endian values into a list of buffers ("pieces") that together form one byte string. Hot path: every response passes
 * through it.
 *
 * Small values are appended to the open piece. A large byte string (`chunk`) becomes a piece of its own without being copied, so
 * a message with record batches is sent as one vectored write of its header fields and the unchanged batches.
 *
 * Writers take their memory from a shared slab, so a small response allocates only the view that `finish` returns. A writer owns
 * the slab from its creation to `finish`. A writer that is created meanwhile, or after another was abandoned, allocates a new
 * slab. Returned bytes are never overwritten, so pieces may wait in a socket's queue indefinitely. The cost is that a piece keeps
 * its whole slab alive.
 *
 * Every value is range-checked, so an invalid value fails here instead of being encoded wrongly.
 */
import { assert } from '../base/assert.ts'
import { EncodeError } from './encode-error.ts'
import { utf8Size, writeUtf8 } from './utf8.ts'
import { UUID_BYTES, writeUuid } from './uuid.ts'
import { uvarintSize, VARINT_BYTES_MAX, VARLONG_BYTES_MAX, writeUvarint, writeVarlong } from './varint.ts'
import { SizeLimitError } from './size-limit-error.ts'

/**
 * The size of the buffer that successive writers share (the slab). It holds about a hundred small responses. A larger one would
 * save little, and a slow reader would keep more memory alive.
 */
const SLAB_BYTES = 16 * 1024
/** The size of each additional output buffer that a message with many small chunks needs. */
const PIECE_BYTES = 64 * 1024
/** The least free space that the buffer shared by successive writers must have left to be reused. */
const SLAB_ROOM_MIN = 256
/**
 * A byte string of at least this size is output as a separate buffer, without being copied. Copying 4 KiB costs some 50 ns; one
 * more buffer in a vectored write costs more than that.
 */
export const CHUNK_BYTES_MIN = 4096

const TWO_32 = 0x1_0000_0000
const TWO_63 = 2 ** 63
const float = new DataView(new ArrayBuffer(8))

/**
 * The shared buffer that the last finished writer used, for the next writer to continue in. Null if there is none to reuse: at
 * the start, while a writer is using it, or if the last writer was abandoned or its buffer was not worth reusing.
 */
let slab: Uint8Array | null = null
let slabView = new DataView<ArrayBufferLike>(new ArrayBuffer(0))
let slabStart = 0

export class ByteWriter {
  /** Whether `int64` takes every integer from -2^63 to 2^63. The latter stands for 2^63 - 1, which rounds to it. */
  allowsUnsafeIntegers = false
  /** Writing beyond this size throws `SizeLimitError`, at the latest in `finish`. */
  sizeMax = Infinity
  #bytes: Uint8Array
  /** A `DataView` of `#bytes`. */
  #view: DataView
  /** The position in `#bytes` at which the output buffer being written begins. Invariant: start <= position <= bytes.length. */
  #start: number
  #position: number
  /** The finished output buffers ("pieces"), in order, or null if there are none yet. */
  #pieces: Uint8Array[] | null = null
  #piecesSize = 0
  /** The number of `sized` calls in progress. While there are any, everything written must stay in the current output buffer. */
  #sizedDepth = 0

  constructor() {
    if (slab === null) {
      this.#bytes = new Uint8Array(SLAB_BYTES)
      this.#view = new DataView(this.#bytes.buffer)
      this.#start = 0
    } else {
      this.#bytes = slab
      this.#view = slabView
      this.#start = slabStart
      slab = null
    }
    this.#position = this.#start
  }

  /** Bytes written so far. */
  get size(): number {
    return this.#piecesSize + this.#position - this.#start
  }

  int8(value: number): void {
    if ((value << 24) >> 24 !== value) failRange('int8', value)
    const position = this.#reserve(1)
    this.#bytes[position] = value
  }

  bool(value: boolean): void {
    if (typeof value !== 'boolean') failRange('bool', value)
    const position = this.#reserve(1)
    this.#bytes[position] = value ? 1 : 0
  }

  int16(value: number): void {
    if ((value << 16) >> 16 !== value) failRange('int16', value)
    this.#put16(value)
  }

  uint16(value: number): void {
    if ((value & 0xffff) !== value) failRange('uint16', value)
    this.#put16(value)
  }

  int32(value: number): void {
    if ((value | 0) !== value) failRange('int32', value)
    this.#put32(this.#reserve(4), value)
  }

  uint32(value: number): void {
    if (value >>> 0 !== value) failRange('uint32', value)
    this.#put32(this.#reserve(4), value)
  }

  /** A 64-bit integer, given as a safe integer unless `allowsUnsafeIntegers` is set. */
  int64(value: number): void {
    if (typeof value === 'number' && (value | 0) === value) {
      const position = this.#reserve(8)
      this.#put32(position, value >> 31)
      this.#put32(position + 4, value)
      return
    }
    if (!Number.isSafeInteger(value)) {
      const fits = this.allowsUnsafeIntegers && Number.isInteger(value) && Math.abs(value) <= TWO_63
      if (!fits) failRange('int64', value)
      if (value === TWO_63) {
        this.int32(0x7fff_ffff)
        this.uint32(0xffff_ffff)
        return
      }
    }
    const position = this.#reserve(8)
    this.#put32(position, Math.floor(value / TWO_32))
    this.#put32(position + 4, value >>> 0)
  }

  float64(value: number): void {
    if (typeof value !== 'number') failRange('float64', value)
    const position = this.#reserve(8)
    float.setFloat64(0, value)
    for (let index = 0; index < 8; index++) this.#bytes[position + index] = float.getUint8(index)
  }

  /** An unsigned varint of an integer in [0, 2^32). */
  uvarint(value: number): void {
    if (value >>> 0 !== value) failRange('uvarint', value)
    const position = this.#reserve(VARINT_BYTES_MAX)
    this.#position = writeUvarint(this.#bytes, position, value)
  }

  /** A zig-zag varint of an integer in [-2^31, 2^31). */
  varint(value: number): void {
    if ((value | 0) !== value) failRange('varint', value)
    this.uvarint(((value << 1) ^ (value >> 31)) >>> 0)
  }

  /** A zig-zag varint of a safe integer. */
  varlong(value: number): void {
    if (!Number.isSafeInteger(value)) failRange('varlong', value)
    const position = this.#reserve(VARLONG_BYTES_MAX)
    this.#position = writeVarlong(this.#bytes, position, value)
  }

  /** A UUID given as text of 22 characters. */
  uuid(text: string): void {
    if (typeof text !== 'string') failRange('UUID', text)
    const position = this.#reserve(UUID_BYTES)
    writeUuid(this.#bytes, position, text)
  }

  /** Text in UTF-8 without a length. @param size - Its `utf8Size`, when the caller knows it already. */
  string(text: string, size: number = utf8Size(text)): void {
    const position = this.#reserve(size)
    writeUtf8(this.#bytes, position, text, size)
  }

  /** A copy of `bytes`. */
  bytes(bytes: Uint8Array): void {
    const position = this.#reserve(bytes.length)
    this.#bytes.set(bytes, position)
  }

  /**
   * Appends bytes. A small array is copied, and a large one is output as a separate buffer without a copy.
   *
   * @param bytes - Must not be changed until the output has been sent.
   */
  chunk(bytes: Uint8Array): void {
    if (bytes.length < CHUNK_BYTES_MIN) {
      const isFull = this.#position + bytes.length + SLAB_ROOM_MIN > this.#bytes.length
      if (isFull && this.#position - this.#start >= SLAB_BYTES && this.#sizedDepth === 0) this.#startPiece()
      this.bytes(bytes)
      return
    }
    this.#closePiece()
    this.#addPiece(bytes)
  }

  /**
   * Writes a byte string of initially unknown size, prefixed with that size as an unsigned varint.
   *
   * @param write - Writes the byte string to this writer; it must not write large chunks.
   */
  sized<T>(write: (writer: this, value: T) => void, value: T): void {
    const sizeAt = this.#reserve(1) - this.#start
    const pieces = this.#pieces
    const piecesSize = this.#piecesSize
    this.#sizedDepth++
    write(this, value)
    this.#sizedDepth--
    assert(
      this.#pieces === pieces && this.#piecesSize === piecesSize,
      'A sized byte string cannot hold a chunk',
    )
    const contentAt = this.#start + sizeAt + 1
    const size = this.#position - contentAt
    const extra = uvarintSize(size) - 1
    if (extra > 0) {
      this.#reserve(extra)
      const start = this.#start + sizeAt + 1 // The start is computed again because `#reserve` may have moved the bytes to a larger buffer.
      this.#bytes.copyWithin(start + extra, start, start + size)
    }
    writeUvarint(this.#bytes, this.#start + sizeAt, size)
  }

  /**
   * Ends the byte string and returns its pieces in order; none is empty. The writer must not be used after it.
   *
   * The caller owns the pieces permanently: no later writer touches them.
   */
  finish(): Uint8Array[] {
    if (this.size > this.sizeMax) throw new SizeLimitError(this.sizeMax)
    this.#closePiece()
    // Reuse only a small buffer as the slab (the buffer that successive writers share). A larger one would stay in memory for as
    // long as any small message in it.
    if (
      slab === null &&
      this.#bytes.length <= PIECE_BYTES &&
      this.#bytes.length - this.#position >= SLAB_ROOM_MIN
    ) {
      slab = this.#bytes
      slabView = this.#view
      slabStart = this.#position
    }
    return this.#pieces ?? []
  }

  /** Reserves `size` bytes at the end of the current output buffer, advances past them, and returns their start position. */
  #reserve(size: number): number {
    if (this.#position + size > this.#bytes.length) this.#grow(size)
    const position = this.#position
    this.#position = position + size
    return position
  }

  /** Moves the bytes being written to a buffer at least twice as large, so that growing takes constant time per byte. */
  #grow(size: number): void {
    if (this.size > this.sizeMax) throw new SizeLimitError(this.sizeMax)
    const used = this.#position - this.#start
    const grown = new Uint8Array(Math.max(SLAB_BYTES, 2 * (used + size)))
    grown.set(this.#bytes.subarray(this.#start, this.#position))
    this.#bytes = grown
    this.#view = new DataView(grown.buffer)
    this.#start = 0
    this.#position = used
  }

  /**
   * Closes the open piece (output buffer) and continues in a new one. Growing the open piece instead would copy a message of many
   * small chunks again and again.
   */
  #startPiece(): void {
    if (this.size > this.sizeMax) throw new SizeLimitError(this.sizeMax)
    this.#closePiece()
    this.#bytes = new Uint8Array(PIECE_BYTES)
    this.#view = new DataView(this.#bytes.buffer)
    this.#start = 0
    this.#position = 0
  }

  #closePiece(): void {
    if (this.#position === this.#start) return
    this.#addPiece(this.#bytes.subarray(this.#start, this.#position))
    this.#start = this.#position
  }

  /**
   * Adds a piece. The array starts as a literal, because most messages have one piece and a push to an empty
   * array allocates 17 slots.
   */
  #addPiece(piece: Uint8Array): void {
    if (this.#pieces === null) this.#pieces = [piece]
    else this.#pieces.push(piece)
    this.#piecesSize += piece.length
  }

  #put16(value: number): void {
    const position = this.#reserve(2)
    this.#view.setInt16(position, value)
  }

  #put32(position: number, value: number): void {
    this.#view.setInt32(position, value)
  }
}

function failRange(kind: string, value: unknown): never {
  throw new EncodeError(`Cannot encode ${kind}: ${String(value)} is not a valid value`)
}
