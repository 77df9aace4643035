/**
 * Building blocks for the `route` of an API declaration: the leader of some partitions, the coordinator of some groups, or a
 * broker that the request names. Each returns null for "this broker".
 *
 * A request whose partitions have several leaders goes, whole, to the broker that leads most of them, which responds
 * NOT_LEADER_OR_FOLLOWER for the others. It is not split: clients send each leader its own partitions, so such a request shows
 * stale metadata, which that response corrects. The parts of a split request would also wait for the slowest broker, and one
 * lost part would leave the outcome unknown.
 *
 * Pure functions of this broker's metadata. Data plane.
 */
import { BROKER_RESOURCE, type ClusterImage, type TopicImage } from '../../metadata/cluster-image.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'

export interface RoutePorts {
  readonly nodeId: number
  readonly image: () => ClusterImage
  readonly partitions: Pick<PartitionRegistry, 'lookupReplica'>
  /** The broker that coordinates a group, if that is known. */
  readonly findCoordinator: (groupId: string) => number | null
  readonly findCoordinatorOf: (keyType: number, key: string) => number | null
  /** Whether WebSocket clients have one address for all brokers, and so cannot connect to a specific broker. */
  readonly hasSharedAddress: boolean
  /** Topics that the client cannot access are routed like missing ones, so that the route does not reveal them. */
  readonly isHidden?: (topic: string) => boolean
}

/** Partitions of one topic that a request names. */
export interface RoutedTopic {
  readonly name: string
  /** Present in versions that identify topics by id (KIP-516). */
  readonly topicId?: string | undefined
  readonly indexes: readonly number[]
}

export function toBroker({ nodeId, image }: RoutePorts, brokerId: number): number | null {
  return brokerId !== nodeId && image().brokers.has(brokerId) ? brokerId : null
}

export function toLeader(ports: RoutePorts, topics: readonly RoutedTopic[]): number | null {
  const leaders: number[] = []
  for (const routed of topics) {
    const topic = findTopic(ports, routed)
    for (const index of routed.indexes) {
      const leader = topic?.partitions[index]?.leader ?? null
      if (leader !== null) leaders.push(leader)
    }
  }
  return mostFrequent(ports, leaders)
}

/** Routes to this broker (null) if it has a replica of any of the partitions, and otherwise to their leader. */
export function toReplica(ports: RoutePorts, topics: readonly RoutedTopic[]): number | null {
  const hasReplica = topics.some((routed) => {
    const topic = findTopic(ports, routed)
    if (topic === undefined) return false
    return routed.indexes.some(
      (index) => typeof ports.partitions.lookupReplica(topic.name, index) !== 'string',
    )
  })
  return hasReplica ? null : toLeader(ports, topics)
}

export function toCoordinator(ports: RoutePorts, groupIds: readonly string[]): number | null {
  const coordinators = groupIds.flatMap((groupId) => ports.findCoordinator(groupId) ?? [])
  return mostFrequent(ports, coordinators)
}

const BROKER_LOGGER_RESOURCE = 8
const BROKER_RESOURCE_TYPES: ReadonlySet<number> = new Set([BROKER_RESOURCE, BROKER_LOGGER_RESOURCE])

/** The broker whose configs or loggers the resources name, if they name exactly one. */
export function toConfiguredBroker(
  ports: RoutePorts,
  resources: readonly { readonly resourceType: number; readonly resourceName: string }[],
): number | null {
  const ofBrokers = resources.filter(({ resourceType }) => BROKER_RESOURCE_TYPES.has(resourceType))
  const names = new Set(ofBrokers.map(({ resourceName }) => resourceName).filter((name) => name !== ''))
  const [name] = names
  return names.size === 1 && String(Number(name)) === name ? toBroker(ports, Number(name)) : null
}

/** Returns the most frequent broker ID, or null for this broker. Ties go to this broker, then to the first in the list. */
function mostFrequent({ nodeId }: RoutePorts, brokerIds: readonly number[]): number | null {
  const [first] = brokerIds
  if (first === undefined) return null
  if (brokerIds.every((id) => id === first)) return first === nodeId ? null : first
  const counts = new Map<number, number>()
  for (const id of brokerIds) counts.set(id, (counts.get(id) ?? 0) + 1)
  let best = nodeId
  for (const [id, count] of counts) if (count > (counts.get(best) ?? 0)) best = id
  return best === nodeId ? null : best
}

function findTopic({ image, isHidden }: RoutePorts, { name, topicId }: RoutedTopic): TopicImage | undefined {
  const topic = topicId === undefined ? image().topicsByName.get(name) : image().topicsById.get(topicId)
  return topic === undefined || isHidden?.(topic.name) === true ? undefined : topic
}
