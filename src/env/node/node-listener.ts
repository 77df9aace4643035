/**
 * A listening port that speaks Kafka over TCP, HTTP, and Kafka over WebSocket. The first byte tells which:
 *
 *   0x00..0x3f  first byte of a length below 2^30: Kafka
 *   'A'..'Z'    a method: HTTP
 *   0x16        a TLS hello
 *
 * A TLS port accepts only a TLS hello, and then applies the same rule to the first decrypted byte.
 *
 * Connections are counted from the accept, in total and per address, even before they send a byte. One that exceeds a limit is
 * closed at once. A connection that has not sent a whole message in `handshakeMs` is closed, on whatever path it got stuck
 * (faults.md X1, X18). See `keepsUnusedConnections` for the exception. Clients are also refused when file descriptors run short
 * (descriptors.ts).
 */
import { createServer, type Server, type Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { Turns } from '../../base/turns.ts'
import type { Clock } from '../clock.ts'
import type { Logger } from '../logger.ts'
import { NetworkError, type Connection, type Listener, type ListenOptions } from '../network.ts'
import { Deadlines, type Watched } from './deadlines.ts'
import { processDescriptors } from './descriptors.ts'
import { DirectReads } from './direct-reads.ts'
import { errnoOf } from './file-errors.ts'
import { openFileLimit } from './file-limit.ts'
import { openHttpFrontEnd, type HttpFrontEnd } from './http-front-end.ts'
import { addressOf, ipv4LoopbackAliases, remoteOf, type ConnectionLimits } from './socket-connection.ts'
import { TcpConnection } from './tcp-connection.ts'
import { TlsAcceptor } from './tls/acceptor.ts'
import { toUnexpectedError, unexpectedErrorLog, type LogUnexpected } from './unexpected-error.ts'
import { UnfinishedByLength } from './unfinished-messages.ts'
import { WebSocketConnection } from './websocket-connection.ts'

const TLS_HANDSHAKE_RECORD = 0x16
/** A fatal `unexpected_message` alert, from which Kafka clients recognize a TLS port. */
const TLS_ALERT = Uint8Array.of(0x15, 3, 3, 0, 2, 2, 10)
const USE_HTTPS = 'Cannot serve the request: this port requires TLS. Use https://\n'
const HTTP_TLS_REQUIRED = `HTTP/1.1 400 TLS Required\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ${USE_HTTPS.length}\r\n\r\n${USE_HTTPS}`
/**
 * The reply to a TLS hello on a plaintext port. Any plaintext makes a TLS client fail with a definite error, whereas a bare close
 * would look like a restart.
 */
const HTTP_BAD_REQUEST = 'HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n'
/** Minimum interval between warnings with the same cause. */
const WARNING_INTERVAL_MS = 60_000
/** The TCP keep-alive delay, with which the kernel detects vanished peers even on connections that are legitimately idle. */
const KEEP_ALIVE_MS = 60_000
const SECOND_MS = 1000
/** The length of the queue of connections that wait to be accepted. The kernel caps it at its own limit. */
const BACKLOG = 4096

/** An accepted socket that has not yet become a Kafka or WebSocket connection. */
interface PendingSocket extends Watched {
  /** Null until a TLS handshake is complete. */
  reads: DirectReads | null
  /** The underlying TCP socket, even with TLS. The connection and descriptor limits count this socket. */
  readonly raw: Socket
  /** The monotonic deadline for the first message. For HTTP, it moves with each request. */
  firstMessageByMs: number
  /** The monotonic time from which an idle HTTP connection counts as unused. */
  unusedFromMs: number
}

export class NodeListener implements Listener {
  readonly #options: ListenOptions
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #accept: (connection: Connection) => void
  readonly #logUnexpected: LogUnexpected
  readonly #server: Server
  /** @internal */
  isIpv6LoopbackTaken = false
  /** The second server socket, on `::1`, if `addsIpv6Loopback` is set. It shares every count and limit with `#server`. */
  #ipv6Server: Server | null = null
  readonly #httpFrontEnd: HttpFrontEnd | null
  readonly #tls: TlsAcceptor | null
  readonly #deadlines: Deadlines
  readonly #newcomers = new Map<Socket, PendingSocket>()
  readonly #unfinished: UnfinishedByLength
  /** Sockets that count towards the limits, with their addresses: all except those of authenticated nodes. */
  readonly #counted = new Map<Socket, string>()
  readonly #countByAddress = new Map<string, number>()
  /** Sockets that have sent nothing for `handshakeMs`, and idle HTTP connections: oldest first, by address. */
  readonly #unused = new Map<string, Set<Socket>>()
  readonly #warnedAtMs = new Map<string, number>()
  #isUnreferenced = false
  #connectionCount = 0
  /** Connections accepted in the second that ends at `#secondEndMs`. */
  #acceptedCount = 0
  #secondEndMs = 0

  private constructor(
    options: ListenOptions,
    clock: Clock,
    logger: Logger,
    accept: (connection: Connection) => void,
  ) {
    this.#options = options
    this.#clock = clock
    this.#logger = logger
    this.#accept = accept
    this.#logUnexpected = unexpectedErrorLog(clock, logger)
    const { handshakeMs, idleMs, messageMs, sendStallMs } = options.limits
    this.#deadlines = new Deadlines(clock, Math.min(handshakeMs, idleMs, messageMs, sendStallMs))
    this.#unfinished = new UnfinishedByLength(
      clock,
      options.limits.unfinishedBytesMax ?? Infinity,
      options.requestMemory,
    )
    this.#httpFrontEnd = options.protocols.some((protocol) => protocol !== 'kafka')
      ? openHttpFrontEnd(
          options,
          logger,
          {
            setDeadline: (socket, ms, unusedAfterMs) => this.#setDeadline(socket, ms, unusedAfterMs),
            guard: (socket, handle) => this.#guard(socket, handle),
          },
          (webSocket, socket, isProxied) => {
            this.#onWebSocket(webSocket, socket, isProxied)
          },
        )
      : null
    this.#tls =
      options.tls === undefined
        ? null
        : new TlsAcceptor(options.tls, {
            guard: (socket, handle) => this.#guard(socket, handle),
            onSecure: (secure, raw) => this.#onSecure(secure, raw),
            onFailed: (raw, cause) =>
              logger[this.#levelOf(cause)](`Cannot complete a TLS handshake: ${cause}`, {
                event: 'tls.handshake_failed',
                remote: remoteOf(raw),
                port: this.port,
              }),
          })
    this.#server = this.#createServer()
  }

  static async open(
    options: ListenOptions,
    clock: Clock,
    logger: Logger,
    accept: (connection: Connection) => void,
  ): Promise<NodeListener> {
    const listener = new NodeListener(options, clock, logger, accept)
    await listener.#bind(listener.#server, options.host, options.port).catch((error: unknown) => {
      throw toListenError(error as Error, options)
    })
    if (options.addsIpv6Loopback === true) await listener.#addIpv6Loopback()
    return listener
  }

  /** Stops this listener, and the connections that it accepts from now on, from keeping the process alive. */
  unref(): void {
    this.#isUnreferenced = true
    this.#server.unref()
    this.#ipv6Server?.unref()
  }

  get host(): string {
    return this.#options.host
  }

  get port(): number {
    const address = this.#server.address()
    return typeof address === 'object' && address !== null ? address.port : this.#options.port
  }

  get connectionCount(): number {
    return this.#connectionCount
  }

  async close(): Promise<void> {
    // Do not wait for the callback of `close`, which comes only after the last connection has ended. Listening stops at once.
    this.#server.close()
    this.#ipv6Server?.close()
    for (const socket of this.#newcomers.keys()) socket.destroy()
    await new Promise<void>((resolve) => this.#clock.endOfTurn(resolve))
  }

  #createServer(): Server {
    const server = createServer(
      { pauseOnConnect: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      (socket) => {
        if (server !== this.#server) ipv4LoopbackAliases.add(socket)
        this.#guard(socket, () => this.#onSocket(socket))
      },
    )
    return server
  }

  async #bind(server: Server, host: string, port: number): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host, port, backlog: BACKLOG }, resolve)
    })
    server.on('error', (error) =>
      this.#logger.warn('Cannot accept a connection', { event: 'network.accept_failed', error }),
    )
  }

  /**
   * Also listens on `::1`, to which `localhost` resolves first on macOS and Windows. A failure does not fail startup, because
   * many machines have no IPv6.
   */
  async #addIpv6Loopback(): Promise<void> {
    const { port } = this
    const server = this.#createServer()
    try {
      await this.#bind(server, '::1', port)
      this.#ipv6Server = server
    } catch (error) {
      // Windows reports EACCES for a port that another program holds exclusively.
      this.isIpv6LoopbackTaken = ['EADDRINUSE', 'EACCES'].includes(errnoOf(error))
      if (this.isIpv6LoopbackTaken)
        this.#logger.warn(
          `Cannot listen on [::1]:${port}: the address is in use, so clients of localhost:${port} may reach another program. Stop that program, choose another port, or connect to 127.0.0.1:${port}`,
          { event: 'network.ipv6_loopback_in_use', port },
        )
      else
        this.#logger.debug(`Cannot listen on [::1]:${port}; serving only 127.0.0.1`, {
          event: 'network.ipv6_loopback_unavailable',
          error: error as Error,
        })
    }
  }

  #onSocket(accepted: Socket): void {
    const address = addressOf(accepted)
    const { limits, socketLimits } = this.#options
    const {
      connectionsMax,
      connectionsPerAddressMax,
      connectionsPerSecondMax = Infinity,
    } = socketLimits?.(address) ?? limits
    const { reservedConnections = 0 } = this.#options
    while (
      this.#unused.has(address) &&
      this.#countByAddress.get(address)! >= connectionsPerAddressMax - reservedConnections
    )
      this.#closeOldest(this.#unused.get(address))
    while (
      this.#unused.size > 0 &&
      (this.#counted.size >= connectionsMax - reservedConnections || processDescriptors.isShort)
    )
      this.#closeOldest(this.#unused.values().next().value)
    const ofAddress = this.#countByAddress.get(address) ?? 0
    const isCrowded = this.#counted.size >= connectionsMax || ofAddress >= connectionsPerAddressMax
    if (isCrowded || !this.#isInRate(connectionsPerSecondMax)) {
      this.#logger.debug('Cannot accept a connection: the connection limit is reached', {
        event: 'network.connection_limit',
        remote: remoteOf(accepted),
      })
      accepted.destroy()
      return
    }
    const tls = this.#tls
    // A TLS socket takes over this socket's handle, so direct reads for TLS are set up after the handshake: see `#onSecure`.
    const reads = tls === null ? DirectReads.adopt(accepted) : null
    const socket = reads?.socket ?? accepted
    if (ipv4LoopbackAliases.has(accepted)) ipv4LoopbackAliases.add(socket)
    if (this.#isUnreferenced) socket.unref()
    processDescriptors.accept(socket)
    if (++this.#connectionCount === 1) this.#deadlines.add(this.#unfinished)
    this.#countByAddress.set(address, ofAddress + 1)
    this.#counted.set(socket, address)
    const firstMessageByMs = this.#clock.monotonicMs() + limits.handshakeMs
    let unusedUntilMs =
      this.#options.keepsUnusedConnections === true ? this.#clock.monotonicMs() + limits.idleMs : null
    const newcomer: PendingSocket = {
      reads,
      raw: socket,
      firstMessageByMs,
      unusedFromMs: Infinity,
      checkDeadlines: (nowMs: number) => {
        if (nowMs >= newcomer.unusedFromMs) this.#markUnused(socket)
        if (nowMs < newcomer.firstMessageByMs || socket.destroyed) return
        if (unusedUntilMs !== null && nowMs < unusedUntilMs) {
          this.#markUnused(socket)
          return
        }
        this.#logger.debug('Closed a connection that sent no complete request in time after connecting', {
          event: 'network.handshake_timeout',
          remote: remoteOf(socket),
        })
        socket.destroy()
      },
    }
    this.#newcomers.set(socket, newcomer)
    this.#deadlines.add(newcomer)
    socket.once('close', () => {
      this.#forgetNewcomer(socket)
      if (--this.#connectionCount === 0) this.#deadlines.remove(this.#unfinished)
      this.#uncount(socket)
    })
    socket.on('error', () => undefined) // Ignore socket errors here: a 'close' event follows, and an established connection records the reason with its own listener.
    socket.once('data', (chunk: Buffer) => {
      if (unusedUntilMs !== null) this.#setDeadline(socket, limits.handshakeMs)
      unusedUntilMs = null
      this.#forgetUnused(socket, address)
      this.#guard(socket, () =>
        tls === null ? this.#onFirstBytes(socket, chunk) : this.#startHandshake(tls, socket, chunk),
      )
    })
    socket.resume()
  }

  #guard(socket: Socket, handle: () => unknown): void {
    try {
      const result = handle()
      if (result instanceof Promise) result.catch((error: unknown) => this.#abort(socket, error))
    } catch (error) {
      this.#abort(socket, error)
    }
  }

  #abort(socket: Socket, caught: unknown): void {
    this.#logUnexpected(remoteOf(socket), toUnexpectedError(caught))
    socket.destroy()
  }

  #startHandshake(tls: TlsAcceptor, socket: Socket, chunk: Buffer): void {
    if (chunk[0] === TLS_HANDSHAKE_RECORD) {
      socket.pause()
      socket.unshift(chunk)
      // Queue the handshake, which blocks the thread for a millisecond or more. The time in the queue does not count towards the
      // client's deadline.
      this.#setDeadline(socket, Infinity)
      Turns.of(this.#clock).run('TLS handshake', () => {
        if (socket.destroyed) return
        this.#setDeadline(socket, this.#options.limits.handshakeMs)
        this.#guard(socket, () => tls.accept(socket))
      })
    } else {
      this.#logForeign(socket, 'plaintext, but the listener requires TLS')
      socket.end(startsWithLetter(chunk) ? HTTP_TLS_REQUIRED : TLS_ALERT, () => socket.destroy())
    }
  }

  /** Continues after a TLS handshake. The TLS socket inherits the deadline of the TCP socket. */
  #onSecure(secure: Socket, raw: Socket): void {
    const newcomer = this.#newcomers.get(raw)
    if (newcomer === undefined) {
      secure.destroy()
      return
    }
    if (ipv4LoopbackAliases.has(raw)) ipv4LoopbackAliases.add(secure)
    newcomer.reads = DirectReads.adoptTls(secure)
    this.#newcomers.delete(raw)
    this.#newcomers.set(secure, newcomer)
    secure.once('close', () => this.#forgetNewcomer(secure))
    secure.once('data', (chunk: Buffer) => this.#guard(secure, () => this.#onFirstBytes(secure, chunk)))
  }

  #closeOldest(unused: ReadonlySet<Socket> | undefined): void {
    const [socket] = unused ?? []
    if (socket === undefined) return
    this.#uncount(socket)
    processDescriptors.remove(socket)
    socket.destroy()
  }

  /**
   * Marks a socket as unused, so that it may be closed to admit a new one. Only sockets that count towards the connection limits
   * are marked, so closing one always frees a slot.
   */
  #markUnused(socket: Socket): void {
    const address = this.#counted.get(socket)
    if (address !== undefined)
      this.#unused.set(address, (this.#unused.get(address) ?? new Set<Socket>()).add(socket))
  }

  #forgetUnused(socket: Socket, address: string): void {
    const unused = this.#unused.get(address)
    if (unused?.delete(socket) === true && unused.size === 0) this.#unused.delete(address)
  }

  #uncount(socket: Socket): void {
    const address = this.#counted.get(socket)
    if (address === undefined) return
    this.#counted.delete(socket)
    this.#forgetUnused(socket, address)
    const left = (this.#countByAddress.get(address) ?? 1) - 1
    if (left === 0) this.#countByAddress.delete(address)
    else this.#countByAddress.set(address, left)
  }

  /** Counts a new connection, and returns false if this second already had too many (X18: an accept costs more than a close). */
  #isInRate(connectionsPerSecondMax: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#secondEndMs) {
      this.#secondEndMs = nowMs + SECOND_MS
      this.#acceptedCount = 0
    }
    this.#acceptedCount++
    return this.#acceptedCount <= connectionsPerSecondMax
  }

  #onFirstBytes(socket: Socket, chunk: Buffer): void {
    const first = chunk[0]!
    const isLetter = startsWithLetter(chunk)
    if (isLetter && this.#httpFrontEnd !== null) {
      socket.pause()
      socket.unshift(chunk)
      this.#httpFrontEnd.accept(socket)
      socket.resume()
    } else if (!isLetter && first !== TLS_HANDSHAKE_RECORD && this.#options.protocols.includes('kafka')) {
      if (!this.#admitClient(socket)) return
      const { limits, reads } = this.#admit(socket)
      this.#accept(new TcpConnection(socket, this.#clock, limits, this.#deadlines, chunk, reads))
    } else {
      this.#logForeign(
        socket,
        first === TLS_HANDSHAKE_RECORD ? 'TLS, which is not configured' : 'an unsupported protocol',
      )
      if (first === TLS_HANDSHAKE_RECORD) socket.end(HTTP_BAD_REQUEST, () => socket.destroy())
      else socket.destroy()
    }
  }

  /**
   * The log level for a cause: `warn` at most once per interval, and `debug` otherwise. A misconfigured client retries forever,
   * and its warnings would fill the disk.
   */
  #levelOf(cause: string): 'warn' | 'debug' {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - (this.#warnedAtMs.get(cause) ?? -Infinity) < WARNING_INTERVAL_MS) return 'debug'
    this.#warnedAtMs.set(cause, nowMs)
    return 'warn'
  }

  #logForeign(socket: Socket, speaks: string): void {
    const level = this.#levelOf(speaks)
    const wanted = this.#options.protocols.join(', ')
    this.#logger[level](`Cannot serve a connection: it uses ${speaks}`, {
      event: 'network.wrong_protocol',
      remote: remoteOf(socket),
      port: this.port,
      wanted,
    })
  }

  #onWebSocket(webSocket: WebSocket, socket: Socket, isProxied: boolean): void {
    if (webSocket.protocol !== 'millrace-peer' && !this.#admitClient(socket)) return
    const { limits, reads } = this.#admit(socket)
    const address = addressOf(socket)
    const mayStay = this.#options.keepsUnusedConnections === true && webSocket.protocol !== 'millrace-peer'
    const unused = {
      untilMs: this.#clock.monotonicMs() + limits.idleMs,
      mark: () => this.#markUnused(socket),
      unmark: () => this.#forgetUnused(socket, address),
    }
    const side = { isClient: false, isProxied }
    this.#accept(
      new WebSocketConnection(
        webSocket,
        socket,
        side,
        this.#clock,
        mayStay ? { ...limits, unused } : limits,
        this.#deadlines,
        reads,
      ),
    )
  }

  /** Admits a socket as a client's, or closes it and returns false if its descriptor is needed for logs and peers. */
  #admitClient(socket: Socket): boolean {
    if (processDescriptors.admitClient(this.#newcomers.get(socket)?.raw ?? socket)) return true
    this.#logger[this.#levelOf('descriptors')](
      'Cannot accept a client: the remaining file descriptors are reserved for logs and other nodes. Close unused connections, or raise the limit on open files (ulimit -n)',
      { event: 'network.descriptors_reserved', remote: remoteOf(socket), limit: openFileLimit() },
    )
    socket.destroy()
    return false
  }

  /** Stops tracking a new socket, and returns the limits for the connection that takes it over. */
  #admit(socket: Socket): { limits: ConnectionLimits; reads: DirectReads | null } {
    const { firstMessageByMs = 0, reads = null, raw = socket } = this.#newcomers.get(socket) ?? {}
    this.#forgetNewcomer(socket)
    // Copy only these fields, because the object can be the broker's whole config with hundreds of fields.
    const { messageBytesMax, sendHighWaterBytes, idleMs, messageMs, sendStallMs } = this.#options.limits
    const onTrusted = (): void => {
      this.#uncount(raw)
      processDescriptors.keep(raw)
    }
    return {
      limits: {
        firstMessageByMs,
        messageBytesMax,
        sendHighWaterBytes,
        idleMs,
        messageMs,
        sendStallMs,
        unfinished: this.#unfinished,
        onTrusted,
        onUnexpected: this.#logUnexpected,
      },
      reads,
    }
  }

  #setDeadline(socket: Socket, ms: number, unusedAfterMs = Infinity): void {
    const newcomer = this.#newcomers.get(socket)
    if (newcomer === undefined) return
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= newcomer.unusedFromMs) this.#forgetUnused(newcomer.raw, addressOf(newcomer.raw))
    newcomer.firstMessageByMs = nowMs + ms
    newcomer.unusedFromMs = nowMs + unusedAfterMs
  }

  #forgetNewcomer(socket: Socket): void {
    const newcomer = this.#newcomers.get(socket)
    if (newcomer === undefined) return
    this.#newcomers.delete(socket)
    this.#deadlines.remove(newcomer)
  }
}

function startsWithLetter(chunk: Buffer): boolean {
  return chunk[0]! >= 0x41 && chunk[0]! <= 0x5a
}

function toListenError(error: Error, options: ListenOptions): NetworkError {
  const at = `${options.host}:${options.port}`
  switch (errnoOf(error)) {
    case 'EADDRINUSE':
      return new NetworkError('NETWORK_ADDRESS_IN_USE', `Cannot listen on ${at}: the address is in use`, {
        cause: error,
      })
    case 'EACCES':
    case 'EPERM':
      return new NetworkError('NETWORK_NO_ACCESS', `Cannot listen on ${at}: permission denied`, {
        cause: error,
      })
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return new NetworkError(
        'NETWORK_BAD_ADDRESS',
        `Cannot listen on ${at}: not an address of this machine`,
        {
          cause: error,
        },
      )
    default:
      return new NetworkError('NETWORK_FAILED', `Cannot listen on ${at}: ${error.message}`, { cause: error })
  }
}
