/** Authorization of the APIs that need one operation on the cluster. */
import type { ApiName, RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { ControllerApi } from '../../cluster/controller-gateway.ts'
import { CLUSTER_OPERATIONS } from '../authorized-operations.ts'
import type { Access } from '../../authorization/authorizer.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import type { Call, Rule } from '../rule.ts'

const describeCluster: Rule<'DescribeCluster'> = async ({ access }, request, next) => {
  const response = await next(request)
  if (!request.includeClusterAuthorizedOperations) return response
  return { ...response, clusterAuthorizedOperations: clusterOperations(access) }
}

export const clusterRules = {
  DescribeCluster: describeCluster,
  DescribeLogDirs: onCluster<'DescribeLogDirs'>('DESCRIBE', () => ({ ...CLUSTER_DENIED, results: [] })),
  DescribeAcls: onCluster<'DescribeAcls'>('DESCRIBE', () => ({ ...CLUSTER_DENIED, resources: [] })),
  DescribeQuorum: onCluster<'DescribeQuorum'>('DESCRIBE', () => ({
    ...CLUSTER_DENIED,
    topics: [],
    nodes: [],
  })),
  DescribeClientQuotas: onCluster<'DescribeClientQuotas'>('DESCRIBE_CONFIGS', () => ({
    ...CLUSTER_DENIED,
    entries: null,
  })),
  ListConfigResources: onCluster<'ListConfigResources'>('DESCRIBE_CONFIGS', () => ({
    ...CLUSTER_DENIED,
    configResources: [],
  })),
  ElectLeaders: onCluster<'ElectLeaders'>('ALTER', (request, call) => ({
    ...controllerDenial('ElectLeaders', request, call),
    // Version 0 has errors for partitions only.
    errorCode: call.context.apiVersion === 0 ? 0 : CLUSTER_DENIED.errorCode,
  })),
  ListPartitionReassignments: onController('ListPartitionReassignments', 'DESCRIBE'),
  AlterPartitionReassignments: onController('AlterPartitionReassignments', 'ALTER'),
  AddRaftVoter: onController('AddRaftVoter', 'ALTER'),
  RemoveRaftVoter: onController('RemoveRaftVoter', 'ALTER'),
  UpdateFeatures: onController('UpdateFeatures', 'ALTER'),
  UnregisterBroker: onController('UnregisterBroker', 'ALTER'),
  DrainBroker: onController('DrainBroker', 'ALTER'),
  DescribeUserScramCredentials: onCluster<'DescribeUserScramCredentials'>('DESCRIBE', ({ users }) => ({
    ...CLUSTER_DENIED,
    results: (users ?? []).map(({ name }) => ({ user: name, ...CLUSTER_DENIED, credentialInfos: [] })),
  })),
  AlterUserScramCredentials: onController('AlterUserScramCredentials', 'ALTER'),
  CreateAcls: onController('CreateAcls', 'ALTER'),
  DeleteAcls: onController('DeleteAcls', 'ALTER'),
  AlterClientQuotas: onController('AlterClientQuotas', 'ALTER_CONFIGS'),
}

/** The value of a `clusterAuthorizedOperations` field. */
export function clusterOperations(access: Access): number {
  return access.allows('DESCRIBE', 'CLUSTER') ? access.operations('CLUSTER') & CLUSTER_OPERATIONS : 0
}

function onCluster<K extends ApiName>(
  operation: OperationName,
  denial: (request: RequestOf<K>, call: Call) => ResponseInputOf<K>,
): Rule<K> {
  return (call, request, next) =>
    call.access.check(operation, 'CLUSTER') ? next(request) : denial(request, call)
}

function onController<K extends ControllerApi>(api: K, operation: OperationName): Rule<K> {
  return onCluster<K>(operation, (request, call) => controllerDenial(api, request, call))
}

function controllerDenial<K extends ControllerApi>(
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
