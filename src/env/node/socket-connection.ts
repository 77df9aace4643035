/**
 * What a connection over TCP and one over WebSocket have in common: life cycle, sending, and the deadlines
 * that the sweep of `deadlines.ts` checks. The two transports are subclasses because that is all they differ
 * in: how bytes become messages and the reverse, and how to close gracefully.
 *
 * Lifecycle: open -> closing (closed by this side; queued data is still sent, but nothing is delivered) ->
 * closed (`onClose`).
 */
import type { Socket } from 'node:net'
import { BufferPool } from '../../base/buffer-pool.ts'
import type { Clock } from '../clock.ts'
import { nextConnectionId } from '../connection-id.ts'
import { GROWTH } from '../message-assembler.ts'
import {
  SHORT_MESSAGE_BYTES,
  SIGN_OF_LIFE_FRACTION,
  type Connection,
  type ConnectionBounds,
  type Subprotocol,
  type Transport,
} from '../network.ts'
import { TLS_FAILURE, type TlsPeer } from '../tls.ts'
import { readIntoBuffers } from './broker-heap.ts'
import { BulkReads } from './bulk-reads.ts'
import type { Deadlines, Watched } from './deadlines.ts'
import type { Descriptors } from './descriptors.ts'
import type { DirectReads } from './direct-reads.ts'
import { SocketWriter, type WriteHeader } from './socket-writer.ts'
import { tcpSocketOf, tlsPeerOf } from './tls/acceptor.ts'
import { findTlsCause } from './tls/errors.ts'
import { toUnexpectedError, type LogUnexpected } from './unexpected-error.ts'
import type { Receiver, UnfinishedByLength, UnfinishedMessages } from './unfinished-messages.ts'

/** The limits of one connection. An outgoing connection has no timeouts except for closing, because its user applies its own. */
export interface ConnectionLimits {
  readonly messageBytesMax: number
  readonly sendHighWaterBytes: number
  readonly idleMs: number
  readonly messageMs: number
  readonly sendStallMs: number
  /** Monotonic time by which the first message must be whole; Infinity for none. */
  readonly firstMessageByMs: number
  /**
   * Extends `firstMessageByMs` to `untilMs`. In between, the connection is marked as unused, and its listener may close it to
   * admit another.
   */
  readonly unused?: { readonly untilMs: number; readonly mark: () => void; readonly unmark: () => void }
  /** The memory limit for partly received messages, shared with other connections. Absent: no limit. */
  readonly unfinished?: UnfinishedByLength | undefined
  /** Called when the other end has proven to be a node of the cluster. */
  readonly onTrusted?: () => void
  /** Logs an exception of a handler, which then closes the connection. Absent, as in a client: the exception is not caught. */
  readonly onUnexpected?: LogUnexpected | undefined
  /** Added to the close reason if the other end closes before its first message. */
  readonly earlyCloseHint?: string
}

/** Finds the messages in the bytes that a socket receives. It reports its memory as `MessageAssembler` does. */
export interface MessageParser {
  /** Whether a message has begun and is not whole. */
  readonly isMidMessage: boolean
  readonly bufferedBytes: number
  readonly announcedBytes: number
  /** Parses the next bytes, and takes ownership of them. @returns Why the connection must be closed, or null. */
  push(chunk: Uint8Array): string | null
  room(spareBytes: number): Uint8Array | null
  filled(bytes: number): void
  usePool(pool: BufferPool): void
}

/**
 * After this many bytes, a connection is not read again until all other readable connections have been read.
 * libuv alone would read up to 2 MiB of one socket before it looks at the next; with a hundred flooding connections, a normal
 * peer waited for seconds. The pause costs about 3 µs, which at 256 KiB stays below 2 % of what the bytes themselves cost. Large
 * messages first use the allowance of `BulkReads`.
 */
const BYTES_BETWEEN_RESTS = 256 * 1024

/** How long a peer has to read the remaining data and close its side, after this side has closed. */
const CLOSE_TIMEOUT_MS = 5_000
/** The longest time that a peer has to respond to a ping, unless `idleMs` is shorter. */
const PONG_MS_MAX = 15_000
/** How long `probe` waits for a reset: longer than most round trips. */
const PROBE_MS = 200

