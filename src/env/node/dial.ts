/**
 * Opens connections: `tcp://host:port`, `ws://host:port/path`, `wss://…`. Bounded in time and cancellable; whatever way
 * it ends, no socket is left behind.
 */
import { isIP, type LookupFunction, type Socket } from 'node:net'
import type * as Ws from 'ws'
import { onAbort } from '../../base/on-abort.ts'
import type { Clock } from '../clock.ts'
import { ConnectionRefusedError } from '../connection-refused.ts'
import { NetworkError, type Connection, type ConnectOptions, type Subprotocol } from '../network.ts'
import { CERTIFICATE_HINT, CERTIFICATE_UNUSABLE, TLS_FAILURE, TLS_REQUIRED } from '../tls.ts'
import type { Deadlines } from './deadlines.ts'
import { DirectReads } from './direct-reads.ts'
import { fallbackLookup } from './fallback-lookup.ts'
import { errnoOf } from './file-errors.ts'
import type { ConnectionLimits } from './socket-connection.ts'
import { TcpConnection } from './tcp-connection.ts'
import { clientOptions } from './tls/context.ts'
import { findTlsCause, tlsCause } from './tls/errors.ts'
import type { LogUnexpected } from './unexpected-error.ts'
import type * as WebSocketConnections from './websocket-connection.ts'
import { fillMaskKey, needsRandomMask } from './websocket-mask.ts'

const KEEP_ALIVE_MS = 60_000
/** The default port of a `ws:` URL. */
const HTTP_PORT = 80
const HTTPS_PORT = 443
/** Error codes which mean that this machine cannot use the address at all, such as `::1` without IPv6. */
const UNUSABLE_ADDRESS: ReadonlySet<string> = new Set(['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'ENETUNREACH'])

type OpenSocket = () => DirectReads

/** One connection attempt. Calling it starts the attempt, and returns a function that aborts it. */
type Attempt = (
  resolve: (connection: Connection) => void,
  reject: (error: NetworkError) => void,
) => /* aborts the attempt */ () => void

type WebSocketModules = readonly [typeof Ws, typeof WebSocketConnections]

/** Loaded on first use: `ws` takes as long to load as the whole client. */
let webSocketModules: WebSocketModules | null = null

export function dial(
  url: string,
  options: ConnectOptions,
  clock: Clock,
  deadlines: Deadlines,
  onUnexpected?: LogUnexpected,
): Promise<Connection> {
  const limits: ConnectionLimits = {
    messageBytesMax: options.messageBytesMax,
    sendHighWaterBytes: options.sendHighWaterBytes,
    // Outgoing connections have no idle, message or send timeouts: the code that sends a request applies its own timeout.
    idleMs: Infinity,
    messageMs: Infinity,
    sendStallMs: Infinity,
    firstMessageByMs: Infinity,
    onUnexpected,
    earlyCloseHint: (options.tls?.cert ?? options.tls?.pfx) === undefined ? '' : CERTIFICATE_HINT,
  }
  const target = parse(url)
  const { subprotocol = 'kafka' } = options
  if (target.protocol === 'tcp:' && subprotocol !== 'kafka') {
    throw new NetworkError(
      'NETWORK_BAD_ADDRESS',
      `Cannot connect to ${url}: ${subprotocol} requires ws:// or wss://`,
    )
  }
  const open = socketOpener(target, options, clock)
  if (target.protocol !== 'tcp:' && webSocketModules === null) {
    return Promise.all([import('ws'), import('./websocket-connection.ts')]).then((modules) => {
      webSocketModules = modules
      return dial(url, options, clock, deadlines, onUnexpected)
    })
  }
  const attempt =
    target.protocol === 'tcp:'
      ? dialTcp(target, open, limits, clock, deadlines)
      : dialWebSocket(target, open, subprotocol, limits, clock, deadlines)
  const connecting = bounded(attempt, url, options, clock)
  return target.protocol === 'wss:' && options.tls === undefined
    ? connecting.catch(throwAsUnreachable)
    : connecting
}

/**
 * Rethrows a TLS failure as `NETWORK_UNREACHABLE`, the code that earlier releases gave for a `wss:` address without TLS options.
 * `isTlsFailure` still recognizes the message.
 */
function throwAsUnreachable(error: unknown): never {
  const isTls = error instanceof NetworkError && error.code === 'NETWORK_TLS_FAILED'
  throw isTls ? new NetworkError('NETWORK_UNREACHABLE', error.message, { cause: error.cause }) : error
}

/** Runs a connection attempt, and aborts it when the timeout passes or the abort signal fires. */
function bounded(attempt: Attempt, url: string, options: ConnectOptions, clock: Clock): Promise<Connection> {
  const { signal, timeoutMs } = options
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(new NetworkError('NETWORK_ABORTED', `Cannot connect to ${url}: aborted`))
      return
    }
    const finish = () => {
      cancelTimer()
      forget()
    }
    const stop = (error: NetworkError) => {
      finish()
      giveUp()
      reject(error)
    }
    const cancelTimer = clock.after(timeoutMs, () =>
      stop(
        new NetworkError('NETWORK_TIMED_OUT', `Cannot connect to ${url}: timed out after ${timeoutMs} ms`),
      ),
    )
    const forget = onAbort(signal, () =>
      stop(new NetworkError('NETWORK_ABORTED', `Cannot connect to ${url}: aborted`)),
    )
    const giveUp = attempt(
      (connection) => {
        finish()
        resolve(connection)
      },
      (error) => {
        finish()
        reject(error)
      },
    )
  })
}

