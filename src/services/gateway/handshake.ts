/**
 * The requests by which a sender of webhooks checks a URL before it delivers. The URL names the sender's kind in `handshake`.
 *
 * Invariants:
 * - A handshake writes no record.
 * - No request that a browser can send counts as a sender's. A page cannot set `Origin`, and a browser puts a scheme or `null` there.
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

/** @throws {GatewayError} */
export function parseHandshake(query: URLSearchParams): Handshake | null {
  const name = query.get('handshake')
  if (name === null || name === 'slack' || name === 'cloudevents') return name
  throw badRequest('handshake must be slack or cloudevents')
}

/** The text that Slack expects back, or null for any other body. @throws {GatewayError} */
export function findSlackChallenge(body: Uint8Array): string | null {
  const text = findText(body)
  if (text?.includes(SLACK_VERIFICATION) !== true) return null
  let json: unknown
  try {
    json = JSON.parse(shallowJson(text, 1))
  } catch (error) {
    // The body's format decides whether it has to be JSON.
    if (error instanceof SyntaxError) return null
    throw error
  }
  if (!isObject(json) || json['type'] !== SLACK_VERIFICATION) return null
  if (typeof json['challenge'] !== 'string') throw badRequest(`its ${SLACK_VERIFICATION} has no challenge`)
  return json['challenge']
}

/** Slack's notice that it is dropping events. Unlike an event, it has no ID. */
export function isSlackNotice(fields: unknown): boolean {
  return isObject(fields) && fields['type'] === 'app_rate_limited'
}

/** Whether an OPTIONS request is the handshake of CloudEvents, and not a browser's preflight. */
export function isValidationRequest(request: HttpRequest): boolean {
  return request.headers.has('webhook-request-origin') && hasCloudEventsHandshake(request)
}

/** It needs no login, because it grants no right. The callback URL that a sender may offer is never called. @throws {GatewayError} */
export function validationResponse({ headers }: HttpRequest): HttpResponse {
  const origin = headers.get('webhook-request-origin') ?? ''
  if (!HOST_NAME.test(origin)) throw badRequest('WebHook-Request-Origin must be a host name')
  return {
    status: 200,
    headers: { allow: 'POST, OPTIONS', 'webhook-allowed-origin': origin, 'webhook-allowed-rate': '*' },
    body: '',
  }
}

/** A sender of CloudEvents puts its host name in `Origin`, which would otherwise mark the request as a page's. */
export function isFromCloudEventsSender(request: HttpRequest): boolean {
  const { method, headers } = request
  return (
    (method === 'POST' || method === 'OPTIONS') &&
    HOST_NAME.test(headers.get('origin') ?? '') &&
    !headers.has('sec-fetch-site') &&
    hasCloudEventsHandshake(request)
  )
}

/** As `isFromPage`, except for a sender of CloudEvents. */
export function isFromBrowser(request: HttpRequest): boolean {
  return isFromPage(request) && !isFromCloudEventsSender(request)
}

function hasCloudEventsHandshake({ query }: HttpRequest): boolean {
  return new URLSearchParams(query).get('handshake') === 'cloudevents'
}
