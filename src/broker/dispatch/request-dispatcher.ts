/**
 * Decodes a request frame, passes the request to `serveRequest` or to a handler for other nodes, and encodes the response. The rules for
 * a request that fails as a whole are here:
 *
 * - An ApiVersions request of an unknown version is answered with UNSUPPORTED_VERSION in version 0, with the range
 *   of ApiVersions itself, so that the client can step down (KIP-511).
 * - Any other unknown API or version, and a frame that does not decode, closes the connection, as in Kafka:
 *   there is no response format that the client is sure to understand.
 * - A request or response beyond a bound gets an error, unless the response has no place for it (handlers/rejections.ts).
 * - An unexpected throw of a handler is a defect: it is logged once with the request and closes the connection, so
 *   that the client tries again elsewhere or later. A broken invariant stops the broker.
 */
import { AssertionError } from '../../base/assert.ts'
import { holdersOf } from '../../base/buffer-pool.ts'
import type { DurationHistogram } from '../../base/duration-histogram.ts'
import { DecodeError } from '../../bytes/decode-error.ts'
import { apis, type ApiName, type ResponseInputOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import {
  decodePeerRequest,
  decodeRequest,
  encodeResponse,
  RequestLimitError,
  type RequestFrame,
  type RequestHeader,
} from '../../protocol/frame.ts'
import type { RequestPurpose } from '../../rpc/peers.ts'
import type { Exchange } from '../../rpc/server-channel.ts'
import { RawResponse, type AnyResponse } from '../forwarding/forwarding-client.ts'
import { serveRequest } from '../handlers/serve-request.ts'
import type { BrokerCounters } from '../http/metrics.ts'
import { waitingAccount } from '../handlers/request-admission.ts'
import { responseSizeMax } from '../handlers/api-limits.ts'
import { encodeOrReject, reject, requestTooLarge } from '../handlers/rejections.ts'
import type { RequestForwarding } from '../forwarding/request-forwarding.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import { ANONYMOUS, type Principal } from '../../security/principal.ts'
import type { ApiTable } from '../handlers/api-table.ts'
import { CONTROLLER_LISTENER_APIS, isOnControllerListener } from '../network/controller-listener.ts'

export interface DispatcherOptions {
  readonly apis: ApiTable
  readonly services: BrokerServices
  /** The services for client requests that another broker has forwarded. Those requests have their own limits. */
  readonly forwarded?: BrokerServices
  /** Forwards the requests that other brokers must handle. Absent if there are no other brokers. */
  readonly forwarding?: RequestForwarding
  readonly counters: BrokerCounters
  /** Stops the broker: an invariant is broken. */
  readonly onFatal: (error: Error) => void
}

const ERROR_INTERVAL_MS = 60_000

/** A decoded request that awaits its response. */
interface PendingRequest {
  readonly exchange: Exchange
  readonly name: ApiName
  readonly header: RequestHeader
  /** Encodes the response. Returns null if it has closed the connection instead. */
  readonly encode: (response: ResponseInputOf<ApiName>) => Uint8Array[] | null
  /** The user whose memory budget is charged for the response. Null unless ACLs or a token's scope restrict the client. */
  readonly user: string | null
  readonly releasesFrame: boolean
  readonly durations: DurationHistogram
  /** When the request started, on the monotonic clock. */
  readonly startMs: number
}

export class RequestDispatcher {
  readonly #apis: ApiTable
  readonly #services: BrokerServices
  readonly #forwarded: BrokerServices
  readonly #forwarding: RequestForwarding | null
  readonly #counters: BrokerCounters
  readonly #onFatal: (error: Error) => void
  /** For each API, the time until which further failures are logged at level debug, so that a client cannot fill the disk with logs. */
  readonly #quietUntilMs = new Map<ApiName | undefined, number>()

  constructor(options: DispatcherOptions) {
    this.#apis = options.apis
    this.#services = options.services
    this.#forwarded = options.forwarded ?? options.services
    this.#forwarding = options.forwarding ?? null
    this.#counters = options.counters
    this.#onFatal = options.onFatal
  }

  /** Starts one request of a client. Its exchange gets the response, now or later. */
  dispatch(
    exchange: Exchange,
    listenerName: string,
    clientHost: string,
    principal: Principal = ANONYMOUS,
  ): void {
    const startMs = this.#services.clock.monotonicMs()
    const decoded = this.#decode(exchange, decodeWithinLimits)
    if (decoded === null) return
    if (!(decoded instanceof RequestLimitError) && decoded.kind === 'unserved') {
      this.#rejectUnsupported(exchange, decoded)
      return
    }
    const request = decoded instanceof RequestLimitError ? decoded.request : decoded
    const { name, header } = request
    if (isOnControllerListener(this.#services.config, listenerName) && !CONTROLLER_LISTENER_APIS.has(name)) {
      this.#violation(exchange, `Cannot handle ${name} on a controller listener: connect to a broker`)
      return
    }
    const { connection } = exchange.channel
    const context: RequestContext = {
      apiVersion: header.apiVersion,
      clientId: header.clientId,
      clientHost,
      principal,
      listenerName,
      transport: connection.transport,
      subprotocol: connection.subprotocol,
      isForwarded: false,
      requestBytes: exchange.frame.length,
      answerBytesMax: Infinity,
      connection: exchange.channel,
      channel: exchange.channel,
      exchange: connection.whenSent === undefined ? undefined : exchange,
    }
    const durations = this.#counters.requestDurations.histogramOf('client', name)
    const services = this.#services
    const { config, limits } = services
    const api = this.#apis.get(name)
    const sizeMax = responseSizeMax(api, exchange.frame.length, config)
    const user = limits.userOf(context)
    // Do not apply a user's limits to the connection for ApiVersions, which is sent before the client has authenticated.
    if (user !== null && !exchange.channel.isRestricted && name !== 'ApiVersions')
      exchange.channel.restrict(waitingAccount(limits, user))
    const encode = (response: ResponseInputOf<ApiName>): Uint8Array[] | null =>
      encodeOrReject(services, api, request, context, response, sizeMax)
    const { releasesFrame } = api
    const pending = { exchange, name, header, encode, user, releasesFrame, durations, startMs }
    try {
      if (decoded instanceof RequestLimitError) {
        this.#counters.violationCount++
        const failure = requestTooLarge(name, decoded.limit)
        this.#respond(pending, reject(services, api, request.body, context, failure))
        return
      }
      const { channel, frame } = exchange
      const call = { services, api, body: decoded.body, context, header, frame, channel }
      this.#respondWhenReady(pending, serveRequest(call, this.#forwarding))
    } catch (error) {
      this.#failed(pending, error)
    }
  }

  /** Starts one request of another node, which has proven that it is that node. */
  dispatchPeer(exchange: Exchange, fromNodeId: number, purpose: RequestPurpose): void {
    const startMs = this.#services.clock.monotonicMs()
    const request = this.#decode(exchange, decodePeerRequest)
    if (request === null) return
    const { header } = request
    if (request.kind === 'unserved') {
      this.#rejectUnsupported(exchange, request)
      return
    }
    const { name, body } = request
    const from = {
      nodeId: fromNodeId,
      apiVersion: header.apiVersion,
      connection: exchange.channel,
      exchange: exchange.channel.connection.whenSent === undefined ? undefined : exchange,
      forwardedServices: this.#forwarded,
      apis: this.#apis,
    }
    const durations = this.#counters.requestDurations.histogramOf('peer', name)
    const encode = (response: ResponseInputOf<ApiName>): Uint8Array[] =>
      encodeResponse(name, header.apiVersion, header.correlationId, response)
    const releasesFrame = this.#apis.releasesFrame(name)
    const pending = { exchange, name, header, encode, user: null, releasesFrame, durations, startMs }
    try {
      const response = this.#apis.findPeerHandler(purpose, name)?.(this.#services, body, from) ?? null
      if (response === null)
        this.#violation(
          exchange,
          `Cannot handle ${name} from node ${fromNodeId}: not allowed on its ${purpose} connection`,
        )
      this.#respondWhenReady(pending, response)
    } catch (error) {
      this.#failed(pending, error)
    }
  }

  #decode<R>(exchange: Exchange, decode: (frame: Uint8Array) => R): R | null {
    this.#counters.requestCount++
    try {
      return decode(exchange.frame)
    } catch (error) {
      if (error instanceof DecodeError)
        this.#violation(exchange, `Cannot decode the request: ${error.message}`)
      else this.#failed({ exchange }, error)
      return null
    }
  }

  #rejectUnsupported(
    exchange: Exchange,
    { name, header }: Extract<RequestFrame, { kind: 'unserved' }>,
  ): void {
    if (name !== 'ApiVersions') {
      const found = `API key ${header.apiKey} in version ${header.apiVersion}`
      this.#violation(exchange, `Cannot handle the request: unsupported ${found}`)
      return
    }
    const { first, last } = apis.ApiVersions.advertised
    const body = {
      errorCode: errorCode('UNSUPPORTED_VERSION'),
      apiKeys: [{ apiKey: apis.ApiVersions.key, minVersion: first, maxVersion: last }],
      supportedFeatures: [],
      finalizedFeatures: [],
    }
    exchange.respond(encodeResponse('ApiVersions', header.apiVersion, header.correlationId, body))
  }

  #respondWhenReady(pending: PendingRequest, result: AnyResponse | Promise<AnyResponse>): void {
    if (!(result instanceof Promise)) this.#respond(pending, result)
    else
      result.then(
        (response) => this.#respond(pending, response),
        (error: unknown) => this.#failed(pending, error),
      )
  }

  #respond(pending: PendingRequest, response: AnyResponse): void {
    const { exchange, encode, user } = pending
    const { clock, limits } = this.#services
    try {
      const frame =
        response instanceof RawResponse ? response.frame && [response.frame] : response && encode(response)
      if (user !== null && frame !== null) limits.unsent.sent(user, exchange.channel, frame)
      exchange.respond(frame)
      if (pending.releasesFrame) holdersOf(exchange.frame)?.release()
    } catch (error) {
      this.#failed(pending, error)
    }
    pending.durations.record(clock.monotonicMs() - pending.startMs)
  }

  #violation(exchange: Exchange, reason: string): void {
    this.#counters.violationCount++
    this.#services.logger.warn('Cannot process a request: invalid input; closing the connection', {
      event: 'network.invalid_request',
      remote: exchange.channel.connection.remote,
      reason,
    })
    exchange.channel.close(reason)
  }

  #failed(
    { exchange, name, header }: Pick<PendingRequest, 'exchange'> & Partial<PendingRequest>,
    error: unknown,
  ): void {
    this.#counters.failureCount++
    const cause = error instanceof Error ? error : new Error(String(error))
    const nowMs = this.#services.clock.monotonicMs()
    const isQuiet = nowMs < (this.#quietUntilMs.get(name) ?? -Infinity) && !(cause instanceof AssertionError)
    if (!isQuiet) this.#quietUntilMs.set(name, nowMs + ERROR_INTERVAL_MS)
    this.#services.logger[isQuiet ? 'debug' : 'error']('Cannot handle a request: unexpected error', {
      event: 'network.request_failed',
      api: name,
      version: header?.apiVersion,
      clientId: header?.clientId,
      error: cause,
    })
    if (cause instanceof AssertionError) this.#onFatal(cause)
    exchange.channel.close(`Cannot handle ${name ?? 'the request'}: unexpected error`)
  }
}

function decodeWithinLimits(frame: Uint8Array): RequestFrame | RequestLimitError {
  try {
    return decodeRequest(frame)
  } catch (error) {
    if (error instanceof RequestLimitError) return error
    throw error
  }
}
