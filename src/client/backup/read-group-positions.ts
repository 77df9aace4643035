/**
 * Reads the positions of all groups of a cluster. Each broker lists its groups, and one request then fetches the
 * offsets of many of them (KIP-709), so the round trips do not grow with the number of groups. Control plane.
 */
import type { ListingCoverage } from '../../protocol/messages/list-groups.ts'
import type { QueueDelivery } from '../../protocol/messages/queue-delivery.ts'
import { byPlace, groupsOf } from '../admin/admin-groups.ts'
import type { GroupListing } from '../admin/admin-group-types.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import type { AdminOptions, ListingGap } from '../admin/admin-types.ts'
import { askCoordinators } from '../admin/ask-coordinators.ts'
import { findListingGap } from '../admin/listing-gap.ts'
import { RETRY, retry } from '../retry.ts'
import { brokerError, ClientError, type ItemFailure } from '../client-error.ts'
import type { ReadyLink, RequestOptions } from '../cluster/broker-link.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

export type GroupType = 'consumer' | 'share'

export interface Position extends TopicPartition {
  readonly offset: number
  /** The commit metadata as stored. Empty in a share group. */
  readonly metadata: string
  /** A share group's delivery state, which only Millrace reports. `offset` is then the first unfinished offset. */
  readonly delivery?: QueueDelivery
  /** For a share group without `delivery`: the number of unfinished records, if the broker counts them. */
  readonly depth?: number
}

export interface GroupPositions {
  readonly groupId: string
  readonly type: GroupType
  /** False if the broker does not report the state of its groups. */
  readonly hasMembers: boolean
  readonly offsets: readonly Position[]
  /** The partitions of a share group whose state the broker cannot read now. */
  readonly unavailable: readonly TopicPartition[]
  /** The number of jobs that a share group has cancelled or replaced so far, for each of `offsets` that has any. */
  readonly cancelledCounts?: ReadonlyMap<Position, number>
}

export interface PositionReading {
  readonly groups: readonly GroupPositions[]
  /** The failures. Each item is named `group ID`, or `broker ID` if all groups of a broker failed. */
  readonly failures: readonly ItemFailure[]
  /** Describes the groups that could not be listed, because their coordinator's partition has no leader. */
  readonly gap: ListingGap | null
}

export interface PositionQuery extends AdminOptions {
  readonly types: readonly GroupType[]
  /** Default: as many as the timeout allows. */
  readonly attemptsMax?: number
  /** How long to wait for a partition without a leader. Default 0. */
  readonly leaderWaitMs?: number
}

/** The number of groups per request. With a hundred partitions per group, a response is about 1 MB. */
const GROUPS_PER_REQUEST = 500
/**
 * The minimum time, in ms, that must be left for one more attempt after waiting for a partition leader. With less, a timeout
 * would hide the real cause of a failure.
 */
const LAST_ATTEMPT_MS = 5000
/** The versions of OffsetFetch that take several groups, and name topics. */
const SEVERAL_SINCE_VERSION = 8
const BY_NAME_VERSION_MAX = 9

/**
 * Reads all group positions, without waiting for offsets in open transactions. After a retriable failure, all brokers are queried
 * again, because groups move.
 */
export async function readGroupPositions(
  requests: AdminRequests,
  query: PositionQuery,
): Promise<PositionReading> {
  const { cluster } = requests
  const { clock } = cluster.ports
  const { signal, attemptsMax = Infinity, leaderWaitMs = 0 } = query
  const leaderDeadlineMs = clock.monotonicMs() + leaderWaitMs
  let deadlineMs = clock.monotonicMs() + requests.timeoutMs(query)
  const leftMs = (): number => Math.max(1, deadlineMs - clock.monotonicMs())
  const groups = new Map<string, GroupPositions>()
  const attempted = 'Cannot read positions'
  let reading: PositionReading | null = null
  return retry(cluster, { attempted, signal, mayRetry: () => false }, async (attempt) => {
    await requests.refresh({ signal, timeoutMs: leftMs() })
    // If no time is left, return the previous result. Another attempt would time out at every broker, and hide which broker failed.
    if (reading !== null && leftMs() <= 1) return reading
    const sent = { signal, timeoutMs: requests.attemptMs(leftMs()) }
    const { values, failures } = await askCoordinators(cluster, attempted, (brokerId) =>
      readBroker(requests, brokerId, query.types, sent),
    )
    if (signal?.aborted === true && failures.length > 0) throw failures[0]!.error
    const gap = await findListingGap(requests, '__consumer_offsets', values, query)
    for (const result of values.flatMap(({ results }) => results))
      if ('error' in result) failures.push(result)
      else groups.set(result.groupId, result)
    const awaitsLeader = gap !== null && clock.monotonicMs() < leaderDeadlineMs
    if (awaitsLeader) deadlineMs = Math.max(deadlineMs, clock.monotonicMs() + LAST_ATTEMPT_MS)
    const mayPass = awaitsLeader || failures.some(({ error }) => error.retriable)
    reading = {
      groups: [...groups.values()].sort((a, b) => (a.groupId < b.groupId ? -1 : 1)),
      failures: failures.sort((a, b) => (a.item < b.item ? -1 : 1)),
      gap,
    }
    return mayPass && attempt < attemptsMax && clock.monotonicMs() < deadlineMs ? RETRY : reading
  })
}

