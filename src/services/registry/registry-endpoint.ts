/**
 * The schema registry over HTTP. A body is read only after the login has succeeded.
 *
 * Invariant: a web page cannot write. A browser would attach a remembered password or a client certificate to the request of any
 * page, so a request other than GET is refused if the browser marks it as coming from a page. Our own pages use their WebSocket.
 */
import type { HttpRequest, HttpResponse } from '../../env/index.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import type { Principal } from '../../security/principal.ts'
import { restrictedUser } from '../../broker/authorization/restricted-user.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { clientHostOf } from '../../broker/config/client-addresses.ts'
import { isFromPage } from '../../broker/http/web-page.ts'
import {
  BODY_BYTES_MAX,
  errorReply,
  NO_BODY,
  REGISTRY_TIMEOUT_MS,
  type RegistryReply,
} from './registry-call.ts'
import { bodyTooLarge, replying, type RegistryServer } from './registry-server.ts'

/** The response headers. A schema's text is served verbatim, so they stop a browser from treating it as a web page. */
const HEADERS = {
  'content-type': 'application/vnd.schemaregistry.v1+json',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "default-src 'none'; sandbox",
  'cross-origin-resource-policy': 'same-origin',
  'cache-control': 'no-store',
}
/** The accepted content types of a request body. An HTML form can send none of them. */
const BODY_TYPES = /^application\/(json|octet-stream|vnd\.schemaregistry(\.v1)?\+json)\s*(;|$)/i

/**
 * @param registry - Null while the broker starts.
 * @param principal - Null if the listener requires credentials and the request has no valid ones.
 */
export async function respondAsRegistry(
  registry: RegistryServer | null,
  config: BrokerConfig,
  request: HttpRequest,
  principal: Principal | null,
): Promise<HttpResponse> {
  if (registry === null) {
    const starting = new RegistryError(
      'NO_LEADER',
      'Cannot reach the schema registry: the broker is not serving. Retry later',
    )
    return { ...errorReply(starting), headers: HEADERS }
  }
  if (principal === null) {
    const error = new RegistryError(
      'UNAUTHENTICATED',
      'Cannot access the schema registry: valid credentials are required',
    )
    return {
      ...errorReply(error),
      headers: { ...HEADERS, 'www-authenticate': 'Basic realm="millrace", charset="UTF-8"' },
    }
  }
  const reply = await replying(() => serve(registry, config, request, principal))
  return {
    ...reply,
    headers: reply.status === 429 ? { ...HEADERS, 'retry-after': '1' } : HEADERS,
    keepsAlive: true,
  }
}

async function serve(
  registry: RegistryServer,
  config: BrokerConfig,
  request: HttpRequest,
  principal: Principal,
): Promise<RegistryReply> {
  const { method, path, query = '', headers, readBody } = request
  if (isFromPage(request) && method !== 'GET' && method !== 'HEAD')
    throw new RegistryError(
      'FORBIDDEN',
      `Cannot accept ${method} from a web page: use client.schemas() of millrace/browser`,
    )
  let body: Uint8Array | null = NO_BODY
  if (readBody !== undefined && (method === 'POST' || method === 'PUT')) {
    if (!BODY_TYPES.test(headers.get('content-type') ?? 'application/json'))
      throw new RegistryError(
        'UNSUPPORTED_MEDIA_TYPE',
        `Cannot read the request body: send it with Content-Type: ${HEADERS['content-type']}`,
      )
    const size = Number(headers.get('content-length') ?? BODY_BYTES_MAX)
    body =
      size > BODY_BYTES_MAX
        ? null
        : await registry.uploads.hold(restrictedUser(config, principal), size, () => readBody(BODY_BYTES_MAX))
  }
  if (body === null) throw bodyTooLarge()
  const requester = { principal, clientHost: clientHostOf(request.remote ?? ''), clientId: null }
  return registry.serve({
    method,
    target: `${path}?${query}`,
    body,
    requester,
    timeoutMs: REGISTRY_TIMEOUT_MS,
    whenSent: request.whenSent,
  })
}
