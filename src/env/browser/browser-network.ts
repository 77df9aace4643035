/**
 * The network port over the browser's `WebSocket`: `ws://` and `wss://`, one binary message per Kafka message.
 *
 * It works around two limits of browsers. A `WebSocket` cannot stop reading, so a paused connection buffers incoming messages,
 * and closes if they exceed a limit; a client never requests more than it can hold. A `WebSocket` also has no drain event, so
 * `bufferedAmount` is polled while it is high.
 */
import { assert } from '../../base/assert.ts'
import { onAbort } from '../../base/on-abort.ts'
import type { Cancel, Clock } from '../clock.ts'
import { nextConnectionId } from '../connection-id.ts'
import {
  NetworkError,
  type Connection,
  type ConnectionBounds,
  type ConnectOptions,
  type Listener,
  type Network,
} from '../network.ts'

/** The part of `WebSocket` that is used. */
export interface WebSocketLike {
  binaryType: string
  readonly bufferedAmount: number
  onopen: ((event: unknown) => void) | null
  onmessage: ((event: { readonly data: unknown }) => void) | null
  onerror: ((event: unknown) => void) | null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null
  send(bytes: Uint8Array): void
  close(code?: number, reason?: string): void
}

export type WebSocketConstructor = new (url: string, protocols: string[]) => WebSocketLike

const SUBPROTOCOL = 'kafka'
/** How much a paused connection may buffer, as a multiple of the largest message size. */
const PAUSED_MESSAGES_MAX = 4
const DRAIN_CHECK_MS = 10
const CLOSE_NORMAL = 1000
/** The close code for a faulty peer. It is the first code that the WebSocket standard leaves to applications. */
const CLOSE_FAULT = 4000
const CLOSE_REASON_CHARACTERS = 100

export class BrowserNetwork implements Network {
  readonly #clock: Clock
  readonly #WebSocket: WebSocketConstructor | null

  constructor(clock: Clock, constructor: WebSocketConstructor | null) {
    this.#clock = clock
    this.#WebSocket = constructor
  }

  async listen(): Promise<Listener> {
    throw new NetworkError('NETWORK_NO_ACCESS', 'Cannot listen for connections: browsers do not support it')
  }

  connect(url: string, options: ConnectOptions): Promise<Connection> {
    const { signal, timeoutMs } = options
    return new Promise((resolve, reject) => {
      if (!/^wss?:\/\/./.test(url) || (options.subprotocol ?? SUBPROTOCOL) !== SUBPROTOCOL) {
        throw new NetworkError(
          'NETWORK_BAD_ADDRESS',
          `Cannot connect to ${JSON.stringify(url)}: expected ws:// or wss://, and the subprotocol ${SUBPROTOCOL}`,
        )
      }
      if (options.tls !== undefined && (!url.startsWith('wss:') || Object.keys(options.tls).length > 0)) {
        throw new NetworkError(
          'NETWORK_BAD_ADDRESS',
          `Cannot connect to ${url}: a browser manages TLS itself; use a wss:// address without tls options`,
        )
      }
      if (signal?.aborted === true) {
        throw new NetworkError('NETWORK_ABORTED', `Cannot connect to ${url}: aborted`)
      }
      const socket = this.#open(url)
      const finish = () => {
        cancelTimer()
        forget()
        socket.onopen = null
        socket.onclose = null
      }
      const fail = (code: 'NETWORK_ABORTED' | 'NETWORK_TIMED_OUT' | 'NETWORK_UNREACHABLE', why: string) => {
        finish()
        closeSocket(socket)
        reject(new NetworkError(code, `Cannot connect to ${url}: ${why}`))
      }
      const cancelTimer = this.#clock.after(timeoutMs, () =>
        fail('NETWORK_TIMED_OUT', `timed out after ${timeoutMs} ms`),
      )
      const forget = onAbort(signal, () => fail('NETWORK_ABORTED', 'aborted'))
      // Browsers deliberately hide why a connection failed, so the message lists the likely causes.
      socket.onclose = () =>
        fail(
          'NETWORK_UNREACHABLE',
          'the broker is unreachable, or websocket.origins does not allow this page',
        )
      socket.onerror = () => undefined // `onclose` follows.
      socket.onopen = () => {
        finish()
        resolve(new BrowserConnection(socket, url, options, this.#clock))
      }
    })
  }

  #open(url: string): WebSocketLike {
    if (this.#WebSocket === null) {
      throw new NetworkError('NETWORK_NO_ACCESS', `Cannot connect to ${url}: this platform has no WebSocket`)
    }
    try {
      const socket = new this.#WebSocket(url, [SUBPROTOCOL])
      socket.binaryType = 'arraybuffer'
      return socket
    } catch (error) {
      throw new NetworkError('NETWORK_BAD_ADDRESS', `Cannot connect to ${url}: ${String(error)}`, {
        cause: error,
      })
    }
  }
}

class BrowserConnection implements Connection {
  readonly id = nextConnectionId()
  readonly transport = 'websocket'
  readonly subprotocol = SUBPROTOCOL
  /** Always false, because a web page cannot find out whether the peer is local. */
  readonly isLoopback = false
  readonly remote: string
  onMessage: (message: Uint8Array) => void = () => undefined
  onDrain: () => void = () => undefined
  onClose: (reason: string) => void = () => undefined

