/**
 * API version negotiation between nodes. The accepting node lists the versions that it serves at the end of the
 * handshake, and each request uses the highest version that both nodes support. The list belongs to one connection:
 * the peer may run another release after a reconnect.
 */
import { apiList, type ApiName } from '../protocol/apis.ts'
import { ChannelError } from './client-channel.ts'

export interface ServedApi {
  readonly key: number
  readonly first: number
  readonly last: number
}

/** The API versions that this node announces in its handshakes. */
export const SERVED_APIS: readonly ServedApi[] = apiList.map(({ key, versions }) => ({
  key,
  first: versions.first,
  last: versions.last,
}))

/** The ranges of API keys that 0.2.0 knows. Never change this table. */
const LEVEL_3_KEYS = [[0, 3], [8, 33], [35, 37], [42, 51], [55, 57], [60, 69], [74, 81], [90, 92], [1000, 1006], [1010, 1018], [1020, 1021], [1030, 1040], [1045, 1045]] as const // prettier-ignore
const LARGE_WELCOME_LEVEL = 4

type Features = readonly { readonly name: string; readonly max: number }[]

export function acceptsLongWelcome(features: Features): boolean {
  return features.some(({ name, max }) => name === 'millrace.version' && max >= LARGE_WELCOME_LEVEL)
}

/**
 * The APIs to announce to the node that opened the connection. A node that does not support feature level 4 rejects a long list,
 * so it gets only the APIs that its release knows.
 */
export function apisFor(features: Features, served: readonly ServedApi[]): ServedApi[] {
  const takesAll = acceptsLongWelcome(features)
  return served.filter(
    ({ key }) => takesAll || LEVEL_3_KEYS.some(([first, last]) => first <= key && key <= last),
  )
}

/** The API versions that the first release serves, because it sends no list. Never change this table. */
const FIRST_RELEASE: Readonly<Partial<Record<ApiName, readonly [first: number, last: number]>>> = {
  Produce: [3, 13],
  Fetch: [4, 18],
  ListOffsets: [1, 11],
  Metadata: [0, 13],
  OffsetCommit: [2, 10],
  OffsetFetch: [1, 10],
  FindCoordinator: [0, 6],
  JoinGroup: [0, 9],
  Heartbeat: [0, 4],
  LeaveGroup: [0, 5],
  SyncGroup: [0, 5],
  DescribeGroups: [0, 6],
  ListGroups: [0, 5],
  ApiVersions: [0, 4],
  CreateTopics: [2, 7],
  DeleteTopics: [1, 6],
  DeleteRecords: [0, 2],
  InitProducerId: [0, 5],
  OffsetForLeaderEpoch: [2, 4],
  DescribeConfigs: [1, 4],
  AlterConfigs: [0, 2],
  DescribeLogDirs: [1, 5],
  CreatePartitions: [0, 3],
  DeleteGroups: [0, 2],
  ElectLeaders: [0, 2],
  IncrementalAlterConfigs: [0, 1],
  AlterPartitionReassignments: [0, 1],
  ListPartitionReassignments: [0, 0],
  OffsetDelete: [0, 0],
  DescribeQuorum: [0, 2],
  AlterPartition: [3, 3],
  DescribeCluster: [0, 2],
  BrokerRegistration: [4, 4],
  BrokerHeartbeat: [0, 1],
  UnregisterBroker: [0, 0],
  AllocateProducerIds: [0, 0],
  ConsumerGroupHeartbeat: [0, 1],
  ConsumerGroupDescribe: [0, 1],
  ListConfigResources: [0, 1],
  DescribeTopicPartitions: [0, 0],
  AddRaftVoter: [0, 0],
  RemoveRaftVoter: [0, 0],
  RenewLeaderEpochs: [0, 0],
  DrainBroker: [0, 0],
  Forward: [0, 0],
  ResignReplicas: [0, 0],
}

/** The peer does not serve a request. Nothing was sent, and the connection remains usable. */
export class UnsupportedByPeerError extends ChannelError {
  constructor(api: ApiName, nodeId: number, version?: number) {
    const cause =
      version === undefined
        ? 'the nodes have no version of it in common'
        : `that node does not support version ${version}`
    const message = `Cannot send ${api} to node ${nodeId}: ${cause}. Upgrade every node to the same release`
    super('CHANNEL_ABORTED', message, false)
  }
}

/** The API versions that this node and one peer have in common. */
export class PeerVersions {
  readonly #common = new Map<ApiName, { readonly first: number; readonly last: number }>()

  /** @param served - The peer's list; empty if it sent none. */
  constructor(served: readonly ServedApi[]) {
    const listed = new Map(served.map(({ key, first, last }) => [key, [first, last] as const]))
    for (const { name, key, versions } of apiList) {
      const range = served.length === 0 ? FIRST_RELEASE[name] : listed.get(key)
      if (range === undefined) continue
      this.#common.set(name, {
        first: Math.max(range[0], versions.first),
        last: Math.min(range[1], versions.last),
      })
    }
  }

  /** @returns `required` if given, otherwise the highest common version; null if the peer does not serve it. */
  choose(api: ApiName, required?: number): number | null {
    const range = this.#common.get(api)
    if (range === undefined) return null
    const version = required ?? range.last
    return range.first <= version && version <= range.last ? version : null
  }
}
