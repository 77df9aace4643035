/** Builds the errors and responses for requests that exceed a limit (docs/reference/limits.md). */
import { SizeLimitError } from '../../bytes/size-limit-error.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorResponse, type RequestFailure } from '../../protocol/error-response.ts'
import { encodeBoundedResponse, type RequestHeader } from '../../protocol/frame.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { ServedApi } from './api-table.ts'

/** The retriable error for a user whose other requests or responses have used up its share of a budget. */
export function busy({ name, retryError }: ServedApi, limit: string): RequestFailure {
  return { error: retryError, message: `Cannot handle ${name}: ${limit}. Retry later` }
}

export function requestTooLarge(api: ClientApiName, limit: string): RequestFailure {
  return { error: 'POLICY_VIOLATION', message: `Cannot handle ${api}: ${limit}. Request fewer items` }
}

/** The error for a response that is too large. The handler has already run, so the error must not imply that nothing changed. */
function responseTooLarge({ name, isReadOnly }: ServedApi, sizeMax: number): RequestFailure {
  const cause = `Cannot respond to ${name}: the response exceeds ${sizeMax} bytes (socket.response.max.bytes)`
  return isReadOnly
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
  api: ServedApi,
  request: RequestOf<ClientApiName> | null,
  context: RequestContext,
  failure: RequestFailure,
): ResponseInputOf<ClientApiName> | null {
  services.limits.report(api.name, context, failure.message)
  const response = errorResponse(api.name, context.apiVersion, request, failure)
  if (response === null) context.connection.close(failure.message)
  return response && { ...response, ...api.rejectionFields?.(services, context) }
}

/**
 * Encodes the response, or an error if it exceeds `sizeMax`.
 *
 * @returns Null if the connection is closed instead.
 */
export function encodeOrReject(
  services: BrokerServices,
  api: ServedApi,
  request: {
    readonly header: RequestHeader
    readonly body: RequestOf<ClientApiName> | null
  },
  context: RequestContext,
  response: ResponseInputOf<ClientApiName>,
  sizeMax: number,
): Uint8Array[] | null {
  const { name } = api
  const { header, body } = request
  const frame = encodeWithin(name, header, response, sizeMax)
  if (frame !== null) return frame
  const failure = responseTooLarge(api, sizeMax)
  const rejection = reject(services, api, body, context, failure)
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