  readonly #socket: WebSocketLike
  readonly #clock: Clock
  readonly #options: ConnectOptions
  #messageBytesMax: number
  #state: 'open' | 'closing' | 'closed' = 'open'
  #closeReason: string | null = null
  /**
   * Whether incoming messages are still buffered because the owner may not have set its callbacks yet. They are also buffered
   * while paused.
   */
  #isHolding = true
  #isPaused = false
  #held: Uint8Array[] = []
  #heldBytes = 0
  #cancelDrainCheck: Cancel | null = null

  constructor(socket: WebSocketLike, url: string, options: ConnectOptions, clock: Clock) {
    this.#socket = socket
    this.#clock = clock
    this.#options = options
    this.#messageBytesMax = options.messageBytesMax
    this.remote = url.replace(/^wss?:\/\/([^/?#]*).*$/, '$1')
    socket.onmessage = (event) => this.#onData(event.data)
    socket.onclose = (event) => {
      this.#cancelDrainCheck?.()
      this.#closeReason ??= event.reason === '' ? 'closed by the peer' : `closed by the peer: ${event.reason}`
      this.#finish()
    }
    clock.endOfTurn(() => {
      this.#isHolding = false
      this.#releaseHeld()
    })
  }

  get bufferedBytes(): number {
    try {
      return this.#state === 'open' ? this.#socket.bufferedAmount : 0
    } catch {
      return 0 // On Cloudflare's workerd, this fails if the socket belongs to another request. `send` reports that error.
    }
  }

  send(message: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    // Join the pieces: `WebSocket.send` takes one buffer and may read it later, so a copy is needed anyway.
    let bytes = 0
    for (const piece of message) bytes += piece.length
    assert(bytes > 0, 'A message has at least one byte')
    const joined = new Uint8Array(bytes)
    let position = 0
    for (const piece of message) {
      joined.set(piece, position)
      position += piece.length
    }
    try {
      this.#socket.send(joined)
    } catch (error) {
      this.close(`cannot use the socket: ${String(error)}`)
    }
    if (this.bufferedBytes > this.#options.sendHighWaterBytes) this.#checkDrainLater()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    if (this.#held.length > 0) this.#clock.endOfTurn(() => this.#releaseHeld())
  }

  setBounds({ messageBytesMax }: ConnectionBounds): void {
    if (messageBytesMax === undefined) return
    this.#messageBytesMax = Math.min(messageBytesMax, this.#options.messageBytesMax)
  }

  close(reason?: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#held = []
    this.#cancelDrainCheck?.()
    this.#closeReason = reason ?? 'closed by this side'
    if (reason === undefined) {
      if (!closeSocket(this.#socket, CLOSE_NORMAL)) this.#clock.endOfTurn(() => this.#finish())
      return
    }
    const text = reason.replace(/[^\x20-\x7e]/g, '?').slice(0, CLOSE_REASON_CHARACTERS)
    closeSocket(this.#socket, CLOSE_FAULT, text)
    // Report the close without waiting for the peer, which may never complete the closing handshake.
    this.#clock.endOfTurn(() => this.#finish())
  }

  #finish(): void {
    if (this.#state === 'closed') return
    const deliver = this.#state === 'open' && !this.#isPaused
    if (deliver) this.#releaseHeld()
    this.#state = 'closed'
    this.#held = []
    this.onClose(this.#closeReason ?? 'closed by the peer')
  }

  #onData(data: unknown): void {
    if (this.#state !== 'open') return
    if (!isArrayBuffer(data)) {
      this.close('sent a text message: Kafka messages are binary')
      return
    }
    const messageBytesMax = this.#messageBytesMax
    if (data.byteLength === 0 || data.byteLength > messageBytesMax) {
      this.close(`sent a message of ${data.byteLength} bytes: from 1 to ${messageBytesMax} are allowed`)
      return
    }
    const message = new Uint8Array(data)
    if (!this.#isHolding && !this.#isPaused && this.#held.length === 0) {
      this.onMessage(message)
      return
    }
    this.#held.push(message)
    this.#heldBytes += message.length
    if (this.#heldBytes > PAUSED_MESSAGES_MAX * this.#options.messageBytesMax)
      this.close('the receive buffer is full')
  }

  #releaseHeld(): void {
    while (this.#held.length > 0 && !this.#isPaused && this.#state === 'open') {
      const message = this.#held.shift()!
      this.#heldBytes -= message.length
      this.onMessage(message)
    }
  }

  #checkDrainLater(): void {
    this.#cancelDrainCheck ??= this.#clock.after(DRAIN_CHECK_MS, () => {
      this.#cancelDrainCheck = null
      if (this.#state !== 'open') return
      if (this.bufferedBytes <= this.#options.sendHighWaterBytes / 4) this.onDrain()
      else this.#checkDrainLater()
    })
  }
}

/**
 * Closes the socket. Returns false if that fails because, on Cloudflare's workerd, the socket belongs to another request. The
 * socket then closes when that request ends.
 */
function closeSocket(socket: WebSocketLike, code = CLOSE_NORMAL, reason?: string): boolean {
  try {
    if (reason === undefined) socket.close(code)
    else socket.close(code, reason)
    return true
  } catch {
    return false
  }
}

/** Whether the data is an `ArrayBuffer` of any realm, as needed under jsdom. */
function isArrayBuffer(data: unknown): data is ArrayBuffer {
  return Object.prototype.toString.call(data) === '[object ArrayBuffer]'
}
