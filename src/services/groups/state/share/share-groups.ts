/**
 * The share groups of one shard of `__consumer_offsets`, and their membership (KIP-932). Delivery state is handled in
 * share-states.ts.
 *
 * Invariants:
 * - A group id belongs to a share group or to a group of another type, never to both.
 * - A response that reports state is sent only after that state is committed.
 *
 * Methods reject with `CoordinatorFailure`, whose error applies to the whole group.
 */
import { groupOverridesOf } from '../../../../metadata/config-groups.ts'
import type { RequestOf, ResponseInputOf } from '../../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../../protocol/errors.ts'
import { NO_QUEUE } from '../../../../protocol/messages/share-group-heartbeat.ts'
import { DeadlineQueue } from '../../../../coordinator/deadline-queue.ts'
import type { GroupContext } from '../group-context.ts'
import { CoordinatorFailure, errorOf } from '../../../../coordinator/shard-context.ts'
import type { EndedQueues, EndRecord } from './ended-queues.ts'
import { SHARE_ASSIGNOR_NAME } from './share-assignor.ts'
import { ShareGroup, type ShareRecord } from './share-group.ts'
import type { StoredState } from './stored-state.ts'

type Heartbeat = RequestOf<'ShareGroupHeartbeat'>
export type DescribedShareGroup = ResponseInputOf<'ShareGroupDescribe'>['groups'][number]

const JOIN_EPOCH = 0
const LEAVE_EPOCH = -1
/** The longest member ID. As in Kafka, it is the length of a UUID. */
const MEMBER_ID_LENGTH_MAX = 36
/** The most share groups in one shard, so that clients that invent group IDs cannot exhaust memory. */
const SHARE_GROUPS_MAX = 20_000
/** The maximum total length of the topic names in one subscription. It is limited because a member's record is rewritten at each epoch. */
const SUBSCRIPTION_LENGTH_MAX = 262_144
/** The pause before another attempt to remove an expired member, in ms. */
const REMOVAL_RETRY_MS = 1000

export function isValidMemberId(memberId: string | null): memberId is string {
  return memberId !== null && memberId.trim() !== '' && memberId.length <= MEMBER_ID_LENGTH_MAX
}

export class ShareGroups {
  readonly #context: GroupContext
  readonly #isOtherType: (groupId: string) => boolean
  readonly #groups = new Map<string, ShareGroup>()
  /** The session deadlines of the members, keyed by `sessionKey`. */
  readonly #sessions: DeadlineQueue

  readonly #ends: EndedQueues
  /** The groups that are being deleted. */
  readonly #closed = new Set<string>()

  constructor(context: GroupContext, isOtherType: (groupId: string) => boolean, ends: EndedQueues) {
    this.#ends = ends
    this.#context = context
    this.#isOtherType = isOtherType
    this.#sessions = new DeadlineQueue(context.clock, (key) => void this.#expire(key))
  }

  all(): IterableIterator<ShareGroup> {
    return this.#groups.values()
  }

  find(groupId: string): ShareGroup | null {
    return this.#groups.get(groupId) ?? null
  }

  /** @throws {CoordinatorFailure} if there is no such share group. */
  get(groupId: string): ShareGroup {
    const group = this.find(groupId)
    if (group !== null) return group
    if (groupId === '')
      throw new CoordinatorFailure('INVALID_GROUP_ID', 'Cannot use the group: its ID is empty')
    const cause = this.#isOtherType(groupId) ? 'it is not a share group' : 'it does not exist'
    throw new CoordinatorFailure('GROUP_ID_NOT_FOUND', `Cannot use the group: ${cause}`)
  }

