/**
 * Forwards the requests of one client connection that other brokers must handle, and returns their responses.
 * A request is forwarded whole, except that one about several groups is split into parts
 * (handlers/fan-out.ts).
 *
 * Data plane. The frames of the request and the response are not copied. Only the request is decoded, to find
 * the broker that must handle it.
 *
 * Invariants:
 * - The connection has at most one channel to another broker at a time, which it does not share
 *   (rpc/forward-channels.ts). Its responses are ordered anyway, and only consecutive requests of one kind
 *   are in flight together (`pipelining` in the API's declaration).
 * - Such requests take effect in arrival order, even if the target broker changes between two of them: the
 *   later request waits for the response to the earlier one. A failed batch is not overtaken
 *   (`retryOrder` in the API's declaration).
 * - Nothing is sent twice: the client decides whether to retry.
 * - When the connection ends, its forwarded requests are aborted. The exception is the requests that outlive
 *   their connection (dispatch/outlives-connection.ts), while `outlivingBudget` has capacity.
 */
import { keepBuffer } from '../../base/buffer-pool.ts'
import { broken } from '../../base/assert.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { ApiName, ClientApiName, ResponseInputOf } from '../../protocol/apis.ts'
import { decodeResponse, encodeRequest, type RequestHeader } from '../../protocol/frame.ts'
import type { ByteBudget } from '../../rpc/byte-budget.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import { withinLease, type ForwardKind, type ForwardLease } from '../../rpc/forward-channels.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import type { ForwardedFetchBudget } from './response-budget.ts'
import { responseBudgetAvailable } from '../handlers/records/fetch.ts'
import {
  HANDLE_LOCALLY,
  type FanOut,
  type Forwarding,
  type RequestPart,
  type RetryGuard,
  type RetryOrder,
} from '../handlers/api-declaration.ts'
import { principalFields } from '../authorization/forwarded-principal.ts'
import type { Served } from '../handlers/rule.ts'
import type { ClientCall, LocalResponse } from '../handlers/serve-request.ts'

/**
 * The time allowed for a response in addition to the request's own wait, in ms. A dead broker is detected
 * sooner, by its connection. This timeout is for a broker that is running but stuck.
 */
const RESPONSE_TIMEOUT_MS = 30_000
/** A rough allowance for the memory of a forwarded request besides its frame, so that the budget also bounds their number. */
const REQUEST_OVERHEAD_BYTES = 4096

/** Another broker's response, which is sent to the client without being decoded. */
export class RawResponse {
  /** Null if the client gets no response. */
  readonly frame: Uint8Array | null
  /** Whether any part of the request has failed. It is only set for an API that declares `retryOrder`. */
  readonly hasFailed: boolean

  constructor(frame: Uint8Array | null, hasFailed: boolean) {
    this.frame = frame
    this.hasFailed = hasFailed
  }
}

/** A response of this broker or of another. Null if the client gets no response. */
export type AnyResponse = ResponseInputOf<ApiName> | RawResponse | null

/** A client's request that may have to be forwarded. */
export interface ForwardableCall extends ClientCall {
  readonly header: RequestHeader
  /** The encoded request, as the client sent it. */
  readonly frame: Uint8Array
  readonly channel: ServerChannel
}

export interface ForwardingPorts {
  /** Handles a request on this broker. */
  readonly serveLocally: (call: ClientCall) => Served<ClientApiName>
  readonly acquire: (
    nodeId: number,
    kind: ForwardKind,
    signal: AbortSignal,
    user: string | null,
  ) => Promise<ForwardLease>
  /** The broker that must handle the request. Null means this broker. */
  readonly targetOf: (call: ForwardableCall) => number | null
  /** Splits a request into parts for several brokers. Null if one broker can handle all of it. */
  readonly partsOf: (call: ForwardableCall) => readonly RequestPart[] | null
  readonly fetchBudget: ForwardedFetchBudget
  /** Bounds the requests that are still being forwarded for closed connections. If it is absent, such requests are aborted. */
  readonly outlivingBudget?: ByteBudget
}

