/** Writes the primitives that Avro and Protobuf share: base-128 varints and little-endian numbers. Data plane. */
import { utf8Size, writeUtf8 } from '../../bytes/utf8.ts'

const INITIAL_BYTES = 1024
const VARINT_BYTES_MAX = 10
/** Below this magnitude, a doubled value is still exact as a JavaScript number. */
const ZIGZAG_MAX = 2 ** 52

const encoder = new TextEncoder()

export class ValueWriter {
  /** The write position. Moving it back discards the bytes after it. */
  position = 0
  #bytes = new Uint8Array(INITIAL_BYTES)
  #view = new DataView(this.#bytes.buffer)

  /** A copy of what was written. */
  toBytes(): Uint8Array {
    return this.#bytes.slice(0, this.position)
  }

  isZeroFrom(start: number): boolean {
    for (let index = start; index < this.position; index++) if (this.#bytes[index] !== 0) return false
    return true
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.position)
    this.position += bytes.length
  }

  /** A negative value is written in 64-bit two's complement. */
  varint(value: number | bigint): void {
    this.#reserve(VARINT_BYTES_MAX)
    const bytes = this.#bytes
    if (typeof value === 'number' && value >= 0) {
      let rest = value
      for (; rest > 0x7f; rest = Math.floor(rest / 0x80)) bytes[this.position++] = (rest & 0x7f) | 0x80
      bytes[this.position++] = rest
      return
    }
    let rest = BigInt.asUintN(64, BigInt(value))
    for (; rest > 0x7fn; rest >>= 7n) bytes[this.position++] = Number(rest & 0x7fn) | 0x80
    bytes[this.position++] = Number(rest)
  }

  zigzag(value: number | bigint): void {
    if (typeof value === 'number' && Math.abs(value) < ZIGZAG_MAX)
      this.varint(value >= 0 ? 2 * value : -2 * value - 1)
    else this.varint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n))
  }

  /** Writes a string with a size prefix, which Avro encodes as a zigzag. A lone surrogate becomes U+FFFD, as in any UTF-8 encoder. */
  text(text: string, isZigzag: boolean): void {
    const size = utf8Size(text)
    this.varint(isZigzag ? 2 * size : size)
    this.#reserve(size)
    writeUtf8(this.#bytes, this.position, text, size)
    this.position += size
  }

  /** Writes a string without a prefix. It assumes ASCII at first, which saves the pass that counts the bytes. */
  utf8(text: string): void {
    this.#reserve(text.length)
    const { read, written } = encoder.encodeInto(text, this.#bytes.subarray(this.position))
    this.position += written
    if (read < text.length) this.raw(encoder.encode(text.slice(read)))
  }

  float(value: number): void {
    const position = this.#advance(4)
    this.#view.setFloat32(position, value, true)
  }

  double(value: number): void {
    const position = this.#advance(8)
    this.#view.setFloat64(position, value, true)
  }

  fixed32(value: number): void {
    const position = this.#advance(4)
    this.#view.setInt32(position, value, true)
  }

  fixed64(value: number | bigint): void {
    const position = this.#advance(8)
    this.#view.setBigInt64(position, BigInt(value), true)
  }

  /** Inserts a size prefix at `start` for the bytes written since that position. */
  prefixSize(start: number): void {
    const size = this.position - start
    let prefixBytes = 1
    for (let rest = size; rest > 0x7f; rest >>>= 7) prefixBytes++
    this.#reserve(VARINT_BYTES_MAX)
    this.#bytes.copyWithin(start + prefixBytes, start, this.position)
    this.position = start
    this.varint(size)
    this.position += size
  }

  #advance(size: number): number {
    this.#reserve(size)
    this.position += size
    return this.position - size
  }

  #reserve(size: number): void {
    if (this.position + size <= this.#bytes.length) return
    const grown = new Uint8Array(2 * (this.position + size))
    grown.set(this.#bytes)
    this.#bytes = grown
    this.#view = new DataView(grown.buffer)
  }
}
