/**
 * CreateTopics, which also serves automatic topic creation, and DeleteTopics.
 *
 * Each topic of a request succeeds or fails independently, and all that succeed are written in one batch. Limits keep a
 * client from growing the metadata without bound (docs/development/faults.md X26); they are checked before any record
 * is built.
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { TOPIC_RESOURCE, type ClusterImage } from '../metadata/cluster-image.ts'
import { describeConfig } from '../metadata/config-codes.ts'
import { asDefault, checkTopicConfig, explainConfig } from '../metadata/config-resolution.ts'
import { ConfigError, quote, type ConfigEntries } from '../metadata/config-table.ts'
import {
  ITEMS_PER_REQUEST_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  REPLICAS_PER_PARTITION_MAX,
} from '../metadata/limits.ts'
import { checkInternalEntries } from '../metadata/internal-configs.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { topicConfigs } from '../metadata/topic-config.ts'
import {
  CONSUMER_OFFSETS_TOPIC,
  isInternalIn,
  isInternalTopic,
  TRANSACTION_STATE_TOPIC,
} from '../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import {
  layersBelowTopic,
  outcomeOf,
  Rejection,
  repeated,
  SUCCESS,
  type ControllerSettings,
  type Operation,
  type DecisionContext,
  type Outcome,
} from './operation.ts'
import {
  checkAssignment,
  checkedGrowth,
  getCandidates,
  LoadTally,
  newPartitionRecord,
  minInsyncReplicasOf,
  placeReplicas,
} from './placement.ts'
import { TopicNames } from './topic-names.ts'
import { checkRemoteConfigs } from './remote-configs.ts'
import { MIN_INSYNC_REPLICAS, SAFE_REPLICA_COUNT } from '../base/safe-replication.ts'
import {
  defaultFactorOf,
  fixedFactorOf,
  machineCountOf,
  minIsrOriginOf,
  type FactorSettings,
} from '../metadata/replication-defaults.ts'

type CreateTopicsRequest = RequestOf<'CreateTopics'>
type CreateTopicsResponse = ResponseOf<'CreateTopics'>
type CreatableTopic = CreateTopicsRequest['topics'][number]
type CreateTopicResult = CreateTopicsResponse['topics'][number]

/** Requests the cluster's default partition count or replication factor. */
const USE_DEFAULT = -1

export const createTopics: Operation<CreateTopicsRequest, CreateTopicsResponse> = {
  decide(request, context) {
    const records: MetadataRecordInput[] = []
    const duplicates = repeated(request.topics.map((topic) => topic.name))
    const batch: CreationBatch = {
      names: new TopicNames(context.image, context.settings.isCaseInsensitive ?? false),
      partitionCount: 0,
      tally: new LoadTally(context.image),
    }
    const results = firstOfEachName(request.topics).map((topic) =>
      attempt(topic.name, () => {
        if (request.topics.length > ITEMS_PER_REQUEST_MAX) {
          throw new Rejection(
            'POLICY_VIOLATION',
            `The request names ${request.topics.length} topics, at most ${ITEMS_PER_REQUEST_MAX} are allowed`,
          )
        }
        if (duplicates.has(topic.name))
          throw new Rejection(
            'INVALID_REQUEST',
            `The request names topic ${quote(topic.name)} more than once`,
          )
        const { topicRecords, result } = create(withBrokerDefaults(topic, request, context), context, batch)
        if (request.validateOnly) return { ...result, topicId: ZERO_UUID }
        for (const record of topicRecords) records.push(record)
        return result
      }),
    )
    return { records, response: { throttleTimeMs: 0, topics: results } }
  },

  reject(request, error, message) {
    const topics = firstOfEachName(request.topics).map(({ name }) => failure(name, outcomeOf(error, message)))
    return { throttleTimeMs: 0, topics }
  },
}

/**
 * Applies the default partition count and replication factor of the broker that received the request, unless the controller has
 * its own setting.
 */
function withBrokerDefaults(
  topic: CreatableTopic,
  request: CreateTopicsRequest,
  { settings }: DecisionContext,
): CreatableTopic {
  if (topic.assignments.length > 0) return topic
  const choose = (requested: number, ofBroker: number, key: string): number =>
    requested === USE_DEFAULT && ofBroker > 0 && !settings.staticEntries.has(key) ? ofBroker : requested
  return {
    ...topic,
    numPartitions: choose(topic.numPartitions, request.defaultPartitions, 'num.partitions'),
    replicationFactor: choose(
      topic.replicationFactor,
      request.defaultReplicationFactor,
      'default.replication.factor',
    ),
  }
}