/** The channel to another broker while requests are in flight on it. */
interface Link {
  readonly nodeId: number
  readonly kind: ForwardKind
  readonly abortController: AbortController
  readonly lease: Promise<ForwardLease>
  granted: ForwardLease | null
  inFlight: number
  inFlightBytes: number
  /** Requests in flight that must be served even if the connection closes. */
  outlivingCount: number
  /** The bytes that are charged to `outlivingBudget`, from the close of the client's connection until nothing is in flight. */
  chargedBytes: number
}

export class ForwardingClient {
  readonly #ports: ForwardingPorts
  readonly #channel: ServerChannel
  /** The failed requests of each API that declares `retryOrder`. */
  readonly #guards = new Map<ClientApiName, RetryGuard<ClientApiName>>()
  #link: Link | null = null
  /** The broker that handles the pipelined requests in flight. Null means this broker. */
  #pipelinedTarget: number | null = null
  #pipelinedCount = 0
  /** The requests that wait for those in flight, because a different broker must handle them. */
  readonly #waiting: { readonly call: ForwardableCall; readonly start: () => void }[] = []

  constructor(ports: ForwardingPorts, channel: ServerChannel) {
    this.#ports = ports
    this.#channel = channel
    this.#watchEnd()
  }

  handle(call: ForwardableCall): AnyResponse | Promise<AnyResponse> {
    if (call.api.pipelining !== 'none') return this.#pipeline(call)
    const parts = this.#ports.partsOf(call)
    const { fanOut } = forwardingOf(call)
    if (parts !== null && fanOut !== null) return this.#fanOut(call, fanOut, parts)
    return this.#serveAt(call, this.#ports.targetOf(call))
  }

