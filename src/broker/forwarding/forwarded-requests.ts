/**
 * Requests of clients that another broker passes on to this one: answered here, whatever the answer, as if the client had come
 * itself. It has a client's rights and no more: requests of brokers are unserved inside (docs/development/faults.md X4).
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { decodeRequest } from '../../protocol/frame.ts'
import { hasFailed } from '../handlers/records/produce.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { Clock } from '../../env/index.ts'
import { serveRequest } from '../handlers/serve-request.ts'
import { principalOf } from '../authorization/forwarded-principal.ts'
import { admitRequest } from '../handlers/admit-request.ts'
import { responseSizeMax } from '../handlers/api-limits.ts'
import { encodeOrReject } from '../handlers/rejections.ts'
import type { PeerContext } from '../handlers/api-table.ts'

type Answer = ResponseInputOf<'Forward'>
type ClientConnection = RequestContext['connection']
type PeerConnection = Omit<ClientConnection, 'mute'>

export function answerForwarded(
  services: BrokerServices,
  forward: RequestOf<'Forward'>,
  from: Pick<PeerContext, 'connection' | 'apis'>,
): Answer | Promise<Answer> {
  const { listenerName, answerBytesMax, request: frame, clientHost } = forward
  const request = decode(frame)
  if (typeof request === 'string') return { answer: null, closeReason: request, hasFailed: false }
  if (request.kind === 'unserved' || from.apis.get(request.name).forwarding === null) {
    const { apiKey, apiVersion } = request.header
    const closeReason = `Cannot handle a forwarded request: unsupported API key ${apiKey} in version ${apiVersion}`
    return { answer: null, closeReason, hasFailed: false }
  }
  const { name, header, body } = request
  const client = new DistantClient(from.connection)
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
    subprotocol: 'kafka', // Those who speak another form read no addresses in answers of this kind.
    connection: client,
    channel: from.connection,
  }
  const api = from.apis.get(name)
  const sizeMax = responseSizeMax(api, frame.length, services.config)
  const answer = (response: ResponseInputOf<ClientApiName> | null): Answer => ({
    answer: response && encodeOrReject(services, api, request, context, response, sizeMax),
    closeReason: client.closeReason,
    muteMs: Math.max(0, Math.round(client.mutedUntilMs - services.clock.monotonicMs())),
    hasFailed: response !== null && name === 'Produce' && hasFailed(response as ResponseInputOf<'Produce'>),
  })
  const response = admitRequest(services, api, body, context, () =>
    serveRequest(services, api, body, context),
  )
  return response instanceof Promise ? response.then(answer) : answer(response)
}

/** The client's connection, as far as a handler has to do with it. */
class DistantClient implements ClientConnection {
  readonly #connection: PeerConnection
  /** Monotonic. */
  mutedUntilMs = -Infinity
  closeReason: string | null = null

  constructor(connection: PeerConnection) {
    this.#connection = connection
  }

  get isEnding(): boolean {
    return this.#connection.isEnding
  }

  /** The client's connection is another broker's to close. */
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

/** @returns Why it cannot be decoded: then the broker that passed it on knows a newer protocol. */
function decode(frame: Uint8Array): ReturnType<typeof decodeRequest> | string {
  try {
    return decodeRequest(frame)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return `Cannot decode the request: ${error.message}`
  }
}
