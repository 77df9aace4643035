/**
 * DescribeCluster (API key 60): the brokers of the cluster and its id (KIP-700), fenced ones on request (KIP-1073).
 * Only brokers can be asked for.
 */
import type {
  DescribeClusterRequest,
  DescribeClusterResponseInput,
} from '../../../protocol/messages/describe-cluster.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { findClientAddress } from '../../config/client-addresses.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { CLUSTER_OPERATIONS } from '../authorized-operations.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { advertisedControllerId } from '../controller-requests.ts'
import { clusterOperations } from './cluster-rules.ts'
import { BY_STATE } from '../api-limits.ts'
import { ZERO_UUID } from '../../../bytes/uuid.ts'

const BROKERS = 1
const CONTROLLERS = 2

export const describeClusterApi = anyBroker<'DescribeCluster'>(
  async ({ access }, request, next) => {
    const response = await next(request)
    if (!request.includeClusterAuthorizedOperations) return response
    return { ...response, clusterAuthorizedOperations: clusterOperations(access) }
  },
  handleDescribeCluster,
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)

export function handleDescribeCluster(
  services: BrokerServices,
  request: DescribeClusterRequest,
  context: RequestContext,
): DescribeClusterResponseInput {
  const { leaderId } = services.controller
  const isForBrokers = request.endpointType === BROKERS
  const brokers = [...services.image().brokers.values()].sort((a, b) => a.id - b.id)
  const error =
    request.endpointType === CONTROLLERS ? 'MISMATCHED_ENDPOINT_TYPE' : 'UNSUPPORTED_ENDPOINT_TYPE'
  return {
    errorCode: errorCode(isForBrokers ? 'NONE' : error),
    errorMessage: isForBrokers
      ? null
      : `Cannot describe endpoint type ${request.endpointType}: this listener serves type ${BROKERS} (brokers)`,
    endpointType: request.endpointType,
    clusterId: services.clusterId,
    foundingId: services.foundingId() ?? ZERO_UUID,
    controllerId: advertisedControllerId(services),
    ...(leaderId !== null && services.image().dedicatedControllers.includes(leaderId)
      ? { dedicatedControllerId: leaderId }
      : {}),
    brokers: !isForBrokers
      ? []
      : brokers.flatMap((broker) => {
          const { id, rack, isFenced } = broker
          const address = findClientAddress(services.config, context, broker)
          if (address === null || (isFenced && !request.includeFencedBrokers)) return []
          return [{ brokerId: id, ...address, rack, isFenced }]
        }),
    ...(request.includeClusterAuthorizedOperations
      ? { clusterAuthorizedOperations: CLUSTER_OPERATIONS }
      : {}),
  }
}
