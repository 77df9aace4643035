/**
 * The only caller of handlers, for direct and forwarded requests: quotas, then authorization, then limits on state, the handler and the audit
 * log. Each step calls the next synchronously, so pipelined requests keep their order.
 */
import type { ClientApiName, RequestOf } from '../../protocol/apis.ts'
import { auditChanges, isAudited } from './change-audit.ts'
import type { Served } from './rule.ts'
import { admitState } from './admit-request.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import { declarationOf } from './index.ts'

export function serveRequest(
  services: BrokerServices,
  api: ClientApiName,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
): Served<ClientApiName> {
  if (services.image().quotas.size === 0) return authorizeAndHandle(services, api, request, context)
  return services.quotas.meter(api, context, (limited) => authorizeAndHandle(services, api, request, limited))
}

function authorizeAndHandle(
  services: BrokerServices,
  api: ClientApiName,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
): Served<ClientApiName> {
  const { handle, authorize } = declarationOf(api)
  const access = services.authorizer.accessOf(context, api)
  const admit = (allowed: RequestOf<ClientApiName>): Served<ClientApiName> =>
    admitState(services, api, allowed, context, handle)
  if (access === null && !isAudited(services, context)) return admit(request)
  const next = (allowed: RequestOf<ClientApiName>): Served<ClientApiName> =>
    auditChanges(services.authorizer.audit, api, allowed, context, admit(allowed))
  return access === null ? next(request) : authorize({ access, services, context }, request, next)
}
