/**
 * ShareAcknowledge (API key 79), and what ShareFetch has in common with it: finding the member's session and share partitions,
 * and applying acknowledgements. Those of one partition succeed or fail together, and succeed only once they are committed.
 */
import { sleep } from '../../../base/wait.ts'
import {
  findBatchFailure,
  type AcknowledgementBatch,
  type ShareFailure,
} from '../delivery/acknowledgements.ts'
import { isValidMemberId } from '../../groups/state/share/share-groups.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import type { Delivery } from '../../../protocol/messages/share-acknowledge.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Access } from '../../../broker/authorization/authorizer.ts'
import type { RequestContext } from '../../../broker/services.ts'
import { SharePartition } from '../partition/share-partition.ts'
import { CLOSE_EPOCH, partitionKey, type ShareSession } from '../leader/share-sessions.ts'
import { COORDINATOR_WAIT_MS } from '../partition/state-writer.ts'
import { LeaderHints, NO_HINT, type LeaderHint } from '../../../broker/handlers/records/leader-hints.ts'
import type { QueueServices } from '../parts.ts'

type Request = RequestOf<'ShareAcknowledge'>
type Response = ResponseInputOf<'ShareAcknowledge'>

/** The pause before another attempt to load a share partition, in ms. */
export const LOAD_RETRY_MS = 100

/** The leader hint that Kafka sends when the field does not apply. */
const UNUSED_HINT: LeaderHint = { leaderId: 0, leaderEpoch: 0 }

export const SUCCESS: ShareFailure = { error: 'NONE', message: null }

/** A request in a share session. */
export interface ShareCall {
  readonly services: QueueServices
  readonly context: RequestContext
  readonly session: ShareSession
}

export interface PartitionId {
  readonly topicId: string
  readonly index: number
}

/**
 * The acknowledgements of one partition. `outcome` is either their final result, or the share partition that has applied them and
 * must still commit them.
 */
export interface Applied extends PartitionId {
  readonly outcome: SharePartition | ShareFailure
}

/** What a request says about one partition. */
interface Report {
  readonly batches: AcknowledgementBatch[]
  /** Null unless the request lists them. */
  received: readonly Delivery[] | null
}

export async function handleShareAcknowledge(
  services: QueueServices,
  request: Request,
  context: RequestContext,
): Promise<Response> {
  const { shares } = services
  const member = identify(request)
  if ('error' in member) return shareFailureResponse(member)
  const session = shares.sessions.resume(member.groupId, member.memberId, request.shareSessionEpoch)
  if ('error' in session) return shareFailureResponse(session)
  // A worker sends an empty request also while it waits for a response.
  if (request.topics.length > 0) session.mayHaveMissed = false
  const applied = await applyAcknowledgements({ services, context, session }, request, true)
  if (request.shareSessionEpoch === CLOSE_EPOCH) shares.sessions.end(session)
  const results = await commitAcknowledgements(applied)
  const hints = new LeaderHints(services, context)
  const responses = byTopic(results, (result) => ({
    partitionIndex: result.index,
    errorCode: errorCode(result.error),
    errorMessage: result.message,
    currentLeader: leaderHint(services, hints, result, result.error),
  }))
  const acquisitionLockTimeoutMs = shares.configOf(session.groupId).lockDurationMs
  const asked = request.topics.length === 0 ? shares.partitionsOf(session.groupId) : []
  const stopped = asked.flatMap((each) => each.stoppedOf(session.memberId))
  return {
    errorCode: errorCode('NONE'),
    acquisitionLockTimeoutMs,
    responses,
    nodeEndpoints: hints.endpoints,
    stopped,
  }
}

/** The response of either API to a request that fails as a whole. */
export function shareFailureResponse({
  error,
  message,
}: ShareFailure): Response & ResponseInputOf<'ShareFetch'> {
  return { errorCode: errorCode(error), errorMessage: message, acquisitionLockTimeoutMs: 0, responses: [] }
}

export function identify({
  groupId,
  memberId,
}: Pick<Request, 'groupId' | 'memberId'>):
  { readonly groupId: string; readonly memberId: string } | ShareFailure {
  if (groupId !== null && isValidMemberId(memberId)) return { groupId, memberId }
  const cause = groupId === null ? 'the group ID is null' : 'the member ID must have 1 to 36 characters'
  return { error: 'INVALID_REQUEST', message: `Cannot use the share session: ${cause}` }
}

