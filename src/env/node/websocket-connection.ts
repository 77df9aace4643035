/**
 * A connection over WebSocket (RFC 6455): one binary message per Kafka message, without its length.
 *
 * `ws` does the handshake, pings and the closing. Messages bypass it. Incoming ones are parsed by `frame-reader.ts`, unless their
 * sender masks or fragments them, as browsers do. An outgoing message becomes one frame whose header is written here and whose
 * pieces go to the socket uncopied, whereas `ws.send` would need them joined.
 *
 * Server to client on loopback, 2 cores, Node 20, GB/s (CPU-seconds per GB, both ends), by size of message:
 *
 *   as here, one frame in pieces    100 B 0.35 (5.1)   16 KiB 4.4 (0.45)   256 KiB 3.8 (0.47)
 *   joined first, one frame         100 B 0.33 (5.3)   16 KiB 2.3 (0.74)   256 KiB 2.5 (0.63)
 *   `ws.send` of two fragments      100 B 0.02 (100)   16 KiB 1.9 (1.0)    256 KiB 2.6 (0.75)
 *
 *   frame := 1000 0010 | mask: 1 bit, length: 7 bits | length: 0, 2 or 8 bytes | masking key: 4 bytes if mask | payload
 *
 * A client must mask (section 5.1). Between nodes, on loopback and inside TLS the key is 0, which needs no copy; elsewhere
 * it is random (`websocket-mask.ts`). Frames are written whole (`socket-writer.ts`), so `ws` may put a pong or close between.
 */
import type { Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { broken } from '../../base/assert.ts'
import type { Clock } from '../clock.ts'
import type { Subprotocol } from '../network.ts'
import type { Deadlines } from './deadlines.ts'
import type { DirectReads } from './direct-reads.ts'
import { FrameReader } from './frame-reader.ts'
import { isLoopbackSocket, SocketConnection, type ConnectionLimits } from './socket-connection.ts'
import { MASK_KEY_BYTES, maskRandomly } from './websocket-mask.ts'

/**
 * A message in more fragments than this is a flood (faults.md X15): browsers use fragments of 100 KiB and
 * more.
 */
const FRAGMENTS_MAX = 1024
/**
 * The limit on network chunks that `ws` may buffer for one frame is this number, plus one for every `CHUNK_BYTES_MIN` bytes of
 * the largest allowed message.
 */
const CHUNKS_MIN = 1024
const CHUNK_BYTES_MIN = 512
/** The most pongs that may be queued for a peer that pings without reading. */
const PONGS_MAX = 16
/**
 * After this many bytes have been forwarded to `ws`, a message that fills less than half of its chunk is copied. A message keeps
 * its whole chunk alive, but its owner counts only its length: 1,000 waiting short requests, each amid 64 KiB of pongs, would
 * hold 64 MB (X20).
 */
const PASSED_BYTES_UNCOUNTED = 64 * 1024

const CLOSE_NORMAL = 1000
const CLOSE_UNSUPPORTED_DATA = 1003
const CLOSE_POLICY_VIOLATION = 1008
const CLOSE_TOO_LONG = 1009
/** The length to which a close reason is truncated. A close frame has 123 bytes for it. */
const CLOSE_REASON_CHARACTERS = 100

const BINARY_FINAL = 0x82
const MASK_BIT = 0x80
const LENGTH_IN_16_BITS = 126
const LENGTH_IN_64_BITS = 127

/** Options of `ws` that bound what a peer may send, for either side. */
export function receiverOptions(messageBytesMax: number) {
  return {
    perMessageDeflate: false, // Compression would allow a decompression bomb before authentication (faults.md X13), and batches are compressed already.
    maxPayload: messageBytesMax,
    maxFragments: FRAGMENTS_MAX,
    maxBufferedChunks: CHUNKS_MIN + Math.ceil(messageBytesMax / CHUNK_BYTES_MIN),
    maxPendingAutoPongs: PONGS_MAX,
  }
}

/** Which end of a connection this is, and the properties of its upgrade request. */
export interface WebSocketSide {
  readonly isClient: boolean
  /** Whether a proxy forwarded the upgrade for another client. */
  readonly isProxied: boolean
  /** For a client: use random masking keys instead of 0. */
  readonly masksRandomly?: boolean
}

export class WebSocketConnection extends SocketConnection {
  readonly transport = 'websocket'
  readonly subprotocol: Subprotocol
  readonly #isProxied: boolean
  readonly #masksRandomly: boolean
  readonly #webSocket: WebSocket
  readonly #frames: FrameReader
  #passedBytes = 0

  /** @param reads - Null if the socket is read as a stream. */
  constructor(
    webSocket: WebSocket,
    socket: Socket,
    side: WebSocketSide,
    clock: Clock,
    limits: ConnectionLimits,
    deadlines: Deadlines,
    reads: DirectReads | null,
  ) {
    super(socket, clock, limits, deadlines, headerWriterOf(side))
    this.#masksRandomly = side.masksRandomly === true
    this.#webSocket = webSocket
    this.#isProxied = side.isProxied
    this.subprotocol = webSocket.protocol as Subprotocol // `ws` accepts only an offered subprotocol, and the HTTP server only ours.
    const passOn = takeOver(socket)
    this.#frames = new FrameReader({
      isMasked: !side.isClient,
      messageBytesMax: limits.messageBytesMax,
      onMessage: (message) => this.#onWhole(message),
      passOn: (bytes) => {
        this.#passedBytes += bytes.length
        passOn(bytes)
      },
      onTooLong: (reason) => this.#refuse(CLOSE_TOO_LONG, reason),
    })
    webSocket.on('error', (error) => {
      this.#frames.stop()
      if (this.state === 'open') this.close(error.message)
    })
    webSocket.on('message', (data: Buffer, isBinary: boolean) => this.#onPassed(data, isBinary))
    // On close, remove the message listeners before the close listener of `ws` runs. `ws` would parse the unread bytes, which can
    // start in the middle of a frame.
    socket.prependOnceListener('close', () => webSocket.removeAllListeners('message'))
    this.start(this.#frames, reads)
  }

  get isLoopback(): boolean {
    return !this.#isProxied && isLoopbackSocket(this.socket)
  }

  override send(message: readonly Uint8Array[]): void {
    super.send(this.#masksRandomly ? [maskRandomly(message)] : message)
  }

  /** Handles a message that `ws` has parsed. */
  #onPassed(data: Buffer, isBinary: boolean): void {
    if (this.state !== 'open') return
    if (!isBinary) this.#refuse(CLOSE_UNSUPPORTED_DATA, 'sent a text message: Kafka messages are binary')
    else if (data.length === 0) this.#refuse(CLOSE_POLICY_VIOLATION, 'sent an empty message')
    else this.#onWhole(data)
  }

  #onWhole(message: Uint8Array): void {
    const isCopied =
      this.#passedBytes > PASSED_BYTES_UNCOUNTED && 2 * message.length < message.buffer.byteLength
    this.deliver(isCopied ? new Uint8Array(message) : message)
  }

  #refuse(closeCode: number, reason: string): void {
    this.#webSocket.close(closeCode, reason.slice(0, CLOSE_REASON_CHARACTERS))
    this.close(reason)
  }

  // Pauses through `ws`, which would otherwise resume the socket by itself after processing a chunk.
  protected stopReading(): void {
    this.#webSocket.pause()
  }

  protected startReading(): void {
    this.#webSocket.resume()
  }

  protected ping(): boolean {
    this.#webSocket.ping()
    return true
  }

  protected pong(): void {
    // Unsent bytes will serve as a keep-alive, and pongs must not pile up behind them.
    if (this.bufferedBytes === 0) this.#webSocket.pong()
  }

  protected sendProbe(): void {
    this.pong()
  }

  protected sayGoodbye(): void {
    this.#webSocket.close(CLOSE_NORMAL)
  }

  protected abort(reason: string): void {
    const text = reason.replace(/[^\x20-\x7e]/g, '?').slice(0, CLOSE_REASON_CHARACTERS)
    if (this.#webSocket.readyState === this.#webSocket.OPEN)
      this.#webSocket.close(CLOSE_POLICY_VIOLATION, text)
    // Destroy at once. The close frame has already been passed to the kernel, unless the peer is not reading and would not see it anyway.
    this.socket.destroy()
  }

  protected onStopped(): void {
    this.#frames.mute()
  }

  protected onBoundsSet(): void {
    this.#frames.messageBytesMax = this.limits.messageBytesMax
  }
}

