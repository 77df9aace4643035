/**
 * Decides changes to the mirror state of topics.
 *
 * Invariants (docs/development/faults.md MR1 to MR3):
 * - A change applies only to the version that its sender read, and the changes of one request apply together.
 * - A topic is truncated only while nothing writes to it, in a new leader epoch that is recorded as an accepted loss.
 * - No truncated record remains part of the log's copy in the bucket.
 */
import type { ClusterImage, TopicImage } from '../metadata/cluster-image.ts'
import { PARTITIONS_TOTAL_MAX } from '../metadata/limits.ts'
import { isTruncating } from '../metadata/mirrored-topics.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { NO_REMOTE_LOG, remoteLogKey } from '../metadata/remote-logs.ts'
import { isInternalIn } from '../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { MirrorState, type MirroredPartition, type MirroredTopic } from '../protocol/messages/mirrors.ts'
import { outcomeOf, Rejection, repeated, SUCCESS, type DecisionContext, type Operation } from './operation.ts'

const { NONE, FOLLOWING, SEALED, REWINDING, ABORTING, SWITCHED, READ_ONLY, RETURNING } = MirrorState

const NEXT_STATES: ReadonlyMap<number, readonly number[]> = new Map([
  // A change from NONE to NONE is used by a restore, which creates no mirror and only raises the topic's leader epochs above the
  // source's.
  [NONE, [NONE, FOLLOWING, READ_ONLY]],
  [FOLLOWING, [FOLLOWING, SEALED]],
  [SEALED, [FOLLOWING, SEALED, REWINDING, ABORTING, SWITCHED, RETURNING]],
  [REWINDING, [ABORTING]],
  [ABORTING, [SWITCHED]],
  [SWITCHED, [NONE, READ_ONLY]],
  [READ_ONLY, [NONE, SWITCHED, READ_ONLY, RETURNING]],
  [RETURNING, [FOLLOWING]],
])

/**
 * How far a mirrored topic's leader epochs jump above those of its source topic. It exceeds the number of elections that the
 * source can hold without the mirror noticing. The range of leader epochs allows 20,000 such jumps.
 */
const EPOCH_STEP = 100_000
/** The highest leader epoch that a jump may reach. The epochs above it are left for elections and recoveries. */
const STEPPED_EPOCH_MAX = 2_000_000_000
const TEXT_LENGTH_MAX = 128
/** The most cluster IDs in a topic's mirror state: eight clusters that each mirror the previous one, plus the cluster that takes over. */
const CLUSTER_IDS_MAX = 9

export const manageMirrors: Operation<RequestOf<'ManageMirrors'>, ResponseOf<'ManageMirrors'>> = {
  decide(request, context) {
    const { image } = context
    const { changes } = request
    try {
      if (repeated(changes.map(({ topicId }) => topicId)).size > 0)
        throw new Rejection('INVALID_REQUEST', 'a topic appears more than once')
      if (changes.reduce((sum, { partitions }) => sum + partitions.length, 0) > PARTITIONS_TOTAL_MAX)
        throw new Rejection('INVALID_REQUEST', `it names more than ${PARTITIONS_TOTAL_MAX} partitions`)
      const records: MetadataRecordInput[] = []
      const revision = changes.length > 0 ? '' : revisionOf(context)
      if (revision !== '' && revision === request.knownRevision)
        return { records, response: { ...SUCCESS, topics: [], revision } }
      const changed = changes.map((change) => decideOne(change, context, records))
      const topics = (changes.length > 0 ? changed : [...image.mirrors.values()]).map((topic) => ({
        name: image.topicsById.get(topic.topicId)!.name,
        ...topic,
      }))
      return { records, response: { ...SUCCESS, topics, revision } }
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      return { records: [], response: manageMirrors.reject(request, error.error, error.message) }
    }
  },
  reject: (_request, error, message) => ({ ...outcomeOf(error, message), topics: [], revision: '' }),
}

/**
 * Returns an identifier for the current metadata state. It includes a broker's incarnation ID, which distinguishes two clusters
 * that appear at the same address.
 */
function revisionOf({ image, nextOffset }: DecisionContext): string {
  const [broker] = image.brokers.values()
  return `${broker?.incarnationId ?? ''} ${nextOffset}`
}

