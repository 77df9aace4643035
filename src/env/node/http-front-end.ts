/**
 * The HTTP side of a listening port: plain requests for the owner's handler, and upgrades to WebSocket.
 *
 * Node's HTTP server is used without listening: sockets whose first byte is a letter are given to it. http-exchange.ts
 * bounds plain requests. An upgrade may follow other requests, as on a proxy's pooled connection, but cannot be pipelined.
 *
 * An upgrade must request a supported subprotocol. If it comes from a web page, its `Origin` must be allowed and its `Host` must
 * be one of this port's known names or an IP address (faults.md X16). A matching `Origin` and `Host` are not enough, because DNS
 * rebinding can point any host name at this machine. A request with an `Origin` is never accepted as a cluster node.
 */
import { createServer, type IncomingMessage } from 'node:http'
import { isIP, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocketServer, type WebSocket } from 'ws'
import type { Logger } from '../logger.ts'
import type { HttpRequest, HttpResponse, ListenOptions, Subprotocol } from '../network.ts'
import { asksForWebSocket, DetachableRequest, exchangeDetached, isDetached } from './detached-exchange.ts'
import { exchange, hasExchanged, isIdle, LINGER_MS, type SocketOwner } from './http-exchange.ts'
import { remoteOf } from './socket-connection.ts'
import { tlsPeerOf } from './tls/acceptor.ts'
import { receiverOptions } from './websocket-connection.ts'

/** Bounds for the head of a request (faults.md X15): browsers stay below 4 KiB and 30 headers. */
const HEAD_BYTES_MAX = 16 * 1024
const HEADERS_MAX = 100
const FORWARDING_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip']
const LOOPBACK_HOST = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/i
/**
 * A `..` in a URL's path, also if escaped. A proxy such as nginx resolves it to choose a route, but passes the original path on. It
 * would thus take `/subjects/..%2Ftopics%2Fa` for one of the gateway.
 */
const PARENT_SEGMENT = /^[^?]*?(\/|%2f)(\.|%2e){2}(\/|%2f|\?|$)/i
/** The default path of the WebSocket endpoint. */
const ROOT = '/'
const TOO_MANY_HEADERS = '431 Request Header Fields Too Large'

export interface HttpFrontEnd {
  /** Takes over a socket, including the bytes already read from it. */
  accept(socket: Socket): void
}

