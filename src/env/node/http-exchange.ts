/**
 * One plain HTTP request and its response.
 *
 * Invariants:
 * - A body is read only if the handler asks for it, and up to the size that it gives.
 * - A connection is closed after the response unless that asks to keep it, so only clients that the handler accepts can stay.
 * - A connection has one request in progress. A pipelined one is not handled, and ends the connection after the current response.
 * - A connection always has a deadline: the listener's for its first request, and those below afterwards.
 *   The source of a streamed response sets its own.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { HttpRequest, HttpResponse, HttpSink, HttpSource } from '../network.ts'

/**
 * The extra time that an idle HTTP connection stays open beyond the announced keep-alive timeout, so that a client which heeds
 * that timeout never writes to a closing connection.
 */
const IDLE_GRACE_MS = 5000
/** A connection that has been idle for this long may be closed to admit a new one. */
const UNUSED_AFTER_MS = 30_000
/** The time limit for a request body to arrive, and again for handling the request and sending the response. */
const EXCHANGE_MS = 40_000
/**
 * How long a socket stays open after its last response. Closing it with unread bytes would reset it, and the client could lose
 * the response.
 */
export const LINGER_MS = 2000
/** The most unsent response bytes on a connection. A client that leaves more unread is not waiting for its responses, and is disconnected. */
const UNSENT_BYTES_MAX = 1024 * 1024

/** The listener that accepted the socket. */
export interface SocketOwner {
  /**
   * Sets the time from now after which the socket is closed.
   *
   * @param unusedAfterMs - From this time on, it is also closed if connections run short.
   */
  setDeadline(socket: Socket, ms: number, unusedAfterMs?: number): void
  /** Runs an event handler. If it throws or rejects, the error is logged and the socket is closed. */
  guard(socket: Socket, handle: () => unknown): void
}

const lastResponses = new WeakMap<Socket, ServerResponse>()
const closings = new WeakMap<Socket, Promise<void>>()
/** The connections that take no further request. */
const ending = new WeakSet<Socket>()
const streaming = new WeakSet<Socket>()

export function hasExchanged(socket: Socket): boolean {
  return lastResponses.has(socket)
}

/** Whether the connection has sent all its responses, and may take another request. */
export function isIdle(socket: Socket): boolean {
  const previous = lastResponses.get(socket)
  return previous === undefined || (previous.writableFinished && !ending.has(socket))
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0
}

/** @param idleMs - How long a kept connection may take to send the head of its next request. */
export async function exchange(
  request: IncomingMessage,
  response: ServerResponse,
  owner: SocketOwner,
  idleMs: number,
  handle: (
    parts: Required<Pick<HttpRequest, 'readBody' | 'whenSent' | 'whenClosed'>>,
  ) => Promise<HttpResponse>,
): Promise<void> {
  const { socket } = request
  const previous = lastResponses.get(socket)
  if (previous !== undefined && (!previous.writableEnded || ending.has(socket))) {
    ending.add(socket)
    // Close a connection that sends another request while a response is streaming. Node would queue such requests without limit,
    // because the connection has no deadline.
    if (streaming.has(socket)) socket.destroy()
    return
  }
  if (socket.writableLength > UNSENT_BYTES_MAX) {
    socket.destroy()
    return
  }
  lastResponses.set(socket, response)
  if (previous !== undefined) owner.setDeadline(socket, EXCHANGE_MS)
  const {
    status,
    headers,
    body,
    keepsAlive = false,
    stream,
  } = await handle({
    readBody(bytesMax, reserve = () => true) {
      owner.setDeadline(socket, EXCHANGE_MS)
      return readBody(request, owner, bytesMax, reserve)
    },
    whenSent: whenSent(socket, response),
    whenClosed: () => whenClosed(socket),
  })
  if (response.destroyed) return
  const hasUnreadBody = hasBody(request) && !request.complete
  if (!keepsAlive || hasUnreadBody || stream !== undefined) ending.add(socket)
  if (ending.has(socket)) response.setHeader('Connection', 'close')
  if (stream !== undefined) {
    // The body ends with the connection. Without chunk headers, one buffer can be written to many sockets as it is.
    response.removeHeader('transfer-encoding')
    streaming.add(socket)
    response.writeHead(status, headers).flushHeaders()
    if (response.socket === null || socket.destroyed) socket.destroy()
    else new SocketSink(socket, owner).start(body, stream)
    return
  }
  response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) })
  const content = request.method === 'HEAD' ? '' : body
  if (hasUnreadBody) {
    owner.setDeadline(socket, LINGER_MS)
    response.write(content)
    request.resume().once('end', () => response.end())
    return
  }
  if (!ending.has(socket)) owner.setDeadline(socket, idleMs + IDLE_GRACE_MS, UNUSED_AFTER_MS)
  response.end(content)
}

export class SocketSink implements HttpSink {
  readonly #socket: Socket
  readonly #owner: SocketOwner

  constructor(socket: Socket, owner: SocketOwner) {
    this.#socket = socket
    this.#owner = owner
  }

  get sharesBytes(): boolean {
    return !('encrypted' in this.#socket)
  }

  start(body: string | Uint8Array, open: (sink: HttpSink) => HttpSource): void {
    const socket = this.#socket
    this.#owner.setDeadline(socket, Infinity)
    if (body.length > 0) socket.write(body)
    const source = open(this)
    socket.on('drain', () => this.#owner.guard(socket, () => source.onDrain()))
    socket.on('close', () => this.#owner.guard(socket, () => source.onClose()))
  }

  write(bytes: Uint8Array): boolean {
    return this.#socket.write(bytes) || this.#socket.writableLength === 0
  }

  end(): void {
    this.#owner.setDeadline(this.#socket, LINGER_MS)
    this.#socket.destroySoon()
  }

  abort(): void {
    this.#socket.destroy()
  }
}

/**
 * Resolves when the response is sent or the socket closes. Both are watched, because a response that is queued behind another
 * gets no `close` event from its socket.
 */
function whenSent(socket: Socket, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      socket.off('close', end)
      resolve()
    }
    response.once('close', end)
    socket.once('close', end)
    if (socket.destroyed) end()
  })
}

function whenClosed(socket: Socket): Promise<void> {
  if (socket.destroyed) return Promise.resolve()
  if (!closings.has(socket))
    closings.set(socket, new Promise((resolve) => socket.once('close', () => resolve())))
  return closings.get(socket)!
}

function readBody(
  request: IncomingMessage,
  owner: SocketOwner,
  bytesMax: number,
  reserve: (bytes: number) => boolean,
): Promise<Uint8Array | null> {
  if (request.destroyed) return Promise.resolve(null)
  return new Promise((resolve) => {
    // Collect the body in one buffer that doubles in size. A list of chunks would cost an object for each byte from a slow sender.
    let body = Buffer.alloc(0)
    let size = 0
    const take = (chunk: Buffer): void => {
      const needed = size + chunk.length
      if (needed > body.length) {
        const capacity = Math.min(bytesMax, Math.max(2 * size, needed))
        if (needed > bytesMax || !reserve(capacity)) {
          request.off('data', onData)
          resolve(null)
          return
        }
        body = Buffer.concat([body], capacity)
      }
      size += chunk.copy(body, size)
    }
    const onData = (chunk: Buffer): void => owner.guard(request.socket, () => take(chunk))
    request.on('data', onData)
    request.once('end', () => resolve(body.subarray(0, size)))
    request.once('close', () => resolve(null))
  })
}
