/**
 * AlterPartition, with which a partition's leader changes its ISR (KIP-497, KIP-841, KIP-903).
 *
 * The leader's metadata may be stale, so the request is checked against the newest state:
 * - The sender is the registered incarnation, and leads in the current leader epoch (docs/development/faults.md R6,
 *   MQ-12).
 * - It has the current partition epoch, or requests the current ISR. A request whose response was lost can thus be
 *   retried.
 * - Every other ISR member is unfenced, not in controlled shutdown, and the incarnation that caught up (R14, RP-8,
 *   RP-9).
 */
import type { ClusterImage, PartitionImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { errorCode, type ErrorName } from '../protocol/errors.ts'
import type { Operation, DecisionContext } from './operation.ts'
import { electionRules, isAvailable } from './elections.ts'
import { changeOf, stateAfter, type ElectionRules } from './partition-change.ts'

type AlterPartitionRequest = RequestOf<'AlterPartition'>
type AlterPartitionResponse = ResponseOf<'AlterPartition'>
type PartitionRequest = AlterPartitionRequest['topics'][number]['partitions'][number]
type PartitionResult = AlterPartitionResponse['topics'][number]['partitions'][number]

const RECOVERED = 0
const RECOVERING = 1

export const alterPartition: Operation<AlterPartitionRequest, AlterPartitionResponse> = {
  decide(request, context) {
    const { image } = context
    const epoch = image.brokers.get(request.brokerId)?.epoch
    if (epoch !== request.brokerEpoch)
      return { records: [], response: alterPartition.reject(request, 'STALE_BROKER_EPOCH', '') }
    const records: MetadataRecordInput[] = []
    const seen = new Set<string>()
    const rulesOf = electionRules(context)
    const topics = request.topics.map(({ topicId, partitions }) => {
      const topic = image.topicsById.get(topicId)
      const results = partitions.map((requested): PartitionResult => {
        const { partitionIndex } = requested
        const key = `${topicId}:${partitionIndex}`
        const partition = topic?.partitions[partitionIndex]
        if (topic === undefined) return failed(partitionIndex, 'UNKNOWN_TOPIC_ID')
        if (partition === undefined) return failed(partitionIndex, 'UNKNOWN_TOPIC_OR_PARTITION')
        if (seen.has(key)) return failed(partitionIndex, 'INVALID_REQUEST')
        seen.add(key)
        return decideOne(request.brokerId, requested, partition, rulesOf(topic), context, (change) =>
          records.push({ kind: 'partitionChange', topicId, partitionId: partitionIndex, ...change }),
        )
      })
      return { topicId, partitions: results }
    })
    return { records, response: { throttleTimeMs: 0, errorCode: 0, topics } }
  },

  reject: (_request, error) => ({ throttleTimeMs: 0, errorCode: errorCode(error), topics: [] }),
}

function decideOne(
  brokerId: number,
  requested: PartitionRequest,
  partition: PartitionImage,
  rules: ElectionRules,
  { image }: DecisionContext,
  write: (change: NonNullable<ReturnType<typeof changeOf>>) => void,
): PartitionResult {
  const index = requested.partitionIndex
  const isr = requested.newIsrWithEpochs.map((member) => member.brokerId)
  const error = findProblem(brokerId, requested, isr, partition)
  if (error !== null) return failed(index, error)
  const isUnchanged = isr.length === partition.isr.length && isr.every((id) => partition.isr.includes(id))
  const hasRecovered = requested.leaderRecoveryState === RECOVERED
  // A request that leaves the ISR unchanged can still clear the last known ELR. If elections compare the replicas' logs, the
  // leader commits nothing until that list is empty.
  const clearsLastKnown = rules.comparison !== undefined && partition.lastKnownEligibleLeaders.length > 0
  // A request that leaves the ISR unchanged also lets the leader resume committing, by clearing the partition's commit point (the
  // recorded position at which commits stopped). A retry of a request from before that point was recorded does not.
  const resumesCommits =
    isUnchanged &&
    !partition.isRecovering &&
    partition.commitPoint !== undefined &&
    requested.partitionEpoch === partition.partitionEpoch
  if (isUnchanged && hasRecovered !== partition.isRecovering && !clearsLastKnown && !resumesCommits)
    return result(index, partition)
  if (requested.partitionEpoch < partition.partitionEpoch) return failed(index, 'INVALID_UPDATE_VERSION')
  // A leader in controlled shutdown may add replicas, because it needs one to hand leadership to.
  const others = requested.newIsrWithEpochs.filter((member) => member.brokerId !== brokerId)
  if (others.some((member) => !isEligible(image, member))) return failed(index, 'INELIGIBLE_REPLICA')
  const change = changeOf(partition, { isr, hasRecovered, isFromLeader: true, resumesCommits }, rules)
  if (change !== null) write(change)
  const after = stateAfter(partition, change)
  // The change also started a new leader epoch. The sender learns the new state from the metadata log.
  if (after.leaderEpoch !== partition.leaderEpoch) return failed(index, 'NEW_LEADER_ELECTED')
  return result(index, after)
}

function findProblem(
  brokerId: number,
  requested: PartitionRequest,
  isr: readonly number[],
  { leader, leaderEpoch, partitionEpoch, replicas, isRecovering }: PartitionImage,
): ErrorName | null {
  // The sender has newer metadata than this controller, which must have been replaced.
  if (requested.leaderEpoch > leaderEpoch || requested.partitionEpoch > partitionEpoch)
    return 'NOT_CONTROLLER'
  if (requested.leaderEpoch < leaderEpoch) return 'FENCED_LEADER_EPOCH'
  if (leader !== brokerId) return 'INVALID_REQUEST'
  if (!isr.includes(brokerId) || new Set(isr).size < isr.length) return 'INVALID_REQUEST'
  if (isr.some((id) => !replicas.includes(id))) return 'INVALID_REQUEST'
  const state = requested.leaderRecoveryState
  if (state !== RECOVERED && state !== RECOVERING) return 'INVALID_REQUEST'
  // A recovering leader has not finished recovering its own log, so no other replica can be in sync with it.
  if (state === RECOVERING && (!isRecovering || isr.length > 1)) return 'INVALID_REQUEST'
  return null
}

function isEligible(
  image: ClusterImage,
  { brokerId, brokerEpoch }: PartitionRequest['newIsrWithEpochs'][number],
): boolean {
  return isAvailable(image, brokerId) && image.brokers.get(brokerId)?.epoch === brokerEpoch
}

function result(
  partitionIndex: number,
  state: Pick<PartitionImage, 'leader' | 'leaderEpoch' | 'isr' | 'isRecovering' | 'partitionEpoch'>,
): PartitionResult {
  return {
    partitionIndex,
    errorCode: 0,
    leaderId: state.leader ?? -1,
    leaderEpoch: state.leaderEpoch,
    isr: [...state.isr],
    leaderRecoveryState: state.isRecovering ? RECOVERING : RECOVERED,
    partitionEpoch: state.partitionEpoch,
  }
}

function failed(partitionIndex: number, error: ErrorName): PartitionResult {
  return {
    partitionIndex,
    errorCode: errorCode(error),
    leaderId: -1,
    leaderEpoch: -1,
    isr: [],
    leaderRecoveryState: RECOVERED,
    partitionEpoch: -1,
  }
}
