/**
 * DescribeCluster (API key 60): the brokers of the cluster and its id (KIP-700), fenced ones on request (KIP-1073).
 * A controller listener describes the voters instead (KIP-919).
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
import { isOnControllerListener } from '../../network/controller-listener.ts'

type Nodes = DescribeClusterResponseInput['brokers']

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
  const isController = isOnControllerListener(services.config, context.listenerName)
  const servedType = isController ? CONTROLLERS : BROKERS
  const isServed = request.endpointType === servedType
  const isKnown = request.endpointType === BROKERS || request.endpointType === CONTROLLERS
  const error = isKnown ? 'MISMATCHED_ENDPOINT_TYPE' : 'UNSUPPORTED_ENDPOINT_TYPE'
  const nodes = isController ? listControllers(services, context) : listBrokers(services, request, context)
  // If no controller is listed, report this node, which forwards requests. Java's admin client would otherwise wait for its next
  // periodic metadata refresh.
  const listedLeaderId =
    nodes.find(({ brokerId }) => brokerId === leaderId)?.brokerId ?? services.config.nodeId
  return {
    errorCode: errorCode(isServed ? 'NONE' : error),
    errorMessage: isServed
      ? null
      : `Cannot describe endpoint type ${request.endpointType}: this listener serves type ${servedType} (${isController ? 'controllers' : 'brokers'})`,
    endpointType: request.endpointType,
    clusterId: services.clusterId,
    foundingId: services.foundingId() ?? ZERO_UUID,
    controllerId: isController ? listedLeaderId : advertisedControllerId(services),
    ...(leaderId !== null && services.image().dedicatedControllers.includes(leaderId)
      ? { dedicatedControllerId: leaderId }
      : {}),
    ...(!isController && leaderId === null && !services.isHeard() && { isControllerLost: true }),
    brokers: isServed ? nodes : [],
    ...(request.includeClusterAuthorizedOperations
      ? { clusterAuthorizedOperations: CLUSTER_OPERATIONS }
      : {}),
  }
}

function listBrokers(
  services: BrokerServices,
  request: DescribeClusterRequest,
  context: RequestContext,
): Nodes {
  const brokers = [...services.image().brokers.values()].sort((a, b) => a.id - b.id)
  return brokers.flatMap((broker) => {
    const { id, rack, isFenced } = broker
    const address = findClientAddress(services.config, context, broker)
    if (address === null || (isFenced && !request.includeFencedBrokers)) return []
    return [{ brokerId: id, ...address, rack, isFenced }]
  })
}

function listControllers(services: BrokerServices, { listenerName }: RequestContext): Nodes {
  return services
    .controllerAddresses(listenerName)
    .map(({ nodeId, host, port }) => ({ brokerId: nodeId, host, port, rack: null, isFenced: false }))
}
