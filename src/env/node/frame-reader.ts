/**
 * The receiving side of a WebSocket (RFC 6455 section 5.2), for the frames that carry nearly all of its bytes: a binary
 * message in one frame, not masked or masked with the key 0. It parses those itself, and forwards all other frames unchanged to
 * `ws`: fragments, other keys, control frames, text and protocol violations.
 *
 *   frame := FIN, RSV: 4 bits, opcode: 4 bits | masked: 1 bit, length: 7 bits | length: 0, 2 or 8 bytes
 *          | masking key: 4 bytes if masked | payload
 *
 * `ws` alone would work, but it adds a second stream: each 64 KiB chunk pauses and resumes the socket, and each message passes
 * through the events of both streams. With this bypass, a record at 1,000/s is acknowledged by three replicas after 1.0 to 1.5 ms
 * (p50) instead of 2.1 to 2.2 on a slow machine.
 *
 * Invariants:
 * - `onMessage` and `passOn` are called in the order of the stream, so that a control frame takes effect at
 *   its place in the stream.
 * - A message over the size limit ends the stream at the frame header that exceeds the limit, even in its last fragment.
 * - Nothing is parsed after a close frame.
 */
import { keepBuffer, type BufferPool } from '../../base/buffer-pool.ts'
import { MessageAssembler } from '../message-assembler.ts'

const FINAL = 0x80
const OPCODE_BITS = 0x0f
const OPCODE_CONTINUATION = 0
/** The close opcode. This and all higher opcodes denote control frames. */
const OPCODE_CLOSE = 8
/** First byte of a binary message that is one frame. */
const BINARY_MESSAGE = FINAL | 2
const MASKED = 0x80
const LENGTH_BITS = 0x7f
const LENGTH_IN_16_BITS = 126
const LENGTH_IN_64_BITS = 127
const MASK_KEY_BYTES = 4
const HEADER_BYTES_MAX = 14

export interface FrameReaderOptions {
  /** Whether frames have to be masked: those that a client sends. */
  readonly isMasked: boolean
  readonly messageBytesMax: number
  /** Called with each whole message. The callee takes ownership. */
  readonly onMessage: (message: Uint8Array) => void
  /** Called with the bytes that `ws` must parse. The callee takes ownership. */
  readonly passOn: (bytes: Uint8Array) => void
  /** Called when a message exceeds the size limit. No further bytes are parsed. */
  readonly onTooLong: (reason: string) => void
}

export class FrameReader {
  /** The size limit for messages whose header arrives from now on. */
  messageBytesMax: number
  readonly #options: FrameReaderOptions
  readonly #message = new MessageAssembler((bytes) => Buffer.allocUnsafeSlow(bytes))
  /** The first bytes of a frame header that is split across chunks. */
  readonly #header = new Uint8Array(HEADER_BYTES_MAX)
  #headerCount = 0
  /** The missing bytes of a frame that is being forwarded to `ws`. */
  #passingBytes = 0
  #isPassingClose = false
  /** The bytes forwarded to the `ws` library for the message that it is still assembling. */
  #passedBytes = 0
  /** The total announced length so far of the fragmented message being received; null if there is none. */
  #fragmentedBytes: number | null = null
  #isMuted = false
  #isOver = false

  constructor(options: FrameReaderOptions) {
    this.#options = options
    this.messageBytesMax = options.messageBytesMax
  }

  /** Whether a message has begun and is not whole. */
  get isMidMessage(): boolean {
    const isMidFrame = this.#headerCount > 0 || this.#passingBytes > 0 || this.#message.missingBytes > 0
    return isMidFrame || this.#fragmentedBytes !== null
  }

  /** Memory held for the message being received, here or by `ws`, in bytes. */
  get bufferedBytes(): number {
    return this.#message.bufferedBytes + this.#passedBytes
  }

