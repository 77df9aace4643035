/**
 * The gateway's HTTP routes, and its cross-origin rules for browsers.
 *
 * Invariant: a web page whose origin is not in `websocket.origins` can neither read nor write.
 *
 * A check of the Origin header is not enough for that, because DNS rebinding lets an attacker's page make same-origin
 * requests to the broker. The second defense depends on the listener:
 * - Without SASL, a browser's request must be addressed to one of the broker's own host names.
 * - With SASL, the attacker's page cannot log in, because it has no token.
 */
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import type { HttpGate } from '../../broker/network/http-gate.ts'
import { crc32c } from '../../bytes/crc32c.ts'
import type { HttpRequest, HttpResponse } from '../../env/index.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { GatewayError, unavailable } from './gateway-error.ts'
import type { Gateway } from './gateway.ts'
import {
  isValidationRequest,
  validationResponse,
  isFromBrowser,
  isFromCloudEventsSender,
} from './handshake.ts'
import { checkListed } from './listed-topics.ts'
import { parseUrl } from './produce-options.ts'
import { checkRecordParameters } from './produce-body.ts'
import type { Reply } from './produce-outcome.ts'
import { formatNotice } from './record-event.ts'

const STREAM_PATH = /^(?:\/topics\/([^/]+))?\/events$/
const PRODUCE_PATH = /^\/topics\/([^/]+)(?:\/partitions\/([^/]+))?\/?$/
const RETRY_MS_MIN = 250
/**
 * The range over which the clients' reconnection delays are spread. If 10,000 clients are disconnected at
 * once, they reconnect at 5,000 a second, which the default `max.connection.creation.rate` allows.
 */
const RETRY_SPREAD_MS = 2000

const COMMON_HEADERS = {
  'cache-control': 'no-store, no-transform',
  'x-content-type-options': 'nosniff',
  'cross-origin-resource-policy': 'same-origin',
}
const STREAM_HEADERS = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
const PREFLIGHT_HEADERS = {
  'access-control-allow-methods': 'GET, POST',
  // The `*` allows the extra request headers that tracing libraries and EventSource polyfills add.
  'access-control-allow-headers':
    'authorization, cache-control, content-type, idempotency-key, last-event-id, *',
  'access-control-max-age': '600',
}

export function isGatewayPath(path: string): boolean {
  return STREAM_PATH.test(path) || PRODUCE_PATH.test(path)
}

/**
 * Handles one HTTP request to a gateway path, and turns a `GatewayError` into an error response.
 *
 * @param gateway - Null while the broker is starting.
 */
export async function respondAsGateway(
  gateway: Gateway | null,
  config: BrokerConfig,
  request: HttpRequest,
  gate: HttpGate,
): Promise<HttpResponse> {
  let response: HttpResponse
  try {
    if (!config.isGatewayEnabled)
      throw new GatewayError(
        40400,
        'Cannot serve the request: the HTTP gateway is off. Start the broker with --http-gateway',
      )
    if (!isFromCloudEventsSender(request)) checkOrigin(request, gate)
    response = await route(gateway, config, request, gate)
    gateway?.countResponse(response.status)
  } catch (error) {
    if (!(error instanceof GatewayError)) throw error
    gateway?.countResponse(error.status)
    response = errorResponse(request, error)
  }
  const cors = request.hasAllowedOrigin === true && {
    'access-control-allow-origin': request.headers.get('origin')!,
    vary: 'origin',
  }
  return { ...response, headers: { ...COMMON_HEADERS, ...cors, ...response.headers } }
}

function checkOrigin({ headers, hasAllowedOrigin, isFromForeignPage }: HttpRequest, gate: HttpGate): void {
  // A browser sends no Origin header when it loads an image or a script, so Sec-Fetch-Site is checked too.
  const isCrossOrigin = headers.has('origin') || headers.get('sec-fetch-site')?.endsWith('-site') === true
  if (isCrossOrigin && hasAllowedOrigin !== true)
    throw new GatewayError(40303, 'Cannot serve this web page: add its origin to websocket.origins')
  if (isFromForeignPage === true && !gate.usesSasl)
    throw new GatewayError(42101, 'Cannot serve a browser under this host name: add it to websocket.hosts')
}