export abstract class SocketConnection implements Connection, Watched, Receiver {
  readonly id = nextConnectionId()
  abstract readonly transport: Transport
  abstract readonly subprotocol: Subprotocol
  abstract readonly isLoopback: boolean
  readonly remote: string
  onMessage: (message: Uint8Array) => void = () => undefined
  onDrain: () => void = () => undefined
  onClose: (reason: string) => void = () => undefined

  protected readonly socket: Socket
  protected readonly clock: Clock
  protected limits: ConnectionLimits
  protected readonly writer: SocketWriter
  protected state: 'open' | 'closing' | 'closed' = 'open'
  readonly #openedBytesMax: number
  #closeReason: string | null = null
  /** Whether delivery has started. It starts at the end of the turn in which the owner gets the connection and sets its callbacks. */
  #isStarted = false
  #isPaused = false
  /** Whether reading is paused for the rest of this turn: see `BYTES_BETWEEN_RESTS`. */
  #isResting = false
  /** Whether reading is paused until there is memory for the current message. */
  #isWaiting = false
  /** See `deferLargeMessages`. `stopped`: a large message has begun, and is not read. */
  #deferral: 'none' | 'set' | 'stopped' = 'none'
  #admitsLarge: (() => boolean) | undefined
  /** The memory budget for partly received messages that the current message counts against, or null. */
  #unfinished: UnfinishedMessages | null = null
  #bytesSinceRest = 0
  readonly #bulkReads: BulkReads
  /** Whether the last read ended inside a large message. */
  #isInLargeMessage = false
  #lastReceivedMs: number
  #pingedAtMs: number | null = null
  #shownLifeMs: number
  #messageBegunMs: number | null = null
  #hasHadMessage = false
  #goodbyeByMs = Infinity
  #input: { readonly parser: MessageParser; readonly reads: DirectReads | null } | null = null

  constructor(
    socket: Socket,
    clock: Clock,
    limits: ConnectionLimits,
    deadlines: Deadlines,
    writeHeader: WriteHeader,
  ) {
    this.socket = socket
    this.clock = clock
    this.limits = limits
    this.#openedBytesMax = limits.messageBytesMax
    this.#bulkReads = BulkReads.of(clock)
    this.remote = remoteOf(socket)
    this.#lastReceivedMs = this.#shownLifeMs = clock.monotonicMs()
    const onDrain = () => {
      try {
        if (this.state === 'open') this.onDrain()
      } catch (error) {
        this.#fail(error)
      }
    }
    this.writer = new SocketWriter(socket, clock, limits.sendHighWaterBytes, writeHeader, onDrain)
    socket.on('error', (error) => {
      const cause = findTlsCause(error)
      if (cause !== null) this.#closeReason ??= TLS_FAILURE + cause
      this.#closeReason ??= this.#withHint(error.message)
      socket.destroy() // A TLS alert does not close the socket by itself.
    })
    socket.once('close', () => {
      deadlines.remove(this)
      this.state = 'closed'
      this.onStopped()
      this.#unfinished?.release(this)
      try {
        this.onClose(this.#closeReason ?? this.#withHint('closed by the peer'))
      } catch (error) {
        this.#fail(error)
      }
    })
    deadlines.add(this)
  }

  #fail(caught: unknown): void {
    if (this.limits.onUnexpected === undefined) throw caught
    const error = toUnexpectedError(caught)
    this.limits.onUnexpected(this.remote, error)
    this.close(`unexpected error: ${error.message}`)
  }

