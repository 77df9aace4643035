/**
 * Assembles a message of known length from the chunks in which it arrives.
 *
 * Invariants:
 * - Memory grows with bytes received, to at most four times their number, so a length prefix alone costs nothing (faults.md X1).
 *   More is allocated only if the owner permits it (`spareBytes`).
 * - A message that lies whole in one piece is handed over as a view of it, without a copy; one that spans pieces is copied
 *   once into a buffer of its own, and partly copied again whenever that buffer grows.
 * - A message in a pooled buffer is handed over with one counted reference to that buffer (`base/buffer-pool.ts`).
 *
 * Data plane. Pure, so that the simulation runs the same code over its byte streams.
 */
import { holdersOf, type BufferPool } from '../base/buffer-pool.ts'

/** The minimum size of the first buffer for a message that spans several chunks. */
const FIRST_BUFFER_BYTES = 4096
/** Factor by which a buffer grows. */
export const GROWTH = 4
/** The fewest missing bytes for which a direct read into the message's buffer is worthwhile. */
const ROOM_BYTES_MIN = 16 * 1024
/**
 * The longest message whose whole buffer is allocated at once, which avoids copies as it grows. This covers the largest response
 * to our own fetches.
 */
const AT_ONCE_BYTES_MAX = 5 * 1024 * 1024
const EMPTY = new Uint8Array(0)

export class MessageAssembler {
  /** If set, message buffers come from this pool instead of from `allocate`. */
  pool: BufferPool | null = null
  readonly #allocate: (bytes: number) => Uint8Array
  /** The length of the message being received. `#buffer` holds its first `#received` bytes. */
  #messageBytes = 0
  #received = 0
  #buffer: Uint8Array = EMPTY

  /** @param allocate - Allocates a buffer. It need not be zeroed, because no byte is delivered before it is written. */
  constructor(allocate: (bytes: number) => Uint8Array = (bytes) => new Uint8Array(bytes)) {
    this.#allocate = allocate
  }

  /** The missing bytes of the message being received; 0 if there is none. */
  get missingBytes(): number {
    return this.#messageBytes - this.#received
  }

  /** Memory held for the message being received, in bytes. */
  get bufferedBytes(): number {
    return this.#buffer.length
  }

  /** Length of the message being received; 0 when there is none. */
  get announcedBytes(): number {
    return this.#messageBytes
  }

  /** Starts a message of `bytes` bytes, at least 1. The previous message must be complete. */
  begin(bytes: number): void {
    this.#messageBytes = bytes
  }

  /**
   * @param part - The next bytes of the message, at most `missingBytes`. The assembler takes ownership.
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
    if (this.#received < this.#messageBytes) return null
    const message = this.#buffer
    this.drop()
    return message
  }

  /**
   * Returns a buffer for the missing bytes of a partly received message, so that a socket can read directly
   * into it. The caller then passes the number of bytes read to `filled`. Returns null if there is no such
   * message, or little of it is missing.
   *
   * @param spareBytes - How much memory may be allocated before its bytes have arrived.
   */
  room(spareBytes: number): Uint8Array | null {
    if (this.#received === 0 || this.missingBytes < ROOM_BYTES_MIN) return null
    if (this.#buffer.length === this.#received) {
      const isSpared = this.#messageBytes <= Math.min(spareBytes, AT_ONCE_BYTES_MAX)
      this.#grow(isSpared ? this.#messageBytes : this.#received * GROWTH)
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
    this.#messageBytes = 0
    this.#received = 0
  }

  /** Grows the buffer, at most to the message's length, so that the final buffer is exactly the message. */
  #grow(bytes: number): void {
    const length = Math.min(this.#messageBytes, Math.max(FIRST_BUFFER_BYTES, bytes))
    const larger = this.pool?.take(length).subarray(0, length) ?? this.#allocate(length)
    larger.set(this.#buffer.subarray(0, this.#received))
    holdersOf(this.#buffer)?.release()
    this.#buffer = larger
  }
}
