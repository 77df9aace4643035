/** Declarations of the cluster APIs that the controller handles. */
import type { ClientApiName } from '../../../protocol/apis.ts'
import { BalanceAction } from '../../../protocol/messages/balance-cluster.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { ControllerApi } from '../../cluster/controller-gateway.ts'
import { anyBroker, READ_ONLY, type ApiDeclaration, type ApiTraits } from '../api-declaration.ts'
import { askController, askControllerToGrow } from '../controller-requests.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { controllerDenial, onCluster, onController } from './cluster-rules.ts'
import { configChanges, configRules } from './config-rules.ts'
import { entityKey } from '../../../security/quota.ts'
import { FIXED, BY_REQUEST, BY_STATE } from '../api-limits.ts'
import { partitionChanges } from '../change-audit.ts'
import { withKeystoreCheck } from './keystore-changes.ts'

export const controllerApis = {
  AlterConfigs: anyBroker(configRules.AlterConfigs, withKeystoreCheck(askControllerToGrow('AlterConfigs')), {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: configChanges,
  }),
  AlterClientQuotas: controllerApi('AlterClientQuotas', 'ALTER_CONFIGS', {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ entries }, response) =>
      entries.map(({ entity, ops }, index) => ({
        entity: entityKey(entity),
        quotas: ops.map(({ key, value, remove }) => `${key}=${remove ? 'none' : value}`).join(','),
        errorCode: response.entries[index]?.errorCode,
      })),
  }),
  ElectLeaders: anyBroker(
    onCluster<'ElectLeaders'>('ALTER', (request, call) => ({
      ...controllerDenial('ElectLeaders', request, call),
      // Version 0 has no top-level error code, only one for each partition.
      errorCode: call.context.apiVersion === 0 ? 0 : CLUSTER_DENIED.errorCode,
    })),
    askController('ElectLeaders'),
    {
      limits: BY_STATE,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: ({ electionType }, { replicaElectionResults }) =>
        replicaElectionResults.flatMap(({ topic, partitionResult }) =>
          partitionResult.map(({ partitionId, errorCode }) => ({
            topic,
            partition: partitionId,
            electionType,
            errorCode,
          })),
        ),
    },
  ),
  ListPartitionReassignments: controllerApi('ListPartitionReassignments', 'DESCRIBE', {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  }),
  AlterPartitionReassignments: controllerApi('AlterPartitionReassignments', 'ALTER', {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: (_, { responses, errorCode }) => (errorCode === 0 ? partitionChanges(responses) : [{ errorCode }]),
  }),
  AddRaftVoter: controllerApi('AddRaftVoter', 'ALTER', {
    limits: FIXED,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ voterId }, { errorCode }) => [{ voterId, errorCode }],
  }),
  RemoveRaftVoter: controllerApi('RemoveRaftVoter', 'ALTER', {
    limits: FIXED,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ voterId }, { errorCode }) => [{ voterId, errorCode }],
  }),
  UpdateFeatures: controllerApi('UpdateFeatures', 'ALTER', {
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ featureUpdates }, { errorCode }) =>
      featureUpdates.map(({ feature, maxVersionLevel }) => ({
        feature,
        featureLevel: maxVersionLevel,
        errorCode,
      })),
  }),
  UnregisterBroker: controllerApi('UnregisterBroker', 'ALTER', {
    limits: FIXED,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ brokerId }, { errorCode }) => [{ brokerId, errorCode }],
  }),
  BalanceCluster: anyBroker<'BalanceCluster'>(
    (call, request, next) => {
      const isRead = request.action === BalanceAction.DESCRIBE || request.action === BalanceAction.PLAN
      return onController('BalanceCluster', isRead ? 'DESCRIBE' : 'ALTER')(call, request, next)
    },
    askController('BalanceCluster'),
    {
      limits: BY_STATE,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: ({ action }, { errorCode }) =>
        action === BalanceAction.START || action === BalanceAction.CANCEL
          ? [{ action: action === BalanceAction.START ? 'start' : 'cancel', errorCode }]
          : [],
    },
  ),
  DrainBroker: controllerApi('DrainBroker', 'ALTER', {
    limits: FIXED,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ brokerId }, { errorCode }) => [{ brokerId, errorCode }],
  }),
}

/** Declares an API that needs one operation on the cluster and is forwarded to the controller. */
export function controllerApi<K extends ControllerApi & ClientApiName>(
  api: K,
  operation: OperationName,
  traits: ApiTraits<K>,
): ApiDeclaration<K> {
  return anyBroker(onController(api, operation), askController(api), traits)
}
