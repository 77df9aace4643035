/** Authorization rules for APIs that need one operation on the cluster. */
import type { ApiName, RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { ControllerApi } from '../../cluster/controller-gateway.ts'
import { CLUSTER_OPERATIONS } from '../authorized-operations.ts'
import type { Access } from '../../authorization/authorizer.ts'
import { CLUSTER_DENIED, type Call, type Rule } from '../rule.ts'

/** The value of a `clusterAuthorizedOperations` field. */
export function clusterOperations(access: Access): number {
  return access.allows('DESCRIBE', 'CLUSTER') ? access.operations('CLUSTER') & CLUSTER_OPERATIONS : 0
}

export function onCluster<K extends ApiName>(
  operation: OperationName,
  denial: (request: RequestOf<K>, call: Call) => ResponseInputOf<K>,
): Rule<K> {
  return (call, request, next) =>
    call.access.check(operation, 'CLUSTER') ? next(request) : denial(request, call)
}

export function onController<K extends ControllerApi>(api: K, operation: OperationName): Rule<K> {
  return onCluster<K>(operation, (request, call) => controllerDenial(api, request, call))
}

export function controllerDenial<K extends ControllerApi>(
  api: K,
  request: RequestOf<K>,
  { services }: Call,
): ResponseInputOf<K> {
  return services.controller.errorResponse(
    api,
    request,
    'CLUSTER_AUTHORIZATION_FAILED',
    CLUSTER_DENIED.errorMessage ?? '',
  )
}
