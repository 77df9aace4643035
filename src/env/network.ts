/**
 * The network port: ordered messages over connections that can break at any time.
 *
 * A message is one Kafka request or response without its 4-byte length. Over TCP the adapter adds and strips the
 * length prefix; over WebSocket a message is one binary WebSocket message; in-process it is handed over as it is.
 *
 * Invariants every adapter keeps:
 * - Messages arrive whole, in order and once, or the connection closes; nothing arrives after `onClose`.
 * - `onClose` is called exactly once, never inside a call of `send`, `pause`, `resume` or `close`.
 * - Bounds are checked on what a peer announces, before memory is taken for it; memory grows with bytes received.
 * - `send` gathers: what is sent in one turn leaves in one write, or in a few if it is many messages.
 */
import { brandErrorClass } from '../base/error-brand.ts'
import type { ListenTls, TlsOptions, TlsPeer } from './tls.ts'

export interface Connection {
  /** Unique within the process, for logs. */
  readonly id: number
  readonly transport: Transport
  /** The subprotocol that both ends agreed on when the connection opened. */
  readonly subprotocol: Subprotocol
  /**
   * Whether both ends are on this machine, by the connection's own addresses, and no proxy header shows that
   * the upgrade was forwarded for another client. Always true in-process.
   */
  readonly isLoopback: boolean
  /** The peer as `host:port`, or a name in-process. For logs and quotas, never for trust. */
  readonly remote: string
  /** Present if a TLS listener accepted the connection. */
  readonly tls?: TlsPeer | undefined

  /**
   * Sends one message, given in pieces that the adapter never joins if it can avoid it. The pieces are handed
   * over: the caller must not change them until the message has left, and they may be parts of long-lived
   * buffers. After the connection closed it does nothing.
   */
  send(message: readonly Uint8Array[]): void

  /**
   * Calls `callback` once the adapter no longer refers to the pieces of any message sent so far. It is never called if the
   * connection fails first. Absent if the adapter passes the pieces on to the receiver. Call it directly after `send`.
   */
  whenSent?(callback: () => void): void

  /**
   * From now on, a message may arrive in a buffer of the node's pool, with one counted reference to that buffer
   * (`base/buffer-pool.ts`). The buffer is reused only if the owner releases it. For a broker only.
   *
   * @internal
   */
  reuseBuffers?(): void

  /** Bytes accepted by `send` that have not been handed to the operating system. */
  readonly bufferedBytes: number

  /** Stops delivering (and reading) messages. At most the messages of one already received chunk still come. */
  pause(): void
  resume(): void

  /**
   * While set, reading stops at the start of any message longer than `SHORT_MESSAGE_BYTES`, so that it takes none of the
   * listener's shared memory. A message that has already requested memory is still completed. Absent if the adapter has no shared
   * memory limit.
   *
   * @param admits - Exempts a message if it returns true. It is called when the message begins, and again at each call of this method.
   * @internal
   */
  deferLargeMessages?(isDeferring: boolean, admits?: () => boolean): void

  /**
   * Finds out, without reading, whether the peer has closed its socket. The connection then closes; otherwise `onPresent` is called.
   * The next message that is sent must be shorter than 16 MiB. Absent if unread messages cannot hide a close.
   * @internal
   */
  probe?(onPresent: () => void): void

  /** Changes the connection's bounds from the next message on. `messageBytesMax` cannot exceed the value that it was opened with. */
  setBounds(bounds: ConnectionBounds): void

  /** Closes the connection after the queued messages are sent, or at once if `reason` names a fault of the peer. */
  close(reason?: string): void

  /** Receives each message, and owns its bytes. The connection's owner must set it before the current event loop turn ends. */
  onMessage: (message: Uint8Array) => void
  /** Called when `bufferedBytes` fell to a quarter of the listener's or dialler's high-water mark or below. */
  onDrain: () => void
  /** Called once, whichever side closed the connection. */
  onClose: (reason: string) => void
}

export type Transport = 'tcp' | 'websocket' | 'in-process'

/**
 * What a connection carries. TCP carries `kafka` alone.
 *
 * - `kafka`: requests of clients.
 * - `kafka-by-address`: the same, from a client that treats brokers with one address as one broker, and so
 *   must get each broker's own address (`broker/config/client-addresses.ts`).
 * - `millrace-peer`: messages between the nodes of a cluster (`rpc/peers.ts`).
 */
