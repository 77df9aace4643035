/**
 * The client's end of one connection. It pipelines requests, matches the responses, which arrive in request order, and
 * closes the connection when a request times out. Before that it reports an unresponsive peer, so that the owner can
 * check on it through other brokers.
 *
 * Data plane: one `Call` per request, and one timer per connection.
 *
 * Invariants:
 * - Calls complete in send order. A response whose correlation ID is not the oldest call's closes the connection,
 *   because later responses could not be matched.
 * - A timeout closes the connection, because every later call waits behind the same response. A call that failed by
 *   timeout or disconnection may or may not have taken effect.
 * - Once the connection has closed, every call has completed, and the only further callback is one `onClose`.
 */
import { Alarm } from '../base/alarm.ts'
import type { BufferLease } from '../base/buffer-pool.ts'
import { Deque } from '../base/deque.ts'
import { onAbort } from '../base/on-abort.ts'
import type { Clock, Connection } from '../env/index.ts'
import type { ApiName, RequestInputOf, ResponseOf } from '../protocol/apis.ts'
import { decodeResponse, encodeRequest, responseCorrelationId } from '../protocol/frame.ts'

/** Correlation IDs are int32 on the wire and wrap to 0. */
const CORRELATION_ID_MAX = 0x7fff_ffff

export type ChannelErrorCode =
  /** The connection closed before the response arrived. */
  | 'CHANNEL_CLOSED'
  /** The request timed out, which closed the connection. */
  | 'CHANNEL_TIMED_OUT'
  /** The caller aborted the call; its response will be dropped. */
  | 'CHANNEL_ABORTED'
  /** The response was malformed, which closed the connection. */
  | 'CHANNEL_PROTOCOL_VIOLATED'

export class ChannelError extends Error {
  override readonly name = 'ChannelError'
  readonly code: ChannelErrorCode
  /** Whether the request was sent, so that the broker may have acted on it. */
  readonly wasSent: boolean

  constructor(code: ChannelErrorCode, message: string, wasSent: boolean, options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.wasSent = wasSent
  }
}

export interface ClientChannelOptions {
  readonly clientId: string | null
  /** `isCongested` is true while more bytes than this are unsent. */
  readonly sendHighWaterBytes: number
  /** Called when the unsent bytes have fallen to a quarter of the limit; check `isCongested` again. */
  readonly onDrain?: () => void
  /** How long a response may be overdue before `onUnresponsive` is called. Default: forever. */
  readonly unresponsiveMs?: number
  /** Called again after each further `unresponsiveMs`. */
  readonly onUnresponsive?: () => void
  /**
   * A hook for an idle connection. `run` is called before the first request that follows `idleMs` without any request in flight.
   * If it sends a request, that request goes first. @internal
   */
  readonly afterIdle?: { readonly idleMs: number; readonly run: (timeoutMs: number) => void } | undefined
  readonly onClose: (reason: string) => void
}

/** Receives a request's outcome. Exactly one method is called, once, and never from within the sending call. */
export interface ResponseHandler<A extends ApiName> {
  /** @param body - Its byte strings are views of the received frame, which the handler owns. */
  onResponse(body: ResponseOf<A>): void
  onError(error: Error): void
  /** As `CallOptions.lease`. @internal */
  readonly lease?: BufferLease | undefined
}

export interface CallOptions {
  readonly timeoutMs: number
  /** How long the request allows the peer to delay its response; this does not count as unresponsive. Default: 0. */
  readonly expectedMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  /**
   * Keeps the response's frame from being reused until the lease is released, if the connection reuses buffers. Ignored if
   * `signal` is set. @internal
   */
  readonly lease?: BufferLease | undefined
}

export class ClientChannel {
  readonly #connection: Connection
  readonly #clock: Clock
  readonly #options: ClientChannelOptions
  /** Requests in flight, oldest first. */
  readonly #calls = new Deque<Call>()
  #nextCorrelationId = 0
  /** The channel's one timer. Invariant: it fires no later than the earliest deadline, or the time at which the peer becomes unresponsive. */
  readonly #alarm: Alarm
  readonly #unresponsiveMs: number
  #lastResponseMs = -Infinity
  /**
   * Whether the last request expects no response. If so, it may still be in transit, or may have caused the broker to throttle
   * the connection.
   */
  #isLastOneWay = false
  #closeReason: string | null = null
  /** Encoded requests that wait for `release`; null unless the channel is held. */
  #held: { readonly call: Call | null; readonly frame: readonly Uint8Array[] }[] | null = null

  constructor(connection: Connection, clock: Clock, options: ClientChannelOptions) {
    this.#unresponsiveMs = options.unresponsiveMs ?? Infinity
    this.#connection = connection
    this.#clock = clock
    this.#alarm = new Alarm(clock, () => this.#checkDeadlines())
    this.#options = options
    connection.onMessage = (frame) => this.#receive(frame)
    connection.onDrain = () => options.onDrain?.()
    connection.onClose = (reason) => this.#closed(reason)
  }

  get remote(): string {
    return this.#connection.remote
  }