/** @param onWebSocket - Gets each upgraded connection, and whether a proxy forwarded it for another client. */
export function openHttpFrontEnd(
  options: ListenOptions,
  logger: Logger,
  owner: SocketOwner,
  onWebSocket: (webSocket: WebSocket, socket: Socket, isProxied: boolean) => void,
): HttpFrontEnd {
  const { messageBytesMax, handshakeMs } = options.limits
  const { httpIdleMs = options.limits.idleMs } = options
  const serverOptions = {
    IncomingMessage: DetachableRequest,
    // The documented way to choose upgrades. It decides if Node ignores the `upgrade` of DetachableRequest.
    shouldUpgradeCallback: (request: IncomingMessage) => asksForWebSocket(request) || isDetached(request),
    maxHeaderSize: HEAD_BYTES_MAX,
    headersTimeout: handshakeMs,
    requestTimeout: handshakeMs,
  }
  const server = createServer(serverOptions, (request, response) =>
    owner.guard(request.socket, () =>
      exchange(request, response, owner, httpIdleMs, (parts) => respond(request, parts, options, logger)),
    ),
  )
  server.keepAliveTimeout = httpIdleMs
  server.maxHeadersCount = HEADERS_MAX + 1 // Node silently drops headers above its limit, so allow one more to detect that there are too many.
  // A malformed or oversized request gets a status without a body.
  server.on('clientError', (error, socket) => {
    const status =
      'code' in error && error.code === 'HPE_HEADER_OVERFLOW'
        ? '431 Header Fields Too Large'
        : '400 Bad Request'
    if (socket instanceof Socket) owner.setDeadline(socket, LINGER_MS)
    if (socket.writable) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`)
    else socket.destroy()
  })
  const webSockets = new WebSocketServer({
    ...receiverOptions(messageBytesMax),
    noServer: true,
    clientTracking: false,
    handleProtocols: (_offered, request) => chosenProtocol(request, options) ?? false,
  })
  const refuse = (socket: Socket, status: string): void => {
    owner.setDeadline(socket, LINGER_MS)
    if (socket.writable) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
    else socket.destroy()
  }
  const onUpgrade = (request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> | undefined => {
    if (isDetached(request))
      return exchangeDetached(socket, owner, (parts) => respond(request, parts, options, logger))
    const refusal = isIdle(socket) ? refusalOf(request, options) : '400 Bad Request'
    if (refusal === null) {
      if (hasExchanged(socket)) owner.setDeadline(socket, handshakeMs)
      webSockets.handleUpgrade(request, socket, head, (webSocket) =>
        onWebSocket(webSocket, socket, isProxied(request)),
      )
    } else refuse(socket, refusal)
    return undefined
  }
  server.on('upgrade', (request: IncomingMessage, stream: Duplex, head: Buffer) => {
    stream.on('error', () => undefined) // 'close' follows.
    owner.guard(request.socket, () => {
      if (stream instanceof Socket) return onUpgrade(request, stream, head)
      // Node 26 passes a stream other than the socket while a request body is outstanding. That can happen here only if a dropped
      // excess header announced a body.
      if (!hasTooManyHeaders(request))
        throw new TypeError('Cannot upgrade: the runtime did not pass a socket')
      refuse(request.socket, TOO_MANY_HEADERS)
      return undefined
    })
  })
  return {
    accept: (socket) => {
      server.emit('connection', socket)
    },
  }
}

/** The status line with which an upgrade is rejected, or null if it is allowed. */
function refusalOf(request: IncomingMessage, options: ListenOptions): string | null {
  if (hasTooManyHeaders(request)) return TOO_MANY_HEADERS
  if (!options.protocols.includes('websocket')) return '404 Not Found'
  if (request.url !== (options.path ?? ROOT)) return '404 Not Found'
  const { origin, host = '' } = request.headers
  if (origin !== undefined) {
    const isOurs = isOurHost(host, options)
    const isOwnPage = isOurs && options.isOwnOrigin?.(origin, host) === true
    if (!isOwnPage && !isListedOrigin(origin, request, options)) return '403 Forbidden'
    if (!isOurs) return '421 Misdirected Request'
  }
  const protocol = chosenProtocol(request, options)
  if (protocol === null) return '400 Subprotocol kafka Required'
  const refuses = protocol === 'millrace-peer' ? options.refusesProxiedPeers : options.refusesProxiedClients
  return refuses === true && isProxied(request) ? '403 Forbidden' : null
}

/**
 * Chooses the subprotocol. A peer that offers `kafka` is a client, whatever else it offers. It may also offer
 * `kafka-by-address`, which then takes precedence.
 */
function chosenProtocol(request: IncomingMessage, options: ListenOptions): Subprotocol | null {
  const offered = (request.headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim())
  if (offered.includes('kafka-by-address')) return 'kafka-by-address'
  if (offered.includes('kafka')) return 'kafka'
  const mayBePeer = options.takesPeers === true && request.headers.origin === undefined
  return mayBePeer && offered.includes('millrace-peer') ? 'millrace-peer' : null
}

/**
 * Whether the request has a forwarding header. A proxy on this machine makes every client look local, but the
 * common proxies add such a header.
 */
function isProxied(request: IncomingMessage): boolean {
  return FORWARDING_HEADERS.some((name) => request.headers[name] !== undefined)
}

function isListedOrigin(
  origin: string,
  request: IncomingMessage,
  { origins, loopbackOrigins = [] }: ListenOptions,
): boolean {
  // Behind a proxy, the Host header may be the proxy's own choice.
  const { host: direct = '', 'x-forwarded-host': forwarded = '' } = request.headers
  const isLocal = [direct, isProxied(request) ? forwarded : []]
    .flat()
    .every((host) => LOOPBACK_HOST.test(host))
  return [...origins, ...(isLocal ? loopbackOrigins : [])].some((welcome) => matchesOrigin(origin, welcome))
}

/** Whether `origin` matches one entry of `ListenOptions.origins`. */
function matchesOrigin(origin: string, welcome: string): boolean {
  if (welcome === '*' || welcome === origin) return true
  if (!welcome.endsWith(':*')) return false
  const site = welcome.slice(0, -':*'.length)
  return origin === site || (origin.startsWith(`${site}:`) && /^\d{1,5}$/.test(origin.slice(site.length + 1)))
}

/** Whether the `Host` header is an IP address or a known name of this port, which rules out DNS rebinding. */
function isOurHost(header: string, { host, hosts = [] }: ListenOptions): boolean {
  const name = header.replace(/:\d{1,5}$/, '').toLowerCase()
  if (name.startsWith('[') && name.endsWith(']')) return isIP(name.slice(1, -1)) === 6
  return isIP(name) === 4 || ['localhost', host, ...hosts].some((ours) => ours.toLowerCase() === name)
}

/**
 * Whether the request's headers show that a browser sent it. Metrics scrapers and probes, which may use any host name, send none
 * of these headers. A page can replace its User-Agent and omit Referer, but cannot remove Accept-Language. Node's `fetch` sends
 * that too, but with Sec-Fetch-Mode, which a page cannot set and a browser sends only over HTTPS, where a rebound name fails the
 * certificate check.
 */
function isFromBrowser({ headers }: IncomingMessage): boolean {
  return (
    headers.origin !== undefined ||
    headers.referer !== undefined ||
    headers['user-agent']?.startsWith('Mozilla/') === true ||
    (headers['accept-language'] !== undefined && headers['sec-fetch-mode'] === undefined)
  )
}

function hasTooManyHeaders(request: IncomingMessage): boolean {
  return request.rawHeaders.length / 2 > HEADERS_MAX
}

async function respond(
  request: IncomingMessage,
  parts: Pick<HttpRequest, 'readBody' | 'whenSent' | 'whenClosed'>,
  options: ListenOptions,
  logger: Logger,
): Promise<HttpResponse> {
  if (hasTooManyHeaders(request)) return { status: 431, headers: {}, body: '' }
  if (!options.protocols.includes('http') || options.http === undefined)
    return { status: 404, headers: {}, body: '' }
  if (PARENT_SEGMENT.test(request.url ?? ''))
    return { status: 400, headers: {}, body: 'Cannot serve the request: its path has a ".." segment\n' }
  try {
    return await options.http({ ...toRequest(request, options), ...parts })
  } catch (error) {
    logger.error('Cannot respond to an HTTP request: its handler failed', {
      event: 'http.handler_failed',
      error: error as Error,
    })
    return { status: 500, headers: {}, body: '' }
  }
}

function toRequest(request: IncomingMessage, options: ListenOptions): HttpRequest {
  const headers = new Map<string, string>()
  for (const [name, value] of Object.entries(request.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(', ') : value)
  }
  const [, path = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(request.url ?? '/') ?? []
  const { origin } = request.headers
  return {
    method: request.method ?? 'GET',
    path,
    query,
    headers,
    remote: remoteOf(request.socket),
    tls: tlsPeerOf(request.socket),
    ...(origin !== undefined && isListedOrigin(origin, request, options) && { hasAllowedOrigin: true }),
    ...(isProxied(request) && { isProxied: true }),
    ...(isFromBrowser(request) &&
      !isOurHost(request.headers.host ?? '', options) && { isFromForeignPage: true }),
  }
}
