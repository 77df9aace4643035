/**
 * OffsetForLeaderEpoch (API key 23): where the records of an epoch end, so that a reader can see whether the log it
 * read from is still the log it reads from (KIP-320). Answers the largest epoch at or below the one asked for.
 *
 * The end of the current epoch is that of the log, as Kafka has it, not the high watermark: a leader that has just been elected
 * knows a lower one for a moment, and a reader beyond that would take committed records for lost. Nobody reads a record by it.
 */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { BrokerServices } from '../../services.ts'
import { HANDLE_LOCALLY, READ_ONLY } from '../api-declaration.ts'
import type { ApiDeclaration } from '../api-declaration.ts'
import { toLeader } from '../routes.ts'
import { perItem, TOPIC_DENIED } from '../rule.ts'
import { BY_REQUEST } from '../api-limits.ts'
import type { EpochEnd } from '../../../replication/follower-state.ts'
import type { Partition } from '../../../replication/partition.ts'

type Request = RequestOf<'OffsetForLeaderEpoch'>
type Response = ResponseInputOf<'OffsetForLeaderEpoch'>
type EpochResponse = Response['topics'][number]['partitions'][number]
type EndOf = (partition: Partition, epoch: number) => EpochEnd | null

const NONE = -1

export const offsetForLeaderEpochApi: ApiDeclaration<'OffsetForLeaderEpoch'> = {
  authorize: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      ({ topic, partitions }) =>
        access.allows('CLUSTER_ACTION', 'CLUSTER') || access.check('DESCRIBE', 'TOPIC', topic)
          ? null
          : { topic, partitions: partitions.map(({ partition }) => ({ partition, ...TOPIC_DENIED })) },
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),
  handle: (services, request) =>
    respond(services, request, (partition, epoch) => partition.findEpochEnd(epoch)),
  pipelining: 'none',
  limits: BY_REQUEST,
  retryError: 'NOT_LEADER_OR_FOLLOWER',
  ...READ_ONLY,
  forwarding: {
    route: (ports, { topics }) =>
      toLeader(
        ports,
        topics.map(({ topic, partitions }) => ({
          name: topic,
          indexes: partitions.map((each) => each.partition),
        })),
      ),
    errorResponse: () => HANDLE_LOCALLY,
    maxWaitMs: () => 0,
    isLongPoll: false,
    fanOut: null,
  },
}

/** For other brokers, which never mean the epochs of a copy's source. */
export function handleOffsetForLeaderEpoch(services: BrokerServices, request: Request): Response {
  return respond(services, request, ({ log }, epoch) => log.endOffsetForEpoch(epoch))
}

function respond(services: BrokerServices, request: Request, endOf: EndOf): Response {
  return {
    throttleTimeMs: 0,
    topics: request.topics.map((topic) => ({
      topic: topic.topic,
      partitions: topic.partitions.map((wanted) => answer(services, topic.topic, wanted, endOf)),
    })),
  }
}

function answer(
  services: BrokerServices,
  topic: string,
  wanted: Request['topics'][number]['partitions'][number],
  endOf: EndOf,
): EpochResponse {
  const partition = services.partitions.lookupReplica(topic, wanted.partition)
  if (typeof partition === 'string') return reply(wanted.partition, partition)
  const fault = partition.checkEpoch(wanted.currentLeaderEpoch)
  if (fault !== null) return reply(wanted.partition, fault)
  if (!partition.isLeader) return reply(wanted.partition, 'NOT_LEADER_OR_FOLLOWER')
  // The current epoch has not ended: its end is where the next record goes.
  const isCurrent = wanted.leaderEpoch === partition.leaderEpoch
  const end = isCurrent
    ? { epoch: partition.leaderEpoch, endOffset: partition.log.logEndOffset }
    : endOf(partition, wanted.leaderEpoch)
  return reply(wanted.partition, 'NONE', end?.epoch, end?.endOffset)
}

function reply(partition: number, error: ErrorName, leaderEpoch = NONE, endOffset = NONE): EpochResponse {
  return { errorCode: errorCode(error), partition, leaderEpoch, endOffset }
}