  get isClosed(): boolean {
    return this.#closeReason !== null
  }

  /** The number of requests without a response, including aborted ones. */
  get inFlight(): number {
    return this.#calls.count
  }

  /** Bytes that the operating system has not accepted yet. */
  get bufferedBytes(): number {
    return this.#connection.bufferedBytes
  }

  /** Whether callers should wait for `onDrain`. Requests are still accepted. */
  get isCongested(): boolean {
    return this.#held !== null || this.#connection.bufferedBytes > this.#options.sendHighWaterBytes
  }

  get isHeld(): boolean {
    return this.#held !== null
  }

  /** Time until the last request in flight times out, in ms. */
  get remainingMs(): number {
    const nowMs = this.#clock.monotonicMs()
    let latestMs = nowMs
    for (const call of this.#calls) latestMs = Math.max(latestMs, call.deadlineMs)
    return latestMs - nowMs
  }

  /** Queues all but SASL requests, because a broker accepts no others during re-authentication. Their timeouts still run. */
  hold(): void {
    this.#held ??= []
  }

  /** Sends the queued requests in order. */
  release(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const { call, frame } of held) {
      if (call !== null) this.#calls.push(call)
      this.#connection.send(frame)
    }
    this.#options.onDrain?.()
  }

  /** The monotonic time of the last response; -Infinity before the first. */
  get lastResponseMs(): number {
    return this.#lastResponseMs
  }

  /** Whether a response is overdue by `unresponsiveMs`. The peer is then slow, or has died without closing the connection. */
  get isUnresponsive(): boolean {
    return this.#unresponsiveAtMs() <= this.#clock.monotonicMs()
  }