  #serveAt(call: ForwardableCall, target: number | null): AnyResponse | Promise<AnyResponse> {
    return target === null ? this.#ports.serveLocally(call) : this.#forward(call, target)
  }

  /** Sends the parts to one broker after another, because the connection has one channel at a time. */
  async #fanOut(
    call: ForwardableCall,
    fanOut: FanOut<ClientApiName>,
    parts: readonly RequestPart[],
  ): Promise<AnyResponse> {
    const { name } = call.api
    const { apiVersion } = call.header
    const responses: AnyResponse[] = []
    for (const { brokerId, request: body } of parts) {
      if (brokerId === null) {
        responses.push(await this.#ports.serveLocally({ ...call, body }))
        continue
      }
      const frame = frameOf(call, body)
      const response = await this.#forward({ ...call, body, frame }, brokerId)
      if (!(response instanceof RawResponse)) responses.push(response)
      else if (response.frame === null)
        return response // The other broker has closed the client's connection.
      else responses.push(decodeResponse(name, apiVersion, response.frame).body)
    }
    return fanOut.merge(call.body, responses as never)
  }

  /**
   * Starts a pipelined request at once if the requests in flight go to the same broker. Otherwise the request waits, because the
   * connection has one channel at a time.
   */
  #pipeline(call: ForwardableCall): AnyResponse | Promise<AnyResponse> {
    const target = this.#ports.targetOf(call)
    if (this.#waiting.length === 0 && this.#mayStart(target)) return this.#start(call, target)
    return new Promise((resolve, reject) => {
      const start = (): void => {
        // The target may have changed during the wait.
        const currentTarget = this.#ports.targetOf(call)
        new Promise<AnyResponse>((settle) => settle(this.#start(call, currentTarget))).then(resolve, reject)
      }
      this.#waiting.push({ call, start })
    })
  }

  #mayStart(target: number | null): boolean {
    return this.#pipelinedCount === 0 || this.#pipelinedTarget === target
  }

  #start(call: ForwardableCall, target: number | null): AnyResponse | Promise<AnyResponse> {
    const { services, api, body, context } = call
    const { retryOrder } = forwardingOf(call)
    this.#pipelinedTarget = target
    this.#pipelinedCount++
    const failed = (error: unknown): never => {
      this.#settled()
      throw error
    }
    const responded = (response: AnyResponse): AnyResponse => {
      if (retryOrder !== undefined) this.#recordFailure(call, retryOrder, response)
      this.#settled()
      return response
    }
    let result: AnyResponse | Promise<AnyResponse>
    try {
      const isInOrder = this.#guards.get(api.name)?.admits(body, services.clock.monotonicMs()) ?? true
      result =
        isInOrder || retryOrder === undefined
          ? this.#serveAt(call, target)
          : retryOrder.reject(services, body, context)
    } catch (error) {
      return failed(error)
    }
    return result instanceof Promise ? result.then(responded, failed) : responded(result)
  }

  /** Ends a pipelined request, and starts the waiting requests that no longer have to wait. */
  #settled(): void {
    this.#pipelinedCount--
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (!this.#mayStart(this.#ports.targetOf(next.call))) return
      this.#waiting.shift()
      next.start()
    }
  }

  /**
   * If any part of the request has failed, records the failure in the API's `RetryGuard`, which keeps later requests from
   * overtaking the retry.
   */
  #recordFailure(call: ForwardableCall, retryOrder: RetryOrder<ClientApiName>, response: AnyResponse): void {
    const failure = findFailure(call, retryOrder, response)
    if (failure === null) return
    const { services, api, body } = call
    const guard = this.#guards.get(api.name) ?? retryOrder.createGuard()
    this.#guards.set(api.name, guard)
    const closeReason = guard.recordFailure(body, failure, services.clock.monotonicMs())
    if (closeReason !== null) this.#channel.close(closeReason)
  }

  async #forward(call: ForwardableCall, target: number): Promise<AnyResponse> {
    const { services, api, body, frame, context } = call
    const { clock } = services
    const { fetchBudget } = this.#ports
    // Keep the frame's buffer from being reused: after a timeout, the socket to the other broker may still refer to it.
    keepBuffer(frame)
    const forwarding = forwardingOf(call)
    const { recordBytesMax } = forwarding
    const waitMs = Math.max(0, forwarding.maxWaitMs(body))
    const kind = forwarding.isLongPoll ? ('maxWaitMs' in body ? 'long-poll' : 'fixed-wait') : 'short'
    if (recordBytesMax !== undefined && services.responseBudget.isExhausted)
      await responseBudgetAvailable(services, clock.monotonicMs() + waitMs)
    const answerBytesMax = recordBytesMax === undefined ? 0 : fetchBudget.take(recordBytesMax(body))
    const link = this.#linkTo(target, kind, services.limits.userOf(context))
    const afterClose = api.afterClose?.(body) ?? null
    // Decide whether the request must finish even after the client disconnects. An offset commit must only if the connection is
    // already closed: it was then started because a request to leave the group follows it.
    const outlives = afterClose !== null && (afterClose.kind !== 'commit' || this.#channel.isClosed)
    link.inFlight++
    link.inFlightBytes += frame.length + REQUEST_OVERHEAD_BYTES
    if (outlives) link.outlivingCount++
    if (outlives && this.#channel.isClosed) this.#finishOrAbandon(link)
    try {
      const lease = await link.lease
      const allowed = withinLease(body, lease)
      const response = await lease.channel.call(
        'Forward',
        {
          listenerName: context.listenerName,
          answerBytesMax,
          request: allowed === body ? frame : frameOf(call, allowed),
          clientHost: context.clientHost,
          ...principalFields(context.principal),
        },
        { timeoutMs: waitMs + RESPONSE_TIMEOUT_MS },
      )
      services.counters.forwardedCount++
      if (response.muteMs > 0)
        this.#channel.mute(clock, response.muteMs, services.quotas.watchRelief(context))
      if (response.closeReason !== null) this.#channel.close(response.closeReason)
      return new RawResponse(response.answer, response.hasFailed)
    } catch (error) {
      if (!(error instanceof ChannelError)) throw error
      this.#abandon(link)
      const response = forwarding.errorResponse(body, { services, context, wasSent: error.wasSent })
      return await (response === HANDLE_LOCALLY ? this.#ports.serveLocally(call) : response)
    } finally {
      fetchBudget.release(answerBytesMax)
      link.inFlightBytes -= frame.length + REQUEST_OVERHEAD_BYTES
      if (outlives) link.outlivingCount--
      this.#endRequestOn(link)
    }
  }

  #linkTo(nodeId: number, kind: ForwardKind, user: string | null): Link {
    const known = this.#link
    if (known !== null && known.nodeId === nodeId && known.kind === kind) return known
    // Finish or abort the requests on the previous forwarding channel before replacing that channel, or it would never be
    // released. This case arises only after the client's connection has closed, when a request can start while another is in
    // flight.
    if (known !== null && this.#channel.isClosed) this.#finishOrAbandon(known)
    const abortController = new AbortController()
    const lease = this.#ports.acquire(nodeId, kind, abortController.signal, user)
    const link: Link = {
      nodeId,
      kind,
      abortController,
      lease,
      granted: null,
      inFlight: 0,
      inFlightBytes: 0,
      outlivingCount: 0,
      chargedBytes: 0,
    }
    lease.then(
      (granted) => {
        if (abortController.signal.aborted) granted.abandon()
        else link.granted = granted
      },
      () => undefined, // Ignore the rejection here: the callers that await `lease` get the error.
    )
    this.#link = link
    return link
  }

  #endRequestOn(link: Link): void {
    link.inFlight--
    if (link.inFlight > 0) return
    this.#ports.outlivingBudget?.release(link.chargedBytes)
    if (link === this.#link) this.#link = null
    if (!link.abortController.signal.aborted) link.granted?.release()
  }

  /** After the client's connection has closed, lets its requests finish if one must outlive it and the budget allows. Otherwise aborts them. */
  #finishOrAbandon(link: Link): void {
    const budget = this.#ports.outlivingBudget
    const bytes = Math.max(0, link.inFlightBytes - link.chargedBytes)
    if (link.outlivingCount === 0 || budget === undefined || budget.usedBytes + bytes > budget.limitBytes) {
      this.#abandon(link)
      return
    }
    budget.take(bytes)
    link.chargedBytes += bytes
  }

  /** Aborts the requests in flight on the channel. */
  #abandon(link: Link): void {
    if (link === this.#link) this.#link = null
    if (link.abortController.signal.aborted) return
    link.abortController.abort()
    link.granted?.abandon()
  }

  /** Makes a fetch that waits on another broker complete at once when this broker stops. */
  #watchEnd(): void {
    this.#channel.watchEnd(() => {
      const link = this.#link
      if (link !== null && this.#channel.isClosed) this.#finishOrAbandon(link)
      else if (link !== null && link.kind !== 'short') this.#abandon(link)
      if (!this.#channel.isClosed) this.#watchEnd()
    })
  }
}

/** Encodes another body under the header of the client's request. */
function frameOf({ api, header }: ForwardableCall, body: ForwardableCall['body']): Uint8Array {
  return joinBytes(encodeRequest(api.name, header.apiVersion, header.correlationId, header.clientId, body))
}

function forwardingOf({ api }: ClientCall): Forwarding<ClientApiName> {
  return api.forwarding ?? broken(`Cannot forward ${api.name}: its declaration has no route`)
}

/** The decoded response if any part of the request has failed, and otherwise null. */
function findFailure(
  { api, context }: ClientCall,
  { hasFailed }: RetryOrder<ClientApiName>,
  response: AnyResponse,
): LocalResponse {
  if (response instanceof RawResponse) {
    const { frame } = response
    return response.hasFailed && frame !== null
      ? decodeResponse(api.name, context.apiVersion, frame).body
      : null
  }
  return response !== null && hasFailed(response) ? response : null
}
