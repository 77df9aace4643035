/**
 * ListOffsets (API key 2): finds a partition's offset for a timestamp, or a special offset such as the
 * earliest or the latest.
 *
 * The result never exceeds the end of what the client may read: the high watermark, or for `read_committed`
 * the last stable offset.
 *
 * @see KIP-79 (offset by time), KIP-734 (-3, largest timestamp), KIP-405 (-4), KIP-1005 (-5), KIP-1023 (-6).
 */
import { within } from '../../../base/wait.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { forEachInParallel } from '../../../log/fs/parallel.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import { mayBeReplaced } from '../../partitions/may-be-replaced.ts'
import { isCountSettled } from '../../produce/partition-count-fence.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { namedOnce } from '../named-once.ts'
import { storageErrorOf } from '../../storage-error.ts'
import { HANDLE_LOCALLY, READ_ONLY, type ApiDeclaration } from '../api-declaration.ts'
import { toLeader } from '../routes.ts'
import { failPartitions, perItem, TOPIC_DENIED } from '../rule.ts'
import { BY_REQUEST } from '../api-limits.ts'

type Request = RequestOf<'ListOffsets'>
type Response = ResponseInputOf<'ListOffsets'>
type PartitionRequest = Request['topics'][number]['partitions'][number]
type PartitionResponse = Response['topics'][number]['partitions'][number]

const NONE = -1
/** With this replica ID, a tool asks a follower for its own offsets. */
const DEBUGGING_REPLICA_ID = -2
/** The first version whose response has the leader epoch (KIP-320). */
const EPOCH_SINCE_VERSION = 4
/** The first version that supports OFFSET_NOT_AVAILABLE (KIP-207). */
const NOT_AVAILABLE_SINCE_VERSION = 5
const READ_COMMITTED = 1
const TIMEOUT_MS_MAX = 300_000
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6
/** The first version that supports each special timestamp. */
const SPECIAL_TIMESTAMP_VERSIONS: ReadonlyMap<number, number> = new Map([
  [LATEST, 1],
  [EARLIEST, 1],
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
  [EARLIEST_PENDING_UPLOAD, 11],
])

export const listOffsetsApi: ApiDeclaration<'ListOffsets'> = {
  authorize: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      (topic) => (access.check('DESCRIBE', 'TOPIC', topic.name) ? null : failPartitions(topic, TOPIC_DENIED)),
      async (topics) =>
        (await next({ ...request, topics })).topics.map((topic) =>
          access.current.check('DESCRIBE', 'TOPIC', topic.name) ? topic : failPartitions(topic, TOPIC_DENIED),
        ),
    ),
  }),
  handle: handleListOffsets,
  pipelining: 'none',
  limits: BY_REQUEST,
  retryError: 'NOT_LEADER_OR_FOLLOWER',
  ...READ_ONLY,
  forwarding: {
    route: (ports, { topics }) =>
      toLeader(
        ports,
        topics.map(({ name, partitions }) => ({
          name,
          indexes: partitions.map((each) => each.partitionIndex),
        })),
      ),
    errorResponse: () => HANDLE_LOCALLY,
    maxWaitMs: ({ timeoutMs }) => timeoutMs,
    isLongPoll: false,
    fanOut: null,
  },
}

export async function handleListOffsets(
  services: BrokerServices,
  request: Request,
  context: Pick<RequestContext, 'apiVersion'>,
): Promise<Response> {
  const repeated = findRepeated(request)
  const timeoutMs = request.timeoutMs > 0 ? request.timeoutMs : services.config.remoteListOffsetsMs
  const deadlineMs = services.clock.monotonicMs() + Math.min(timeoutMs, TIMEOUT_MS_MAX)
  const topics = request.topics.map(({ name }) => ({ name, partitions: [] as PartitionResponse[] }))
  const asked = request.topics.flatMap(({ name, partitions }, topicIndex) =>
    namedOnce(partitions, ({ partitionIndex }) => String(partitionIndex)).map((wanted, index) => ({
      name,
      wanted,
      index,
      answers: topics[topicIndex]!.partitions,
    })),
  )
  // The number of concurrent lookups is limited, because a lookup by timestamp reads a whole batch, which may
  // have megabytes.
  await forEachInParallel(asked, async ({ name, wanted, index, answers }) => {
    answers[index] = repeated.has(`${name} ${wanted.partitionIndex}`)
      ? refused(wanted.partitionIndex, 'INVALID_REQUEST')
      : await answer(services, name, wanted, request, context.apiVersion, deadlineMs)
  })
  return { throttleTimeMs: 0, topics }
}