export function factorSettingsOf({
  staticEntries,
  cluster,
  hasKafkaDefaults,
}: ControllerSettings): FactorSettings {
  return {
    given: staticEntries,
    defaultReplicationFactor: cluster.defaultReplicationFactor,
    hasKafkaDefaults,
  }
}

/**
 * Whether a topic of the request would get fewer replicas by default than it will once every known node has registered. The brokers
 * of a new cluster register one by one, and the first can already serve.
 */
export function awaitsRegistrations(
  request: CreateTopicsRequest,
  image: ClusterImage,
  settings: ControllerSettings,
): boolean {
  if (request.defaultReplicationFactor > 0 || fixedFactorOf(factorSettingsOf(settings)) !== null) return false
  const usesDefault = request.topics.some(
    (topic) => topic.replicationFactor === USE_DEFAULT && topic.assignments.length === 0,
  )
  if (!usesDefault || machineCountOf(image) >= SAFE_REPLICA_COUNT) return false
  return (settings.nodes?.() ?? []).some(
    ({ nodeId }) => !image.brokers.has(nodeId) && !image.dedicatedControllers.includes(nodeId),
  )
}

/** The names, partitions and replicas that earlier topics of the same request have taken. */
interface CreationBatch {
  readonly names: TopicNames
  partitionCount: number
  readonly tally: LoadTally
}

function create(
  topic: CreatableTopic,
  context: DecisionContext,
  batch: CreationBatch,
): { topicRecords: readonly MetadataRecordInput[]; result: CreateTopicResult } {
  const { image, random } = context
  batch.names.check(topic.name)
  const config = checkedConfigs(topic, context)
  if (isInternalTopic(topic.name)) checkInternalTopic(topic.name, config)
  const assignments =
    topic.assignments.length > 0
      ? givenAssignments(topic, image)
      : placedAssignments(topic, config, context, batch.tally)
  batch.partitionCount += checkedGrowth(image, batch.partitionCount, assignments.length)
  batch.names.add(topic.name)
  batch.tally.add(assignments)
  let topicId = random.uuid()
  while (image.topicsById.has(topicId)) topicId = random.uuid()
  const topicRecords: MetadataRecordInput[] = [
    { kind: 'topic', name: topic.name, topicId },
    ...[...config].map(([name, value]): MetadataRecordInput => ({
      kind: 'config',
      resourceType: TOPIC_RESOURCE,
      resourceName: topic.name,
      name,
      value,
    })),
    ...assignments.map((replicas, index) => newPartitionRecord(image, topicId, index, replicas)),
  ]
  const result: CreateTopicResult = {
    name: topic.name,
    topicId,
    ...SUCCESS,
    topicConfigErrorCode: 0,
    numPartitions: assignments.length,
    replicationFactor: assignments[0]!.length,
    configs: describe(config, assignments[0]!, context),
  }
  return { topicRecords, result }
}

/** Requires `cleanup.policy=compact` for an internal topic. With any other policy, retention would delete the coordinator's state. */
function checkInternalTopic(name: string, config: ConfigEntries): void {
  if (config.get('cleanup.policy')?.trim() === 'compact') {
    checkInternalEntries(name, config)
    return
  }
  throw new Rejection(
    'INVALID_TOPIC_EXCEPTION',
    `Cannot create topic ${quote(name)}: the name is reserved for ${name === CONSUMER_OFFSETS_TOPIC ? 'group offsets' : name.startsWith('__millrace_') ? name.slice('__millrace_'.length) : 'transactions'}, which require cleanup.policy=compact`,
  )
}

function checkedConfigs(topic: CreatableTopic, context: DecisionContext): ConfigEntries {
  const entries = new Map<string, string>()
  // Default to compaction, because Kafka's tools create these internal topics without configs.
  if (topic.name === CONSUMER_OFFSETS_TOPIC || topic.name === TRANSACTION_STATE_TOPIC)
    entries.set('cleanup.policy', 'compact')
  for (const { name, value } of topic.configs) {
    if (value === null) throw new Rejection('INVALID_CONFIG', `Cannot set ${quote(name)}: it has no value`)
    // As in Kafka, the last value of a repeated key applies.
    entries.set(name, value)
  }
  checkRemoteConfigs(checkTopicConfig(entries, layersBelowTopic(context)), false, context)
  return entries
}

