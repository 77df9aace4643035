/**
 * Everything the broker must know to serve one client API. All fields but `quota` are required, and every API of the protocol needs a
 * declaration, in `node-apis.ts` or in a service, so an omission does not compile.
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
  /** The error for a request that is over its user's share. Every client must retry it, without telling the application. */
  readonly retryError: ErrorName
  /** If not, the error for a response that is too large says that the request may have been applied. */
  readonly isReadOnly: boolean
  readonly audit: Audit<K>
  /** Default: `request-time`. */
  readonly quota?: ApiQuota
}

export const READ_ONLY = { isReadOnly: true, audit: 'read-only' } as const

/** @typeParam S - What the handler may use: the node, and for the API of a service also its parts. */
export interface ApiDeclaration<K extends ClientApiName, S = BrokerServices> extends ApiTraits<K, S> {
  /** Wraps `handle` for clients whose access is restricted. */
  readonly authorize: Rule<K, S>
  readonly handle: Handler<K, S>
  /**
   * Consecutive requests of one connection with the same value, other than `none`, are in flight together. Their handlers
   * must apply them in the order in which they start.
   */
  readonly pipelining: 'none' | 'record-writes' | 'group-writes' | 'key-requests'
  /** How a WebSocket client's request reaches the broker that must handle it. Null: any broker can handle it. */
  readonly forwarding: Forwarding<K> | null
}

export type ApiDeclarations<Names extends ClientApiName, S = BrokerServices> = {
  readonly [K in Names]: ApiDeclaration<K, S>
}

export interface Forwarding<K extends ClientApiName> {
  /** The broker that must handle the request. Null: this one, or no better one is known. */
  readonly route: (ports: RoutePorts, request: RequestOf<K>, apiVersion: number) => number | null
  /** The response when that broker does not respond: a retriable error, or `HANDLE_LOCALLY`. */
  readonly errorResponse: (
    request: RequestOf<K>,
    failure: ForwardingFailure,
  ) => ResponseInputOf<K> | null | typeof HANDLE_LOCALLY
  /** How long the request allows its response to be delayed. */
  readonly maxWaitMs: (request: RequestOf<K>) => number
  /** Waiting is the normal case. Such requests use a separate pool of channels and are aborted at shutdown. */
  readonly isLongPoll: boolean
  /** Null: the request always goes to one broker as a whole. */
  readonly fanOut: FanOut<K> | null
}

export interface ForwardingFailure {
  readonly services: BrokerServices
  readonly context: RequestContext
  /** The other broker may have applied the request. */
  readonly wasSent: boolean
}

/**
 * Runs the local handler, which succeeds if this broker has become responsible and otherwise redirects the client. That is
 * only correct for a request that was not sent or changes nothing, because a redirect means "not applied".
 */
export const HANDLE_LOCALLY = Symbol('handle locally')

/** Splits a request among several brokers and merges their responses. */
export interface FanOut<K extends ClientApiName> {
  /** Null: one broker can handle the whole request. */
  readonly split: (ports: RoutePorts, request: RequestOf<K>) => readonly RequestPart<K>[] | null
  readonly merge: (request: RequestOf<K>, responses: readonly ResponseInputOf<K>[]) => ResponseInputOf<K>
}

export interface RequestPart<K extends ClientApiName = ClientApiName> {
  /** Null: this broker. */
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
