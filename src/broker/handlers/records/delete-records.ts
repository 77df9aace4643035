/**
 * DeleteRecords (API key 21): advances the log start offset of partitions (KIP-107). Offset -1 means the high
 * watermark, which deletes all committed records.
 *
 * The response waits until all in-sync replicas have advanced their log start offset, so that no later leader
 * serves the records again. Disk space is freed when a whole segment is below the new start offset, including
 * the last segment.
 *
 * Clients cannot delete from internal topics. Nor can they delete from topics that are only compacted, which
 * must keep the newest record of each key.
 */
import { isInternalIn } from '../../../metadata/topic-name.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { BrokerServices } from '../../services.ts'
import { storageErrorOf } from '../../storage-error.ts'
import { HANDLE_LOCALLY, type ApiDeclaration } from '../api-declaration.ts'
import { toLeader } from '../routes.ts'
import { failPartitions, perItem, TOPIC_DENIED } from '../rule.ts'
import { BY_REQUEST } from '../api-limits.ts'
import { partitionChanges } from '../change-audit.ts'
import { CLIENT } from '../../../replication/writer.ts'

type Request = RequestOf<'DeleteRecords'>
type Response = ResponseInputOf<'DeleteRecords'>
type PartitionRequest = Request['topics'][number]['partitions'][number]
type PartitionResponse = Response['topics'][number]['partitions'][number]

const NONE = -1
const HIGH_WATERMARK = -1

export const deleteRecordsApi: ApiDeclaration<'DeleteRecords'> = {
  authorize: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      (topic) =>
        access.check('DELETE', 'TOPIC', topic.name)
          ? null
          : failPartitions(topic, { lowWatermark: -1, ...TOPIC_DENIED }),
      async (topics) => (await next({ ...request, topics })).topics,
    ),
  }),
  handle: handleDeleteRecords,
  pipelining: 'none',
  limits: BY_REQUEST,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: (_, { topics }) => partitionChanges(topics),
  forwarding: {
    route: (ports, { topics }) =>
      toLeader(
        ports,
        topics.map(({ name, partitions }) => ({
          name,
          indexes: partitions.map((each) => each.partitionIndex),
        })),
      ),
    errorResponse(request, { wasSent }) {
      if (!wasSent) return HANDLE_LOCALLY
      const topics = request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => reply(partitionIndex, 'REQUEST_TIMED_OUT')),
      }))
      return { throttleTimeMs: 0, topics }
    },
    maxWaitMs: ({ timeoutMs }) => timeoutMs,
    isLongPoll: false,
    fanOut: null,
  },
}

async function handleDeleteRecords(services: BrokerServices, request: Request): Promise<Response> {
  const deadlineMs = services.clock.monotonicMs() + Math.max(0, request.timeoutMs)
  const topics = Array.from(eachOnce(request), async ([name, partitions]) => ({
    name,
    partitions: await Promise.all(
      Array.from(partitions.values(), (wanted) => deleteBefore(services, name, wanted, deadlineMs)),
    ),
  }))
  return { throttleTimeMs: 0, topics: await Promise.all(topics) }
}

/**
 * Removes duplicate partitions from the request, because a log handles one change of its start offset at a
 * time. As in Kafka, the last offset for a partition counts.
 */
function eachOnce({ topics }: Request): ReadonlyMap<string, ReadonlyMap<number, PartitionRequest>> {
  const byName = new Map<string, Map<number, PartitionRequest>>()
  for (const { name, partitions } of topics) {
    const wanted = byName.get(name) ?? new Map<number, PartitionRequest>()
    byName.set(name, wanted)
    for (const partition of partitions) wanted.set(partition.partitionIndex, partition)
  }
  return byName
}

async function deleteBefore(
  services: BrokerServices,
  topic: string,
  wanted: PartitionRequest,
  deadlineMs: number,
): Promise<PartitionResponse> {
  if (isInternalIn(services.image(), topic)) return reply(wanted.partitionIndex, 'INVALID_TOPIC_EXCEPTION')
  const partition = services.partitions.lookup(topic, wanted.partitionIndex)
  if (typeof partition === 'string') return reply(wanted.partitionIndex, partition)
  if (
    partition.findRefusal(CLIENT) !== null ||
    !services.partitions.topicConfig(topic).cleanupPolicy.includes('delete')
  )
    return reply(wanted.partitionIndex, 'POLICY_VIOLATION')
  const offset = wanted.offset === HIGH_WATERMARK ? partition.highWatermark : wanted.offset
  if (offset < 0 || offset > partition.highWatermark)
    return reply(wanted.partitionIndex, 'OFFSET_OUT_OF_RANGE')
  try {
    const untrimmed = partition.remoteLog && (await services.remote.deleteRecordsBefore(partition, offset))
    if (untrimmed !== null) return reply(wanted.partitionIndex, untrimmed)
    // Check leadership again, because it may have moved while the controller committed the new log start offset. The next leader
    // reads that offset from the metadata.
    if (!partition.isLeader) return reply(wanted.partitionIndex, 'NOT_LEADER_OR_FOLLOWER')
    const failure = await partition.deleteRecordsBefore(offset, deadlineMs)
    if (failure !== null) return reply(wanted.partitionIndex, failure)
    return reply(wanted.partitionIndex, 'NONE', partition.startOffset)
  } catch (error) {
    return reply(wanted.partitionIndex, storageErrorOf(services.logger, error))
  }
}

function reply(partitionIndex: number, error: ErrorName, lowWatermark = NONE): PartitionResponse {
  return { partitionIndex, lowWatermark, errorCode: errorCode(error) }
}
