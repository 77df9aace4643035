/**
 * Metadata (API key 3): brokers, and topics with their partitions and leaders.
 *
 * - client-addresses.ts chooses the addresses. A broker that lacks the listener of the request is not listed.
 * - If this broker leads a partition whose log failed or could not be opened, the partition is reported with LEADER_NOT_AVAILABLE
 *   and this replica as offline.
 * - Version 0 asks for all topics with an empty list, later ones with null.
 * - A topic that is named several times is listed once, as in Kafka.
 * - A missing topic is created when both the request and the configuration allow it. Kafka returns
 *   LEADER_NOT_AVAILABLE and lets the client retry; here the response waits until the topic can be used.
 *   Internal topics are not created this way, because they need settings of their own
 *   (services/groups/offsets-topic.ts).
 */
import { ZERO_UUID } from '../../../bytes/uuid.ts'
import { liveBrokers, type ClusterImage, type TopicImage } from '../../../metadata/cluster-image.ts'
import { findTopicNameProblem, isInternalIn, isInternalTopic } from '../../../metadata/topic-name.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { reuse } from '../../../protocol/schema/reused-arrays.ts'
import { findClientAddress } from '../../config/client-addresses.ts'
import type { PartitionRegistry } from '../../partitions/partition-registry.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { CLUSTER_OPERATIONS, TOPIC_OPERATIONS } from '../authorized-operations.ts'
import { handleCreateTopics, STRICT_SINCE_VERSION } from './topic-mutations.ts'
import { namedOnce } from '../named-once.ts'
import { auditChanges, createdTopics, isAudited } from '../change-audit.ts'
import { advertisedControllerId } from '../controller-requests.ts'
import { sourceTopicIdOf } from '../../../metadata/mirrored-topics.ts'

type Request = RequestOf<'Metadata'>
type Response = ResponseInputOf<'Metadata'>
type TopicResponse = Response['topics'][number]
type Partitions = TopicResponse['partitions']
type WantedTopic = NonNullable<Request['topics']>[number]

/** The first version in which a topic can be requested by its ID alone (KIP-516). */
const TOPIC_IDS_SINCE_VERSION = 12
/** The first version in which a client specifies whether a missing topic may be created. Older versions always allow it. */
const CREATION_FLAG_SINCE_VERSION = 4
const NO_LEADER = -1
/** The timeout for creating missing topics, in ms. It equals the request timeout of clients. */
const CREATION_TIMEOUT_MS = 30_000

/**
 * Caches each topic's partition descriptions until the partitions or the brokers change, so that they are built and encoded once
 * for all clients.
 */
const described = new WeakMap<
  TopicImage['partitions'],
  { brokers: ClusterImage['brokers']; partitions: Partitions }
>()

export async function handleMetadata(
  services: BrokerServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const asksForAll = asksForAllTopics(request, context)
  const wanted = asksForAll ? [] : namedOnce(request.topics ?? [], keyOf)
  // Do not await anything for a request for all topics, because request quotas measure only the synchronous part of a handler.
  const failures = asksForAll
    ? new Map<string, number>()
    : await createMissing(services, wanted, request, context)
  const image = services.image()
  const topics = asksForAll
    ? [...image.topicsByName.values()].map((topic) => describe(services, image, topic))
    : wanted.map((topic) => describeWanted(services, image, topic, failures, context.apiVersion))
  return {
    throttleTimeMs: 0,
    ...clusterFields(services, context),
    topics: request.includeTopicAuthorizedOperations
      ? topics.map((topic) => ({ ...topic, topicAuthorizedOperations: TOPIC_OPERATIONS }))
      : topics,
    ...(request.includeClusterAuthorizedOperations
      ? { clusterAuthorizedOperations: CLUSTER_OPERATIONS }
      : {}),
    errorCode: 0,
  }
}

export function clusterFields(
  services: BrokerServices,
  context: RequestContext,
): Pick<Response, 'brokers' | 'clusterId' | 'controllerId' | 'cutOffNodeId'> {
  const { clusterId, config } = services
  const brokers = liveBrokers(services.image()).flatMap((broker) => {
    const address = findClientAddress(config, context, broker)
    return address === null ? [] : [{ nodeId: broker.id, ...address, rack: broker.rack }]
  })
  const controllerId = advertisedControllerId(services)
  if (services.isHeard()) return { brokers, clusterId, controllerId }
  // If this broker knows no quorum leader, advertise another broker as the controller: without a controller session, this broker
  // cannot forward admin requests.
  const other =
    services.controller.leaderId === null ? brokers.find(({ nodeId }) => nodeId !== config.nodeId) : undefined
  return { brokers, clusterId, controllerId: other?.nodeId ?? controllerId, cutOffNodeId: config.nodeId }
}

export function asksForAllTopics({ topics }: Request, { apiVersion }: RequestContext): boolean {
  return apiVersion === 0 ? (topics?.length ?? 0) === 0 : topics === null
}

export function allowsAutoCreation(
  { config }: BrokerServices,
  request: Request,
  { apiVersion }: RequestContext,
): boolean {
  return (
    config.autoCreateTopicsEnable &&
    (apiVersion < CREATION_FLAG_SINCE_VERSION || request.allowAutoTopicCreation)
  )
}

