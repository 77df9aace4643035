/** Authorization of HTTP requests. */
import type { HttpRequest } from '../../env/index.ts'
import type { Principal } from '../../security/principal.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { HttpAccess } from './http-endpoint.ts'
import { clientHostOf } from '../config/client-addresses.ts'
import type { Authorizer } from '../authorization/authorizer.ts'

/**
 * @param authorizer - Null while the broker's metadata may be incomplete.
 * @param principal - Null if the listener requires credentials and the request has no valid ones.
 */
export function httpAccess(
  config: BrokerConfig,
  authorizer: Authorizer | null,
  request: HttpRequest,
  principal: Principal | null,
): HttpAccess {
  if (principal === null) return 'unauthenticated'
  if (authorizer === null)
    return config.authorizerClassName === '' && principal.scope === undefined ? 'allowed' : 'starting'
  const requester = { principal, clientHost: clientHostOf(request.remote ?? ''), clientId: null }
  const access = authorizer.accessOf(requester, `${request.method} ${request.path}`)
  return access === null || access.check('DESCRIBE', 'CLUSTER') ? 'allowed' : 'denied'
}
