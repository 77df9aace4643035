/**
 * CreatePartitions, which adds partitions to existing topics. Existing records stay where they are; the caller must
 * accept that keys then hash to different partitions. Internal topics cannot grow, because groups would lose their
 * committed offsets.
 */
import type { TopicImage } from '../metadata/cluster-image.ts'
import { quote } from '../metadata/config-table.ts'
import { ITEMS_PER_REQUEST_MAX, PARTITIONS_PER_TOPIC_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { isInternalIn } from '../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { outcomeOf, Rejection, repeated, SUCCESS, type Operation, type DecisionContext } from './operation.ts'
import { electionRules } from './elections.ts'
import {
  checkAssignment,
  checkedGrowth,
  getCandidates,
  LoadTally,
  newPartitionRecord,
  placeReplicas,
} from './placement.ts'
import { resolveTopicConfig, topicEntries } from '../metadata/config-resolution.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'

type CreatePartitionsRequest = RequestOf<'CreatePartitions'>
type CreatePartitionsResponse = ResponseOf<'CreatePartitions'>
type TopicRequest = CreatePartitionsRequest['topics'][number]

export const createPartitions: Operation<CreatePartitionsRequest, CreatePartitionsResponse> = {
  decide(request, context) {
    const records: MetadataRecordInput[] = []
    const duplicates = repeated(request.topics.map((topic) => topic.name))
    let addedCount = 0
    const tally = new LoadTally(context.image)
    const distinct = new Map(request.topics.map((topic) => [topic.name, topic]))
    const results = Array.from(distinct.values(), (topic) => {
      try {
        if (request.topics.length > ITEMS_PER_REQUEST_MAX) {
          throw new Rejection(
            'POLICY_VIOLATION',
            `The request names ${request.topics.length} topics, at most ${ITEMS_PER_REQUEST_MAX} are allowed`,
          )
        }
        if (duplicates.has(topic.name))
          throw new Rejection('INVALID_REQUEST', 'Duplicate topic name in the request')
        const added = grow(topic, context, addedCount, tally)
        addedCount += added.length
        if (!request.validateOnly) for (const record of added) records.push(record)
        return { name: topic.name, ...SUCCESS }
      } catch (error) {
        if (!(error instanceof Rejection)) throw error
        return { name: topic.name, ...outcomeOf(error.error, error.message) }
      }
    })
    return { records, response: { throttleTimeMs: 0, results } }
  },

  reject(request, error, message) {
    const results = request.topics.map(({ name }) => ({ name, ...outcomeOf(error, message) }))
    return { throttleTimeMs: 0, results }
  },
}

function grow(
  request: TopicRequest,
  context: DecisionContext,
  addedCount: number,
  tally: LoadTally,
): MetadataRecordInput[] {
  const { image } = context
  const topic = image.topicsByName.get(request.name)
  if (topic === undefined)
    throw new Rejection('UNKNOWN_TOPIC_OR_PARTITION', `There is no topic ${quote(request.name)}`)
  if (isInternalIn(image, topic.name)) {
    const reason = 'it is an internal topic, and its stored state is located by the partition count'
    throw new Rejection(
      'INVALID_TOPIC_EXCEPTION',
      `Cannot add partitions to topic ${quote(topic.name)}: ${reason}`,
    )
  }
  const currentCount = topic.partitions.length
  const requested = request.count
  if (requested === currentCount)
    throw new Rejection('INVALID_PARTITIONS', `The topic has ${currentCount} partitions already`)
  if (requested < currentCount) {
    throw new Rejection(
      'INVALID_PARTITIONS',
      `Cannot reduce the partition count from ${currentCount} to ${requested}`,
    )
  }
  if (requested > PARTITIONS_PER_TOPIC_MAX) {
    throw new Rejection(
      'INVALID_PARTITIONS',
      `Number of partitions is ${requested}, at most ${PARTITIONS_PER_TOPIC_MAX} are allowed in a topic`,
    )
  }
  checkKeyedState(topic, context)
  checkedGrowth(image, addedCount, requested - currentCount)
  const assignments =
    request.assignments === null
      ? placedAssignments(topic, requested, context, tally)
      : givenAssignments(topic, request, context)
  tally.add(assignments)
  return assignments.map((replicas, index) =>
    newPartitionRecord(image, topic.id, currentCount + index, replicas),
  )
}

/**
 * Rejects adding partitions to a topic that checks IDs or key conditions, because each partition knows only its own. A mirrored
 * copy is exempt: it must follow its source, and receives no records from clients.
 */
function checkKeyedState({ id, name }: TopicImage, { image }: DecisionContext): void {
  const config = resolveTopicConfig([{ source: 'dynamic topic', entries: topicEntries(image, name) }])
  const causes = [
    config.deduplicationWindowMs > 0 &&
      'IDs would move to partitions that do not know their duplicates. Set deduplication.window.ms=0, add the partitions, and set it again',
    config.keyConditionEnable &&
      'keys would move to partitions whose conditions do not know their records. Copy it to a larger topic; or, if every writer names the partition that has its key, set key.condition.enable=false, add the partitions, and set it again',
  ].filter((cause) => cause !== false)
  if (causes.length === 0 || isCopy(image.mirrors.get(id))) return
  throw new Rejection(
    'POLICY_VIOLATION',
    `Cannot add partitions to topic ${quote(name)}: ${causes.join('. Also, ')}`,
  )
}

function givenAssignments(
  topic: TopicImage,
  request: TopicRequest,
  { image }: DecisionContext,
): readonly (readonly number[])[] {
  const currentCount = topic.partitions.length
  const assignments = (request.assignments ?? []).map(({ brokerIds }) => brokerIds)
  const requestedCount = request.count - currentCount
  if (assignments.length !== requestedCount) {
    throw new Rejection(
      'INVALID_REPLICA_ASSIGNMENT',
      `Cannot add ${requestedCount} partitions: the request has ${assignments.length} replica assignments`,
    )
  }
  const replicationFactor = targetFactorOf(topic)
  for (const [index, replicas] of assignments.entries()) {
    checkAssignment(image, replicas, currentCount + index)
    if (replicas.length !== replicationFactor) {
      throw new Rejection(
        'INVALID_REPLICA_ASSIGNMENT',
        `Partition ${currentCount + index} has ${replicas.length} replicas, the topic has ${replicationFactor}`,
      )
    }
  }
  return assignments
}

/** The replication factor of the first partition, after any reassignment in progress. */
function targetFactorOf({ partitions }: TopicImage): number {
  const { replicas, removingReplicas } = partitions[0]!
  return replicas.length - removingReplicas.length
}

/** Continues the placement sequence of the existing partitions. */
function placedAssignments(
  topic: TopicImage,
  count: number,
  context: DecisionContext,
  tally: LoadTally,
): readonly (readonly number[])[] {
  const { image } = context
  const replicationFactor = targetFactorOf(topic)
  const { live, offline } = getCandidates(
    image,
    replicationFactor,
    (cause) => `The topic has ${replicationFactor} replicas, but ${cause}`,
  )
  const start = Math.max(
    0,
    live.findIndex((broker) => broker.id === topic.partitions[0]!.replicas[0]),
  )
  const firstIndex = topic.partitions.length
  const { minInsyncReplicas } = electionRules(context)(topic)
  return placeReplicas(
    live,
    { start, firstIndex, partitionCount: count - firstIndex, replicationFactor, minInsyncReplicas, tally },
    offline,
  )
}