/** Finds the partitions that the request lists several times. They are rejected, as in Kafka. */
function findRepeated({ topics }: Request): ReadonlySet<string> {
  const seen = new Set<string>()
  const repeated = new Set<string>()
  for (const { name, partitions } of topics) {
    for (const { partitionIndex } of partitions) {
      const key = `${name} ${partitionIndex}`
      if (seen.has(key)) repeated.add(key)
      seen.add(key)
    }
  }
  return repeated
}

interface Found {
  readonly offset: number
  readonly timestamp: number
  readonly leaderEpoch: number
}

async function answer(
  services: BrokerServices,
  topic: string,
  wanted: PartitionRequest,
  { isolationLevel, replicaId }: Request,
  apiVersion: number,
  deadlineMs: number,
): Promise<PartitionResponse> {
  const { partitionIndex, timestamp: asked } = wanted
  if (asked < 0 && (SPECIAL_TIMESTAMP_VERSIONS.get(asked) ?? Infinity) > apiVersion)
    return refused(partitionIndex, 'UNSUPPORTED_VERSION')
  const partition = services.partitions.lookupReplica(topic, partitionIndex)
  if (typeof partition === 'string') return refused(partitionIndex, partition)
  const fault = partition.checkEpoch(wanted.currentLeaderEpoch)
  if (fault !== null) return refused(partitionIndex, fault)
  if (!partition.isLeader && !(partition.isFollower && replicaId === DEBUGGING_REPLICA_ID))
    return refused(partitionIndex, 'NOT_LEADER_OR_FOLLOWER')
  const endOffset =
    isolationLevel === READ_COMMITTED ? partition.lastStableOffset : partition.visibleEndOffset
  if (!isCountSettled(services.image(), partition, wanted.partitionCount, endOffset))
    return refused(partitionIndex, 'OFFSET_NOT_AVAILABLE')
  try {
    const finding = find(partition, asked, endOffset)
    // A search of the bucket continues after its deadline, and fills the caches for a retry.
    const found = await (partition.remoteLog?.isTiered === true
      ? within(services.clock, deadlineMs - services.clock.monotonicMs(), finding)
      : finding)
    if (found === undefined) return refused(partitionIndex, 'REQUEST_TIMED_OUT')
    // Two kinds of leader must not report the end of the log. A new leader's end offset may be lower than the
    // one that its predecessor reported (KIP-207). An isolated leader may have been replaced, so a client
    // that reads up to its end offset would miss the records committed since.
    const asksForEnd = asked === LATEST || asked === MAX_TIMESTAMP || (asked >= 0 && found === null)
    if (
      asksForEnd &&
      partition.isLeader &&
      (partition.isEndUncertain || mayBeReplaced(services, partition))
    ) {
      const isKnown = apiVersion >= NOT_AVAILABLE_SINCE_VERSION
      return refused(partitionIndex, isKnown ? 'OFFSET_NOT_AVAILABLE' : 'LEADER_NOT_AVAILABLE')
    }
    const { offset, timestamp, leaderEpoch } = found ?? { offset: NONE, timestamp: NONE, leaderEpoch: NONE }
    const carriesEpoch = apiVersion >= EPOCH_SINCE_VERSION
    return { partitionIndex, errorCode: 0, timestamp, offset, leaderEpoch: carriesEpoch ? leaderEpoch : NONE }
  } catch (error) {
    return refused(partitionIndex, storageErrorOf(services.logger, error))
  }
}

/** @returns Null if there is no such offset. */
async function find(partition: Partition, timestamp: number, endOffset: number): Promise<Found | null> {
  const { log, remoteLog } = partition
  if (timestamp >= 0) return partition.findTimestamp(timestamp, endOffset)
  if (timestamp === MAX_TIMESTAMP) return partition.findTimestamp(null, endOffset)
  if (timestamp === LATEST) return { offset: endOffset, timestamp: NONE, leaderEpoch: partition.leaderEpoch }
  const at = (offset: number): Found => {
    const entry = log.epochEntries().findLast(({ startOffset }) => startOffset <= offset)
    return { offset, timestamp: NONE, leaderEpoch: entry?.epoch ?? NONE }
  }
  if (timestamp === EARLIEST) return at(partition.startOffset)
  if (timestamp === EARLIEST_LOCAL) return at(Math.max(log.logStartOffset, partition.startOffset))
  if (remoteLog?.isTiered !== true || remoteLog.startOffset === remoteLog.endOffset) return null
  if (timestamp === EARLIEST_PENDING_UPLOAD) return at(remoteLog.endOffset)
  return { offset: remoteLog.endOffset - 1, timestamp: NONE, leaderEpoch: remoteLog.lastEpoch }
}

function refused(partitionIndex: number, error: ErrorName): PartitionResponse {
  return {
    partitionIndex,
    errorCode: errorCode(error),
    timestamp: NONE,
    offset: NONE,
    leaderEpoch: NONE,
  }
}
