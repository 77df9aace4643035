/**
 * DescribeQuorum (API key 55, KIP-595): the progress of each replica of the metadata log, as the active controller knows it.
 * Version 2 added node addresses and directory IDs (KIP-853).
 */
import { ZERO_UUID } from '../../../bytes/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/apis.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { askController } from '../controller-requests.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { CLUSTER_DENIED } from '../rule.ts'
import { onCluster } from './cluster-rules.ts'
import { BY_STATE } from '../api-limits.ts'

type Response = ResponseOf<'DescribeQuorum'>
type ReplicaState = Response['topics'][number]['partitions'][number]['currentVoters'][number]

const DIRECTORIES_SINCE_VERSION = 2

const ask = askController('DescribeQuorum')

export const describeQuorumApi = anyBroker<'DescribeQuorum'>(
  onCluster('DESCRIBE', () => ({
    ...CLUSTER_DENIED,
    topics: [],
    nodes: [],
  })),
  handleDescribeQuorum,
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  },
)

export async function handleDescribeQuorum(
  services: BrokerServices,
  request: RequestOf<'DescribeQuorum'>,
  context: RequestContext,
): Promise<Response> {
  const response = (await ask(services, request, context)) as Response
  return context.apiVersion >= DIRECTORIES_SINCE_VERSION ? response : withoutDirectories(response)
}

function withoutDirectories(response: Response): Response {
  const strip = (state: ReplicaState): ReplicaState => ({ ...state, replicaDirectoryId: ZERO_UUID })
  return {
    ...response,
    topics: response.topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map((partition) => ({
        ...partition,
        currentVoters: partition.currentVoters.map(strip),
        observers: partition.observers.map(strip),
      })),
    })),
    nodes: [],
  }
}