async function route(
  gateway: Gateway | null,
  config: BrokerConfig,
  request: HttpRequest,
  gate: HttpGate,
): Promise<HttpResponse> {
  const { method, path } = request
  if (method === 'OPTIONS' && methodOf(path) === 'POST' && isValidationRequest(request)) {
    // Validate the URL's parameters now. A mistake then fails the registration of the webhook, instead of
    // every later delivery.
    const [, topic, partition] = PRODUCE_PATH.exec(path)!
    if (gate.isAnonymous) checkListed(config, gate, 'post', topic!)
    checkRecordParameters(parseUrl(request).query, partition)
    return validationResponse(request)
  }
  if (method === 'OPTIONS') return { status: 200, headers: PREFLIGHT_HEADERS, body: '' }
  if (method !== methodOf(path))
    throw new GatewayError(
      40501,
      `Cannot serve ${method} here: use POST /topics/NAME or GET /topics/NAME/events`,
    )
  if (gateway === null) throw unavailable('the broker is starting')
  if (method === 'GET') {
    const stream = await gateway.follow(request, gate, STREAM_PATH.exec(path)![1])
    return { status: 200, headers: STREAM_HEADERS, body: streamPreamble(request), stream }
  }
  const [, topic, partition] = PRODUCE_PATH.exec(path)!
  const reply = await gateway.produce(request, gate, topic!, partition)
  return { ...jsonResponse(request, reply), keepsAlive: reply.keepsAlive }
}

function methodOf(path: string): string {
  return STREAM_PATH.test(path) ? 'GET' : 'POST'
}

function errorResponse(request: HttpRequest, { status, code, message }: GatewayError): HttpResponse {
  if (status !== 503 || request.method !== 'GET')
    return jsonResponse(request, { status, json: { error_code: code, message } })
  // EventSource never reconnects after an error status. So a temporary failure is sent as status 200 with an
  // `end` event.
  return {
    status: 200,
    headers: STREAM_HEADERS,
    body: streamPreamble(request) + formatNotice('end', { reason: 'unavailable', message }),
  }
}

function jsonResponse(request: HttpRequest, { status, json }: Reply): HttpResponse {
  const version = /^application\/vnd\.kafka[a-z.]*\.(v[12])\+/.exec(
    request.headers.get('content-type') ?? '',
  )?.[1]
  const headers = {
    'content-type': version === undefined ? 'application/json' : `application/vnd.kafka.${version}+json`,
    ...(status === 401 && {
      'www-authenticate': `${isFromBrowser(request) ? 'Bearer' : 'Basic'} realm="millrace"`,
    }),
    ...(status === 405 && { allow: `${methodOf(request.path)}, OPTIONS` }),
    ...((status === 429 || status === 503) && { 'retry-after': '1' }),
  }
  return { status, headers, body: `${JSON.stringify(json)}\n` }
}

/**
 * The first lines of an event stream: `retry:` and, for a client that resumes, `id:`.
 *
 * The `retry:` line sets the reconnection delay. The delay varies, so that clients do not all reconnect at once. It
 * comes from a hash of the client's address and port, because the gateway's random generator is not available while the
 * broker is starting.
 *
 * The `id:` line repeats the client's `Last-Event-ID` header. Under the HTML standard, the client would otherwise
 * forget that ID if the first event has no ID of its own.
 */
function streamPreamble({ remote = '', headers }: HttpRequest): string {
  const id = headers.get('last-event-id')
  return `retry: ${RETRY_MS_MIN + ((crc32c(toBytes(remote)) >>> 0) % RETRY_SPREAD_MS)}\n${id === undefined ? '' : `id: ${id}\n`}`
}
