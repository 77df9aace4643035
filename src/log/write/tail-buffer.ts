/**
 * Where the small batches of one log are copied to when they are written: end to end, so that those of many writes leave
 * together as one chunk, and a batch costs no buffer of its own, which would be several times its size.
 *
 * Invariants:
 * - What was given away is never given again: readers and writes under way may hold it.
 * - A buffer is at most twice as long as the one before and at most `BYTES_MAX`, but for a piece that alone is longer: a log
 *   that takes little holds little.
 * - What stays unused at the end of a buffer is less than the piece that did not fit, so at most half of all.
 */

/** Length that buffers grow to. */
const BYTES_MAX = 64 * 2 ** 10

const EMPTY = new Uint8Array(0)

export class TailBuffer {
  #bytes: Uint8Array = EMPTY
  #end = 0

  /** The buffer that the last `take` was from. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  /** Takes the next `size` bytes. @returns Where they begin in `bytes`. */
  take(size: number): number {
    if (this.#end + size > this.#bytes.length) {
      this.#bytes = new Uint8Array(Math.max(size, Math.min(2 * this.#bytes.length, BYTES_MAX)))
      this.#end = 0
    }
    const start = this.#end
    this.#end += size
    return start
  }

  /** Lets go of the buffer: nothing in it is cached any more. */
  release(): void {
    this.#bytes = EMPTY
    this.#end = 0
  }
}