/** The partition, if this broker leads it and the client may read it. */
export function findLedPartition(
  { partitions }: QueueServices,
  access: Access | null,
  { topicId, index }: PartitionId,
): Partition | ShareFailure {
  const name = partitions.findTopicName(topicId)
  if (name === undefined) return { error: 'UNKNOWN_TOPIC_ID', message: null }
  if (access?.check('READ', 'TOPIC', name) === false)
    return { error: 'TOPIC_AUTHORIZATION_FAILED', message: null }
  const found = partitions.lookup(name, index)
  return typeof found === 'string' ? { error: found, message: null } : found
}

/**
 * Applies a request's acknowledgements to their share partitions.
 * @param includesEmpty - Whether a partition without acknowledgements gets a result.
 */
export function applyAcknowledgements(
  call: ShareCall,
  { topics, isRenewAck }: Pick<Request, 'topics' | 'isRenewAck'>,
  includesEmpty: boolean,
): Promise<Applied[]> {
  const named = new Map<string, PartitionId & Report>()
  for (const { topicId, partitions } of topics) {
    for (const { partitionIndex: index, acknowledgementBatches, listsReceived, received } of partitions) {
      if (acknowledgementBatches.length === 0 && !listsReceived && !includesEmpty) continue
      const key = partitionKey(topicId, index)
      const entry = named.get(key) ?? { topicId, index, batches: [], received: null }
      if (listsReceived) entry.received = received
      for (const batch of acknowledgementBatches) entry.batches.push(batch)
      named.set(key, entry)
    }
  }
  const applied = Array.from(named.values(), async ({ batches, received, ...id }) => ({
    ...id,
    outcome: findBatchFailure(batches, isRenewAck) ?? (await apply(call, id, { batches, received })),
  }))
  return Promise.all(applied)
}

export function commitAcknowledgements(applied: readonly Applied[]): Promise<(PartitionId & ShareFailure)[]> {
  const results = applied.map(async ({ outcome, ...id }) => {
    if (!(outcome instanceof SharePartition)) return { ...id, ...outcome }
    const error = await outcome.commit()
    const message =
      error === 'NONE' ? null : 'Cannot confirm the acknowledgements: they may or may not take effect'
    return { ...id, error, message }
  })
  return Promise.all(results)
}

export function byTopic<Item extends PartitionId, Result>(
  items: Iterable<Item>,
  resultOf: (item: Item) => Result,
): { topicId: string; partitions: Result[] }[] {
  const topics = new Map<string, Result[]>()
  for (const item of items) {
    const partitions = topics.get(item.topicId) ?? []
    partitions.push(resultOf(item))
    topics.set(item.topicId, partitions)
  }
  return Array.from(topics, ([topicId, partitions]) => ({ topicId, partitions }))
}

export function leaderHint(
  { partitions }: QueueServices,
  hints: LeaderHints,
  { topicId, index }: PartitionId,
  error: ErrorName,
): LeaderHint {
  if (error !== 'NOT_LEADER_OR_FOLLOWER') return UNUSED_HINT
  const name = partitions.findTopicName(topicId)
  return name === undefined ? NO_HINT : hints.hintFor(error, name, index)
}

async function apply(
  { services, context, session }: ShareCall,
  id: PartitionId,
  { batches, received }: Report,
): Promise<Applied['outcome']> {
  const { authorizer, clock, shares } = services
  const deadlineMs = clock.monotonicMs() + COORDINATOR_WAIT_MS
  for (;;) {
    const partition = findLedPartition(services, authorizer.accessOf(context, 'ShareAcknowledge'), id)
    if ('error' in partition) return partition
    if (batches.length === 0 && received === null) return SUCCESS
    const loading = shares.load(session.groupId, partition, context)
    const loaded = loading instanceof Promise ? await loading : loading
    if (loaded instanceof SharePartition) {
      // A later session may have acquired records while this request waited.
      if (received !== null && session.isOpen) loaded.takeBackUnreceived(session.memberId, received)
      return loaded.acknowledge(session.memberId, batches) ?? loaded
    }
    const isFinal = clock.monotonicMs() >= deadlineMs || context.connection.isEnding
    if (loaded.error !== 'COORDINATOR_NOT_AVAILABLE' || isFinal) return loaded
    await sleep(clock, LOAD_RETRY_MS)
  }
}
