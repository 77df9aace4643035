/** The APIs that a controller listener offers to admin clients (KIP-919). They exclude records, groups and Metadata. */
import type { ApiName } from '../../protocol/apis.ts'
import type { Voter } from '../../raft/voter-set.ts'
import { endpointsOf } from '../cluster/registration.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { BoundListener } from '../config/listener-spec.ts'
import type { QuorumVoter } from '../config/quorum-voters.ts'

export const CONTROLLER_LISTENER_APIS: ReadonlySet<string> = new Set<ApiName>([
  'ApiVersions',
  'SaslHandshake',
  'SaslAuthenticate',
  'DescribeCluster',
  'DescribeQuorum',
  'AddRaftVoter',
  'RemoveRaftVoter',
  'UnregisterBroker',
  'UpdateFeatures',
  'CreateTopics',
  'DeleteTopics',
  'CreatePartitions',
  'ElectLeaders',
  'AlterPartitionReassignments',
  'ListPartitionReassignments',
  'DescribeConfigs',
  'AlterConfigs',
  'IncrementalAlterConfigs',
  'DescribeAcls',
  'CreateAcls',
  'DeleteAcls',
  'AlterClientQuotas',
  'AlterUserScramCredentials',
])

/** Whether a client's request has arrived on a controller listener. */
export function isOnControllerListener(config: BrokerConfig, listenerName: string): boolean {
  return (
    config.servesControllerClients &&
    config.listeners.some(({ name, isController }) => isController === true && name === listenerName)
  )
}

/** The addresses at which clients of a listener reach the voters. They come from local state, so no active controller is needed. */
export function controllerAddresses(
  config: BrokerConfig,
  voters: readonly Voter[],
  bound: readonly BoundListener[],
  listenerName: string,
): QuorumVoter[] {
  return voters.flatMap(({ id, endpoints }) => {
    const advertised = id === config.nodeId ? endpointsOf(bound) : endpoints
    const address =
      advertised?.find(({ name }) => name.toUpperCase() === listenerName.toUpperCase()) ??
      config.quorumVoters.find(({ nodeId }) => nodeId === id)
    return address === undefined ? [] : [{ nodeId: id, host: address.host, port: address.port }]
  })
}
