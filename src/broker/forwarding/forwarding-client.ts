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
 *   are in flight together (network/pipelining.ts).
 * - Such requests take effect in arrival order, even if the target broker changes between two of them: the
 *   later request waits for the response to the earlier one. A failed batch is not overtaken
 *   (produce-guard.ts).
 * - Nothing is sent twice: the client decides whether to retry.
 * - When the connection ends, its forwarded requests are aborted. The exception is the requests that outlive
 *   their connection (network/outlives-connection.ts), while `outlivingBudget` has capacity.
 */
import { keepBuffer } from '../../base/buffer-pool.ts'
import { broken } from '../../base/assert.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { Clock } from '../../env/index.ts'
import type { ApiName, ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { decodeResponse, encodeRequest } from '../../protocol/frame.ts'
import type { RequestFrame } from '../../protocol/frame.ts'
import type { ByteBudget } from '../../rpc/byte-budget.ts'
import { isUnawaited } from '../network/outlives-connection.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { ForwardKind, ForwardLease } from '../../rpc/forward-channels.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import type { AnswerRoom } from './response-budget.ts'
import { hasFailed, refuseProduce } from '../handlers/records/produce.ts'
import { responseBudgetAvailable } from '../handlers/records/fetch.ts'
import { GUARDED_MAX, ProduceGuard } from './produce-guard.ts'
import { HANDLE_LOCALLY } from '../handlers/api-declaration.ts'
import type { FanOut, Forwarding, RequestPart } from '../handlers/api-declaration.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import { PRINCIPAL_SINCE_VERSION, principalFields } from '../authorization/forwarded-principal.ts'
import type { ApiTable } from '../handlers/api-table.ts'

/**
 * The time allowed for a response in addition to the request's own wait, in ms. A dead broker is detected
 * sooner, by its connection. This timeout is for a broker that is running but stuck.
 */
const ANSWER_MS = 30_000
/** A rough allowance for the memory of a forwarded request besides its frame, so that the budget also bounds their number. */
const REQUEST_OVERHEAD_BYTES = 4096

/** A decoded request of a client. */
export type ClientRequest = Extract<RequestFrame, { kind: 'served' }>

/** Another broker's response, as it was received. */
export class PassedAnswer {
  /** Null if the client gets no response. */
  readonly frame: Uint8Array | null
  /** Of a Produce: not every batch was taken. */
  readonly hasFailed: boolean

  constructor(frame: Uint8Array | null, hasFailed: boolean) {
    this.frame = frame
    this.hasFailed = hasFailed
  }
}

type Body = ResponseInputOf<ApiName> | null
export type Answer = Body | PassedAnswer

/** A request on its way. */
export interface Passage<R extends ClientRequest = ClientRequest> {
  readonly request: R
  /** The request as it came. */
  readonly frame: Uint8Array
  readonly context: RequestContext
  /** Handles the request, or a part of it, on this broker. */
  readonly here: (part?: RequestOf<ClientApiName>) => Body | Promise<Body>
}
type ProducePassage = Passage<Extract<ClientRequest, { name: 'Produce' }>>

export interface ForwardingPorts {
  readonly clock: Clock
  readonly services: BrokerServices
  readonly apis: ApiTable
  readonly acquire: (
    nodeId: number,
    kind: ForwardKind,
    signal: AbortSignal,
    user: string | null,
  ) => Promise<ForwardLease>
  /** The broker that must handle the request. Null means this broker. */
  readonly answererOf: (request: ClientRequest, context: RequestContext) => number | null
  /** Splits a request into parts for several brokers. Null if one broker can handle all of it. */
  readonly partsOf: (request: ClientRequest, context: RequestContext) => readonly RequestPart[] | null
  readonly answerRoom: AnswerRoom
  /** Bytes that are still being forwarded for closed connections, which no other budget counts. Absent: none may be. */
  readonly outlivingBudget?: ByteBudget
}

/** The channel to another broker while requests are in flight on it. */
interface Way {
  readonly nodeId: number
  readonly kind: ForwardKind
  readonly giveUp: AbortController
  readonly lease: Promise<ForwardLease>
  granted: ForwardLease | null
  inFlight: number
  inFlightBytes: number
  /** Requests in flight that must be served even if the connection closes. */
  outlivingCount: number
  /** Its share of `outlivingBudget`, from the close until nothing is in flight. */
  chargedBytes: number
}

export class ForwardingClient {
  readonly #ports: ForwardingPorts
  readonly #channel: ServerChannel
  readonly #guard = new ProduceGuard()
  #way: Way | null = null
  /** The broker that handles the pipelined requests in flight. Null means this broker. */
  #overlappingAt: number | null = null
  #overlappingCount = 0
  /** The requests that wait for those in flight, because a different broker must handle them. */
  readonly #waiting: { readonly passage: Passage; readonly start: () => void }[] = []

  constructor(ports: ForwardingPorts, channel: ServerChannel) {
    this.#ports = ports
    this.#channel = channel
    this.#watchEnd()
  }

  handle(passage: Passage): Answer | Promise<Answer> {
    if (this.#ports.apis.get(passage.request.name).pipelining !== 'none') return this.#overlap(passage)
    const parts = this.#ports.partsOf(passage.request, passage.context)
    const { fanOut } = this.#forwardingOf(passage.request)
    if (parts !== null && fanOut !== null) return this.#gather(passage, fanOut, parts)
    return this.#ask(passage, this.#ports.answererOf(passage.request, passage.context))
  }

  #ask(passage: Passage, answerer: number | null): Answer | Promise<Answer> {
    return answerer === null ? passage.here() : this.#pass(passage, answerer)
  }

  /** Sends the parts to one broker after another, because the connection has one channel at a time. */
  async #gather(
    passage: Passage,
    fanOut: FanOut<ClientApiName>,
    parts: readonly RequestPart[],
  ): Promise<Answer> {
    const { header } = passage.request
    const answers: Body[] = []
    for (const { brokerId: answerer, request: body } of parts) {
      const request = { ...passage.request, body } as ClientRequest
      const here = (): Body | Promise<Body> => passage.here(request.body)
      if (answerer === null) {
        answers.push(await here())
        continue
      }
      const pieces = encodeRequest(
        request.name,
        header.apiVersion,
        header.correlationId,
        header.clientId,
        request.body,
      )
      const answer = await this.#pass({ ...passage, request, frame: joinBytes(pieces), here }, answerer)
      if (!(answer instanceof PassedAnswer)) answers.push(answer)
      else if (answer.frame === null)
        return answer // it has closed the connection
      else answers.push(decodeResponse(request.name, header.apiVersion, answer.frame).body)
    }
    return fanOut.merge(passage.request.body, answers as never)
  }

  /**
   * Starts the request at once if the requests in flight go to the same broker. Otherwise the request waits,
   * because the connection has one channel at a time.
   */
  #overlap(passage: Passage): Answer | Promise<Answer> {
    const answerer = this.#ports.answererOf(passage.request, passage.context)
    if (this.#waiting.length === 0 && this.#mayStart(answerer)) return this.#start(passage, answerer)
    return new Promise((resolve, reject) => {
      const start = (): void => {
        // Look up the target broker again. It may have changed, and no request is in flight to another broker
        // now.
        const now = this.#ports.answererOf(passage.request, passage.context)
        new Promise<Answer>((settle) => settle(this.#start(passage, now))).then(resolve, reject)
      }
      this.#waiting.push({ passage, start })
    })
  }

  #mayStart(answerer: number | null): boolean {
    return this.#overlappingCount === 0 || this.#overlappingAt === answerer
  }

  #start(passage: Passage, answerer: number | null): Answer | Promise<Answer> {
    this.#overlappingAt = answerer
    this.#overlappingCount++
    const failed = (error: unknown): never => {
      this.#settled()
      throw error
    }
    const answered = (answer: Answer): Answer => {
      if (isProduce(passage)) this.#note(passage, answer)
      this.#settled()
      return answer
    }
    let answer: Answer | Promise<Answer>
    try {
      answer = isProduce(passage) ? this.#produce(passage, answerer) : this.#ask(passage, answerer)
    } catch (error) {
      return failed(error)
    }
    return answer instanceof Promise ? answer.then(answered, failed) : answered(answer)
  }

  #settled(): void {
    this.#overlappingCount--
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (!this.#mayStart(this.#ports.answererOf(next.passage.request, next.passage.context))) return
      this.#waiting.shift()
      next.start()
    }
  }

  #produce(passage: ProducePassage, answerer: number | null): Answer | Promise<Answer> {
    const { request, context } = passage
    const { services, clock } = this.#ports
    return this.#guard.admits(request.body, clock.monotonicMs())
      ? this.#ask(passage, answerer)
      : refuseProduce(services, request.body, context, 'NOT_LEADER_OR_FOLLOWER')
  }

  #note({ request, context }: ProducePassage, answer: Answer): void {
    const failure = failureIn(answer, context.apiVersion)
    if (failure === null) return
    this.#guard.note(request.body, failure, this.#ports.clock.monotonicMs())
    if (this.#guard.isOverrun) {
      this.#channel.close(`batches to more than ${GUARDED_MAX} partitions have failed`)
    }
  }

  async #pass(passage: Passage, answerer: number): Promise<Answer> {
    const { request, frame, context, here } = passage
    const { clock, services, answerRoom } = this.#ports
    // After a timeout, the socket to the other broker may still refer to the request.
    keepBuffer(frame)
    const forwarding = this.#forwardingOf(request)
    const waitMs = Math.max(0, forwarding.maxWaitMs(request.body))
    const isFetch = request.name === 'Fetch' || request.name === 'ShareFetch'
    const kind = forwarding.isLongPoll ? 'long-poll' : 'short'
    if (isFetch && services.responseBudget.isExhausted)
      await responseBudgetAvailable(services, clock.monotonicMs() + waitMs)
    const answerBytesMax = isFetch ? answerRoom.take(request.body.maxBytes) : 0
    const isRestricted = services.authorizer.accessOf(context, request.name) !== null
    const way = this.#wayTo(answerer, kind, services.limits.userOf(context))
    // A commit starts after the close only if it outlives the connection.
    const outlives = isUnawaited(request) || (request.name === 'OffsetCommit' && this.#channel.isClosed)
    way.inFlight++
    way.inFlightBytes += frame.length + REQUEST_OVERHEAD_BYTES
    if (outlives) way.outlivingCount++
    if (outlives && this.#channel.isClosed) this.#finishOrAbandon(way)
    try {
      const { channel } = await way.lease
      const answer = await channel.call(
        'Forward',
        {
          listenerName: context.listenerName,
          answerBytesMax,
          request: frame,
          clientHost: context.clientHost,
          ...principalFields(context.principal),
        },
        { timeoutMs: waitMs + ANSWER_MS, version: isRestricted ? PRINCIPAL_SINCE_VERSION : undefined },
      )
      services.counters.forwardedCount++
      if (answer.muteMs > 0) this.#channel.mute(clock, answer.muteMs)
      if (answer.closeReason !== null) this.#channel.close(answer.closeReason)
      return new PassedAnswer(answer.answer, answer.hasFailed)
    } catch (error) {
      if (!(error instanceof ChannelError)) throw error
      this.#abandon(way)
      const response = forwarding.errorResponse(request.body, { services, context, wasSent: error.wasSent })
      return await (response === HANDLE_LOCALLY ? here() : response)
    } finally {
      answerRoom.give(answerBytesMax)
      way.inFlightBytes -= frame.length + REQUEST_OVERHEAD_BYTES
      if (outlives) way.outlivingCount--
      this.#left(way)
    }
  }

  #wayTo(nodeId: number, kind: ForwardKind, user: string | null): Way {
    const known = this.#way
    if (known !== null && known.nodeId === nodeId && known.kind === kind) return known
    // A request that outlives its connection starts beside the one in flight, whose lease would otherwise be lost.
    if (known !== null && this.#channel.isClosed) this.#finishOrAbandon(known)
    const giveUp = new AbortController()
    const lease = this.#ports.acquire(nodeId, kind, giveUp.signal, user)
    const way: Way = {
      nodeId,
      kind,
      giveUp,
      lease,
      granted: null,
      inFlight: 0,
      inFlightBytes: 0,
      outlivingCount: 0,
      chargedBytes: 0,
    }
    lease.then(
      (granted) => {
        if (giveUp.signal.aborted) granted.abandon()
        else way.granted = granted
      },
      () => undefined, // the callers that await the lease get the error
    )
    this.#way = way
    return way
  }

  #left(way: Way): void {
    way.inFlight--
    if (way.inFlight > 0) return
    this.#ports.outlivingBudget?.release(way.chargedBytes)
    if (way === this.#way) this.#way = null
    if (!way.giveUp.signal.aborted) way.granted?.release()
  }

  /** For a closed connection. */
  #finishOrAbandon(way: Way): void {
    const budget = this.#ports.outlivingBudget
    const bytes = Math.max(0, way.inFlightBytes - way.chargedBytes)
    if (way.outlivingCount === 0 || budget === undefined || budget.usedBytes + bytes > budget.limitBytes) {
      this.#abandon(way)
      return
    }
    budget.take(bytes)
    way.chargedBytes += bytes
  }

  /** Aborts the requests in flight on the channel. */
  #abandon(way: Way): void {
    if (way === this.#way) this.#way = null
    if (way.giveUp.signal.aborted) return
    way.giveUp.abort()
    way.granted?.abandon()
  }

  /** Makes a fetch that waits on another broker complete at once when this broker stops. */
  #watchEnd(): void {
    this.#channel.watchEnd(() => {
      const way = this.#way
      if (way !== null && this.#channel.isClosed) this.#finishOrAbandon(way)
      else if (way?.kind === 'long-poll') this.#abandon(way)
      if (!this.#channel.isClosed) this.#watchEnd()
    })
  }

  #forwardingOf({ name }: ClientRequest): Forwarding<ClientApiName> {
    return (
      this.#ports.apis.get(name).forwarding ?? broken(`Cannot forward ${name}: its declaration has no route`)
    )
  }
}

function isProduce(passage: Passage): passage is ProducePassage {
  return passage.request.name === 'Produce'
}

/** The response to a Produce, from this broker or another, if any batch failed. Otherwise null. */
function failureIn(answer: Answer, apiVersion: number): ResponseInputOf<'Produce'> | null {
  if (answer instanceof PassedAnswer) {
    const { frame } = answer
    return answer.hasFailed && frame !== null ? decodeResponse('Produce', apiVersion, frame).body : null
  }
  const body = answer as ResponseInputOf<'Produce'> | null
  return body !== null && hasFailed(body) ? body : null
}