  /**
   * Sends a request. Its bytes must not change until the response arrives.
   * @param version - A version that the broker supports.
   * @returns The response. Its byte strings are views of the received frame, which the caller owns.
   * @throws {ChannelError} `CHANNEL_CLOSED`, `CHANNEL_TIMED_OUT`, `CHANNEL_ABORTED`, `CHANNEL_PROTOCOL_VIOLATED`.
   * @throws {EncodeError} `ENCODE_FAILED`; nothing was sent.
   */
  call<A extends ApiName>(
    api: A,
    version: number,
    body: RequestInputOf<A>,
    options: CallOptions,
  ): Promise<ResponseOf<A>> {
    const { signal, timeoutMs, expectedMs, lease } = options
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(aborted(api, signal, false))
        return
      }
      const handler: ResponseHandler<A> = { onResponse: resolve, onError: reject, lease }
      const abortable = signal === undefined ? handler : withAbort(handler, api, signal)
      this.start(api, version, body, timeoutMs, abortable, expectedMs)
    })
  }

  /**
   * As `call`, but allocates no promise or closure.
   * @param expectedMs - As `CallOptions.expectedMs`.
   * @throws {ChannelError} `CHANNEL_CLOSED` if nothing was sent; later failures go to the handler.
   * @throws {EncodeError} `ENCODE_FAILED`; nothing was sent.
   */
  start<A extends ApiName>(
    api: A,
    version: number,
    body: RequestInputOf<A>,
    timeoutMs: number,
    handler: ResponseHandler<A>,
    expectedMs = 0,
  ): void {
    if (this.#closeReason !== null) {
      throw new ChannelError('CHANNEL_CLOSED', this.#failure(api, this.#closeReason), false)
    }
    const correlationId = this.#takeCorrelationId()
    const frame = encodeRequest(api, version, correlationId, this.#options.clientId, body)
    const sentMs = this.#clock.monotonicMs()
    const { afterIdle } = this.#options
    const isIdle = this.#calls.count === 0 && this.#held === null && !this.#isLastOneWay
    if (isIdle && afterIdle !== undefined && sentMs - this.#lastResponseMs >= afterIdle.idleMs)
      afterIdle.run(timeoutMs)
    this.#isLastOneWay = false
    const deadlineMs = sentMs + timeoutMs
    const call: Call = { api, version, correlationId, sentMs, expectedMs, deadlineMs, handler }
    const wakeAtMs = Math.min(deadlineMs, sentMs + expectedMs + this.#unresponsiveMs)
    this.#alarm.set(wakeAtMs)
    if (this.#held !== null && api !== 'SaslHandshake' && api !== 'SaslAuthenticate') {
      this.#held.push({ call, frame })
      return
    }
    this.#calls.push(call)
    this.#connection.send(frame)
  }

  /**
   * Sends a request that has no response (Produce with acks=0).
   * @throws {ChannelError} `CHANNEL_CLOSED`.
   * @throws {EncodeError} `ENCODE_FAILED`.
   */
  send<A extends ApiName>(api: A, version: number, body: RequestInputOf<A>): void {
    if (this.#closeReason !== null) {
      throw new ChannelError('CHANNEL_CLOSED', this.#failure(api, this.#closeReason), false)
    }
    const frame = encodeRequest(api, version, this.#takeCorrelationId(), this.#options.clientId, body)
    this.#isLastOneWay = true
    if (this.#held === null) this.#connection.send(frame)
    else this.#held.push({ call: null, frame })
  }

  /**
   * Closes the connection; calls in flight fail with `CHANNEL_CLOSED`.
   * @param fault - What the peer did wrong. Without it, buffered requests are flushed first.
   */
  close(fault?: string): void {
    if (this.#closeReason !== null) return
    const reason = fault ?? 'closed by the client'
    this.#failAll(reason, (call) => this.#closedError(call, reason))
    this.#connection.close(fault)
  }

  #takeCorrelationId(): number {
    const id = this.#nextCorrelationId
    this.#nextCorrelationId = id === CORRELATION_ID_MAX ? 0 : id + 1
    return id
  }

  #receive(frame: Uint8Array): void {
    if (this.#closeReason !== null) return
    const call = this.#calls.peek()
    let body: ResponseOf<ApiName>
    try {
      const correlationId = responseCorrelationId(frame)
      if (call === undefined) throw new Error(`unexpected response with correlation ID ${correlationId}`)
      if (correlationId !== call.correlationId) {
        throw new Error(`response with correlation ID ${correlationId}, expected ${call.correlationId}`)
      }
      body = decodeResponse(call.api, call.version, frame).body
    } catch (error) {
      this.#violated(error instanceof Error ? error : new Error(String(error)))
      return
    }
    this.#calls.shift()
    this.#lastResponseMs = this.#clock.monotonicMs()
    call.handler.lease?.adopt(frame)
    call.handler.onResponse(body as never)
  }

  #violated(cause: Error): void {
    const reason = `protocol violation: ${cause.message}`
    this.#failAll(reason, (call) => {
      const message = this.#failure(call.api, reason)
      return new ChannelError('CHANNEL_PROTOCOL_VIOLATED', message, true, { cause })
    })
    this.#connection.close(reason)
  }

  #checkDeadlines(): void {
    const nowMs = this.#clock.monotonicMs()
    let nextMs = Infinity
    for (const call of this.#calls) nextMs = Math.min(nextMs, call.deadlineMs)
    for (const { call } of this.#held ?? []) nextMs = Math.min(nextMs, call?.deadlineMs ?? Infinity)
    if (nextMs <= nowMs) {
      this.#timedOut()
      return
    }
    let unresponsiveAtMs = this.#unresponsiveAtMs()
    if (unresponsiveAtMs <= nowMs) {
      unresponsiveAtMs = nowMs + this.#unresponsiveMs
      this.#options.onUnresponsive?.()
    }
    if (this.#closeReason === null) this.#alarm.set(Math.min(nextMs, unresponsiveAtMs))
  }

  /**
   * When the peer becomes unresponsive unless a response arrives. Responses are ordered, so the oldest call decides.
   */
  #unresponsiveAtMs(): number {
    const oldest = this.#calls.peek()
    if (oldest === undefined) return Infinity
    return Math.max(oldest.sentMs, this.#lastResponseMs) + oldest.expectedMs + this.#unresponsiveMs
  }

  #timedOut(): void {
    const reason = 'a request timed out'
    this.#failAll(reason, (call) => {
      const message = this.#failure(call.api, reason)
      return new ChannelError('CHANNEL_TIMED_OUT', message, true)
    })
    this.#connection.close(reason)
  }

  #closed(reason: string): void {
    if (this.#closeReason === null) this.#failAll(reason, (call) => this.#closedError(call, reason))
    this.#options.onClose(this.#closeReason ?? reason)
  }

  #failAll(reason: string, errorFor: (call: Call) => ChannelError): void {
    this.#closeReason = reason
    this.#alarm.clear()
    for (const { call } of this.#held ?? []) if (call !== null) this.#calls.push(call)
    this.#held = null
    for (let call = this.#calls.shift(); call !== undefined; call = this.#calls.shift()) {
      call.handler.onError(errorFor(call))
    }
  }

  #closedError(call: Call, reason: string): ChannelError {
    return new ChannelError('CHANNEL_CLOSED', this.#failure(call.api, reason), true)
  }

  #failure(api: ApiName, reason: string): string {
    return `Cannot get a response to ${api} from ${this.remote}: ${reason}`
  }
}

/** A request in flight. */
interface Call {
  readonly api: ApiName
  readonly version: number
  readonly correlationId: number
  readonly sentMs: number
  readonly expectedMs: number
  readonly deadlineMs: number
  readonly handler: ResponseHandler<never>
}

/** Lets `signal` fail a call before its response arrives. The response is then ignored. */
function withAbort<A extends ApiName>(
  handler: ResponseHandler<A>,
  api: A,
  signal: AbortSignal,
): ResponseHandler<A> {
  const unwatch = onAbort(signal, () => handler.onError(aborted(api, signal, true)))
  return {
    onResponse: (body) => {
      unwatch()
      handler.onResponse(body)
    },
    onError: (error) => {
      unwatch()
      handler.onError(error)
    },
  }
}

function aborted(api: ApiName, signal: AbortSignal, wasSent: boolean): ChannelError {
  return new ChannelError('CHANNEL_ABORTED', `Cannot complete ${api}: aborted`, wasSent, {
    cause: signal.reason,
  })
}
