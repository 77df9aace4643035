/** SchemaRegistry (API key 1020) and its forwarded form. The registry authorizes each route itself, as it does for HTTP. */
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { principalOf } from '../../broker/authorization/forwarded-principal.ts'
import { anyBroker } from '../../broker/handlers/api-declaration.ts'
import { unrestricted } from '../../broker/handlers/rule.ts'
import { REGISTRY_TIMEOUT_MS } from './registry-call.ts'
import type { RegistryServer } from './registry-server.ts'
import { BY_STATE } from '../../broker/handlers/api-limits.ts'
import type { BrokerServices } from '../../broker/services.ts'

export interface RegistryParts {
  readonly schemas: RegistryServer
}

export const schemaRegistryApi = anyBroker<'SchemaRegistry', BrokerServices & RegistryParts>(
  unrestricted,
  async ({ schemas }, request, context) => {
    const { principal, clientHost, clientId } = context
    const reply = await schemas.serve({ ...request, requester: { principal, clientHost, clientId } })
    return { throttleTimeMs: 0, errorCode: 0, errorMessage: null, ...reply }
  },
  {
    // The registry bounds its own requests and state.
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: 'audited by its handler',
  },
)

/** The extra time allowed for a forwarded request, in case a job starts just before the deadline and must then be committed. */
export const FORWARD_GRACE_MS = 25_000

export const FORWARD_READ: PeerCall<'ForwardSchemaRequest', RegistryParts> = {
  api: 'ForwardSchemaRequest',
  connection: 'schema-reads',
  timeoutMs: REGISTRY_TIMEOUT_MS + FORWARD_GRACE_MS,
  handle: handleForwardedSchemaRequest,
}

/** Forwards any request that may be slow. It has its own connection, so that reads do not wait behind it. */
export const FORWARD_WRITE: typeof FORWARD_READ = { ...FORWARD_READ, connection: 'schema-writes' }

function handleForwardedSchemaRequest(
  { schemas }: RegistryParts,
  request: RequestOf<'ForwardSchemaRequest'>,
): Promise<ResponseInputOf<'ForwardSchemaRequest'>> {
  const { clientHost, clientId, isFromBroker } = request
  return schemas.serveForwarded({
    ...request,
    requester: isFromBroker ? null : { principal: principalOf(request), clientHost, clientId },
  })
}
