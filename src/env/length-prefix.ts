/**
 * Kafka's framing on a byte stream: splits incoming chunks of any size into messages.
 *
 *   frame := length: int32, big-endian | message: that many bytes
 *
 * Invariants:
 * - A length that is negative, zero or over the limit ends the stream at once, before any memory is allocated for it (faults.md
 *   X1). Zero is rejected because no message is empty, and a flood of empty frames would be cheap to send.
 * - Memory is allocated only as bytes arrive (`message-assembler.ts`).
 *
 * Data plane. Pure, so that the simulation runs the same code over its byte streams.
 */
import { assert, broken } from '../base/assert.ts'
import { holdersOf, type BufferPool } from '../base/buffer-pool.ts'
import { MessageAssembler } from './message-assembler.ts'
import { TLS_REQUIRED } from './tls.ts'

/** The start of a TLS alert record, read as a length: a TLS listener's response to plaintext. */
const TLS_ALERT_PREFIX = 0x15030300

export const LENGTH_PREFIX_BYTES = 4

/**
 * The upper limit on any configured message size. It keeps the first length byte below 0x40, so that the byte cannot be mistaken
 * for the ASCII letter that begins an HTTP request.
 */
export const MESSAGE_BYTES_LIMIT = 2 ** 30

export class LengthPrefixDecoder {
  /** The size limit for messages whose length prefix arrives from now on. */
  messageBytesMax: number
  readonly #onMessage: (message: Uint8Array) => void
  readonly #message: MessageAssembler
  /** How many bytes of the 4-byte length prefix have arrived, and their value so far. */
  #prefixCount = 0
  #prefix = 0
  #isStopped = false
  #isFirst = true

  /** @param allocate - See the `MessageAssembler` constructor. */
  constructor(
    messageBytesMax: number,
    onMessage: (message: Uint8Array) => void,
    allocate?: (bytes: number) => Uint8Array,
  ) {
    assert(
      messageBytesMax < MESSAGE_BYTES_LIMIT,
      `A message bound is below 2^30 bytes: got ${messageBytesMax}`,
    )
    this.messageBytesMax = messageBytesMax
    this.#onMessage = onMessage
    this.#message = new MessageAssembler(allocate)
  }

  /** Whether a message has begun and is not whole. */
  get isMidMessage(): boolean {
    return this.#prefixCount > 0
  }

  /** Memory held for the message being received, in bytes. */
  get bufferedBytes(): number {
    return this.#message.bufferedBytes
  }

  /** See `MessageAssembler.announcedBytes`. */
  get announcedBytes(): number {
    return this.#message.announcedBytes
  }

  /** Assembles further messages in buffers of the pool. */
  usePool(pool: BufferPool): void {
    this.#message.pool = pool
  }

  /** Stops delivering messages, including the rest of the chunk that is being decoded. */
  stop(): void {
    this.#isStopped = true
    this.#message.drop()
  }

  /** Returns a buffer into which a socket can read the rest of the current message, or null. See `MessageAssembler.room`. */
  room(spareBytes: number): Uint8Array | null {
    return this.#message.room(spareBytes)
  }

  /** Records that this many bytes were read into the buffer from `room`. */
  filled(bytes: number): void {
    const message = this.#isStopped ? null : this.#message.filled(bytes)
    if (message !== null) this.#finish(message)
  }

  #finish(message: Uint8Array): void {
    this.#prefixCount = 0
    this.#prefix = 0
    this.#onMessage(message)
  }

  /**
   * Takes ownership of the next bytes, and delivers the messages that they complete.
   *
   * @returns Null, or a description of a framing error, after which nothing more may be pushed.
   */
  push(chunk: Uint8Array): string | null {
    let position = 0
    while (position < chunk.length && !this.#isStopped) {
      const wholeEnd = this.#prefixCount === 0 ? this.#findWholeEnd(chunk, position) : null
      if (wholeEnd !== null) {
        this.#isFirst = false
        holdersOf(chunk)?.hold()
        this.#onMessage(chunk.subarray(position + LENGTH_PREFIX_BYTES, wholeEnd))
        position = wholeEnd
        continue
      }
      if (this.#prefixCount < LENGTH_PREFIX_BYTES) {
        this.#prefix = (this.#prefix << 8) | chunk[position++]!
        this.#prefixCount++
        if (this.#prefixCount < LENGTH_PREFIX_BYTES) continue
        if (this.#isFirst && this.#prefix === TLS_ALERT_PREFIX) return TLS_REQUIRED
        this.#isFirst = false
        if (this.#prefix <= 0 || this.#prefix > this.messageBytesMax) {
          return `announced a message of ${this.#prefix} bytes: from 1 to ${this.messageBytesMax} are allowed`
        }
        this.#message.begin(this.#prefix)
        continue
      }
      const end = Math.min(position + this.#message.missingBytes, chunk.length)
      const message = this.#message.take(chunk.subarray(position, end))
      position = end
      if (message !== null) this.#finish(message)
    }
    return null
  }

  /** The end of the frame at `position`, if it is valid and lies whole in the chunk. Most do, and need no assembly. */
  #findWholeEnd(chunk: Uint8Array, position: number): number | null {
    const start = position + LENGTH_PREFIX_BYTES
    if (start >= chunk.length) return null
    const size =
      (chunk[position]! << 24) |
      (chunk[position + 1]! << 16) |
      (chunk[position + 2]! << 8) |
      chunk[position + 3]!
    return size > 0 && size <= this.messageBytesMax && start + size <= chunk.length ? start + size : null
  }
}

/** The prefix for a message of that many bytes. */
export function lengthPrefix(messageBytes: number): Uint8Array {
  const prefix = new Uint8Array(LENGTH_PREFIX_BYTES)
  writeLengthPrefix(prefix, 0, messageBytes)
  return prefix
}

/**
 * Writes a message's length prefix at `position`, and returns the position after it. The length is 0 only for a SASL reply after
 * SaslHandshake v0.
 */
export function writeLengthPrefix(target: Uint8Array, position: number, messageBytes: number): number {
  if (!(messageBytes >= 0 && messageBytes < 2 ** 31))
    broken(`A message has from 0 to 2^31 - 1 bytes: got ${messageBytes}`)
  target[position] = messageBytes >>> 24
  target[position + 1] = messageBytes >>> 16
  target[position + 2] = messageBytes >>> 8
  target[position + 3] = messageBytes
  return position + LENGTH_PREFIX_BYTES
}
