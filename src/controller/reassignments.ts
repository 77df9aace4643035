/**
 * Partition reassignment (KIP-455): AlterPartitionReassignments and ListPartitionReassignments.
 *
 *   replicas 1 2 3 ── to 1 4 5 ──> replicas 1 4 5 2 3, adding 4 5, removing 2 3 ── 4 and 5 in sync ──> replicas 1 4 5
 *
 * The old replicas stay during a reassignment, so it never weakens an acknowledgement. The AlterPartition request that
 * adds the last new replica to the ISR completes it in the same change (partition-change.ts).
 */
import type { ClusterImage, PartitionImage, TopicImage } from '../metadata/cluster-image.ts'
import { quote } from '../metadata/config-table.ts'
import { ITEMS_PER_REQUEST_MAX, REPLICAS_PER_PARTITION_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { outcomeOf, Rejection, SUCCESS, type Operation } from './operation.ts'
import { electionRules } from './elections.ts'
import {
  candidatesOf,
  changeOf,
  minIsrOf,
  type ElectionRules,
  type PartitionTarget,
} from './partition-change.ts'

type AlterRequest = RequestOf<'AlterPartitionReassignments'>
type AlterResponse = ResponseOf<'AlterPartitionReassignments'>
type ListRequest = RequestOf<'ListPartitionReassignments'>
type ListResponse = ResponseOf<'ListPartitionReassignments'>
type TopicReassignments = ListResponse['topics'][number]

export const alterPartitionReassignments: Operation<AlterRequest, AlterResponse> = {
  decide(request, context) {
    const { image } = context
    const { allowReplicationFactorChange } = request
    const count = request.topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
    if (count > ITEMS_PER_REQUEST_MAX) {
      const message = `The request names ${count} partitions, at most ${ITEMS_PER_REQUEST_MAX} are allowed`
      return {
        records: [],
        response: alterPartitionReassignments.reject(request, 'POLICY_VIOLATION', message),
      }
    }
    const rulesOf = electionRules(context)
    const records: MetadataRecordInput[] = []
    const seen = new Set<string>()
    const responses = request.topics.map(({ name, partitions }) => {
      const topic = image.topicsByName.get(name)
      const results = partitions.map(({ partitionIndex, replicas }) => {
        try {
          const partition = topic?.partitions[partitionIndex]
          if (topic === undefined || partition === undefined)
            throw new Rejection(
              'UNKNOWN_TOPIC_OR_PARTITION',
              `There is no partition ${quote(name)}-${partitionIndex}`,
            )
          const key = `${topic.id}:${partitionIndex}`
          if (seen.has(key)) throw new Rejection('INVALID_REQUEST', 'Duplicate partition in the request')
          seen.add(key)
          const rules = rulesOf(topic)
          const target =
            replicas === null
              ? cancelReassignment(partition, rules)
              : startReassignment(partition, replicas, image, allowReplicationFactorChange)
          const change = changeOf(partition, target, rules)
          if (change !== null)
            records.push({
              kind: 'partitionChange',
              topicId: topic.id,
              partitionId: partitionIndex,
              ...change,
            })
          return { partitionIndex, ...SUCCESS }
        } catch (error) {
          if (!(error instanceof Rejection)) throw error
          return { partitionIndex, ...outcomeOf(error.error, error.message) }
        }
      })
      return { name, partitions: results }
    })
    return { records, response: { throttleTimeMs: 0, allowReplicationFactorChange, ...SUCCESS, responses } }
  },

  reject: ({ allowReplicationFactorChange }, error, message) => ({
    throttleTimeMs: 0,
    allowReplicationFactorChange,
    ...outcomeOf(error, message),
    responses: [],
  }),
}

/** The cause and the remedy, for a move that `copiesLostLog`. */
export const LOST_LOG =
  'started without its log, and new replicas would copy that loss. Mount its volume, or accept the loss with `millrace topic elect TOPIC --unclean`'

/**
 * Whether a move to `replicas` would copy the empty log of a sole replica that has lost its own. If the lost volume returned after
 * that, its records would only be set aside, and not served again.
 */
export function copiesLostLog(partition: PartitionImage, replicas: readonly number[]): boolean {
  return hasLostLog(partition) && replicas.some((id) => !partition.replicas.includes(id))
}

export function hasLostLog({ hasUnacceptedLoss, replicas }: PartitionImage): boolean {
  return hasUnacceptedLoss === true && replicas.length === 1
}

/**
 * Starts a reassignment to `replicas`, replacing any in progress. A replica that the replaced one added and this one
 * omits is listed as both adding and removing: it may be empty, and was not an original replica.
 * @throws {Rejection} `INVALID_REPLICA_ASSIGNMENT`, `INVALID_REPLICATION_FACTOR`.
 */
export function startReassignment(
  partition: PartitionImage,
  replicas: readonly number[],
  image: ClusterImage,
  allowsFactorChange = true,
): PartitionTarget {
  const reject = (problem: string): never => {
    throw new Rejection('INVALID_REPLICA_ASSIGNMENT', `Cannot reassign the partition: ${problem}`)
  }
  if (replicas.length === 0) reject('the replica list is empty')
  if (replicas.length > REPLICAS_PER_PARTITION_MAX)
    reject(
      `the replica list has ${replicas.length} brokers, at most ${REPLICAS_PER_PARTITION_MAX} are allowed`,
    )
  if (new Set(replicas).size < replicas.length) reject('the replica list has a duplicate broker')
  const unknown = replicas.filter((id) => !image.brokers.has(id))
  if (unknown.length > 0) reject(`there is no broker ${unknown.join(', ')}`)
  if (copiesLostLog(partition, replicas)) reject(`its only replica ${LOST_LOG}`)
  const { addingReplicas: alreadyAdding } = partition
  const factor = partition.replicas.length - alreadyAdding.length
  if (!allowsFactorChange && replicas.length !== factor) {
    const message = `Cannot change the replication factor from ${factor} to ${replicas.length}: the request does not allow it`
    throw new Rejection('INVALID_REPLICATION_FACTOR', message)
  }
  const removingReplicas = partition.replicas.filter((id) => !replicas.includes(id))
  const all = [...replicas, ...removingReplicas]
  const addingReplicas = all.filter((id) => !partition.replicas.includes(id) || alreadyAdding.includes(id))
  if (all.length > 2 * REPLICAS_PER_PARTITION_MAX)
    reject('the reassignment in progress has too many replicas; cancel it first')
  return { replicas: all, addingReplicas, removingReplicas }
}

/**
 * Cancels a reassignment and restores the original replicas. That deletes the new replicas, so the original ones must hold
 * `min.insync.replicas` copies of every committed record, or as many as exist.
 * @throws {Rejection} `NO_REASSIGNMENT_IN_PROGRESS`; `INVALID_REPLICA_ASSIGNMENT` if they hold too few.
 */
export function cancelReassignment(partition: PartitionImage, rules: ElectionRules): PartitionTarget {
  const { addingReplicas, removingReplicas } = partition
  if (addingReplicas.length === 0 && removingReplicas.length === 0)
    throw new Rejection('NO_REASSIGNMENT_IN_PROGRESS', 'Cannot cancel the reassignment: none is in progress')
  const isOld = (id: number): boolean => !addingReplicas.includes(id)
  const replicas = partition.replicas.filter(isOld)
  const isr = partition.isr.filter(isOld)
  const eligible = [...partition.isr, ...partition.eligibleLeaderReplicas]
  const holders = rules.comparison === undefined ? eligible : candidatesOf(partition)
  const losesCopies = (ids: readonly number[]): boolean =>
    ids.filter(isOld).length < Math.min(minIsrOf(partition, rules), replicas.length, ids.length)
  if (!eligible.some(isOld) || losesCopies(partition.isr) || losesCopies(holders)) {
    throw new Rejection(
      'INVALID_REPLICA_ASSIGNMENT',
      `Cannot cancel the reassignment: too few of the original replicas are in sync, so that would delete needed copies of acknowledged records. Wait until they have caught up, or reassign the partition to ${replicas.join(',')}`,
    )
  }
  return { replicas, isr, addingReplicas: [], removingReplicas: [] }
}

/** Lists the reassignments in progress, for the requested partitions or for all. */
export function listPartitionReassignments(request: ListRequest, image: ClusterImage): ListResponse {
  const topics: TopicReassignments[] = []
  const add = (topic: TopicImage | undefined, indexes: Iterable<number>): void => {
    if (topic === undefined) return
    const partitions = [...new Set(indexes)].flatMap((partitionIndex) => {
      const partition = topic.partitions[partitionIndex]
      if (partition === undefined) return []
      const { replicas, addingReplicas, removingReplicas } = partition
      if (addingReplicas.length === 0 && removingReplicas.length === 0) return []
      return {
        partitionIndex,
        replicas: [...replicas],
        addingReplicas: [...addingReplicas],
        removingReplicas: [...removingReplicas],
      }
    })
    if (partitions.length > 0) topics.push({ name: topic.name, partitions })
  }
  if (request.topics === null) {
    for (const topic of image.topicsByName.values()) add(topic, topic.partitions.keys())
  } else {
    for (const { name, partitionIndexes } of request.topics)
      add(image.topicsByName.get(name), partitionIndexes)
  }
  return { throttleTimeMs: 0, ...SUCCESS, topics }
}
