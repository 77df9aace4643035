/**
 * Rejects a request that exceeds a Millrace broker's limit on array items or text. The broker stops decoding such a request, and
 * for most APIs can only close the connection, which the client would mistake for a retriable failure. Apache Kafka has no such
 * limits.
 */
import { apis, type ApiName, type RequestInputOf } from '../protocol/apis.ts'
import { errorCode } from '../protocol/errors.ts'
import { decodeRequest, encodeRequest, ITEMS_PER_REQUEST_MAX, RequestLimitError } from '../protocol/frame.ts'
import { countItems } from '../protocol/schema/request-cost.ts'
import { brokerError } from './client-error.ts'

/**
 * A cheap check of whether the request may exceed the item limit. It overestimates, because it also counts arrays that the
 * request's version omits.
 */
export function mayHaveTooManyItems<A extends ApiName>(api: A, body: RequestInputOf<A>): boolean {
  return countItems(apis[api].request.shape, body) > ITEMS_PER_REQUEST_MAX
}

/** Decodes the request as a broker would. @throws {ClientError} `POLICY_VIOLATION`. */
export function checkRequestLimits<A extends ApiName>(
  api: A,
  version: number,
  body: RequestInputOf<A>,
): void {
  const pieces = encodeRequest(api, version, 0, null, body)
  const size = pieces.reduce((sum, { length }) => sum + length, 0)
  // Skip the check for a request this small. Each array item takes at least one byte, so it cannot exceed the item limit, and the
  // limit on text is higher.
  if (size <= ITEMS_PER_REQUEST_MAX) return
  const frame = new Uint8Array(size)
  let position = 0
  for (const piece of pieces) {
    frame.set(piece, position)
    position += piece.length
  }
  try {
    decodeRequest(frame)
  } catch (error) {
    if (!(error instanceof RequestLimitError)) throw error
    const detail = `${error.limit}. Divide it into several calls`
    throw brokerError(`Cannot send ${api}`, errorCode('POLICY_VIOLATION'), detail)
  }
}
