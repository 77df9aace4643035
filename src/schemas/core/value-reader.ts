/** Reads what value-writer.ts writes, from untrusted bytes. Data plane. Every method may throw `SchemaFault`. */
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { VALUE_DEPTH_MAX } from './limits.ts'
import { SchemaFault } from './schema-fault.ts'
import { narrow } from './values.ts'

/**
 * A value may have `FREE_ITEMS` items, plus `ITEMS_PER_BYTE` per byte. The limit is needed because Avro's nulls and empty records take
 * no bytes, so a value's size does not bound the decoding work.
 */
const FREE_ITEMS = 100_000
const ITEMS_PER_BYTE = 8

const scratch = new DataView(new ArrayBuffer(8))

export class ValueReader {
  position: number
  /** The end position of the message that is being read. */
  end: number
  readonly #bytes: Uint8Array
  #itemsLeft: number
  #depth = 0

  constructor(bytes: Uint8Array, position = 0) {
    this.#bytes = bytes
    this.position = position
    this.end = bytes.length
    this.#itemsLeft = FREE_ITEMS + ITEMS_PER_BYTE * bytes.length
  }

  /** Reads an unsigned varint. The result is a bigint only beyond 2^53. */
  varint(): number | bigint {
    let value = 0
    for (let scale = 1; scale < 2 ** 49; scale *= 0x80) {
      const byte = this.byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    let wide = BigInt(value)
    for (let shift = 49n; shift < 70n; shift += 7n) {
      const byte = this.byte()
      wide |= BigInt(byte & 0x7f) << shift
      if (byte < 0x80) return narrow(BigInt.asUintN(64, wide))
    }
    throw new SchemaFault('', 'an integer has more than 10 bytes')
  }

  zigzag(): number | bigint {
    const value = this.varint()
    if (typeof value === 'number') return value % 2 === 0 ? value / 2 : -(value + 1) / 2
    return narrow((value >> 1n) ^ -(value & 1n))
  }

  byte(): number {
    return this.#bytes[this.skip(1)]!
  }

  /** Returns a copy of the next `size` bytes. */
  raw(size: number | bigint): Uint8Array {
    const start = this.skip(size)
    return new Uint8Array(this.#bytes.subarray(start, this.position))
  }

  text(size: number | bigint): string {
    const start = this.skip(size)
    return decodeUtf8Anew(this.#bytes, start, this.position)
  }

  /** The next 4 or 8 bytes, valid until the next call. */
  fixed(size: 4 | 8): DataView {
    const start = this.skip(size)
    for (let index = 0; index < size; index++) scratch.setUint8(index, this.#bytes[start + index]!)
    return scratch
  }

  /** @returns Where the skipped bytes start. */
  skip(size: number | bigint): number {
    const start = this.position
    if (typeof size !== 'number' || size < 0 || size > this.end - start)
      throw new SchemaFault('', `expected ${size} more bytes, found ${this.end - start}`)
    this.position += size
    return start
  }

  /** Counts the items of a collection or the fields of a record against the value's item limit. */
  count(items: number): void {
    this.#itemsLeft -= items
    if (this.#itemsLeft < 0) throw new SchemaFault('', 'the value has far more items than bytes')
  }

  enter(): void {
    if (++this.#depth > VALUE_DEPTH_MAX)
      throw new SchemaFault('', `the value is nested more than ${VALUE_DEPTH_MAX} levels deep`)
  }

  leave(): void {
    this.#depth--
  }
}
