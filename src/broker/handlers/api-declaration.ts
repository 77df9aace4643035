/**
 * Everything the broker must know to serve one client API. Every API of the protocol needs a declaration, in `node-apis.ts` or in a
 * service, so an omission does not compile. The optional fields are special cases of a few APIs.
 *
 * @see docs/development/adding-an-api.md
 */
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { BrokerServices, Handler, RequestContext } from '../services.ts'
import type { RoutePorts } from './routes.ts'
import type { Rule } from './rule.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import type { ApiLimits } from './api-limits.ts'
import type { Audit } from './change-audit.ts'
import type { ApiQuota } from '../quotas/client-quotas.ts'

export interface ApiTraits<K extends ClientApiName, S = BrokerServices> {
  readonly limits: ApiLimits<K, S>
  /**
   * The error for a request that exceeds its user's share of the memory budget. It must be one that every client retries without
   * reporting it to the application.
   */
  readonly retryError: ErrorName
  /** Whether the request changes nothing. Otherwise the error for an oversized response says that the request may have been applied. */
  readonly isReadOnly: boolean
  readonly audit: Audit<K>
  /** Default: `request-time`. */
  readonly quota?: ApiQuota
  /**
   * If set, the request's frame is not charged to its user's share of the memory budget. Only `queued.max.request.bytes` limits
   * such frames.
   */
  readonly isFrameExemptFromShare?: true
  /**
   * The request's buffer is released when the response is sent, so that the pool can reuse the buffer. The handler must keep no view of
   * the frame after that, unless it holds the buffer itself, as the log does for the batches that it has taken.
   */
  readonly releasesFrame?: true
  /** Whether a request that waits behind another request is served after its connection has closed. Absent or null: it is not. */
  readonly afterClose?: (request: RequestOf<K>) => AfterClose | null
  /** The fields that a response needs even if a limit has rejected the request. */
  readonly rejectionFields?: (
    services: BrokerServices,
    context: RequestContext,
  ) => Partial<ResponseInputOf<K>>
}

/** Why a request may be served after its connection has closed (`dispatch/outlives-connection.ts`). */
export type AfterClose =
  /** The client does not wait for the response, so the request is always served. */
  | { readonly kind: 'unawaited' }
  /** A member leaves its group. The request is always served. */
  | { readonly kind: 'leave'; readonly groupId: string }
  /** An offset commit, which is served if a request to leave the group follows. `groupId` is null if the client is not a member. */
  | { readonly kind: 'commit'; readonly groupId: string | null }

/** The `afterClose` of a heartbeat API, in which a negative member epoch leaves the group. */
export function leavingHeartbeat(request: {
  readonly groupId: string
  readonly memberEpoch: number
}): AfterClose | null {
  return request.memberEpoch < 0 ? { kind: 'leave', groupId: request.groupId } : null
}

export const READ_ONLY = { isReadOnly: true, audit: 'read-only' } as const

/**
 * The declaration of a client API: its handler, authorization rule and forwarding. @typeParam S - The services that the handler
 * may use: those of the node, plus those of the service that declares the API.
 */
export interface ApiDeclaration<K extends ClientApiName, S = BrokerServices> extends ApiTraits<K, S> {
  /** Wraps `handle` for clients whose access is restricted. */
  readonly authorize: Rule<K, S>
  readonly handle: Handler<K, S>
  /**
   * The API's pipelining class. Consecutive requests of one connection in the same class, other than `none`, are handled
   * concurrently. Their handlers must apply them in the order in which they start.
   */
  readonly pipelining: 'none' | 'record-writes' | 'group-writes' | 'key-requests'
  /** How a WebSocket client's request reaches the broker that must handle it. Null: any broker can handle it. */
  readonly forwarding: Forwarding<K> | null
}

export type ApiDeclarations<Names extends ClientApiName, S = BrokerServices> = {
  readonly [K in Names]: ApiDeclaration<K, S>
}

