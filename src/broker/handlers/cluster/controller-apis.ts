/** Declarations of the cluster APIs that the controller handles. */
import type { ClientApiName } from '../../../protocol/apis.ts'
import { BalanceAction } from '../../../protocol/messages/balance-cluster.ts'
import { BucketAction } from '../../../protocol/messages/remote-logs.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { ControllerApi } from '../../cluster/controller-gateway.ts'
import { anyBroker } from '../api-declaration.ts'
import type { ApiDeclaration } from '../api-declaration.ts'
import { askController, askControllerToGrow } from '../controller-requests.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { controllerDenial, onCluster, onController } from './cluster-rules.ts'
import { configRules } from './config-rules.ts'

export const controllerApis = {
  AlterConfigs: anyBroker(configRules.AlterConfigs, askControllerToGrow('AlterConfigs')),
  AlterClientQuotas: controllerApi('AlterClientQuotas', 'ALTER_CONFIGS'),
  ElectLeaders: anyBroker(
    onCluster<'ElectLeaders'>('ALTER', (request, call) => ({
      ...controllerDenial('ElectLeaders', request, call),
      // Version 0 has errors for partitions only.
      errorCode: call.context.apiVersion === 0 ? 0 : CLUSTER_DENIED.errorCode,
    })),
    askController('ElectLeaders'),
  ),
  ListPartitionReassignments: controllerApi('ListPartitionReassignments', 'DESCRIBE'),
  AlterPartitionReassignments: controllerApi('AlterPartitionReassignments', 'ALTER'),
  AddRaftVoter: controllerApi('AddRaftVoter', 'ALTER'),
  RemoveRaftVoter: controllerApi('RemoveRaftVoter', 'ALTER'),
  UpdateFeatures: controllerApi('UpdateFeatures', 'ALTER'),
  UnregisterBroker: controllerApi('UnregisterBroker', 'ALTER'),
  BalanceCluster: anyBroker<'BalanceCluster'>((call, request, next) => {
    const isRead = request.action === BalanceAction.DESCRIBE || request.action === BalanceAction.PLAN
    return onController('BalanceCluster', isRead ? 'DESCRIBE' : 'ALTER')(call, request, next)
  }, askController('BalanceCluster')),
  DrainBroker: controllerApi('DrainBroker', 'ALTER'),
  CreateRestorePoint: controllerApi('CreateRestorePoint', 'ALTER'),
  RestoreFromBucket: controllerApi('RestoreFromBucket', 'ALTER'),
  ManageBucket: anyBroker<'ManageBucket'>((call, request, next) => {
    const isRead = request.action === BucketAction.LIST
    return onController('ManageBucket', isRead ? 'DESCRIBE' : 'ALTER')(call, request, next)
  }, askController('ManageBucket')),
}

/** Declares an API that needs one operation on the cluster and is forwarded to the controller. */
export function controllerApi<K extends ControllerApi & ClientApiName>(
  api: K,
  operation: OperationName,
): ApiDeclaration<K> {
  return anyBroker(onController(api, operation), askController(api))
}