  #withHint(reason: string): string {
    return this.#hasHadMessage ? reason : reason + (this.limits.earlyCloseHint ?? '')
  }

  get tls(): TlsPeer | undefined {
    return tlsPeerOf(this.socket)
  }

  countIn(descriptors: Descriptors): void {
    if (this.state !== 'closed') descriptors.add(this.socket)
  }

  get bufferedBytes(): number {
    return this.state === 'closed' ? 0 : this.writer.bufferedBytes
  }

  send(message: readonly Uint8Array[]): void {
    if (this.state === 'open') this.writer.write(message)
  }

  whenSent(callback: () => void): void {
    if (this.state === 'open') this.writer.whenWritten(callback)
  }

  reuseBuffers(): void {
    const { parser, reads } = this.#input!
    // A stream allocates its chunks itself, and copying a message into a pooled buffer would gain nothing.
    if (reads === null) return
    reads.pool = BufferPool.of(this.clock)
    parser.usePool(reads.pool)
  }

  pause(): void {
    this.#isPaused = true
    this.stopReading()
    // While paused, let the stream read a little more, so that a disconnect is noticed. Skip that in the middle of a message,
    // where one read may bring megabytes.
    if (this.socket.readableLength === 0 && this.#messageBegunMs === null) this.socket.read(0)
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#endSilence()
  }

  deferLargeMessages(isDeferring: boolean, admits?: () => boolean): void {
    this.#admitsLarge = admits
    const wasStopped = this.#deferral === 'stopped'
    if (wasStopped && isDeferring && admits?.() !== true) return
    this.#deferral = isDeferring ? 'set' : 'none'
    if (!wasStopped || this.state !== 'open') return
    this.#account(this.#input!.parser)
    this.#endSilence()
  }

  /** A host responds to bytes for a closed socket with a reset, which fails the next write, even an empty one. */
  probe(onPresent: () => void): void {
    if (this.state !== 'open') return
    this.sendProbe()
    this.clock.after(PROBE_MS, () => {
      if (this.state !== 'open') return
      // Write below TLS, which ignores the failure of an empty write. A write in progress fails by itself, and TLS must see its end.
      if (this.socket.writableLength === 0)
        tcpSocketOf(this.socket).write(new Uint8Array(0), (error) => {
          if (error) this.close(error.message)
        })
      this.clock.after(0, () => {
        try {
          if (this.state === 'open') onPresent()
        } catch (error) {
          this.#fail(error)
        }
      })
    })
  }

  /** Whether the owner has stopped the reading, by pausing or by deferring a large message. */
  get #isStopped(): boolean {
    return this.#isPaused || this.#deferral === 'stopped'
  }

  /** Resumes reading after a pause by this side, and restarts the peer's timeouts. */
  #endSilence(): void {
    const nowMs = this.clock.monotonicMs()
    this.#lastReceivedMs = nowMs
    if (this.#messageBegunMs !== null) this.#messageBegunMs = nowMs
    this.#readOn()
  }

  setWaiting(isWaiting: boolean): void {
    this.#isWaiting = isWaiting
    if (isWaiting) this.stopReading()
    else this.#readOn()
  }

  /** Resumes reading, unless another reason to pause remains. */
  #readOn(): void {
    const isHeld = this.#isStopped || this.#isResting || this.#isWaiting
    if (!isHeld && this.#isStarted && this.state !== 'closed') this.startReading()
  }

  setBounds({ messageBytesMax, idleMs, isTrusted }: ConnectionBounds): void {
    if (isTrusted === true) {
      this.limits.onTrusted?.()
      this.limits = { ...this.limits, unfinished: undefined }
    }
    const bytesMax = Math.min(messageBytesMax ?? this.limits.messageBytesMax, this.#openedBytesMax)
    this.limits = { ...this.limits, messageBytesMax: bytesMax, idleMs: idleMs ?? this.limits.idleMs }
    this.onBoundsSet()
  }

  close(reason?: string): void {
    if (reason !== undefined && this.state !== 'closed') {
      this.#closeReason ??= reason
      this.state = 'closing'
      this.onStopped()
      this.abort(reason)
      return
    }
    if (this.state !== 'open') return
    this.#closeReason = 'closed by this side'
    this.state = 'closing'
    this.onStopped()
    this.#goodbyeByMs = this.clock.monotonicMs() + CLOSE_TIMEOUT_MS
    this.writer.afterFlush(() => this.sayGoodbye())
    // Keep reading and discarding input, to see the peer's close and to avoid a TCP reset that could overtake our last bytes.
    this.startReading()
  }

  /** Enforces the connection's timeouts. Called periodically by `Deadlines`. */
  checkDeadlines(nowMs: number): void {
    const { idleMs, messageMs, sendStallMs, firstMessageByMs, unused } = this.limits
    if (nowMs >= this.#goodbyeByMs) {
      this.socket.destroy()
      return
    }
    if (this.state !== 'open') return
    if (!this.#hasHadMessage && !this.#isPaused && nowMs >= firstMessageByMs) unused?.mark()
    if (this.writer.isStalled(nowMs, sendStallMs)) {
      this.close(`read no data for ${sendStallMs} ms`)
    } else if (this.#isStopped) {
      // While this side has stopped reading, do not time the peer out. Send a keep-alive instead, because the peer's pings get no
      // response.
      this.#sendKeepAlive(nowMs)
    } else if (this.#isWaiting && this.#unfinished?.isBackpressured === true) {
      // The connection is waiting for memory that the broker's own requests hold. That is not the peer's fault, so restart its deadlines.
      this.#lastReceivedMs = nowMs
      this.#messageBegunMs = nowMs
      this.limits = { ...this.limits, firstMessageByMs: nowMs + messageMs }
    } else if (!this.#hasHadMessage && nowMs >= Math.max(firstMessageByMs, unused?.untilMs ?? 0)) {
      this.close('sent no complete request in time after connecting')
    } else if (this.#messageBegunMs !== null && nowMs - this.#messageBegunMs >= messageMs) {
      this.close(`did not complete a message within ${messageMs} ms`)
    } else if (nowMs - this.#lastReceivedMs >= idleMs) {
      this.#onIdle(nowMs, idleMs)
    }
  }

  #onIdle(nowMs: number, idleMs: number): void {
    if (this.#pingedAtMs === null && this.ping()) {
      this.#pingedAtMs = nowMs
    } else if (nowMs - (this.#pingedAtMs ?? 0) >= Math.min(idleMs, PONG_MS_MAX)) {
      this.close(`was idle for ${idleMs} ms`)
    }
  }

  /**
   * For subclasses, at the end of construction: begins to read after this turn.
   *
   * @param reads - The socket's direct reader, or null to read it as a stream.
   */
  protected start(parser: MessageParser, reads: DirectReads | null): void {
    this.#input = { parser, reads }
    this.stopReading()
    const push = (chunk: Uint8Array): void => {
      try {
        const fault = parser.push(chunk)
        if (fault !== null) this.close(fault)
        this.#onBytes(chunk.length, parser)
      } catch (error) {
        this.#fail(error)
      }
    }
    this.socket.on('data', push)
    reads?.start({
      push,
      room: () => {
        if (this.#isWaiting || this.#isStopped) return null
        try {
          const room = parser.room(this.#unfinished?.spareBytes ?? Infinity)
          if (room !== null) this.#account(parser)
          return room
        } catch (error) {
          // Close the connection only at the end of the turn, because Node is in the middle of a read and still needs the
          // socket's handle.
          this.clock.endOfTurn(() => this.#fail(error))
          return null
        }
      },
      filled: (bytes) => {
        try {
          parser.filled(bytes)
          this.#onBytes(bytes, parser)
        } catch (error) {
          this.#fail(error)
        }
      },
    })
    this.clock.endOfTurn(() => {
      this.#isStarted = true
      this.#readOn()
    })
  }

  #account({ bufferedBytes, announcedBytes }: MessageParser): void {
    const isNewAndLarge = this.#unfinished === null && announcedBytes > SHORT_MESSAGE_BYTES
    if (
      isNewAndLarge &&
      this.#deferral !== 'none' &&
      this.state === 'open' &&
      this.#admitsLarge?.() !== true
    ) {
      this.#deferral = 'stopped'
      this.stopReading()
      return
    }
    this.#unfinished ??= this.limits.unfinished?.find(announcedBytes) ?? null
    const nextBytes = Math.min(announcedBytes, bufferedBytes * GROWTH)
    this.#unfinished?.hold(this, nextBytes, bufferedBytes < announcedBytes)
  }

  /** Updates memory accounting, read fairness and timeouts after `count` bytes were parsed. */
  #onBytes(count: number, parser: MessageParser): void {
    this.#account(parser)
    readIntoBuffers(count)
    const wasInLargeMessage = this.#isInLargeMessage
    this.#isInLargeMessage = parser.announcedBytes > SHORT_MESSAGE_BYTES
    const isBulk = wasInLargeMessage || this.#isInLargeMessage
    if (!isBulk || !this.#bulkReads.take(count)) this.#bytesSinceRest += count
    const isRead = this.state === 'open' && !this.#isResting && !this.#isStopped
    if (isRead && this.#bytesSinceRest >= BYTES_BETWEEN_RESTS) this.#rest()
    const nowMs = this.clock.monotonicMs()
    this.#lastReceivedMs = nowMs
    this.#pingedAtMs = null
    if (!parser.isMidMessage) this.#messageBegunMs = null
    else {
      this.#messageBegunMs ??= nowMs
      // Send a keep-alive during a long message, because the peer's ping would wait behind it.
      if (nowMs - this.#messageBegunMs >= this.limits.idleMs * SIGN_OF_LIFE_FRACTION)
        this.#sendKeepAlive(nowMs)
    }
  }

  /** Keeps the peer from closing a busy connection as idle. Nodes use the same idle time at both ends. */
  #sendKeepAlive(nowMs: number): void {
    if (this.state !== 'open' || nowMs - this.#shownLifeMs < this.limits.idleMs * SIGN_OF_LIFE_FRACTION)
      return
    this.#shownLifeMs = nowMs
    this.pong()
  }

  #rest(): void {
    this.#isResting = true
    this.stopReading()
    this.clock.endOfTurn(() => {
      this.#isResting = false
      this.#bytesSinceRest = 0
      this.#readOn()
    })
  }

  /** For subclasses: delivers a complete message to the owner. */
  protected deliver(message: Uint8Array): void {
    if (this.state === 'open') {
      if (!this.#hasHadMessage) this.limits.unused?.unmark()
      this.#hasHadMessage = true
      this.#messageBegunMs = null
      // Catch errors here too, because `ws` can deliver from its own callback.
      try {
        this.onMessage(message)
      } catch (error) {
        this.#fail(error)
      }
    }
    // Release the message's memory reservation only now that the owner accounts for it, or another connection would be given that memory.
    this.#unfinished?.release(this)
    this.#unfinished = null
  }

  protected abstract stopReading(): void
  protected abstract startReading(): void
  /** Sends a ping. Returns false if the transport has no pings. */
  protected abstract ping(): boolean
  /** Sends an unsolicited pong as a keep-alive, if the transport has pongs. */
  protected abstract pong(): void
  /** Sends bytes that do not change the messages that the peer receives. */
  protected abstract sendProbe(): void
  /** Closes the connection gracefully. Everything sent has already been passed to the socket. */
  protected abstract sayGoodbye(): void
  /** Closes the connection at once. */
  protected abstract abort(reason: string): void
  /** Called when no more messages may be delivered. */
  protected abstract onStopped(): void
  /** Called after `limits` have changed. */
  protected abstract onBoundsSet(): void
}

/** The peer as `host:port`. An IPv4 address is shown in IPv4 form even on a dual-stack socket. */
export function remoteOf(socket: Socket): string {
  const address = addressOf(socket)
  return `${address.includes(':') ? `[${address}]` : address}:${socket.remotePort ?? 0}`
}

/** The sockets that a listener on `127.0.0.1` accepted on its additional `::1` address. The rules and limits of `127.0.0.1` apply to them. */
export const ipv4LoopbackAliases = new WeakSet<Socket>()

export function addressOf(socket: Socket): string {
  if (socket.remoteAddress === '::1' && ipv4LoopbackAliases.has(socket)) return '127.0.0.1'
  return (socket.remoteAddress ?? 'unknown').replace(/^::ffff:(?=\d+\.)/, '')
}

const LOOPBACK = /^(127\.\d+\.\d+\.\d+|::1)$/

/** Whether both ends of the socket have addresses that only this machine can have. */
export function isLoopbackSocket(socket: Socket): boolean {
  const local = (socket.localAddress ?? '').replace(/^::ffff:(?=\d+\.)/, '')
  return LOOPBACK.test(local) && LOOPBACK.test(addressOf(socket))
}
