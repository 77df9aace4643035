/** The errors of requests that exceed a bound, and the responses that carry them (docs/reference/limits.md). */
import { SizeLimitError } from '../../bytes/size-limit-error.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorResponse } from '../../protocol/error-response.ts'
import type { RequestFailure } from '../../protocol/error-response.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { encodeBoundedResponse } from '../../protocol/frame.ts'
import type { RequestHeader } from '../../protocol/frame.ts'
import { clusterFields } from './topics/metadata.ts'
import type { BrokerServices, RequestContext } from '../services.ts'

/** APIs that change nothing. */
const READS =
  /^(Fetch|Metadata|FindCoordinator|OffsetFetch|OffsetForLeaderEpoch|GetKey|WatchKeys|List.*|.*Describe.*)$/
/** APIs of a coordinator, whose clients do not retry REQUEST_TIMED_OUT. */
const COORDINATED =
  /Group|Heartbeat|Key|Lease|Revision|Txn|Transactions|^Offset(Commit|Fetch|Delete)$|^InitProducerId$/

/** Codes that clients retry silently. librdkafka passes REQUEST_TIMED_OUT in a Fetch to the application. */
const RETRY_ERRORS: { readonly [K in ClientApiName]?: ErrorName } = {
  Produce: 'NOT_LEADER_OR_FOLLOWER',
  Fetch: 'NOT_LEADER_OR_FOLLOWER',
  ListOffsets: 'NOT_LEADER_OR_FOLLOWER',
  OffsetForLeaderEpoch: 'NOT_LEADER_OR_FOLLOWER',
  Metadata: 'LEADER_NOT_AVAILABLE',
  FindCoordinator: 'COORDINATOR_NOT_AVAILABLE',
}

/** The user's other requests or responses take its share, so a retry can succeed. */
export function busy(api: ClientApiName, limit: string): RequestFailure {
  const error =
    RETRY_ERRORS[api] ?? (COORDINATED.test(api) ? 'COORDINATOR_LOAD_IN_PROGRESS' : 'REQUEST_TIMED_OUT')
  return { error, message: `Cannot handle ${api}: ${limit}. Retry later` }
}

export function requestTooLarge(api: ClientApiName, limit: string): RequestFailure {
  return { error: 'POLICY_VIOLATION', message: `Cannot handle ${api}: ${limit}. Request fewer items` }
}

/** The handler has run, so the error must not claim that nothing has changed. */
export function responseTooLarge(api: ClientApiName, sizeMax: number): RequestFailure {
  const cause = `Cannot respond to ${api}: the response exceeds ${sizeMax} bytes (socket.response.max.bytes)`
  return READS.test(api)
    ? { error: 'POLICY_VIOLATION', message: `${cause}. Request fewer items` }
    : { error: 'UNKNOWN_SERVER_ERROR', message: `${cause}. The request may have been applied` }
}

/**
 * Logs the failure, and closes the connection if the response cannot carry it.
 *
 * @param request - Null if it was too large to decode.
 */
export function reject(
  services: BrokerServices,
  api: ClientApiName,
  request: RequestOf<ClientApiName> | null,
  context: RequestContext,
  failure: RequestFailure,
): ResponseInputOf<ClientApiName> | null {
  services.limits.report(api, context, failure.message)
  const response = errorResponse(api, context.apiVersion, request, failure)
  if (response === null) context.connection.close(failure.message)
  if (response === null || api !== 'Metadata') return response
  // Clients replace their list of brokers with that of any Metadata response.
  return { ...(response as ResponseInputOf<'Metadata'>), ...clusterFields(services, context) }
}

/**
 * Encodes the response, or an error if it exceeds `sizeMax`.
 *
 * @returns Null if the connection is closed instead.
 */
export function encodeOrReject(
  services: BrokerServices,
  request: {
    readonly name: ClientApiName
    readonly header: RequestHeader
    readonly body: RequestOf<ClientApiName> | null
  },
  context: RequestContext,
  response: ResponseInputOf<ClientApiName>,
  sizeMax: number,
): Uint8Array[] | null {
  const { name, header, body } = request
  const frame = encodeWithin(name, header, response, sizeMax)
  if (frame !== null) return frame
  const failure = responseTooLarge(name, sizeMax)
  const rejection = reject(services, name, body, context, failure)
  const errorFrame = rejection && encodeWithin(name, header, rejection, sizeMax)
  if (errorFrame === null) context.connection.close(failure.message)
  return errorFrame
}

function encodeWithin(
  api: ClientApiName,
  { apiVersion, correlationId }: RequestHeader,
  response: ResponseInputOf<ClientApiName>,
  sizeMax: number,
): Uint8Array[] | null {
  try {
    return encodeBoundedResponse(api, apiVersion, correlationId, response, sizeMax)
  } catch (error) {
    if (error instanceof SizeLimitError) return null
    throw error
  }
}