function decideOne(
  change: MirroredTopic,
  { image, nextOffset }: DecisionContext,
  records: MetadataRecordInput[],
): MirroredTopic {
  const topic = image.topicsById.get(change.topicId)
  if (topic === undefined) throw new Rejection('UNKNOWN_TOPIC_ID', 'a topic was deleted')
  const current = image.mirrors.get(topic.id)
  if (change.version !== (current?.version ?? -1))
    throw new Rejection('INVALID_UPDATE_VERSION', `the mirror state of ${topic.name} has changed meanwhile`)
  const problem = findProblem(change, current?.state ?? NONE, topic, image)
  if (problem !== null) throw new Rejection('INVALID_REQUEST', `${topic.name} ${problem}`)
  const entry = current?.state === change.state ? current : { ...change, generation: nextOffset }
  const partitions = isTruncating(change.state)
    ? change.partitions.map((_, index) => truncate(change, topic, index, image, records))
    : change.partitions
  const { generation, enteredMs } = entry
  const next = { ...change, version: nextOffset, generation, enteredMs, partitions }
  records.push({ kind: 'mirroredTopic', ...next })
  for (const record of originRecords(change, current, topic)) records.push(record)
  return next
}

/**
 * Returns the records that raise a mirrored topic's leader epochs above those of its source topic. That happens when mirroring
 * starts, and again when the topic opens for writes (MR9).
 */
function originRecords(
  change: MirroredTopic,
  current: MirroredTopic | undefined,
  { id: topicId, partitions }: TopicImage,
): MetadataRecordInput[] {
  const isDue =
    current === undefined
      ? change.state !== READ_ONLY
      : change.state === SWITCHED && change.term > current.term
  if (!isDue) return []
  return partitions.map(({ leaderEpoch }, partitionId) => {
    // A read-only topic has handed its writes over to a copy in another cluster, whose leader epoch is unknown here. Assume that
    // epoch is `EPOCH_STEP` above this topic's.
    const sourceEpoch =
      current?.state === READ_ONLY
        ? leaderEpoch + EPOCH_STEP
        : (change.partitions[partitionId]?.sourceEpoch ?? 0)
    const firstOwnEpoch = Math.max(leaderEpoch + 1, Math.min(sourceEpoch + EPOCH_STEP, STEPPED_EPOCH_MAX))
    const origins = [{ topicId: change.sourceTopicId, firstOwnEpoch }]
    return { kind: 'partitionChange', topicId, partitionId, origins }
  })
}

function findProblem(
  { state, mirror, clusterIds, partitions }: MirroredTopic,
  before: number,
  topic: TopicImage,
  image: ClusterImage,
): string | null {
  if (isInternalIn(image, topic.name)) return 'is an internal topic'
  if (NEXT_STATES.get(before)?.includes(state) !== true)
    return `cannot change from mirror state ${before} to ${state}`
  if (clusterIds.length === 0 || clusterIds.length > CLUSTER_IDS_MAX)
    return `needs 1 to ${CLUSTER_IDS_MAX} cluster IDs`
  if (![mirror, ...clusterIds].every((text) => /^[!-~]+$/.test(text) && text.length <= TEXT_LENGTH_MAX))
    return `needs a mirror name and cluster IDs of 1 to ${TEXT_LENGTH_MAX} printable ASCII characters`
  const countMin = isTruncating(state) ? topic.partitions.length : 0
  if (partitions.length < countMin || partitions.length > topic.partitions.length)
    return `has ${topic.partitions.length} partitions, not ${partitions.length}`
  const isValid = partitions.every((each) =>
    Object.values({ ...each, sourceEpoch: 0, mayLackTombstones: 0 }).every(
      (offset) => Number.isSafeInteger(offset) && offset >= 0,
    ),
  )
  return isValid ? null : 'cannot have a negative or excessive offset'
}

/** Records the truncation of a partition by starting a new leader epoch. Each replica truncates when it takes its role in that epoch. */
function truncate(
  { state, partitions }: MirroredTopic,
  topic: TopicImage,
  partitionId: number,
  image: ClusterImage,
  records: MetadataRecordInput[],
): MirroredPartition {
  const { id: topicId } = topic
  const requested = partitions[partitionId]!
  const { leader, leaderEpoch } = topic.partitions[partitionId]!
  const remote = image.remoteLogs.get(remoteLogKey(topicId, partitionId))
  if (leader === null || remote?.isLoading === true)
    throw new Rejection('LEADER_NOT_AVAILABLE', `${topic.name}-${partitionId} has no leader`)
  records.push({ kind: 'partitionChange', topicId, partitionId, leader, lossEpoch: leaderEpoch + 1 })
  if (remote?.isTiered !== true || remote.endOffset <= requested.offset) return requested
  if (state !== RETURNING)
    throw new Rejection('INVALID_REQUEST', `the bucket has later records of ${topic.name}-${partitionId}`)
  // The copy in the bucket cannot be truncated, so drop it and copy the partition again from offset 0.
  records.push({ kind: 'remoteLog', topicId, partitionId, ...NO_REMOTE_LOG })
  return { ...requested, offset: 0 }
}