function hostOf(target: URL): string {
  return target.hostname.replace(/^\[|\]$/g, '')
}

/** @throws {NetworkError} `NETWORK_TLS_FAILED` if the client's certificate or key is unusable. */
function socketOpener(target: URL, connect: ConnectOptions, clock: Clock): OpenSocket {
  const { tls, fallbackAddress } = connect
  const address = {
    host: hostOf(target),
    port: Number(target.port || (target.protocol === 'wss:' ? HTTPS_PORT : HTTP_PORT)),
    ...(fallbackAddress !== undefined && { lookup: fallbackLookup(clock, fallbackAddress) }),
    ...(connect.address !== undefined && { lookup: fixedLookup(connect.address) }),
  }
  if (tls === undefined && target.protocol !== 'wss:') {
    return () =>
      DirectReads.connect({
        ...address,
        noDelay: true,
        keepAlive: true,
        keepAliveInitialDelay: KEEP_ALIVE_MS,
      })
  }
  try {
    const options =
      tls === undefined
        ? { servername: isIP(address.host) === 0 ? address.host : '' }
        : clientOptions(tls, address.host)
    return () => {
      const reads = DirectReads.connectTls({ ...address, ...options })
      reads.socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS)
      return reads
    }
  } catch (error) {
    throw tlsFailed(target, `${TLS_FAILURE}${CERTIFICATE_UNUSABLE}: ${tlsCause(error)}`)
  }
}

function fixedLookup(address: string): LookupFunction {
  const family = isIP(address)
  // A socket expects its lookup to be asynchronous: an immediate failure would precede its error listener.
  return (_name, { all }, callback) =>
    void setImmediate(() =>
      all === true ? callback(null, [{ address, family }]) : callback(null, address, family),
    )
}

function dialTcp(
  target: URL,
  open: OpenSocket,
  limits: ConnectionLimits,
  clock: Clock,
  deadlines: Deadlines,
): Attempt {
  return (resolve, reject) => {
    const reads = open()
    const { socket } = reads
    const onError = (error: Error) => reject(unreachable(target, error))
    socket.once('error', onError)
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
      const connection = new TcpConnection(socket, clock, limits, deadlines, null, reads)
      socket.removeListener('error', onError)
      resolve(connection)
    })
    return () => socket.destroy()
  }
}

