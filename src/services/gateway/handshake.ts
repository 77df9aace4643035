/**
 * Webhook handshakes: the requests with which Slack or a CloudEvents sender validates a URL before it
 * delivers events. The URL's `handshake` parameter selects the protocol.
 *
 * Invariants:
 * - A handshake writes no record.
 * - A request from a browser is never mistaken for one from a CloudEvents sender. A CloudEvents sender puts a
 *   bare host name, such as `example.com`, in the `Origin` header. A browser sends a URL with a scheme, such
 *   as `https://example.com`, or `null`. A page cannot override that header.
 *
 * @see Slack's Events API, `url_verification`, and CloudEvents 1.0, HTTP Web Hooks for Event Delivery, section 4.
 */
import { isFromPage } from '../../broker/http/web-page.ts'
import type { HttpRequest, HttpResponse } from '../../env/index.ts'
import { isObject } from '../../schemas/core/exact-json.ts'
import { badRequest } from './gateway-error.ts'
import { findText } from './record-event.ts'
import { shallowJson } from './scan-json.ts'

export type Handshake = 'slack' | 'cloudevents'

const HOST_NAME = /^(?!null$)[\w-]+(\.[\w-]+)*\.?$/i
const SLACK_VERIFICATION = 'url_verification'

/**
 * Reads the URL's `handshake` parameter. Returns null if it is absent.
 *
 * @throws {GatewayError} If the value is unknown.
 */
export function parseHandshake(query: URLSearchParams): Handshake | null {
  const name = query.get('handshake')
  if (name === null || name === 'slack' || name === 'cloudevents') return name
  throw badRequest('handshake must be slack or cloudevents')
}

/**
 * Returns the challenge of a Slack `url_verification` request, which the response must echo. Returns null for
 * any other body.
 *
 * @throws {GatewayError} If the verification request has no challenge.
 */
export function findSlackChallenge(body: Uint8Array): string | null {
  const text = findText(body)
  if (text?.includes(SLACK_VERIFICATION) !== true) return null
  let json: unknown
  try {
    json = JSON.parse(shallowJson(text, 1))
  } catch (error) {
    // A body that is not JSON is not a challenge. If the request requires JSON, `parseRecords` rejects it later.
    if (error instanceof SyntaxError) return null
    throw error
  }
  if (!isObject(json) || json['type'] !== SLACK_VERIFICATION) return null
  if (typeof json['challenge'] !== 'string') throw badRequest(`its ${SLACK_VERIFICATION} has no challenge`)
  return json['challenge']
}

/**
 * Whether the body is Slack's notice that it is dropping events because of its rate limit. Unlike a Slack
 * event, the notice has no ID.
 */
export function isSlackNotice(fields: unknown): boolean {
  return isObject(fields) && fields['type'] === 'app_rate_limited'
}

/** Whether an OPTIONS request is a CloudEvents validation request, and not a browser's CORS preflight. */
export function isValidationRequest(request: HttpRequest): boolean {
  return request.headers.has('webhook-request-origin') && hasCloudEventsHandshake(request)
}

/**
 * The response that accepts a CloudEvents validation request. The request needs no authentication, because
 * the response grants no access: each later POST is authenticated itself. The gateway never calls the
 * callback URL that a sender may offer.
 *
 * @throws {GatewayError} If `WebHook-Request-Origin` is not a host name.
 */
export function validationResponse({ headers }: HttpRequest): HttpResponse {
  const origin = headers.get('webhook-request-origin') ?? ''
  if (!HOST_NAME.test(origin)) throw badRequest('WebHook-Request-Origin must be a host name')
  return {
    status: 200,
    headers: { allow: 'POST, OPTIONS', 'webhook-allowed-origin': origin, 'webhook-allowed-rate': '*' },
    body: '',
  }
}

/**
 * Whether the request comes from a CloudEvents sender. Such a sender puts its host name in `Origin`, so
 * without this check it would be treated as a web page.
 */
export function isFromCloudEventsSender(request: HttpRequest): boolean {
  const { method, headers } = request
  return (
    (method === 'POST' || method === 'OPTIONS') &&
    HOST_NAME.test(headers.get('origin') ?? '') &&
    !headers.has('sec-fetch-site') &&
    hasCloudEventsHandshake(request)
  )
}

/**
 * Whether the request comes from a web page. A CloudEvents sender does not count, although it sends an
 * `Origin` header.
 */
export function isFromBrowser(request: HttpRequest): boolean {
  return isFromPage(request) && !isFromCloudEventsSender(request)
}

function hasCloudEventsHandshake({ query }: HttpRequest): boolean {
  return new URLSearchParams(query).get('handshake') === 'cloudevents'
}