export function hasMembers({ state }: GroupListing): boolean {
  return state !== null && !['empty', 'dead'].includes(state.toLowerCase())
}

type Result = GroupPositions | ItemFailure

async function readBroker(
  requests: AdminRequests,
  brokerId: number,
  types: readonly GroupType[],
  sent: RequestOptions & { readonly timeoutMs: number },
): Promise<ListingCoverage & { readonly results: Result[] }> {
  const listing = await groupsOf(requests, brokerId, { signal: sent.signal }, sent.timeoutMs)
  const ready = await requests.link(brokerId).unthrottled('Cannot read positions', sent.signal)
  const reads = types.flatMap((type) => {
    const waiting = listing.groups.filter(({ kind }) => (kind === 'share') === (type === 'share'))
    const count = type === 'share' || takesSeveral(ready) ? GROUPS_PER_REQUEST : 1
    return Array.from({ length: Math.ceil(waiting.length / count) }, (_, index) =>
      (type === 'share' ? readShareGroups : readConsumerGroups)(
        ready,
        waiting.slice(index * count, (index + 1) * count),
        sent,
      ),
    )
  })
  return { ...listing, results: (await Promise.all(reads)).flat() }
}

function takesSeveral(ready: ReadyLink): boolean {
  return ready.version('OffsetFetch', BY_NAME_VERSION_MAX) >= SEVERAL_SINCE_VERSION
}

async function readConsumerGroups(
  ready: ReadyLink,
  listed: readonly GroupListing[],
  sent: RequestOptions,
): Promise<Result[]> {
  const asked = listed.map(({ groupId }) => ({ groupId, topics: null }))
  const body = takesSeveral(ready) ? { groups: asked, requireStable: false } : asked[0]!
  const response = await ready.request('OffsetFetch', body, { ...sent, versionMax: BY_NAME_VERSION_MAX })
  const answers: readonly (Pick<typeof response, 'errorCode' | 'topics'> & { readonly groupId: string })[] =
    takesSeveral(ready) ? response.groups : [{ ...response, groupId: asked[0]!.groupId }]
  return resultsOf(listed, answers, ({ topics }, listing) => {
    const all = topics.flatMap(({ name, partitions }) => partitions.map((one) => ({ ...one, topic: name })))
    const failed = all.find(({ errorCode }) => errorCode !== 0)
    if (failed !== undefined) return failure(listing, failed.errorCode)
    const offsets = all.map(({ topic, partitionIndex: partition, committedOffset: offset, metadata }) => ({
      topic,
      partition,
      offset,
      metadata: metadata ?? '',
    }))
    return positionsOf(listing, offsets, [])
  })
}

async function readShareGroups(
  ready: ReadyLink,
  listed: readonly GroupListing[],
  sent: RequestOptions,
): Promise<Result[]> {
  const groups = listed.map(({ groupId }) => ({
    groupId,
    topics: null,
    includeDelivery: true,
    acceptsPackedMarks: true,
    acceptsPackedRetries: true,
  }))
  const response = await ready.request('DescribeShareGroupOffsets', { groups }, sent)
  return resultsOf(listed, response.groups, ({ topics }, listing) => {
    const offsets: Position[] = []
    const unavailable: TopicPartition[] = []
    const cancelledCounts = new Map<Position, number>()
    for (const { topicName: topic, partitions } of topics)
      for (const described of partitions) {
        const { partitionIndex: partition, startOffset: offset, errorCode, delivery, lag } = described
        const state = delivery.nextOffset >= 0 ? { delivery } : lag >= 0 ? { depth: lag } : {}
        const position = { topic, partition, offset, metadata: '', ...state }
        if (errorCode === 0) offsets.push(position)
        else unavailable.push({ topic, partition })
        if (described.cancelledCount > 0) cancelledCounts.set(position, described.cancelledCount)
      }
    return {
      ...positionsOf(listing, offsets, unavailable),
      ...(cancelledCounts.size > 0 && { cancelledCounts }),
    }
  })
}

function resultsOf<Answer extends { readonly groupId: string; readonly errorCode: number }>(
  listed: readonly GroupListing[],
  answers: readonly Answer[],
  read: (answer: Answer, listing: GroupListing) => Result,
): Result[] {
  const byId = new Map(answers.map((answer) => [answer.groupId, answer]))
  return listed.flatMap((listing) => {
    const answer = byId.get(listing.groupId)
    if (answer === undefined)
      throw new ClientError(
        'CLIENT_PROTOCOL_VIOLATED',
        `Cannot read the positions of group '${listing.groupId}': it is missing from the response`,
      )
    if (answer.errorCode === 0) return read(answer, listing)
    const failed = failure(listing, answer.errorCode)
    // Skip a group that was deleted after the listing.
    return failed.error.code === 'GROUP_ID_NOT_FOUND' ? [] : failed
  })
}

function positionsOf(
  listing: GroupListing,
  offsets: readonly Position[],
  unavailable: readonly TopicPartition[],
): GroupPositions {
  return {
    groupId: listing.groupId,
    type: listing.kind === 'share' ? 'share' : 'consumer',
    hasMembers: hasMembers(listing),
    offsets: offsets.filter(({ offset }) => offset >= 0).sort(byPlace),
    unavailable,
  }
}

function failure({ groupId }: GroupListing, errorCode: number): ItemFailure {
  return {
    item: `group ${groupId}`,
    error: brokerError(`Cannot read the positions of group '${groupId}'`, errorCode),
  }
}
