/**
 * The server side of the TLS handshake, on sockets that a listener has already accepted and counted. The listener's
 * handshake deadline and connection limits therefore cover the handshake too.
 */
import type { Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import type { ListenTls, TlsOptions, TlsPeer } from '../../tls.ts'
import { contextOptions } from './context.ts'
import { findTlsCause, tlsCause } from './errors.ts'
import { subjectOf } from './subject.ts'

export interface HandshakeEvents {
  /** Runs an event handler, and closes the socket if it throws. */
  readonly guard: (socket: Socket, handle: () => void) => void
  readonly onSecure: (secure: TLSSocket, raw: Socket) => void
  /** `cause` comes from a fixed set of texts. */
  readonly onFailed: (raw: Socket, cause: string) => void
}

const peers = new WeakMap<Socket, TlsPeer>()
const rawSockets = new WeakMap<Socket, Socket>()

/** The TCP socket below a socket on which an acceptor has completed a handshake; otherwise the socket itself. */
export function tcpSocketOf(socket: Socket): Socket {
  return rawSockets.get(socket) ?? socket
}

/** Undefined unless an acceptor has completed a handshake on the socket. */
export function tlsPeerOf(socket: Socket): TlsPeer | undefined {
  return peers.get(socket)
}

export class TlsAcceptor {
  readonly #tls: ListenTls
  readonly #events: HandshakeEvents
  readonly #server: Server
  /** The TCP sockets by their endpoints: Node has no documented way from a TLS socket to the one that it wraps. */
  readonly #accepted = new Map<string, Socket>()
  #credentials: TlsOptions

  constructor(tls: ListenTls, events: HandshakeEvents) {
    this.#tls = tls
    this.#events = events
    this.#credentials = tls.credentials()
    this.#server = createServer({
      ...contextOptions(this.#credentials),
      requestCert: tls.clientAuth !== 'none',
      rejectUnauthorized: tls.clientAuth === 'required',
    })
    this.#allowPartialChains()
    this.#server.on('secureConnection', (socket) => events.guard(socket, () => this.#onSecure(socket)))
    this.#server.on('tlsClientError', (error, socket) =>
      events.guard(socket, () => this.#reject(socket, findTlsCause(error))),
    )
  }

  /** @param raw - Paused, with any bytes read so far put back. */
  accept(raw: Socket): void {
    const credentials = this.#tls.credentials()
    if (credentials !== this.#credentials) {
      this.#server.setSecureContext(contextOptions(credentials))
      this.#credentials = credentials
      this.#allowPartialChains()
    }
    const endpoints = endpointsOf(raw)
    this.#accepted.set(endpoints, raw)
    raw.once('close', () => {
      if (this.#accepted.get(endpoints) === raw) this.#accepted.delete(endpoints)
    })
    this.#server.emit('connection', raw)
  }

  /** Sets `allowPartialTrustChain` on the server's TLS context directly, because Node's server does not pass that option on. */
  #allowPartialChains(): void {
    const server: Server & { _sharedCreds?: { context: { setAllowPartialTrustChain?: () => void } } } =
      this.#server
    if (this.#credentials.ca !== undefined) server._sharedCreds?.context.setAllowPartialTrustChain?.()
  }

  #onSecure(socket: TLSSocket): void {
    // Unlike a TCP error, an invalid TLS record does not close the socket by itself.
    socket.on('error', () => socket.destroy())
    const certificate = socket.getPeerX509Certificate()
    const isAccepted = certificate === undefined ? this.#tls.clientAuth !== 'required' : socket.authorized
    if (!isAccepted) {
      this.#reject(socket, null)
      return
    }
    peers.set(socket, { subject: certificate === undefined ? null : subjectOf(certificate) })
    const raw = this.#rawSocketOf(socket)
    rawSockets.set(socket, raw)
    this.#events.onSecure(socket, raw)
  }

  #reject(socket: TLSSocket, knownCause: string | null): void {
    const verifyError: unknown = socket.authorizationError
    const cause = typeof verifyError === 'string' ? tlsCause(verifyError) : knownCause
    this.#events.onFailed(this.#rawSocketOf(socket), cause ?? 'the client did not complete the handshake')
    socket.destroy()
  }

  /**
   * The TCP socket below a TLS socket. `_parent` is tried first, because it also works after a reset, when the socket no longer
   * knows its endpoints.
   */
  #rawSocketOf(socket: TLSSocket & { _parent?: Socket | null }): Socket {
    return socket._parent ?? this.#accepted.get(endpointsOf(socket)) ?? socket
  }
}

function endpointsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return [localAddress, remoteAddress, remotePort].join(' ')
}