export type Subprotocol = 'kafka' | 'kafka-by-address' | 'millrace-peer'

/** Limits that a connection's owner can set in place of those it was opened with. Omitted fields stay unchanged. */
export interface ConnectionBounds {
  /** Largest message in bytes that the peer may send; the bound the connection was opened with holds as well. */
  readonly messageBytesMax?: number
  /**
   * As `ListenLimits.idleMs`. A dialled connection has no idle timeout unless this is set. In-process
   * connections never time out.
   */
  readonly idleMs?: number
  /** Marks the peer as an authenticated node of the cluster, which no longer waits for memory or counts towards connection limits. */
  readonly isTrusted?: true
}

export interface Network {
  /** Whether host names go through a resolver, which may fail (see `ConnectOptions.fallbackAddress`). @internal */
  readonly resolvesNames?: boolean | undefined
  /**
   * How many more connections fit before only the reserved file descriptors are left. It is negative once the reserve is in use.
   * Undefined if connections need no descriptors. @internal
   */
  readonly spareDescriptors?: (() => number) | undefined

  /**
   * Starts to accept connections.
   *
   * @throws {NetworkError} `NETWORK_ADDRESS_IN_USE`, `NETWORK_NO_ACCESS`, `NETWORK_FAILED`.
   */
  listen(options: ListenOptions, accept: (connection: Connection) => void): Promise<Listener>

  /**
   * Opens a connection to `tcp://host:port`, `ws://host:port/path`, `wss://…` or `in-process://name`.
   *
   * @throws {NetworkError} `NETWORK_UNREACHABLE`, `NETWORK_TIMED_OUT`, `NETWORK_REFUSED_BY_PEER` (a rejected
   *   WebSocket handshake, a listener that takes no peers), `NETWORK_ABORTED` (the signal),
   *   `NETWORK_BAD_ADDRESS`.
   */
  connect(url: string, options: ConnectOptions): Promise<Connection>
}

export interface ListenOptions {
  /** Host name or IP address to bind; `in-process` adapters take it as the name. */
  readonly host: string
  /** 0 takes any free port; `Listener.port` tells which. */
  readonly port: number
  /**
   * Also listens on the same port of `::1`, if that is possible. Its clients are reported and counted as `127.0.0.1`. Adapters
   * without IP addresses ignore it.
   *
   * @internal
   */
  readonly addsIpv6Loopback?: boolean
  /**
   * What the port speaks: `kafka` over raw TCP, `websocket` upgrades, plain `http` requests. The first byte of a
   * connection decides among them.
   */
  readonly protocols: readonly PortProtocol[]
  readonly limits: ListenLimits
  /**
   * Whether a socket or WebSocket that has sent nothing may stay open for `idleMs` rather than only `handshakeMs`. After
   * `handshakeMs`, it is still closed if the listener nears its connection limit.
   */
  readonly keepsUnusedConnections?: boolean
  /** How long an HTTP connection may stay idle between requests. Default: `limits.idleMs`. */
  readonly httpIdleMs?: number
  /** How many of the connections in `socketLimits` are reserved for nodes. Unused connections are closed before this reserve is reached. */
  readonly reservedConnections?: number
  /** Serves every protocol inside TLS, and rejects plaintext. */
  readonly tls?: ListenTls | undefined
  /** Replaces the connection counts of `limits`. Called for each new connection, so the result may change. */
  readonly socketLimits?: (address: string) => SocketLimits
  /** The memory budget for requests. Large messages are read from sockets only while they fit into it. */
  readonly requestMemory?: RequestMemory
  /** Handles plain HTTP requests on the port. Absent: 404. */
  readonly http?: (request: HttpRequest) => HttpResponse | Promise<HttpResponse>
  /**
   * Web pages that may open a WebSocket: `Origin` values, such a value with `:*` for any port, or `*` for any page. A
   * request without `Origin` does not come from a page.
   */
  readonly origins: readonly string[]
  /** As `origins`, but only for a request that addresses this machine by loopback. */
  readonly loopbackOrigins?: readonly string[]
  /** Rejects a client's WebSocket if it has a proxy's forwarding header. @internal */
  readonly refusesProxiedClients?: boolean
  /** As `refusesProxiedClients`, for the WebSocket of another node. @internal */
  readonly refusesProxiedPeers?: boolean
  /** Allows additional origins. Called only if the `Host` header names this port; see `hosts`. */
  readonly isOwnOrigin?: (origin: string, host: string) => boolean
  /**
   * Host names by which a web page may address this port, beside `localhost`, `host` and IP addresses. A page that uses any other
   * name is treated as a DNS rebinding attack.
   */
  readonly hosts?: readonly string[]
  /** The one path at which a WebSocket may be opened; absent: `/`. */
  readonly path?: string
  /**
   * Whether a WebSocket upgrade may request the `millrace-peer` subprotocol. Default: no. An upgrade with an `Origin` header
   * comes from a web page, and never may, regardless of `origins`.
   */
  readonly takesPeers?: boolean
}