/** Detaches `ws` from the socket's data events. @returns A function that feeds bytes to `ws` instead. */
function takeOver(socket: Socket): (bytes: Uint8Array) => void {
  const listeners = socket.listeners('data') as ((bytes: Uint8Array) => void)[]
  socket.removeAllListeners('data')
  return (bytes) => {
    for (const listener of listeners) listener.call(socket, bytes)
  }
}

function headerWriterOf({ isClient, masksRandomly }: WebSocketSide): typeof writePlainHeader {
  if (masksRandomly !== true) return isClient ? writeMaskedHeader : writePlainHeader
  // The masked message already starts with its masking key, so the header omits the key and the payload length excludes it.
  return (target, position, bytes) => writeFrameHeader(target, position, bytes - MASK_KEY_BYTES, MASK_BIT)
}

function writePlainHeader(target: Uint8Array, position: number, payloadBytes: number): number {
  return writeFrameHeader(target, position, payloadBytes, 0)
}

/** Writes a masked frame header with the masking key 0, which leaves the payload unchanged. */
export function writeMaskedHeader(target: Uint8Array, position: number, payloadBytes: number): number {
  const end = writeFrameHeader(target, position, payloadBytes, MASK_BIT)
  target.fill(0, end, end + MASK_KEY_BYTES)
  return end + MASK_KEY_BYTES
}

function writeFrameHeader(target: Uint8Array, start: number, payloadBytes: number, maskBit: number): number {
  if (!(payloadBytes >= 0 && payloadBytes < 2 ** 31))
    broken(`A message has from 0 to 2^31 - 1 bytes: got ${payloadBytes}`)
  let position = start
  target[position++] = BINARY_FINAL
  if (payloadBytes < LENGTH_IN_16_BITS) {
    target[position++] = maskBit | payloadBytes
    return position
  }
  if (payloadBytes < 2 ** 16) {
    target[position++] = maskBit | LENGTH_IN_16_BITS
  } else {
    target[position++] = maskBit | LENGTH_IN_64_BITS
    target.fill(0, position, position + 4) // The upper 32 bits of the 64-bit length are zero, because lengths stay below 2^31.
    position += 4
    target[position++] = payloadBytes >>> 24
    target[position++] = payloadBytes >>> 16
  }
  target[position++] = payloadBytes >>> 8
  target[position++] = payloadBytes
  return position
}
