/**
 * Holds copies of one log's small batches contiguously. Batches of many writes can then be read as one chunk, and no batch
 * needs its own buffer, whose overhead would be several times its size.
 *
 * Invariants:
 * - A range is not reused while its buffer is held. Each batch in it holds the buffer, and so does this class until it allocates
 *   the next buffer.
 * - A buffer is about twice as long as the previous one and at most about `BYTES_MAX`, unless a single range is longer. A log
 *   with little traffic therefore holds little memory.
 * - The unused end of a buffer is shorter than the range that did not fit, so at most half of the memory is wasted.
 */
import { holdersOf, type BufferPool } from '../../base/buffer-pool.ts'

const BYTES_MAX = 64 * 2 ** 10

const EMPTY = new Uint8Array(0)

export class TailBuffer {
  readonly #pool: BufferPool
  #bytes: Uint8Array = EMPTY
  #end = 0

  constructor(pool: BufferPool) {
    this.#pool = pool
  }

  /** The buffer in which the last call to `take` allocated its range. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  /** Allocates `size` bytes. @returns Their position in `bytes`. */
  take(size: number): number {
    if (this.#end + size > this.#bytes.length) {
      const length = Math.max(size, Math.min(2 * this.#bytes.length, BYTES_MAX))
      this.release()
      this.#bytes = this.#pool.take(length)
    }
    const start = this.#end
    this.#end += size
    return start
  }

  /** Call when no cached batch refers to the buffer. */
  release(): void {
    if (this.#bytes !== EMPTY) holdersOf(this.#bytes)?.release()
    this.#bytes = EMPTY
    this.#end = 0
  }
}