/** The key that identifies a requested topic: its ID if the request has one, and otherwise its name. */
function keyOf({ name, topicId }: WantedTopic): string {
  return topicId === ZERO_UUID ? `name ${name}` : topicId
}

/** Creates the topics that are missing and may be created; returns the error code of each attempt. */
async function createMissing(
  services: BrokerServices,
  wanted: readonly WantedTopic[],
  request: Request,
  context: RequestContext,
): Promise<ReadonlyMap<string, number>> {
  const image = services.image()
  const names = wanted.flatMap(({ name, topicId }) =>
    name === null || topicId !== ZERO_UUID || image.topicsByName.has(name) ? [] : [name],
  )
  const creatable = names.filter((name) => findTopicNameProblem(name) === null && !isInternalTopic(name))
  if (!allowsAutoCreation(services, request, context) || creatable.length === 0) return new Map()
  // -1 selects the cluster's default partition count and replication factor.
  const given = { numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] }
  const creation = {
    topics: creatable.map((name) => ({ name, ...given })),
    timeoutMs: CREATION_TIMEOUT_MS,
    defaultPartitions: 0,
    defaultReplicationFactor: 0,
    validateOnly: false,
  }
  const response = await handleCreateTopics(services, creation, {
    ...context,
    apiVersion: STRICT_SINCE_VERSION.CreateTopics,
  })
  if (response === null) return new Map()
  if (isAudited(services, context))
    await auditChanges(
      services.authorizer.audit,
      { name: 'CreateTopics', audit: createdTopics },
      creation,
      context,
      response,
    )
  // A throttled topic is reported as unknown, which every client retries.
  const results = response.topics.filter(
    (topic) => topic.errorCode !== errorCode('THROTTLING_QUOTA_EXCEEDED'),
  )
  return new Map(results.map((topic) => [topic.name, topic.errorCode]))
}

function describeWanted(
  services: BrokerServices,
  image: ClusterImage,
  { name, topicId }: WantedTopic,
  failures: ReadonlyMap<string, number>,
  apiVersion: number,
): TopicResponse {
  const isById = topicId !== ZERO_UUID
  if (apiVersion < TOPIC_IDS_SINCE_VERSION && (isById || name === null)) {
    // Versions 10 and 11 have a field for the topic ID, but do not support lookup by ID. Their response
    // cannot omit the name either.
    return missing(name ?? '', topicId, errorCode('INVALID_REQUEST'))
  }
  const topic = isById ? image.topicsById.get(topicId) : image.topicsByName.get(name ?? '')
  if (topic !== undefined) return describe(services, image, topic)
  const isBadName = !isById && findTopicNameProblem(name ?? '') !== null
  const unknown = isById ? 'UNKNOWN_TOPIC_ID' : 'UNKNOWN_TOPIC_OR_PARTITION'
  const code = failures.get(name ?? '') ?? errorCode(isBadName ? 'INVALID_TOPIC_EXCEPTION' : unknown)
  return missing(name, topicId, code)
}

function missing(name: string | null, topicId: string, code: number): TopicResponse {
  return { errorCode: code, name, topicId, isInternal: false, partitions: [] }
}

function describe(services: BrokerServices, image: ClusterImage, topic: TopicImage): TopicResponse {
  return {
    errorCode: 0,
    name: topic.name,
    topicId: topic.id,
    isInternal: isInternalIn(image, topic.name),
    sourceTopicId: sourceTopicIdOf(image, topic),
    partitions: describePartitions(services, image, topic),
  }
}

function describePartitions(services: BrokerServices, image: ClusterImage, topic: TopicImage): Partitions {
  // The description can be cached unless a partition may be offline on this broker, which the metadata image does not show.
  const isShared = !services.partitions.mayHaveOffline(topic.name)
  const known = described.get(topic.partitions)
  if (isShared && known?.brokers === image.brokers) return known.partitions
  const partitions = topic.partitions.map(({ replicas, isr }, index) => {
    const { errorCode, leaderId, leaderEpoch, offlineReplicas } = describeLeader(
      services,
      image,
      topic,
      index,
    )
    return {
      errorCode,
      partitionIndex: index,
      leaderId,
      leaderEpoch,
      replicaNodes: replicas,
      isrNodes: isr,
      offlineReplicas,
    }
  })
  if (isShared) described.set(topic.partitions, { brokers: image.brokers, partitions: reuse(partitions) })
  return partitions
}

/** Returns a partition's leader as far as this broker knows, and its offline replicas. */
export function describeLeader(
  {
    config,
    partitions,
  }: { readonly config: { readonly nodeId: number }; readonly partitions: PartitionRegistry },
  image: ClusterImage,
  topic: TopicImage,
  index: number,
) {
  const { leader, leaderEpoch, replicas } = topic.partitions[index]!
  const isDown = (id: number): boolean => image.brokers.get(id)?.isFenced ?? true
  const isOfflineHere = leader === config.nodeId && partitions.isOffline(topic.name, index)
  const hasLeader = leader !== null && !isOfflineHere
  return {
    errorCode: errorCode(hasLeader ? 'NONE' : 'LEADER_NOT_AVAILABLE'),
    leaderId: hasLeader ? leader : NO_LEADER,
    leaderEpoch,
    offlineReplicas: replicas.filter((id) => isDown(id) || (isOfflineHere && id === config.nodeId)),
  }
}
