/**
 * The declaration of a request that brokers send to each other. The caller and the receiver use the same declaration.
 *
 * @see docs/development/adding-an-api.md#calls-between-brokers
 */
import type { ApiName, RequestInputOf } from '../../protocol/apis.ts'
import type { RequestPurpose } from '../../rpc/peers.ts'
import type { Principal } from '../../security/principal.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { PeerContext, PeerHandler } from '../handlers/api-table.ts'
import type { BrokerServices, RequestContext } from '../services.ts'

/**
 * The declaration of a call between brokers, without the request and response types of its API. @typeParam S - The services that
 * its handler needs.
 */
export interface DeclaredCall<S = BrokerServices> {
  readonly api: ApiName
  /**
   * The connection that carries the call. Responses are ordered, so a slow call delays the calls behind it. With `forward`, each
   * call gets its own connection.
   */
  readonly connection: Exclude<RequestPurpose, 'control' | 'admin' | 'replica' | 'bulk-replica'>
  /** How long a caller waits for the response of another node. */
  readonly timeoutMs: number | ((config: BrokerConfig) => number)
  /** The version to send. Default: the highest that both nodes support. */
  readonly version?: number
  readonly handle: (services: S, request: never, from: PeerContext) => unknown
}

export interface PeerCall<A extends ApiName, S = BrokerServices> extends DeclaredCall<S> {
  readonly api: A
  /** For a long poll on a `forward` connection: returns how long the request may wait at the receiver. This time is added to the timeout. */
  readonly waitMs?: (request: RequestInputOf<A>) => number
  /** Applies the timeout to a local call too. Set it if the handler has no deadline of its own. */
  readonly timesOutLocally?: true
  /** The handler. It runs without authorization: the sender is a broker, and has already authorized any user that it acts for. */
  readonly handle: PeerHandler<A, S>
}

/**
 * The context in which a declared call runs the handler of a client API.
 *
 * @param principal - Whose share of the memory budgets the request uses. It grants no rights.
 */
export function internalContext(
  { apiVersion, connection }: PeerContext,
  principal: Principal,
): RequestContext {
  return {
    apiVersion,
    clientId: null,
    clientHost: '',
    principal,
    listenerName: '',
    transport: 'tcp',
    subprotocol: 'kafka',
    isForwarded: false,
    isInternal: true,
    requestBytes: 0,
    answerBytesMax: Infinity,
    // The cast is safe: only quotas and the admission control of client requests call `mute`, and neither applies here.
    connection: connection as RequestContext['connection'],
    channel: connection,
  }
}
