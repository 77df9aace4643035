/**
 * A stream that looks like a TCP socket to third-party Kafka clients, and talks to the broker over WebSocket, with one Kafka
 * message per binary message. It strips the length prefix from outgoing messages and adds it to incoming ones (see network.ts).
 *
 *   client  ── length | message | length | mess… ──>  stream  ── frame(message) ── frame(message) ──>  broker
 *
 * Invariants:
 * - Bytes may be written in any pieces; a WebSocket message is always one whole Kafka message.
 * - A reader that stops reading stops the socket; a writer is done when the system has taken what it wrote.
 * - A connection that is lost before a response fails the stream, as a TCP reset does.
 * - `onConnect` comes at most once, and never after `end()` or `destroy()`.
 */
import { Duplex } from 'node:stream'
import type { Socket } from 'node:net'
import { WebSocket } from 'ws'
import type { Subprotocol } from '../network.ts'
import { LengthPrefixDecoder, lengthPrefix, MESSAGE_BYTES_LIMIT } from '../length-prefix.ts'
import type { TlsOptions } from '../tls.ts'
import { clientOptions } from './tls/context.ts'
import { receiverOptions } from './websocket-connection.ts'
import { fillMaskKey } from './websocket-mask.ts'

/**
 * The TCP keep-alive delay that kafkajs sets on its own sockets, in ms. It detects a peer whose machine is
 * gone.
 */
const KEEP_ALIVE_MS = 60_000
/**
 * A short close timeout, in ms. A caller that ends a stream needs nothing more from it, so a peer that does
 * not complete the close is soon disconnected. The option is missing from the types of `ws`.
 */
const CLOSE_OPTIONS = { closeTimeout: 1000 }

/** The subprotocols to offer, the preferred one first. Brokers that do not know the first use the second. */
const SUBPROTOCOLS: Subprotocol[] = ['kafka-by-address', 'kafka']

/** The code of RFC 6455 section 7.4 for a connection that was lost without a close frame. */
const ABNORMAL_CLOSURE = 1006
/**
 * The close codes (RFC 6455 section 7.4) that end the stream without an error, as a TCP close would: normal, going away, no
 * status and abnormal closure.
 */
const PLAIN_CLOSE_CODES: readonly number[] = [1000, 1001, 1005, ABNORMAL_CLOSURE]

export interface WebSocketStreamOptions {
  /** Largest message in bytes that the broker may send. */
  readonly messageBytesMax: number
  /** Called once, when bytes can flow. */
  readonly onConnect: () => void
  /** For a `wss://` URL. */
  readonly tls?: TlsOptions | undefined
}

class WebSocketStream extends Duplex {
  readonly #webSocket: WebSocket
  readonly #decoder: LengthPrefixDecoder
  /** The whole messages of the write in progress. */
  readonly #messages: Uint8Array[] = []
  #socket: Socket | null = null
  #isUnreferenced = false
  /** Requests sent less responses received. A Produce request with `acks=0` stays counted. */
  #unansweredCount = 0

  constructor(url: string, { messageBytesMax, onConnect, tls }: WebSocketStreamOptions) {
    super()
    // Do not limit the size of requests here, because the broker enforces its own limit.
    this.#decoder = new LengthPrefixDecoder(MESSAGE_BYTES_LIMIT - 1, (message) =>
      this.#messages.push(message),
    )
    const webSocket = new WebSocket(url, SUBPROTOCOLS, {
      ...receiverOptions(messageBytesMax),
      ...CLOSE_OPTIONS,
      followRedirects: false,
      generateMask: (key) => fillMaskKey(key, this.#socket),
      ...((tls !== undefined && clientOptions(tls, new URL(url).hostname.replace(/^\[|\]$/g, ''))) as object), // ws declares checkServerIdentity wrongly.
    })
    this.#webSocket = webSocket
    webSocket.once('upgrade', ({ socket }) => {
      this.#socket = socket
      socket.setKeepAlive(true, KEEP_ALIVE_MS)
      if (this.#isUnreferenced) socket.unref()
    })
    webSocket.on('open', () => {
      if (!this.writableEnded && !this.destroyed) onConnect()
    })
    webSocket.on('error', (error) => {
      // If the caller ended the stream before it opened, the failure to open is not reported.
      this.destroy(this.writableEnded ? undefined : error)
    })
    webSocket.on('message', (message: Buffer) => {
      this.#unansweredCount--
      const prefix = lengthPrefix(message.length)
      this.push(prefix)
      if (!this.push(message)) webSocket.pause()
    })
    webSocket.on('close', (code, reason) => {
      // Report a connection lost during a request as an error, not as a normal end. After a normal end, kafkajs 2.2.4 replaces
      // its seed broker. A metadata response that is in flight then gives the new seed the old one's ID, and kafkajs silently
      // drops that broker's records. After an error it keeps its seed.
      if (code === ABNORMAL_CLOSURE && this.#unansweredCount > 0 && !this.writableEnded) {
        const error = new Error('Cannot receive a response: the connection to the broker was lost')
        this.destroy(Object.assign(error, { code: 'ECONNRESET' }))
      } else if (PLAIN_CLOSE_CODES.includes(code)) this.push(null)
      else this.destroy(new Error(`The broker closed the connection: ${code} ${reason.toString()}`))
    })
  }

  override _read(): void {
    // `resume()` throws on a WebSocket whose handshake was just aborted.
    if (this.#webSocket.isPaused) this.#webSocket.resume()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    const { OPEN } = WebSocket
    if (this.#webSocket.readyState !== OPEN) {
      done(new Error('Cannot send a request: the WebSocket is not open'))
      return
    }
    const fault = this.#decoder.push(chunk)
    if (fault !== null) {
      done(new Error(`Cannot send a request: the client ${fault}`))
      return
    }
    const messages = this.#messages.splice(0)
    this.#unansweredCount += messages.length
    const last = messages.pop()
    for (const message of messages) this.#webSocket.send(message)
    if (last === undefined) done()
    else this.#webSocket.send(last, (error) => done(error ?? null))
  }

  override _final(done: () => void): void {
    this.#webSocket.close()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#webSocket.terminate()
    done(error)
  }

  /** As `Socket.unref`: the stream no longer keeps the process alive. */
  unref(): this {
    this.#isUnreferenced = true
    this.#socket?.unref()
    return this
  }
}

/**
 * Opens a stream of Kafka frames to `ws://host:port/path` or `wss://…`. Failures are emitted as `error` events, as on a socket.
 *
 * @returns A duplex stream with `unref()`, typed as a `Socket`. That is all that clients with a socket factory need.
 * @throws {SyntaxError} When `url` is no WebSocket URL.
 */
export function openWebSocketStream(url: string, options: WebSocketStreamOptions): Socket {
  return new WebSocketStream(url, options) as unknown as Socket
}
