/**
 * A group of the classic protocol (JoinGroup, SyncGroup, Heartbeat, LeaveGroup), in which clients assign: what each request
 * means in each state. JoinGroup is in join-handler.ts. Both only read the state; group-lifecycle.ts owns and changes it.
 *
 * Invariants:
 * - A request is rejected if its sender is not a member, uses an instance ID that another process has taken
 *   over, or names another generation (docs/development/faults.md G3). Members are known by the id they were
 *   given, never by client id or address.
 * - Every request gets a response, by the end of its round at the latest.
 * - An assignment is sent only in the generation it was made for, and only when it is committed; in between a
 *   sync gets REBALANCE_IN_PROGRESS, never an empty assignment.
 * - A response that reveals state is sent when all earlier writes are committed. A plain rejection is sent at
 *   once.
 * - A retry is harmless: a member whose response was lost gets the same generation and the same assignment.
 *
 * Methods decide in the turn of the call. None throws, and none rejects.
 *
 * @see KIP-62, KIP-134, KIP-345 (static members), KIP-394 (ids before joining, from v4 on), KIP-559, KIP-814.
 */
import type { DescribeGroupsResponse } from '../../../../protocol/messages/describe-groups.ts'
import type { HeartbeatRequest, HeartbeatResponse } from '../../../../protocol/messages/heartbeat.ts'
import type { JoinGroupRequest, JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { LeaveGroupRequest, LeaveGroupResponse } from '../../../../protocol/messages/leave-group.ts'
import type { SyncGroupRequest, SyncGroupResponse } from '../../../../protocol/messages/sync-group.ts'
import { errorCode, type ErrorName } from '../../../../protocol/errors.ts'
import type { CoordinatorRecord, CoordinatorRecordOf } from '../records/coordinator-record.ts'
import type { GroupContext } from '../group-context.ts'
import type { CommittingMember, Group } from '../group.ts'
import {
  LEAVE_MANY_VERSION,
  assignmentAnswer,
  heartbeatAnswer,
  isOther,
  leaveAnswer,
  syncFault,
} from './answers.ts'
import { NOTHING_ASSIGNED, type ClassicGroupState, type ReadonlyMember } from './classic-member.ts'
import { waitFor, whenCommitted } from './deferred-response.ts'
import { GroupLifecycle } from './group-lifecycle.ts'
import { groupRecord } from './group-record.ts'
import { JoinHandler, type ClassicClient } from './join-handler.ts'
import { leaveReasons } from './join-request.ts'
import { TopicsOfMembers } from './subscribed-topics.ts'

/** A group as DescribeGroups describes it. The shard adds the authorized operations, if requested. */
export type ClassicDescription = Omit<DescribeGroupsResponse['groups'][number], 'authorizedOperations'>

export class ClassicGroup implements Group {
  readonly groupId: string
  readonly kind = 'classic'
  readonly #context: GroupContext
  readonly #lifecycle: GroupLifecycle
  readonly #joins: JoinHandler
  readonly #topics = new TopicsOfMembers()

  constructor(context: GroupContext, groupId: string) {
    this.groupId = groupId
    this.#context = context
    this.#lifecycle = new GroupLifecycle(context, groupId)
    this.#joins = new JoinHandler(context, this.#lifecycle)
  }

  get stateName(): string {
    return this.#lifecycle.state
  }

  get protocolType(): string {
    return this.#lifecycle.protocolType
  }

  get generation(): number {
    return this.#lifecycle.generation
  }

  get isEmpty(): boolean {
    return this.#lifecycle.members.size === 0
  }

  get emptySinceMs(): number | null {
    return this.#lifecycle.state === 'Empty' ? this.#lifecycle.stateSinceMs : null
  }

  /** The estimated memory of its members. */
  get memoryBytes(): number {
    return this.#lifecycle.memoryBytes
  }

  /** The group's current state, from which it is migrated to the consumer protocol. */
  get present(): ClassicGroupState {
    return this.#lifecycle
  }

  /**
   * The IDs of members that are still joining: IDs that were issued but not used yet, and the IDs of dynamic members that wait
   * for their first generation.
   */
  *newcomerIds(): IterableIterator<string> {
    yield* this.#lifecycle.pendingIds
    for (const { id, isNew, instanceId } of this.#lifecycle.members)
      if (isNew && instanceId === null) yield id
  }

  /**
   * Lets a new member join with an ID that was issued before the group migrated to the classic protocol.
   *
   * @param timeoutMs - How long the ID stays valid.
   */
  expect(memberId: string, timeoutMs: number): void {
    this.#lifecycle.addPending(memberId, timeoutMs)
  }

  /** Applies a record of this group. Each record holds the group's whole state. Null is a tombstone. */
  replay(value: CoordinatorRecordOf<'GroupMetadata'>['value']): void {
    this.#lifecycle.replay(value)
  }

  loaded(): void {
    this.#lifecycle.load()
  }

  close(error: ErrorName): void {
    this.#lifecycle.close(error)
  }

  tombstones(): CoordinatorRecord[] {
    return this.#lifecycle.record === null ? [] : [groupRecord(this.groupId, null)]
  }

  /**
   * Makes all members rejoin.
   *
   * @param reason - The reason to log.
   */
  rebalance(reason: string): void {
    this.#lifecycle.rebalance(reason)
  }

  // Requests

  /** Handles JoinGroup. The response usually waits until the next generation begins. */
  join(request: JoinGroupRequest, client: ClassicClient): Promise<JoinGroupResponse> {
    return this.#joins.join(request, client)
  }

  /** Handles SyncGroup. The response has the assignment, once the leader has supplied it and it is committed. */
  sync(request: SyncGroupRequest, apiVersion: number): Promise<SyncGroupResponse> {
    const refuse = (error: ErrorName) => Promise.resolve(syncFault(error))
    const life = this.#lifecycle
    const member = this.#findSender(request)
    if (typeof member === 'string') return refuse(member)
    if (request.generationId !== life.generation) return refuse('ILLEGAL_GENERATION')
    if (
      isOther(request.protocolType, life.protocolType) ||
      isOther(request.protocolName, life.protocolName)
    ) {
      return refuse('INCONSISTENT_GROUP_PROTOCOL')
    }
    switch (life.state) {
      case 'PreparingRebalance':
        return refuse('REBALANCE_IN_PROGRESS')
      case 'CompletingRebalance':
        if (
          member.id === life.members.leaderId &&
          !life.recordRoom(life.protocolType).canHold(request.assignments)
        ) {
          this.#context.logger.warn(
            'Cannot store a group assignment: it exceeds the batch size limit of the offsets topic',
            { event: 'group.assignment_too_large', groupId: this.groupId },
          )
          return refuse('INVALID_REQUEST')
        }
        return waitFor(apiVersion, (waiter) => life.awaitAssignment(member, waiter, request.assignments))
      case 'Stable':
        life.settleSync(member)
        life.touch(member)
        return whenCommitted(this.#context, assignmentAnswer(life, member), syncFault)
      case 'Empty':
      case 'Dead':
        return refuse('UNKNOWN_MEMBER_ID')
    }
  }

  /** Handles Heartbeat: renews the member's session, and tells the member to rejoin if the group is rebalancing. */
  heartbeat(request: HeartbeatRequest): Promise<HeartbeatResponse> {
    const life = this.#lifecycle
    const member = this.#findSender(request)
    if (typeof member === 'string') return Promise.resolve(heartbeatAnswer(member))
    if (request.generationId !== life.generation) {
      return Promise.resolve(heartbeatAnswer('ILLEGAL_GENERATION'))
    }
    life.touch(member)
    const error = life.state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
    return whenCommitted(this.#context, heartbeatAnswer(error), heartbeatAnswer)
  }

  /** Handles LeaveGroup: removes each named member that exists, then starts a single rebalance for the remaining members. */
  leave(request: LeaveGroupRequest, apiVersion: number): Promise<LeaveGroupResponse> {
    const life = this.#lifecycle
    if (life.state === 'Dead') return Promise.resolve(leaveAnswer(life.closedWith, []))
    const isMany = apiVersion >= LEAVE_MANY_VERSION
    const leaving = isMany ? request.members : [{ memberId: request.memberId, groupInstanceId: null }]
    const gone = new Set<ReadonlyMember>()
    const answers = leaving.map(({ memberId, groupInstanceId }) => {
      const error = this.#findLeaving(memberId, groupInstanceId, gone)
      return { memberId, groupInstanceId, errorCode: errorCode(error), error }
    })
    const reasonOf = leaveReasons(request)
    life.removeAll([...gone], ({ id, instanceId }) => reasonOf(id, instanceId))
    const first = answers[0]
    const answer = isMany
      ? leaveAnswer(
          'NONE',
          answers.map(({ memberId, groupInstanceId, errorCode: code }) => ({
            memberId,
            groupInstanceId,
            errorCode: code,
          })),
        )
      : leaveAnswer(first?.error ?? 'NONE', [])
    return whenCommitted(this.#context, answer, (error) => leaveAnswer(error, []))
  }

  /** Describes the group's current state. The caller must send it only after all writes so far are committed. */
  describe(): ClassicDescription {
    const { state, members, protocolType, protocolName } = this.#lifecycle
    const isStable = state === 'Stable'
    return {
      errorCode: 0,
      errorMessage: null,
      groupId: this.groupId,
      groupState: state,
      protocolType,
      protocolData: isStable ? (protocolName ?? '') : '',
      members: Array.from(members, (member) => ({
        memberId: member.id,
        groupInstanceId: member.instanceId,
        clientId: member.claim.clientId,
        clientHost: member.claim.clientHost,
        memberMetadata: isStable ? member.metadata(protocolName) : NOTHING_ASSIGNED,
        memberAssignment: state === 'CompletingRebalance' ? member.previousAssignment : member.assignment,
      })),
    }
  }

  // Offsets

  isSubscribedTo(topic: string): boolean {
    return this.#topics.has(this.#lifecycle, topic)
  }

  findCommitFault(member: CommittingMember, _apiVersion: number, isTransactional: boolean): ErrorName | null {
    const life = this.#lifecycle
    if (life.state === 'Dead') return life.closedWith
    const { memberId, groupInstanceId, generationIdOrMemberEpoch: generation } = member
    // Admin tools and consumers with manually assigned partitions may commit without a generation, but only while the group is empty.
    if (generation < 0 && life.state === 'Empty') return null
    if (generation >= 0 || memberId !== '' || groupInstanceId !== null) {
      const found = life.members.identify(memberId, groupInstanceId)
      if (typeof found === 'string') return found
      if (generation !== life.generation) return 'ILLEGAL_GENERATION'
    } else if (!isTransactional) return 'UNKNOWN_MEMBER_ID' // Old versions of TxnOffsetCommit cannot name a member.
    // Reject a non-transactional commit in CompletingRebalance: the member has joined the new generation but has no assignment
    // yet, so it cannot have read anything.
    return life.state === 'CompletingRebalance' && !isTransactional ? 'REBALANCE_IN_PROGRESS' : null
  }

  findFetchFault(): ErrorName | null {
    return this.#lifecycle.state === 'Dead' ? this.#lifecycle.closedWith : null
  }

  findDeleteFault(): ErrorName | null {
    const { state, closedWith } = this.#lifecycle
    if (state === 'Dead') return closedWith
    return state === 'Empty' ? null : 'NON_EMPTY_GROUP'
  }

  /** Renews a member's session. Called for an offset commit, which proves liveness just as a heartbeat does. */
  keepAlive(memberId: string): void {
    const member = this.#lifecycle.members.find(memberId)
    if (member !== undefined) this.#lifecycle.touch(member)
  }

  // Helpers

  /** Returns the member that sent a SyncGroup or Heartbeat, or the error that rejects the request. */
  #findSender(request: { memberId: string; groupInstanceId: string | null }): ReadonlyMember | ErrorName {
    const { state, closedWith, members } = this.#lifecycle
    return state === 'Dead' ? closedWith : members.identify(request.memberId, request.groupInstanceId)
  }

  /** Adds the leaving member to `gone`, or drops its ID if that is still pending. Returns the error code for that member. */
  #findLeaving(memberId: string, instanceId: string | null, gone: Set<ReadonlyMember>): ErrorName {
    const { members, pendingIds } = this.#lifecycle
    if (instanceId === null && pendingIds.has(memberId)) {
      this.#lifecycle.removePending(memberId)
      return 'NONE'
    }
    const found =
      memberId === '' && instanceId !== null
        ? (members.findStatic(instanceId) ?? 'UNKNOWN_MEMBER_ID')
        : members.identify(memberId, instanceId)
    if (typeof found === 'string') return found
    if (gone.has(found)) return 'UNKNOWN_MEMBER_ID'
    gone.add(found)
    return 'NONE'
  }
}