export type SocketLimits = Pick<
  ListenLimits,
  'connectionsMax' | 'connectionsPerAddressMax' | 'connectionsPerSecondMax'
>

/** Messages up to this length never wait for memory, so heartbeats, fetches and commits continue under load. */
export const SHORT_MESSAGE_BYTES = 32 * 1024

/**
 * The fraction of the idle timeout after which a WebSocket that is paused, or receiving a long message, sends a pong to show that
 * it is alive.
 */
export const SIGN_OF_LIFE_FRACTION = 0.25

/** The memory budget for received requests that the broker has not yet finished with. */
export interface RequestMemory {
  readonly limitBytes: number
  readonly usedBytes: number
  /** Calls `listener` whenever `usedBytes` has decreased. */
  onRelease(listener: () => void): void
}

export type PortProtocol = 'kafka' | 'websocket' | 'http'

/** Every bound of a listener; defaults live in the broker's configuration. */
export interface ListenLimits {
  /** Largest message in bytes that a peer may send. */
  readonly messageBytesMax: number
  /** The memory limit for partly received messages, over all sockets. Sockets that need more must wait. Absent: no limit. */
  readonly unfinishedBytesMax?: number
  readonly connectionsMax: number
  readonly connectionsPerAddressMax: number
  /** Connections accepted in a second; absent: any number. */
  readonly connectionsPerSecondMax?: number
  /** Time from accept to the first whole message (or the WebSocket upgrade and then the first message), in ms. */
  readonly handshakeMs: number
  /** A peer that sends nothing for this long is pinged (WebSocket) and then closed, in ms. */
  readonly idleMs: number
  /** A message that has begun must be whole after this many ms. */
  readonly messageMs: number
  /** `onDrain` threshold: the owner stops feeding a connection whose `bufferedBytes` passed this. */
  readonly sendHighWaterBytes: number
  /** A peer that takes none of what is buffered for it for this long is closed, in ms. */
  readonly sendStallMs: number
}

export interface ConnectOptions {
  readonly timeoutMs: number
  readonly messageBytesMax: number
  readonly sendHighWaterBytes: number
  /** Default: `kafka`. The others need `ws:`, `wss:` or `in-process:`, and `millrace-peer` a listener that takes peers. */
  readonly subprotocol?: Subprotocol
  readonly signal?: AbortSignal
  /** Encrypts `tcp:` and `ws:` connections too. A failure that a retry cannot fix is `NETWORK_TLS_FAILED`. */
  readonly tls?: TlsOptions | undefined
  /** The IP address to use if the resolver does not answer for the host name. TLS still verifies the name. @internal */
  readonly fallbackAddress?: string | undefined
  /** The IP address to use without asking the resolver. TLS still verifies the name. @internal */
  readonly address?: string | undefined
}

export interface Listener {
  readonly host: string
  readonly port: number
  /** Whether another program holds the port on `::1`, when `addsIpv6Loopback` is set. @internal */
  readonly isIpv6LoopbackTaken?: boolean
  /** Open connections now. */
  readonly connectionCount: number
  /** Stops accepting. Connections that are open stay open; close them first or after. */
  close(): Promise<void>
}