function givenAssignments(topic: CreatableTopic, image: ClusterImage): readonly (readonly number[])[] {
  if (topic.numPartitions !== USE_DEFAULT || topic.replicationFactor !== USE_DEFAULT) {
    throw new Rejection(
      'INVALID_REQUEST',
      'Both an assignment and a partition count or replication factor are given; with an assignment both must be -1',
    )
  }
  if (topic.assignments.length > PARTITIONS_PER_TOPIC_MAX) throw tooManyPartitions(topic.assignments.length)
  const sorted = [...topic.assignments].sort((a, b) => a.partitionIndex - b.partitionIndex)
  const replicationFactor = sorted[0]!.brokerIds.length
  for (const [index, { partitionIndex, brokerIds }] of sorted.entries()) {
    if (partitionIndex !== index) {
      throw new Rejection(
        'INVALID_REPLICA_ASSIGNMENT',
        `Partitions must be numbered from 0 without a gap: partition ${index} is missing or given twice`,
      )
    }
    checkAssignment(image, brokerIds, index)
    if (brokerIds.length !== replicationFactor) {
      throw new Rejection(
        'INVALID_REPLICA_ASSIGNMENT',
        `Partition ${index} has ${brokerIds.length} replicas, partition 0 has ${replicationFactor}: all partitions need the same replication factor`,
      )
    }
  }
  return sorted.map(({ brokerIds }) => brokerIds)
}

function placedAssignments(
  topic: CreatableTopic,
  config: ReadonlyMap<string, string>,
  context: DecisionContext,
  tally: LoadTally,
): readonly (readonly number[])[] {
  const { image, random, settings } = context
  const { numPartitions } = settings.cluster
  const partitionCount = topic.numPartitions === USE_DEFAULT ? numPartitions : topic.numPartitions
  const replicationFactor =
    topic.replicationFactor === USE_DEFAULT
      ? defaultFactorOf(image, factorSettingsOf(settings))
      : topic.replicationFactor
  if (replicationFactor < 1) {
    throw new Rejection(
      'INVALID_REPLICATION_FACTOR',
      `Replication factor is ${replicationFactor}, must be at least 1 or -1 for the default`,
    )
  }
  if (partitionCount < 1)
    throw new Rejection(
      'INVALID_PARTITIONS',
      `Number of partitions is ${partitionCount}, must be at least 1 or -1 for the default`,
    )
  if (partitionCount > PARTITIONS_PER_TOPIC_MAX) throw tooManyPartitions(partitionCount)
  if (replicationFactor > REPLICAS_PER_PARTITION_MAX) {
    throw new Rejection(
      'INVALID_REPLICATION_FACTOR',
      `Replication factor is ${replicationFactor}, at most ${REPLICAS_PER_PARTITION_MAX} is allowed`,
    )
  }
  const { live, offline } = getCandidates(
    image,
    replicationFactor,
    (cause) => `Replication factor is ${replicationFactor}, but ${cause}`,
  )
  const start = tally.pickLeader(live, random)
  const minInsyncReplicas = minInsyncReplicasOf(topic.name, config, context)
  const options = { start, firstIndex: 0, partitionCount, replicationFactor, minInsyncReplicas, tally }
  return placeReplicas(live, options, offline)
}

function tooManyPartitions(count: number): Rejection {
  return new Rejection(
    'INVALID_PARTITIONS',
    `Number of partitions is ${count}, at most ${PARTITIONS_PER_TOPIC_MAX} are allowed in a topic`,
  )
}

function describe(
  config: ConfigEntries,
  replicas: readonly number[],
  context: DecisionContext,
): NonNullable<CreateTopicResult['configs']> {
  const layers = [{ source: 'dynamic topic', entries: config } as const, ...layersBelowTopic(context)]
  const isDefaultMinIsr = minIsrOriginOf(context.image) === 'default' && !config.has(MIN_INSYNC_REPLICAS)
  return topicConfigs.definitions.map((definition) => {
    const found = explainConfig(definition, layers)
    const isSpared =
      definition.name === MIN_INSYNC_REPLICAS && isDefaultMinIsr && replicas.length < SAFE_REPLICA_COUNT
    const explained = isSpared ? asDefault(found, 1) : found
    const shown = describeConfig(explained, { withSynonyms: false, withDocumentation: false })
    const { name, value, readOnly, configSource, isSensitive } = shown
    return { name, value, readOnly, configSource, isSensitive }
  })
}

function attempt(name: string, task: () => CreateTopicResult): CreateTopicResult {
  try {
    return task()
  } catch (error) {
    if (error instanceof Rejection) return failure(name, outcomeOf(error.error, error.message))
    if (error instanceof ConfigError) return failure(name, outcomeOf('INVALID_CONFIG', error.message))
    throw error
  }
}

