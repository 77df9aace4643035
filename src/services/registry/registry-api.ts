/** SchemaRegistry (API key 1020) and its forwarded form. The registry authorizes each route itself, as it does for HTTP. */
import type { RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { principalOf } from '../../broker/authorization/forwarded-principal.ts'
import { anyBroker } from '../../broker/handlers/api-declaration.ts'
import { unrestricted } from '../../broker/handlers/rule.ts'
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

export function handleForwardedSchemaRequest(
  { schemas }: RegistryParts,
  request: RequestOf<'ForwardSchemaRequest'>,
): Promise<ResponseInputOf<'ForwardSchemaRequest'>> {
  const { clientHost, clientId, isFromBroker } = request
  return schemas.serveForwarded({
    ...request,
    requester: isFromBroker ? null : { principal: principalOf(request), clientHost, clientId },
  })
}