  /**
   * Returns the group, or a new blank group that is registered once its records are written.
   *
   * @throws {CoordinatorFailure}
   */
  getOrBlank(groupId: string): ShareGroup {
    if (this.#closed.has(groupId))
      throw new CoordinatorFailure(
        'COORDINATOR_LOAD_IN_PROGRESS',
        'Cannot use the group: it is being deleted',
      )
    if (this.#groups.has(groupId) || groupId === '' || this.#isOtherType(groupId)) return this.get(groupId)
    if (this.#groups.size < SHARE_GROUPS_MAX) return new ShareGroup(groupId)
    const message = 'Cannot create the group: the coordinator has reached its group limit'
    this.#context.logger.warn(message, { event: 'group.limit_reached', groupId })
    throw new CoordinatorFailure('COORDINATOR_NOT_AVAILABLE', message)
  }

  /** Runs a deletion. Meanwhile, a join or a change of offsets gets an error that clients retry. */
  async whileClosed<T>(groupId: string, work: () => Promise<T>): Promise<T> {
    this.#closed.add(groupId)
    try {
      return await work()
    } finally {
      this.#closed.delete(groupId)
    }
  }

  replay(record: ShareRecord): void {
    const { groupId } = record.key
    const group = this.find(groupId) ?? new ShareGroup(groupId)
    group.replay(record)
    if (group.isBlank) this.#groups.delete(groupId)
    else this.#groups.set(groupId, group)
  }

  loaded(): void {
    for (const { groupId, members } of this.all())
      for (const memberId of members.keys()) this.#keepAlive(groupId, memberId)
    for (const group of this.all()) for (const state of group.states()) this.#warnOfDamage(state)
    this.removeDeletedTopics()
  }

  close(): void {
    this.#sessions.clear()
  }

  /** Removes deleted topics and their state from all share groups. If a write fails, the next topic change or load repeats it. */
  removeDeletedTopics(): void {
    const { topicsById } = this.#context.image()
    for (const group of [...this.all()]) {
      const deleted = new Set([...group.topics.keys()].filter((topicId) => !topicsById.has(topicId)))
      if (deleted.size > 0) void errorOf(this.writeEach(group.removeTopicsWrites(deleted)))
    }
    const ends = this.#ends.removalsOf(({ topicId }) => !topicsById.has(topicId))
    if (ends.length > 0) void errorOf(this.writeEach(ends.map((record) => [record])))
  }

  async heartbeat(
    request: Heartbeat,
    { clientId, clientHost }: { readonly clientId: string; readonly clientHost: string },
  ): Promise<ResponseInputOf<'ShareGroupHeartbeat'>> {
    const { groupId, memberId, memberEpoch, subscribedTopicNames } = request
    const { config, image, write } = this.#context
    checkHeartbeat(request)
    const group = memberEpoch === JOIN_EPOCH ? this.getOrBlank(groupId) : this.get(groupId)
    if (request.needsQueue && group.isBlank) throw rejection('GROUP_ID_NOT_FOUND', NO_QUEUE)
    this.#checkMember(group, request)
    if (memberEpoch === LEAVE_EPOCH) {
      await write(group.leaveRecords(memberId))
      return { errorCode: errorCode('NONE'), memberId, memberEpoch, heartbeatIntervalMs: 0 }
    }
    const known = group.members.get(memberId)
    const topicNames =
      subscribedTopicNames === null ? known!.topicNames : [...new Set(subscribedTopicNames)].sort()
    const profile = { rackId: request.rackId ?? known?.rackId ?? null, clientId, clientHost, topicNames }
    // The records are replayed within the call, unless the write is rejected.
    const written = write(group.heartbeatRecords(memberId, profile, image()))
    const updated = this.find(groupId) ?? group
    if (updated.members.has(memberId)) this.#keepAlive(groupId, memberId)
    const { epoch } = updated
    const needsAssignment = epoch !== memberEpoch || subscribedTopicNames !== null
    const assignment = needsAssignment ? { topicPartitions: updated.assignmentOf(memberId, image()) } : null
    await written
    const heartbeatIntervalMs =
      groupOverridesOf(image(), groupId).shareHeartbeatIntervalMs ?? config.shareHeartbeatIntervalMs
    return { errorCode: errorCode('NONE'), memberId, memberEpoch: epoch, heartbeatIntervalMs, assignment }
  }

  async describe(groupId: string): Promise<DescribedShareGroup> {
    try {
      return this.#describe(groupId)
    } finally {
      // Even on failure, wait until the state that was read is committed (the read barrier), because "group not found" also
      // reveals state.
      await this.#context.read()
    }
  }

  #describe(groupId: string): DescribedShareGroup {
    const group = this.get(groupId)
    return {
      errorCode: errorCode('NONE'),
      groupId,
      groupState: group.stateName,
      groupEpoch: group.epoch,
      assignmentEpoch: group.epoch,
      assignorName: SHARE_ASSIGNOR_NAME,
      members: Array.from(group.members, ([memberId, member]) => ({
        memberId,
        rackId: member.rackId,
        memberEpoch: member.epoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: member.topicNames,
        assignment: { topicPartitions: group.assignmentOf(memberId, this.#context.image()) },
      })),
    }
  }

  async delete(group: ShareGroup): Promise<ErrorName> {
    if (group.members.size > 0) return 'NON_EMPTY_GROUP'
    await this.writeEach(group.deleteWrites())
    return 'NONE'
  }

  /** Writes each list of records as one atomic batch. All writes start in this turn. */
  async writeEach(writes: readonly (readonly (ShareRecord | EndRecord)[])[]): Promise<void> {
    await Promise.all(writes.map((records) => this.#context.write(records)))
  }

  #checkMember(group: ShareGroup, { memberId, memberEpoch }: Heartbeat): void {
    const member = group.members.get(memberId)
    const { shareGroupSizeMax } = this.#context.config
    if (member === undefined) {
      if (memberEpoch !== JOIN_EPOCH) throw rejection('UNKNOWN_MEMBER_ID', 'the member is not in the group')
      if (group.members.size >= shareGroupSizeMax)
        throw rejection(
          'GROUP_MAX_SIZE_REACHED',
          `the group has group.share.max.size (${shareGroupSizeMax}) members`,
        )
    } else if (
      memberEpoch > JOIN_EPOCH &&
      memberEpoch !== member.epoch &&
      memberEpoch !== member.previousEpoch
    ) {
      throw rejection('FENCED_MEMBER_EPOCH', `the member's epoch is ${member.epoch}. Rejoin with epoch 0`)
    }
  }

  #keepAlive(groupId: string, memberId: string): void {
    const { config, image } = this.#context
    const timeoutMs = groupOverridesOf(image(), groupId).shareSessionTimeoutMs ?? config.shareSessionTimeoutMs
    this.#sessions.set(sessionKey(groupId, memberId), timeoutMs)
  }

  async #expire(key: string): Promise<void> {
    const [groupId, memberId] = JSON.parse(key) as [string, string]
    const group = this.find(groupId)
    if (group?.members.has(memberId) !== true) return
    const written = errorOf(this.#context.write(group.leaveRecords(memberId)))
    if (group.members.has(memberId)) this.#sessions.set(key, REMOVAL_RETRY_MS)
    if ((await written) !== 'NONE') return
    this.#context.logger.info('Removed a share group member: its session expired', {
      event: 'share.member_expired',
      groupId,
      memberId,
    })
  }

  #warnOfDamage({ key: { groupId, topicId, partition }, damagedSpan }: StoredState): void {
    if (damagedSpan === null) return
    this.#context.logger.warn('Cannot load the retries of a queue: their stored state is damaged', {
      event: 'share.retries_damaged',
      groupId,
      topic: this.#context.image().topicsById.get(topicId)?.name ?? topicId,
      partition,
      startOffset: damagedSpan.startOffset,
      endOffset: damagedSpan.endOffset,
    })
  }
}

