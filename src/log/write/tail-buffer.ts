/**
 * Holds copies of one log's small batches contiguously. Batches of many writes can then be read as one chunk, and no batch
 * needs its own buffer, whose overhead would be several times its size.
 *
 * Invariants:
 * - A range is never reused: reads and writes in flight may refer to it.
 * - A buffer is at most twice as long as the previous one and at most `BYTES_MAX`, unless a single range is longer. A log
 *   with little traffic therefore holds little memory.
 * - The unused end of a buffer is shorter than the range that did not fit, so at most half of the memory is wasted.
 */

const BYTES_MAX = 64 * 2 ** 10

const EMPTY = new Uint8Array(0)

export class TailBuffer {
  #bytes: Uint8Array = EMPTY
  #end = 0

  /** The buffer of the last `take`. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  /** Allocates `size` bytes. @returns Their position in `bytes`. */
  take(size: number): number {
    if (this.#end + size > this.#bytes.length) {
      this.#bytes = new Uint8Array(Math.max(size, Math.min(2 * this.#bytes.length, BYTES_MAX)))
      this.#end = 0
    }
    const start = this.#end
    this.#end += size
    return start
  }

  /** Call when no cached batch refers to the buffer. */
  release(): void {
    this.#bytes = EMPTY
    this.#end = 0
  }
}