function failure(name: string, outcome: Outcome): CreateTopicResult {
  return {
    name,
    topicId: ZERO_UUID,
    ...outcome,
    topicConfigErrorCode: 0,
    numPartitions: -1,
    replicationFactor: -1,
    configs: [],
  }
}

function firstOfEachName(topics: readonly CreatableTopic[]): readonly CreatableTopic[] {
  return [...new Map(topics.map((topic) => [topic.name, topic])).values()]
}

type DeleteTopicsRequest = RequestOf<'DeleteTopics'>
type DeleteTopicsResponse = ResponseOf<'DeleteTopics'>
type DeleteTopicResult = DeleteTopicsResponse['responses'][number]

export const deleteTopics: Operation<DeleteTopicsRequest, DeleteTopicsResponse> = {
  decide(request, context) {
    const records: MetadataRecordInput[] = []
    const targets = deletionTargets(request)
    const duplicateNames = repeated(targets.flatMap(({ name }) => (name === null ? [] : [name])))
    const duplicateIds = repeated(targets.flatMap(({ topicId }) => (topicId === ZERO_UUID ? [] : [topicId])))
    const ids = new Set(targets.flatMap(({ name, topicId }) => (name === null ? [topicId] : [])))
    const names = new Set(targets.flatMap(({ name, topicId }) => (topicId === ZERO_UUID ? [name] : [])))
    const results = targets.map(({ name, topicId }): DeleteTopicResult => {
      try {
        if (name !== null && duplicateNames.has(name))
          throw new Rejection('INVALID_REQUEST', 'Duplicate topic name in the request')
        if (duplicateIds.has(topicId))
          throw new Rejection('INVALID_REQUEST', 'Duplicate topic ID in the request')
        const topic = findDeletable(name, topicId, targets.length, context)
        if (isInternalIn(context.image, topic.name)) {
          const reason = `Cannot delete topic ${quote(topic.name)}: it is an internal topic that stores group or transaction state`
          throw new Rejection('INVALID_TOPIC_EXCEPTION', reason)
        }
        if (ids.has(topic.id) && names.has(topic.name)) {
          const reason = `Cannot delete topic ${quote(topic.name)}: the request lists it both by name and by ID`
          return { name: topic.name, topicId: topic.id, ...outcomeOf('INVALID_REQUEST', reason) }
        }
        records.push({ kind: 'removeTopic', topicId: topic.id })
        return { name: topic.name, topicId: topic.id, ...SUCCESS }
      } catch (error) {
        if (!(error instanceof Rejection)) throw error
        return { name, topicId, ...outcomeOf(error.error, error.message) }
      }
    })
    const responses = [
      ...new Map(results.map((result) => [`${result.topicId} ${result.name ?? ''}`, result])).values(),
    ]
    return { records, response: { throttleTimeMs: 0, responses } }
  },

  reject(request, error, message) {
    const responses = deletionTargets(request).map((target) => ({ ...target, ...outcomeOf(error, message) }))
    return { throttleTimeMs: 0, responses }
  },
}

function findDeletable(
  name: string | null,
  topicId: string,
  count: number,
  { image, settings }: DecisionContext,
) {
  if (count > ITEMS_PER_REQUEST_MAX) {
    throw new Rejection(
      'POLICY_VIOLATION',
      `The request names ${count} topics, at most ${ITEMS_PER_REQUEST_MAX} are allowed`,
    )
  }
  if (!settings.cluster.deleteTopicEnable)
    throw new Rejection('TOPIC_DELETION_DISABLED', 'Topics cannot be deleted: delete.topic.enable is false')
  if (name !== null && topicId !== ZERO_UUID)
    throw new Rejection('INVALID_REQUEST', 'Either a topic name or a topic id must be given, not both')
  if (name === null && topicId === ZERO_UUID)
    throw new Rejection('INVALID_REQUEST', 'Neither a topic name nor a topic id is given')
  if (name === null) {
    const topic = image.topicsById.get(topicId)
    if (topic === undefined) throw new Rejection('UNKNOWN_TOPIC_ID', `Topic ID ${topicId} does not exist`)
    return topic
  }
  const topic = image.topicsByName.get(name)
  if (topic === undefined)
    throw new Rejection('UNKNOWN_TOPIC_OR_PARTITION', `There is no topic ${quote(name)}`)
  return topic
}

/** Version 6 lists names and IDs; earlier versions list only names. */
function deletionTargets(request: DeleteTopicsRequest): readonly { name: string | null; topicId: string }[] {
  return [
    ...request.topics.map(({ name, topicId }) => ({ name, topicId })),
    ...request.topicNames.map((name) => ({ name, topicId: ZERO_UUID })),
  ]
}
