/**
 * ElectLeaders (KIP-460): an operator requests a preferred election or an unclean one. An unclean election may lose
 * records, and is flagged as such (docs/development/faults.md R15). It also accepts the loss of a sole replica's log.
 */
import type { PartitionImage, TopicImage } from '../metadata/cluster-image.ts'
import { quote } from '../metadata/config-table.ts'
import { ITEMS_PER_REQUEST_MAX } from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { errorCode } from '../protocol/errors.ts'
import {
  outcomeOf,
  Rejection,
  SUCCESS,
  type Operation,
  type DecisionContext,
  type Outcome,
} from './operation.ts'
import { electionRules } from './elections.ts'
import { changeOf, type ElectionRules } from './partition-change.ts'

type ElectLeadersRequest = RequestOf<'ElectLeaders'>
type ElectLeadersResponse = ResponseOf<'ElectLeaders'>
type TopicResult = ElectLeadersResponse['replicaElectionResults'][number]

const ELECTIONS = ['preferred', 'unclean'] as const

export const electLeaders: Operation<ElectLeadersRequest, ElectLeadersResponse> = {
  decide(request, context) {
    const election = ELECTIONS[request.electionType]
    if (election === undefined) return rejected(request, 'INVALID_REQUEST')
    const count = request.topicPartitions?.reduce((sum, { partitions }) => sum + partitions.length, 0) ?? 0
    if (count > ITEMS_PER_REQUEST_MAX) return rejected(request, 'POLICY_VIOLATION')
    const rulesOf = electionRules(context)
    const records: MetadataRecordInput[] = []
    const elected = new Set<string>()
    const results = targetsOf(request, context).map(({ name, topic, partitions }): TopicResult => {
      const partitionResult = partitions.map((partitionId) => {
        try {
          const partition = topic?.partitions[partitionId]
          if (topic === undefined || partition === undefined)
            throw new Rejection(
              'UNKNOWN_TOPIC_OR_PARTITION',
              `There is no partition ${quote(name)}-${partitionId}`,
            )
          const key = `${topic.id}:${partitionId}`
          if (elected.has(key)) return { partitionId, ...SUCCESS }
          const rules = rulesOf(topic)
          const acceptsLoss = election === 'unclean' && partition.hasUnacceptedLoss === true
          const accepted = acceptsLoss ? { unacceptedLoss: -1 } : {}
          if (acceptsLoss && partition.leader !== null) {
            elected.add(key)
            records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...accepted })
            return { partitionId, ...SUCCESS }
          }
          checkNeeded(partition, election, rules)
          const reports = context.reportsOf(context.image, topic.id, partitionId)
          const change = changeOf(partition, { election, reports }, rules)
          if (change?.leader === undefined)
            throw new Rejection(
              'ELIGIBLE_LEADERS_NOT_AVAILABLE',
              'Cannot elect a leader: no replica of the partition is online',
            )
          elected.add(key)
          records.push({ kind: 'partitionChange', topicId: topic.id, partitionId, ...change, ...accepted })
          return { partitionId, ...SUCCESS }
        } catch (error) {
          if (!(error instanceof Rejection)) throw error
          return { partitionId, ...outcomeOf(error.error, error.message) }
        }
      })
      return { topic: name, partitionResult }
    })
    // A request for all partitions reports only those that needed an election.
    const shown = request.topicPartitions === null ? withoutUnneeded(results) : results
    return { records, response: { throttleTimeMs: 0, errorCode: 0, replicaElectionResults: shown } }
  },

  reject(request, error, message) {
    const outcome: Outcome = outcomeOf(error, message)
    const replicaElectionResults = (request.topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ partitionId, ...outcome })),
    }))
    return { throttleTimeMs: 0, errorCode: outcome.errorCode, replicaElectionResults }
  },
}

function rejected(request: ElectLeadersRequest, error: 'INVALID_REQUEST' | 'POLICY_VIOLATION') {
  const message =
    error === 'INVALID_REQUEST'
      ? `Unknown election type ${request.electionType}: use 0 (preferred) or 1 (unclean)`
      : `The request names too many partitions, at most ${ITEMS_PER_REQUEST_MAX} are allowed`
  return { records: [], response: electLeaders.reject(request, error, message) }
}

interface Target {
  readonly name: string
  readonly topic: TopicImage | undefined
  readonly partitions: readonly number[]
}

function targetsOf({ topicPartitions }: ElectLeadersRequest, { image }: DecisionContext): readonly Target[] {
  if (topicPartitions !== null) {
    return topicPartitions.map(({ topic: name, partitions }) => ({
      name,
      topic: image.topicsByName.get(name),
      partitions,
    }))
  }
  return [...image.topicsByName.values()].map((topic) => ({
    name: topic.name,
    topic,
    partitions: [...topic.partitions.keys()],
  }))
}

/** @throws {Rejection} `ELECTION_NOT_NEEDED`, `PREFERRED_LEADER_NOT_AVAILABLE`. */
function checkNeeded(
  { leader, replicas, isr }: PartitionImage,
  election: 'preferred' | 'unclean',
  rules: ElectionRules,
): void {
  if (election === 'unclean') {
    if (leader !== null)
      throw new Rejection('ELECTION_NOT_NEEDED', `No election is needed: broker ${leader} is the leader`)
    return
  }
  const preferred = replicas[0]!
  if (leader === preferred)
    throw new Rejection(
      'ELECTION_NOT_NEEDED',
      `No election is needed: the preferred replica, broker ${leader}, is the leader`,
    )
  if (!isr.includes(preferred) || !rules.mayLead(preferred)) {
    const problem = isr.includes(preferred) ? 'it is shutting down' : 'it is not in sync'
    throw new Rejection('PREFERRED_LEADER_NOT_AVAILABLE', `Cannot elect broker ${preferred}: ${problem}`)
  }
}

function withoutUnneeded(results: readonly TopicResult[]): TopicResult[] {
  const unneeded = errorCode('ELECTION_NOT_NEEDED')
  return results
    .map(({ topic, partitionResult }) => ({
      topic,
      partitionResult: partitionResult.filter((each) => each.errorCode !== unneeded),
    }))
    .filter(({ partitionResult }) => partitionResult.length > 0)
}