  /** The size that `bufferedBytes` will reach when the message is complete. Infinity while more fragments are to come. */
  get announcedBytes(): number {
    if (this.#fragmentedBytes !== null) return Infinity
    return this.#message.announcedBytes + this.#passedBytes + this.#passingBytes
  }

  /** Assembles further messages in buffers of the pool. */
  usePool(pool: BufferPool): void {
    this.#message.pool = pool
  }

  /** Stops delivering messages. `ws` still gets the other frames, such as the peer's close frame. */
  mute(): void {
    this.#isMuted = true
  }

  /** Stops parsing, and discards any partial message. */
  stop(): void {
    this.#isOver = true
    this.#message.drop()
  }

  /** Returns a buffer into which a socket can read the rest of the current message, or null. See `MessageAssembler.room`. */
  room(spareBytes: number): Uint8Array | null {
    return this.#message.room(spareBytes)
  }

  /** Records that this many bytes were read into the buffer from `room`. */
  filled(bytes: number): void {
    const message = this.#isOver ? null : this.#message.filled(bytes)
    if (message !== null && !this.#isMuted) this.#options.onMessage(message)
  }

  /**
   * Parses the next bytes, and takes ownership of them.
   *
   * @returns Always null, because protocol errors are reported with their close codes.
   */
  push(chunk: Uint8Array): null {
    let position = 0
    while (position < chunk.length && !this.#isOver) {
      const missingBytes = this.#message.missingBytes
      if (missingBytes > 0) {
        const end = Math.min(position + missingBytes, chunk.length)
        const message = this.#message.take(chunk.subarray(position, end))
        position = end
        if (message !== null && !this.#isMuted) this.#options.onMessage(message)
      } else if (this.#passingBytes > 0) {
        const end = Math.min(position + this.#passingBytes, chunk.length)
        this.#pass(chunk.subarray(position, end), this.#passingBytes - (end - position))
        position = end
      } else if (this.#headerCount === 0 && chunk.length - position >= HEADER_BYTES_MAX) {
        position = this.#beginFrame(chunk, position)
      } else {
        this.#header[this.#headerCount++] = chunk[position++]!
        if (this.#headerCount < 2 || this.#headerCount < headerBytes(this.#header[1]!)) continue
        const header = this.#header.slice(0, this.#headerCount)
        this.#headerCount = 0
        this.#beginFrame(header, 0)
        if (this.#passingBytes > 0) this.#pass(header, this.#passingBytes - header.length)
      }
    }
    return null
  }

  /**
   * Reads the header at `start`.
   *
   * @returns Where the payload begins, if this is a message that is taken here; `start`, if the frame is
   *   forwarded to `ws` from there, or is too long.
   */
  #beginFrame(bytes: Uint8Array, start: number): number {
    const first = bytes[start]!
    const second = bytes[start + 1]!
    const end = start + headerBytes(second)
    const payloadBytes = readLength(bytes, start)
    const opcode = first & OPCODE_BITS
    const isWhole = first === BINARY_MESSAGE && this.#fragmentedBytes === null
    if (opcode < OPCODE_CLOSE) {
      const messageBytes = payloadBytes + (opcode === OPCODE_CONTINUATION ? (this.#fragmentedBytes ?? 0) : 0)
      if (messageBytes > this.messageBytesMax) {
        this.stop()
        this.#options.onTooLong(`sent a message of more than ${this.messageBytesMax} bytes`)
        return start
      }
      this.#fragmentedBytes = first >= FINAL ? null : messageBytes
    }
    const isMasked = second >= MASKED
    const isReadable = isMasked === this.#options.isMasked && (!isMasked || isZeroKey(bytes, end))
    if (isWhole && isReadable && payloadBytes > 0 && !this.#isMuted) {
      this.#message.begin(payloadBytes)
      return end
    }
    this.#passingBytes = end - start + payloadBytes
    this.#isPassingClose = opcode === OPCODE_CLOSE
    return start
  }

  #pass(bytes: Uint8Array, bytesLeft: number): void {
    this.#passingBytes = bytesLeft
    this.#passedBytes = this.isMidMessage ? this.#passedBytes + bytes.length : 0
    keepBuffer(bytes)
    this.#options.passOn(bytes)
    if (bytesLeft === 0 && this.#isPassingClose) this.stop()
  }
}

/** @param second - The second byte of the frame. */
function headerBytes(second: number): number {
  const length = second & LENGTH_BITS
  const lengthBytes = length === LENGTH_IN_64_BITS ? 8 : length === LENGTH_IN_16_BITS ? 2 : 0
  return 2 + lengthBytes + (second >= MASKED ? MASK_KEY_BYTES : 0)
}

/** The length of the payload that the header at `start` announces. */
function readLength(bytes: Uint8Array, start: number): number {
  const length = bytes[start + 1]! & LENGTH_BITS
  if (length < LENGTH_IN_16_BITS) return length
  const at = start + 2
  if (length === LENGTH_IN_16_BITS) return (bytes[at]! << 8) | bytes[at + 1]!
  return readUint32(bytes, at) * 2 ** 32 + readUint32(bytes, at + 4)
}

function readUint32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0
}

/** Whether the masking key is 0. @param end - The end of the frame header, whose last four bytes are the key. */
function isZeroKey(bytes: Uint8Array, end: number): boolean {
  return (bytes[end - 4]! | bytes[end - 3]! | bytes[end - 2]! | bytes[end - 1]!) === 0
}
