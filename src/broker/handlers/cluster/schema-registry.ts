/** SchemaRegistry (API key 1020) and its forwarded form. The registry authorizes each route itself, as it does for HTTP. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { principalOf } from '../../authorization/forwarded-principal.ts'
import type { BrokerServices } from '../../services.ts'
import { anyBroker } from '../api-declaration.ts'
import { unrestricted } from '../rule.ts'

export const schemaRegistryApi = anyBroker<'SchemaRegistry'>(
  unrestricted,
  async ({ schemas }, request, context) => {
    const { principal, clientHost, clientId } = context
    const reply = await schemas.serve({ ...request, requester: { principal, clientHost, clientId } })
    return { throttleTimeMs: 0, errorCode: 0, errorMessage: null, ...reply }
  },
)

export function handleForwardedSchemaRequest(
  { schemas }: BrokerServices,
  request: RequestOf<'ForwardSchemaRequest'>,
): Promise<ResponseInputOf<'ForwardSchemaRequest'>> {
  const { clientHost, clientId, isFromBroker } = request
  return schemas.serveForwarded({
    ...request,
    requester: isFromBroker ? null : { principal: principalOf(request), clientHost, clientId },
  })
}
