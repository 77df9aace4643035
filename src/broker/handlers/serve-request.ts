/**
 * The only caller of handlers, for direct and forwarded requests: quotas, then authorization, then limits on state, the handler and the audit
 * log. Each step calls the next synchronously, so pipelined requests keep their order.
 */
import type { ClientApiName, RequestOf } from '../../protocol/apis.ts'
import { auditChanges, isAudited } from './change-audit.ts'
import type { Served } from './rule.ts'
import { admitState } from './admit-request.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { ServedApi } from './api-table.ts'

export function serveRequest(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
): Served<ClientApiName> {
  if (services.image().quotas.size === 0) return authorizeAndHandle(services, api, request, context)
  return services.quotas.meter(api, context, (limited) => authorizeAndHandle(services, api, request, limited))
}

function authorizeAndHandle(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
): Served<ClientApiName> {
  const access = services.authorizer.accessOf(context, api.name)
  const admit = (allowed: RequestOf<ClientApiName>): Served<ClientApiName> =>
    admitState(services, api, allowed, context)
  if (access === null && !isAudited(services, context)) return admit(request)
  const next = (allowed: RequestOf<ClientApiName>): Served<ClientApiName> =>
    auditChanges(services.authorizer.audit, api, allowed, context, admit(allowed))
  return access === null ? next(request) : api.authorize({ access, services, context }, request, next)
}
