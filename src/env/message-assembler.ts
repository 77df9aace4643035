/**
 * Puts a message whose length was announced together from the pieces that it arrives in.
 *
 * Invariants:
 * - Memory grows with bytes received, at most to four times them: an announcement alone costs nothing (faults.md X1). Beyond that a
 *   message takes only what its owner says it can spare.
 * - A message that lies whole in one piece is handed over as a view of it, without a copy; one that spans pieces is copied
 *   once into a buffer of its own, and now and then a part of it a second time as that grows.
 * - A message in a pooled buffer is handed over with one hold on that buffer (`base/buffer-pool.ts`).
 *
 * Data plane. Pure, so that the simulation runs the same code over its byte streams.
 */
import { holdersOf } from '../base/buffer-pool.ts'
import type { BufferPool } from '../base/buffer-pool.ts'

/** First buffer for a message that spans pieces, unless more is there already. */
const FIRST_BUFFER_BYTES = 4096
/** Factor by which a buffer grows. */
export const GROWTH = 4
/** Less than this is not worth a read of its own. */
const ROOM_BYTES_MIN = 16 * 1024
/**
 * Longest message that is given all its memory at once, which spares the copies of growing: the largest
 * response to our own fetches.
 */
const AT_ONCE_BYTES_MAX = 5 * 1024 * 1024
const EMPTY = new Uint8Array(0)

export class MessageAssembler {
  /** If set, it replaces `allocate`. */
  pool: BufferPool | null = null
  readonly #allocate: (bytes: number) => Uint8Array
  /** `#received` bytes of `#wanted` are in `#buffer`. */
  #wanted = 0
  #received = 0
  #buffer: Uint8Array = EMPTY

  /** @param allocate - Gives memory, which need not be zeroed: none of it is handed over before it was written. */
  constructor(allocate: (bytes: number) => Uint8Array = (bytes) => new Uint8Array(bytes)) {
    this.#allocate = allocate
  }

  /** The missing bytes of the message being received; 0 if there is none. */
  get missingBytes(): number {
    return this.#wanted - this.#received
  }

  /** Memory held for the message being received, in bytes. */
  get bufferedBytes(): number {
    return this.#buffer.length
  }

  /** Length of the message being received; 0 when there is none. */
  get announcedBytes(): number {
    return this.#wanted
  }

  /** A message of so many bytes follows, 1 or more; the one before it is whole. */
  begin(bytes: number): void {
    this.#wanted = bytes
  }

  /**
   * @param part - The next of the missing bytes, or all of them; handed over.
   * @returns The message, once it is whole.
   */
  take(part: Uint8Array): Uint8Array | null {
    const received = this.#received + part.length
    if (this.#received === 0) {
      holdersOf(part)?.hold()
      this.#buffer = part
    } else {
      if (this.#buffer.length < received) this.#grow(received * GROWTH)
      this.#buffer.set(part, this.#received)
    }
    this.#received = received
    return this.#finish()
  }

  #finish(): Uint8Array | null {
    if (this.#received < this.#wanted) return null
    const message = this.#buffer
    this.drop()
    return message
  }

  /**
   * Returns a buffer for the missing bytes of a partly received message, so that a socket can read directly
   * into it. The caller then passes the number of bytes read to `filled`. Returns null if there is no such
   * message, or little of it is missing.
   *
   * @param spareBytes - Memory that may be taken although its bytes have not come.
   */
  room(spareBytes: number): Uint8Array | null {
    if (this.#received === 0 || this.missingBytes < ROOM_BYTES_MIN) return null
    if (this.#buffer.length === this.#received) {
      const isSpared = this.#wanted <= Math.min(spareBytes, AT_ONCE_BYTES_MAX)
      this.#grow(isSpared ? this.#wanted : this.#received * GROWTH)
    }
    return this.#buffer.subarray(this.#received)
  }

  /** @returns The message, once it is whole. */
  filled(bytes: number): Uint8Array | null {
    this.#received += bytes
    return this.#finish()
  }

  /** Forgets the message in progress. Its buffer is not released, because a socket may still read into its `room`. */
  drop(): void {
    this.#buffer = EMPTY
    this.#wanted = 0
    this.#received = 0
  }

  /** To the length of the message at most, so that the last buffer is the message. */
  #grow(bytes: number): void {
    const length = Math.min(this.#wanted, Math.max(FIRST_BUFFER_BYTES, bytes))
    const larger = this.pool?.take(length).subarray(0, length) ?? this.#allocate(length)
    larger.set(this.#buffer.subarray(0, this.#received))
    holdersOf(this.#buffer)?.release()
    this.#buffer = larger
  }
}
