/**
 * The steps of a decoded client request, in order. Direct and forwarded requests both start at `serveRequest`, and no other code
 * calls a handler for a client.
 *
 *   1. Check the request against its user's share of memory.
 *   2. Wait while the user has too many unread responses.
 *   3. Forward the request if another broker must handle it. That broker starts again at step 1.
 *   4. Start metering for the client's quotas, which are charged when the later steps return.
 *   5. Authorize the request.
 *   6. Check the limits on the state that the request leaves behind.
 *   7. Call the handler.
 *   8. Write the audit log.
 *
 * The steps know no API by name: the differences between APIs are in their declarations (`api-declaration.ts`).
 *
 * Invariant: nothing is awaited before step 3 of a pipelined request, or between steps 4 and 7 of any request. The requests of a
 * connection therefore keep their order. Data plane.
 */
import { sleep } from '../../base/wait.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { UNSENT_RETRY_MS } from '../limits/unsent-responses.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { ServedApi } from './api-table.ts'
import { auditChanges, isAudited } from './change-audit.ts'
import { busy, reject } from './rejections.ts'
import { admitToMemory, chargeState, estimateMemory, findStateLimit } from './request-admission.ts'
import type { Served } from './rule.ts'

/** A decoded request of a client, with everything that its steps need. */
export interface ClientCall {
  readonly services: BrokerServices
  readonly api: ServedApi
  readonly body: RequestOf<ClientApiName>
  readonly context: RequestContext
}

/** Null if the client gets no response. */
export type LocalResponse = ResponseInputOf<ClientApiName> | null

/** Sends a request to the broker that must handle it, or calls `serveLocally` if that is this broker. */
export interface Forwarder<Call, Response> {
  handle(call: Call): Response | Promise<Response>
}

type Result<Response> = Response | LocalResponse | Promise<Response | LocalResponse>

/**
 * Serves a request, beginning with steps 1 and 2, which apply only to a user whose memory is limited.
 *
 * @param forwarder - Null if the request must not be forwarded.
 */
export function serveRequest<Call extends ClientCall, Response = never>(
  call: Call,
  forwarder: Forwarder<Call, Response> | null,
): Result<Response> {
  const { services, api, body, context } = call
  const { limits } = services
  const user = limits.userOf(context)
  if (user === null) return route(call, forwarder)

  const bytes = estimateMemory(call)
  const failure = admitToMemory(call, user, bytes)
  if (failure !== null) return reject(services, api, body, context, failure)

  const result = mustWaitForReader(call, user)
    ? routeAfterReader(call, forwarder, user)
    : route(call, forwarder)
  if (result instanceof Promise) {
    const release = (): void => limits.requests.add(user, -bytes)
    limits.requests.add(user, bytes)
    result.then(release, release)
  }
  return result
}

/** Whether the user must first read earlier responses. A pipelined request never waits, because later requests would overtake it. */
function mustWaitForReader({ services, api }: ClientCall, user: string): boolean {
  return api.pipelining === 'none' && api.response !== 'fixed' && services.limits.unsent.isFull(user)
}

async function routeAfterReader<Call extends ClientCall, Response>(
  call: Call,
  forwarder: Forwarder<Call, Response> | null,
  user: string,
): Promise<Response | LocalResponse> {
  const { services, api, body, context } = call
  const { clock, config } = services
  const deadlineMs = clock.monotonicMs() + config.sendStallMs
  do {
    await sleep(clock, UNSENT_RETRY_MS)
    if (context.connection.isEnding && !context.isForwarded) return null
    if (!mustWaitForReader(call, user)) return route(call, forwarder)
  } while (clock.monotonicMs() < deadlineMs)
  const limit = "the user's unread responses exceed its share of memory.in.flight.max.bytes"
  return reject(services, api, body, context, busy(api, limit))
}

/**
 * Step 3 of serving a request: forwards it if necessary. A client over TCP finds the right broker itself, so only the requests of
 * WebSocket clients are forwarded.
 */
function route<Call extends ClientCall, Response>(
  call: Call,
  forwarder: Forwarder<Call, Response> | null,
): Result<Response> {
  if (forwarder === null || call.api.forwarding === null || call.context.transport !== 'websocket')
    return serveLocally(call)
  return forwarder.handle(call)
}

/**
 * Step 4 of serving a request: starts metering for the client's quotas. The later steps get their own context, because a quota
 * can lower the size limit of a fetch response.
 */
export function serveLocally(call: ClientCall): Served<ClientApiName> {
  const { services, api, body, context } = call
  if (services.image().quotas.size === 0) return authorize(call)
  return services.quotas.meter(api, context, (limited) =>
    authorize({ services, api, body, context: limited }),
  )
}

/** Step 5. The API's rule passes on the allowed part of the request, and adds errors for the rest to the response. */
function authorize(call: ClientCall): Served<ClientApiName> {
  const { services, api, body, context } = call
  const access = services.authorizer.accessOf(context, api.name)
  if (access === null) return handle(call, body, isAudited(services, context))
  return api.authorize({ access, services, context }, body, (allowed) => handle(call, allowed, true))
}

/**
 * Steps 6 to 8 of serving a request: checks the limits on retained state, calls the handler and writes the audit log, for the
 * authorized part of the request.
 */
function handle(
  call: ClientCall,
  allowed: RequestOf<ClientApiName>,
  hasAuditLog: boolean,
): Served<ClientApiName> {
  const { services, api, context } = call
  const { retains } = api
  let served: Served<ClientApiName>
  if (retains === undefined) served = api.handle(services, allowed, context)
  else {
    const items = retains.items(allowed, services)
    const limit = findStateLimit(call, items)
    if (limit !== null) served = retains.reject(allowed, limit, context.apiVersion)
    else {
      served = api.handle(services, allowed, context)
      chargeState(call, items, served)
    }
  }
  return hasAuditLog ? auditChanges(services.authorizer.audit, api, allowed, context, served) : served
}
