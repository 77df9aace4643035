/**
 * Handles a client's request that another broker has forwarded, as if the client had sent it here. It is never forwarded again. It
 * has the client's rights, and cannot use the APIs that are reserved for brokers (docs/development/faults.md X4).
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { decodeRequest } from '../../protocol/frame.ts'
import type { RequestContext } from '../services.ts'
import type { Clock } from '../../env/index.ts'
import { serveRequest } from '../handlers/serve-request.ts'
import { principalOf } from '../authorization/forwarded-principal.ts'
import { responseSizeMax } from '../handlers/api-limits.ts'
import { encodeOrReject } from '../handlers/rejections.ts'
import type { PeerContext } from '../handlers/api-table.ts'

type ForwardResponse = ResponseInputOf<'Forward'>
type ClientConnection = RequestContext['connection']
type PeerConnection = Omit<ClientConnection, 'mute'>

export function answerForwarded(
  _services: unknown,
  forward: RequestOf<'Forward'>,
  from: PeerContext,
): ForwardResponse | Promise<ForwardResponse> {
  const services = from.forwardedServices
  const { listenerName, answerBytesMax, request: frame, clientHost } = forward
  const request = decode(frame)
  if (typeof request === 'string') return { answer: null, closeReason: request, hasFailed: false }
  if (request.kind === 'unserved' || from.apis.get(request.name).forwarding === null) {
    const { apiKey, apiVersion } = request.header
    const closeReason = `Cannot handle a forwarded request: unsupported API key ${apiKey} in version ${apiVersion}`
    return { answer: null, closeReason, hasFailed: false }
  }
  const { name, header, body } = request
  const client = new RemoteClientConnection(from.connection)
  const context: RequestContext = {
    apiVersion: header.apiVersion,
    clientId: header.clientId,
    principal: principalOf(forward),
    requestBytes: frame.length,
    listenerName,
    answerBytesMax,
    clientHost,
    isForwarded: true,
    transport: 'websocket',
    subprotocol: 'kafka', // The subprotocol affects only the broker addresses in a response.
    connection: client,
    channel: from.connection,
  }
  const api = from.apis.get(name)
  const sizeMax = responseSizeMax(api, frame.length, services.config)
  const wrap = (response: ResponseInputOf<ClientApiName> | null): ForwardResponse => ({
    answer: response && encodeOrReject(services, api, request, context, response, sizeMax),
    closeReason: client.closeReason,
    muteMs: Math.max(0, Math.round(client.mutedUntilMs - services.clock.monotonicMs())),
    hasFailed: response !== null && (api.forwarding?.retryOrder?.hasFailed(response) ?? false),
  })
  const response = serveRequest({ services, api, body, context }, null)
  return response instanceof Promise ? response.then(wrap) : wrap(response)
}

/** Stands in for the client's connection, which is on the forwarding broker. */
class RemoteClientConnection implements ClientConnection {
  readonly #connection: PeerConnection
  /** The monotonic time until which the forwarding broker must mute the client. */
  mutedUntilMs = -Infinity
  closeReason: string | null = null

  constructor(connection: PeerConnection) {
    this.#connection = connection
  }

  get isEnding(): boolean {
    return this.#connection.isEnding
  }

  /** The forwarding broker closes the connection when it gets the response. */
  close(reason: string): void {
    this.closeReason ??= reason
  }

  mute(clock: Clock, durationMs: number): void {
    this.mutedUntilMs = Math.max(this.mutedUntilMs, clock.monotonicMs() + durationMs)
  }

  watchEnd(watcher: () => void): void {
    this.#connection.watchEnd(watcher)
  }

  unwatchEnd(watcher: () => void): void {
    this.#connection.unwatchEnd(watcher)
  }
}

/** @returns The request, or why it cannot be decoded. The forwarding broker may know a newer version. */
function decode(frame: Uint8Array): ReturnType<typeof decodeRequest> | string {
  try {
    return decodeRequest(frame)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return `Cannot decode the request: ${error.message}`
  }
}
