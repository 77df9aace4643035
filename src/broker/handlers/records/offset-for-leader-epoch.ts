/**
 * OffsetForLeaderEpoch (API key 23): returns the end offset of a leader epoch, by which a consumer detects
 * that the log was truncated (KIP-320). The response is for the largest epoch at or below the requested one.
 *
 * As in Kafka, the current epoch ends at the log end offset, not at the high watermark. A newly elected
 * leader briefly has a lower high watermark, and a consumer beyond it would conclude that committed records
 * were lost. The returned offset gives no access to uncommitted records.
 */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { BrokerServices } from '../../services.ts'
import { HANDLE_LOCALLY, READ_ONLY, type ApiDeclaration } from '../api-declaration.ts'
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

/**
 * Handles the request of another broker. Brokers always mean this log's own epochs, never those of a mirrored
 * topic's source.
 */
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
  // The current epoch is still open, so its end offset is the log end offset.
  const isCurrent = wanted.leaderEpoch === partition.leaderEpoch
  const end = isCurrent
    ? { epoch: partition.leaderEpoch, endOffset: partition.log.logEndOffset }
    : endOf(partition, wanted.leaderEpoch)
  return reply(wanted.partition, 'NONE', end?.epoch, end?.endOffset)
}

function reply(partition: number, error: ErrorName, leaderEpoch = NONE, endOffset = NONE): EpochResponse {
  return { errorCode: errorCode(error), partition, leaderEpoch, endOffset }
}