function sessionKey(groupId: string, memberId: string): string {
  return JSON.stringify([groupId, memberId])
}

function rejection(error: ErrorName, cause: string): CoordinatorFailure {
  return new CoordinatorFailure(error, `Cannot accept the heartbeat: ${cause}`)
}

function checkHeartbeat({ groupId, memberId, memberEpoch, rackId, subscribedTopicNames }: Heartbeat): void {
  const invalid = (cause: string): CoordinatorFailure => rejection('INVALID_REQUEST', cause)
  const names = subscribedTopicNames ?? []
  if (!isValidMemberId(memberId))
    throw invalid(`the member ID must have 1 to ${MEMBER_ID_LENGTH_MAX} characters`)
  if (groupId.trim() === '') throw invalid('the group ID is empty')
  if (rackId?.trim() === '') throw invalid('the rack ID is empty')
  if (memberEpoch < LEAVE_EPOCH) throw invalid(`member epoch ${memberEpoch} is invalid`)
  if (memberEpoch === JOIN_EPOCH && names.length === 0) throw invalid('a joining member must name its topics')
  if (names.reduce((length, name) => length + name.length + 1, 0) > SUBSCRIPTION_LENGTH_MAX)
    throw invalid(`the topic names exceed ${SUBSCRIPTION_LENGTH_MAX} characters in total`)
}
