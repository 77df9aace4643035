/**
 * Serves an event stream request outside Node's HTTP server. The server would keep a parser, a request and a response object for
 * the life of the socket, nearly doubling the heap used per stream. It releases them on an upgrade, so these requests are
 * presented to it as upgrades.
 *
 * Invariant: it is the only request of its connection, and has no body. Any other stream is served by http-exchange.ts.
 */
import { IncomingMessage, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import type { HttpRequest, HttpResponse } from '../network.ts'
import { hasBody, hasExchanged, SocketSink, type SocketOwner } from './http-exchange.ts'

/** A request that can present itself as an upgrade. Node's server reads `upgrade` to choose between its `upgrade` and `request` events. */
export class DetachableRequest extends IncomingMessage {
  // Whether Node's parser saw an upgrade request. It cannot be a private field, because the base constructor sets it.
  declare isUpgrade: boolean | null

  get upgrade(): boolean {
    return (this.isUpgrade === true && asksForWebSocket(this)) || isDetached(this)
  }

  set upgrade(value: boolean | null) {
    this.isUpgrade = value
  }
}

/**
 * Whether the request is a WebSocket upgrade. Other upgrade offers are ignored (RFC 9110, 7.8), because Java clients offer HTTP/2
 * or TLS with ordinary requests.
 */
export function asksForWebSocket(request: IncomingMessage): boolean {
  return (
    request.method === 'GET' && request.headers.upgrade?.toLowerCase() === 'websocket' && !hasBody(request)
  )
}

export function isDetached({ method, headers, socket }: IncomingMessage): boolean {
  return (
    method === 'GET' &&
    headers.accept === 'text/event-stream' &&
    (headers.upgrade ?? headers['content-length'] ?? headers['transfer-encoding']) === undefined &&
    !hasExchanged(socket)
  )
}

export async function exchangeDetached(
  socket: Socket,
  owner: SocketOwner,
  handle: (parts: Pick<HttpRequest, 'whenSent'>) => Promise<HttpResponse>,
): Promise<void> {
  socket.on('error', destroy).on('end', destroy).on('data', destroy).resume()
  const whenSent = new Promise<void>((resolve) => socket.on('close', resolve))
  const { status, headers, body, stream } = await handle({ whenSent })
  if (socket.destroyed) return
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\nconnection: close\r\n`
  for (const name in headers) head += `${name}: ${headers[name]!}\r\n`
  if (stream === undefined) head += `content-length: ${Buffer.byteLength(body)}\r\n`
  socket.write(`${head}\r\n`, 'latin1')
  const sink = new SocketSink(socket, owner)
  if (stream !== undefined) sink.start(body, stream)
  else {
    socket.write(body)
    sink.end()
  }
}

function destroy(this: Socket): void {
  this.destroy()
}