function dialWebSocket(
  target: URL,
  open: OpenSocket,
  subprotocol: Subprotocol,
  limits: ConnectionLimits,
  clock: Clock,
  deadlines: Deadlines,
): Attempt {
  const [{ WebSocket }, { receiverOptions, WebSocketConnection }] = webSocketModules!
  return (resolve, reject) => {
    let socket: Socket | null = null
    let reads: DirectReads | null = null
    const createConnection = (): Socket => {
      reads = open()
      return reads.socket
    }
    const webSocket = new WebSocket(target, [subprotocol], {
      createConnection,
      ...receiverOptions(limits.messageBytesMax),
      followRedirects: false,
      generateMask: (key) => fillMaskKey(key, socket), // Chooses the masking key of control frames, the only frames that `ws` itself sends.
    })
    const onError = (error: Error) => {
      const isAnswer = error.message.startsWith('Server sent') || error.message.startsWith('Invalid')
      reject(isAnswer ? refused(target, error.message) : unreachable(target, error, limits.earlyCloseHint))
    }
    webSocket.on('error', onError)
    webSocket.once('unexpected-response', (request, response) => {
      reject(
        response.statusMessage === 'TLS Required'
          ? tlsFailed(target, TLS_REQUIRED)
          : refused(
              target,
              `the server responded with HTTP ${response.statusCode} ${response.statusMessage}`,
            ),
      )
      request.destroy()
    })
    webSocket.once('upgrade', (response) => {
      socket = response.socket
    })
    webSocket.once('open', () => {
      if (socket === null) return // Unreachable: the `upgrade` event comes first and sets the socket.
      const masksRandomly = subprotocol !== 'millrace-peer' && needsRandomMask(socket)
      const side = { isClient: true, isProxied: false, masksRandomly }
      const connection = new WebSocketConnection(webSocket, socket, side, clock, limits, deadlines, reads)
      webSocket.removeListener('error', onError)
      resolve(connection)
    })
    return () => webSocket.terminate()
  }
}

function parse(url: string): URL {
  let target: URL | null = null
  try {
    target = new URL(url)
  } catch {
    // Not a URL at all. That is reported below.
  }
  const isKnown = target !== null && ['tcp:', 'ws:', 'wss:'].includes(target.protocol)
  if (
    target === null ||
    !isKnown ||
    target.hostname === '' ||
    (target.protocol === 'tcp:' && target.port === '')
  ) {
    throw new NetworkError(
      'NETWORK_BAD_ADDRESS',
      `Cannot connect to ${JSON.stringify(url)}: expected tcp://host:port, ws://host:port or wss://host`,
    )
  }
  return target
}

function refused(target: URL, what: string): NetworkError {
  return new NetworkError('NETWORK_REFUSED_BY_PEER', `Cannot connect to ${target.href}: ${what}`)
}

function tlsFailed(target: URL, reason: string, cause?: Error): NetworkError {
  return new NetworkError(
    'NETWORK_TLS_FAILED',
    `Cannot connect to ${target.protocol}//${target.host}: ${reason}`,
    { cause },
  )
}

/** Whether the connection was refused. For a name with several addresses, every usable address must have refused it. */
function isRefusal(error: Error): boolean {
  const attempts: readonly unknown[] =
    'errors' in error && Array.isArray(error.errors) ? error.errors : [error]
  const codes = attempts.map(errnoOf).filter((code) => !UNUSABLE_ADDRESS.has(code))
  return codes.length > 0 && codes.every((code) => code === 'ECONNREFUSED')
}

function unreachable(target: URL, error: Error, resetHint = ''): NetworkError {
  const cause = findTlsCause(error)
  if (cause !== null) return tlsFailed(target, TLS_FAILURE + cause, error)
  const at = `${target.protocol}//${target.host}`
  if (isRefusal(error))
    return new ConnectionRefusedError(`Cannot connect to ${at}: connection refused`, { cause: error })
  switch (errnoOf(error)) {
    case 'ECONNRESET':
      return new NetworkError(
        'NETWORK_UNREACHABLE',
        `Cannot connect to ${at}: ${error.message}${resetHint}`,
        { cause: error },
      )
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return new NetworkError('NETWORK_UNREACHABLE', `Cannot connect to ${at}: the host name is unknown`, {
        cause: error,
      })
    default: {
      // When several addresses have all failed, Node's error has an empty message, so use its code.
      const reason = error.message === '' ? errnoOf(error) : error.message
      return new NetworkError('NETWORK_UNREACHABLE', `Cannot connect to ${at}: ${reason}`, { cause: error })
    }
  }
}
