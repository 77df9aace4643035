/**
 * The output buffer of an LZ77-family decoder (Snappy, LZ4): a byte array that grows up to a limit, and can repeat earlier
 * output. Data plane.
 *
 * Invariant: `size <= sizeMax` after every call, and memory is at most twice the size reached plus the first capacity.
 */
import { RecordError } from '../record-error.ts'

/** Up to this many bytes, a loop is faster than the call of a built-in copy. */
const LOOP_BYTES_MAX = 96
/**
 * The bytes that the copy loop moves in each step (two words). The loop can thus read and write up to 7 bytes too many, which
 * later output overwrites.
 */
const STEP_BYTES = 8
const WORD_BYTES = 4
const EMPTY = new Uint8Array(0)
const NO_WORDS = new DataView(EMPTY.buffer)
/** The size of the buffer that decoders share for decompressed output. Larger output gets its own allocation. */
const SHARED_BYTES = 2 ** 20

/** The output buffer that all `BoundedOutput` instances with `isBorrowed` share within this thread. */
let shared: Uint8Array | null = null

export class BoundedOutput {
  readonly #source: Uint8Array
  readonly #sourceWords: DataView
  /** The output buffer. It is allocated on first use, because `appendDecoded` may supply one. */
  #bytes: Uint8Array = EMPTY
  #words: DataView = NO_WORDS
  readonly #firstCapacity: number
  #size = 0
  readonly #sizeMax: number
  readonly #codec: string
  readonly #isBorrowed: boolean

  /**
   * @param source - The compressed bytes.
   * @param capacity - The initial capacity; a good guess saves copies. The caller has made sure that the
   *   input can need it.
   * @param sizeMax - The limit on the output size.
   * @param isBorrowed - The result need only be valid until the next borrowed output, so it can use shared memory.
   */
  constructor(codec: string, source: Uint8Array, capacity: number, sizeMax: number, isBorrowed = false) {
    this.#isBorrowed = isBorrowed
    this.#codec = codec
    this.#sizeMax = sizeMax
    this.#source = source
    this.#sourceWords = new DataView(source.buffer, source.byteOffset, source.length)
    this.#firstCapacity = capacity
  }

  /** The number of bytes written so far. */
  get size(): number {
    return this.#size
  }

  /** Bytes that may still be added. */
  get remainingBytes(): number {
    return this.#sizeMax - this.#size
  }

  /** Appends a block that native code has decoded, and takes ownership of it. */
  appendDecoded(block: Uint8Array): void {
    // Use the first decoded block as the output buffer, without copying it. The block is never modified, because it is full and
    // the next append moves to a larger buffer.
    if (this.#size === 0 && block.length <= this.#sizeMax) this.#bytes = block
    else {
      this.#reserve(block.length)
      this.#bytes.set(block, this.#size)
    }
    this.#size += block.length
  }

  /** Returns the output, without copying it. */
  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#size)
  }

  /** The output from `start` on, as a view that may become stale with the next call. */
  since(start: number): Uint8Array {
    return this.#bytes.subarray(start, this.#size)
  }

  /** Appends `source[start, end)`, which must lie within it. */
  append(start: number, end: number): void {
    const length = end - start
    const position = this.#size
    this.#reserve(length)
    this.#size = position + length
    if (this.#canLoop(length) && end + STEP_BYTES <= this.#source.length)
      copyWords(this.#sourceWords, start, this.#words, position, length)
    else this.#bytes.set(this.#source.subarray(start, end), position)
  }

  /**
   * Repeats `length` bytes from `distance` bytes back. The two may overlap, which repeats a pattern.
   *
   * @param distance - 1 to `size`, checked by the caller.
   */
  repeat(distance: number, length: number): void {
    let position = this.#size
    this.#reserve(length)
    const bytes = this.#bytes
    const end = position + length
    this.#size = end
    if (distance >= WORD_BYTES && this.#canLoop(length)) {
      copyWords(this.#words, position - distance, this.#words, position, length)
    } else if (length <= LOOP_BYTES_MAX) {
      for (; position < end; position++) bytes[position] = bytes[position - distance]!
    } else {
      // Copy everything repeated so far in each round, so that the length doubles and a long run takes few calls.
      const from = position - distance
      while (position < end) {
        const count = Math.min(position - from, end - position)
        bytes.copyWithin(position, from, from + count)
        position += count
      }
    }
  }

  /** Whether `copyWords` may write the last `length` bytes of the output. */
  #canLoop(length: number): boolean {
    return length <= LOOP_BYTES_MAX && this.#size + STEP_BYTES <= this.#bytes.length
  }

  #reserve(length: number): void {
    const needed = this.#size + length
    if (needed > this.#bytes.length) this.#grow(needed)
  }

  #grow(needed: number): void {
    if (needed > this.#sizeMax) throw tooLarge(this.#codec, this.#sizeMax)
    const grown =
      this.#isBorrowed && needed <= SHARED_BYTES
        ? (shared ??= new Uint8Array(SHARED_BYTES)).subarray(0, this.#sizeMax)
        : new Uint8Array(
            Math.min(this.#sizeMax, Math.max(needed, this.#firstCapacity, 2 * this.#bytes.length)),
          )
    grown.set(this.#bytes.subarray(0, this.#size))
    this.#bytes = grown
    this.#words = new DataView(grown.buffer)
  }
}

function copyWords(source: DataView, from: number, target: DataView, to: number, length: number): void {
  for (let index = 0; index < length; index += STEP_BYTES) {
    target.setInt32(to + index, source.getInt32(from + index, true), true)
    target.setInt32(to + index + WORD_BYTES, source.getInt32(from + index + WORD_BYTES, true), true)
  }
}

/** The error that every codec throws when its output would exceed the limit. */
export function tooLarge(codec: string, sizeMax: number, options?: ErrorOptions): RecordError {
  return new RecordError(
    'RECORDS_TOO_LARGE',
    `Cannot decompress a ${codec} block: it holds more than ${sizeMax} bytes`,
    options,
  )
}

/** The error that every codec throws for malformed input. */
export function malformed(codec: string, fault: string, options?: ErrorOptions): RecordError {
  return new RecordError(
    'RECORDS_COMPRESSED_MALFORMED',
    `Cannot decompress a ${codec} block: ${fault}`,
    options,
  )
}