export interface HttpRequest {
  readonly method: string
  /** Path without the query. */
  readonly path: string
  /** Without the question mark. */
  readonly query?: string | undefined
  readonly headers: ReadonlyMap<string, string>
  /**
   * Reads the body; call it once at most. Resolves to null if it has more than `bytesMax` bytes, or the connection ends first.
   *
   * @param reserve - Called with the new size before the buffer grows. If it returns false, the result is null too.
   */
  readonly readBody?:
    ((bytesMax: number, reserve?: (bytes: number) => boolean) => Promise<Uint8Array | null>) | undefined
  /** Returns the same promise for all requests of a connection. */
  readonly whenClosed?: (() => Promise<void>) | undefined
  /** Resolves when the response has been handed to the operating system, or the connection has ended. */
  readonly whenSent?: Promise<void> | undefined
  /** As on `Connection`. */
  readonly remote?: string | undefined
  readonly tls?: TlsPeer | undefined
  /** Whether a browser sent the request to a host name that is not this listener's, as after DNS rebinding. */
  readonly isFromForeignPage?: boolean | undefined
  /** Whether the request has a proxy's forwarding header. @internal */
  readonly isProxied?: boolean | undefined
  /** Whether the request's `Origin` is allowed by `ListenOptions.origins` or `loopbackOrigins`. */
  readonly hasAllowedOrigin?: boolean | undefined
}

export interface HttpResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
  /** Leaves the connection open for further requests. Default false. */
  readonly keepsAlive?: boolean
  /** Continues the body until either side closes the connection, which has no deadline meanwhile. Not called if it has closed. */
  readonly stream?: (sink: HttpSink) => HttpSource
}

/** The connection of a streamed response. */
export interface HttpSink {
  /** Whether unsent bytes are queued without being copied. With TLS they are copied. */
  readonly sharesBytes?: boolean | undefined
  /** @param bytes - Never changed afterwards. @returns False if the source should wait for `onDrain`. */
  write(bytes: Uint8Array): boolean
  /** Closes after what was written has left, or after a short time. */
  end(): void
  /** Closes at once, and discards what is unsent. */
  abort(): void
}

/** The callbacks of a streamed response's producer. Neither is called from within a call to the sink. */
export interface HttpSource {
  onDrain(): void
  /** Called once, whichever side closed. */
  onClose(): void
}

/**
 * Why a network operation failed. The manual explains each code in `docs/reference/errors.md`.
 */
export type NetworkErrorCode =
  /**
   * A listener cannot bind its port, because another program has it.
   *
   * What to do: Stop that program, or choose another port.
   */
  | 'NETWORK_ADDRESS_IN_USE'
  /**
   * The operating system denied the port to a listener, or the runtime lacks the operation, such as WebSocket.
   *
   * What to do: For a listener, choose a port above 1023. For a client, use a runtime that has `WebSocket`.
   */
  | 'NETWORK_NO_ACCESS'
  /**
   * The address is invalid, or cannot be used on this machine or in this runtime.
   *
   * What to do: Correct the address. A browser needs a `ws://` or `wss://` URL.
   */
  | 'NETWORK_BAD_ADDRESS'
  /**
   * No connection to the address can be made, for example because nothing listens there.
   *
   * What to do: Check the host name, the port and the firewall, and that the broker runs.
   */
  | 'NETWORK_UNREACHABLE'
  /**
   * The server was reached, but it rejected the WebSocket handshake.
   *
   * What to do: Check the URL, any proxy in between, and the host names and origins that the broker allows.
   */
  | 'NETWORK_REFUSED_BY_PEER'
  /**
   * The connection was not established in time.
   *
   * What to do: Check for a firewall that drops packets. On a slow network, raise the client's `connectTimeoutMs`.
   */
  | 'NETWORK_TIMED_OUT'
  /**
   * The caller aborted the connection attempt.
   *
   * What to do: Nothing, if the abort was intended.
   */
  | 'NETWORK_ABORTED'
  /**
   * TLS cannot be set up, or its handshake failed, for example because a certificate is not trusted.
   *
   * What to do: Check the CA, the host names in the certificate, and that both ends use TLS.
   */
  | 'NETWORK_TLS_FAILED'
  /**
   * A listener cannot bind its address for another reason.
   *
   * What to do: Read the message and the `cause`, which have the system's error.
   */
  | 'NETWORK_FAILED'

/** The error of a failed network operation, in every adapter. */
export class NetworkError extends Error {
  static {
    brandErrorClass(this, 'NetworkError')
  }

  override readonly name = 'NetworkError'
  readonly code: NetworkErrorCode

  constructor(code: NetworkErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