export interface Forwarding<K extends ClientApiName> {
  /** The broker that must handle the request. Null if that is this broker, or if the responsible broker is unknown. */
  readonly route: (ports: RoutePorts, request: RequestOf<K>, apiVersion: number) => number | null
  /** The response when that broker does not respond: a retriable error, or `HANDLE_LOCALLY`. */
  readonly errorResponse: (
    request: RequestOf<K>,
    failure: ForwardingFailure,
  ) => ResponseInputOf<K> | null | typeof HANDLE_LOCALLY
  /** How long the request allows its response to be delayed. */
  readonly maxWaitMs: (request: RequestOf<K>) => number
  /** Whether the request normally waits, as a fetch does. Such requests use a separate pool of channels and are aborted at shutdown. */
  readonly isLongPoll: boolean
  /** How to split the request among several brokers. Null if the whole request always goes to one broker. */
  readonly fanOut: FanOut<K> | null
  /** The size limit of a response with records. The forwarding broker may lower it (`forwarding/response-budget.ts`). */
  readonly recordBytesMax?: (request: RequestOf<K>) => number
  /** Absent if a pipelined request may take effect although an earlier request has failed. */
  readonly retryOrder?: RetryOrder<K>
}

/** Keeps pipelined requests from overtaking a failed request that the client will retry. */
export interface RetryOrder<K extends ClientApiName> {
  /** Creates the state for one client connection. */
  readonly createGuard: () => RetryGuard<K>
  /** Whether any part of the request has failed. */
  readonly hasFailed: (response: ResponseInputOf<K>) => boolean
  /**
   * Builds the response to a request that `RetryGuard.admits` has rejected because it would overtake a retry. The response must
   * make the client retry.
   */
  readonly reject: (
    services: BrokerServices,
    request: RequestOf<K>,
    context: RequestContext,
  ) => ResponseInputOf<K> | null
}

/** The failed requests of one client connection. Times are monotonic. */
export interface RetryGuard<K extends ClientApiName> {
  /** Whether the request may proceed: false if it would take effect before an earlier failed request that the client will retry. */
  admits(request: RequestOf<K>, nowMs: number): boolean
  /** Records a failed request. @returns Why the connection must be closed, or null. */
  recordFailure(request: RequestOf<K>, response: ResponseInputOf<K>, nowMs: number): string | null
}

export interface ForwardingFailure {
  readonly services: BrokerServices
  readonly context: RequestContext
  /** Whether the request was sent, in which case the other broker may have applied it. */
  readonly wasSent: boolean
}

/**
 * A result of `errorResponse` that makes this broker run its own handler after forwarding has failed. The handler succeeds if
 * this broker has become responsible, and otherwise redirects the client. Use it only for a request that was not sent or changes
 * nothing, because a redirect means "not applied".
 */
export const HANDLE_LOCALLY = Symbol('handle locally')

/** Splits a request among several brokers and merges their responses. */
export interface FanOut<K extends ClientApiName> {
  /** @returns Null if one broker can handle the whole request. */
  readonly split: (ports: RoutePorts, request: RequestOf<K>) => readonly RequestPart<K>[] | null
  readonly merge: (request: RequestOf<K>, responses: readonly ResponseInputOf<K>[]) => ResponseInputOf<K>
}

export interface RequestPart<K extends ClientApiName = ClientApiName> {
  /** The broker that handles the part. Null means this broker. */
  readonly brokerId: number | null
  readonly request: RequestOf<K>
}

/** Declares an API that any broker handles, from its own metadata or by calling the controller. */
export function anyBroker<K extends ClientApiName, S = BrokerServices>(
  authorize: Rule<K, S>,
  handle: Handler<K, S>,
  traits: ApiTraits<K, S>,
): ApiDeclaration<K, S> {
  return { ...traits, authorize, handle, pipelining: 'none', forwarding: null }
}
