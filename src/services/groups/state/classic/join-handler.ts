/**
 * Handles JoinGroup for one classic group: admits a new member, lets a known one rejoin, or replaces a static one. It keeps no
 * state; it validates the request and picks a transition of group-lifecycle.ts. The invariants are in classic-group.ts.
 */
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { JoinGroupRequest, JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { GroupContext } from '../group-context.ts'
import { generationAnswer, joinFault } from './answers.ts'
import { ClassicMember, hasSameProtocols, type MemberClaim, type ReadonlyMember } from './classic-member.ts'
import { waitFor, whenCommitted } from './deferred-response.ts'
import type { GroupLifecycle } from './group-lifecycle.ts'
import {
  MEMBER_ID_REQUIRED_VERSION,
  claimOf,
  findJoinFault,
  newMemberId,
  truncateReason,
} from './join-request.ts'
import { isSameSubscription } from './subscribed-topics.ts'

/** The sender of a request. */
export interface ClassicClient {
  /** Version of the request. */
  readonly apiVersion: number
  /** The client ID, or empty if the client sent none. Used as the prefix of its member IDs, and shown by DescribeGroups. */
  readonly clientId: string
  /** The client's address, shown by DescribeGroups. */
  readonly clientHost: string
}

/** The first JoinGroup version whose response can tell the leader to skip the assignment (KIP-814). */
const SKIP_ASSIGNMENT_VERSION = 9

export class JoinHandler {
  readonly #context: GroupContext
  readonly #life: GroupLifecycle

  constructor(context: GroupContext, lifecycle: GroupLifecycle) {
    this.#context = context
    this.#life = lifecycle
  }

  join(request: JoinGroupRequest, client: ClassicClient): Promise<JoinGroupResponse> {
    const { apiVersion } = client
    const { memberId, groupInstanceId } = request
    const refuse = (error: ErrorName, id = memberId) => Promise.resolve(joinFault(error, id, apiVersion))
    const life = this.#life
    if (life.state === 'Dead') return refuse(life.closedWith)
    const fault = findJoinFault(request, this.#context.config)
    if (fault !== null) return refuse(fault)

    const known = this.#findJoining(memberId, groupInstanceId)
    if (typeof known === 'string') return refuse(known)
    const claim = claimOf(request, client)
    if (
      !this.#hasRoom(known, memberId) ||
      !life.recordRoom(request.protocolType).fits(known, request, claim)
    ) {
      const message = 'Cannot add a member: the group has reached group.max.size or the batch size limit'
      this.#context.logger.info(message, {
        event: 'group.join_rejected',
        groupId: life.groupId,
        memberId,
        size: life.members.size,
      })
      if (known !== null) life.remove(known, 'the group exceeds its size limit')
      life.removePending(memberId)
      return refuse('GROUP_MAX_SIZE_REACHED', '')
    }
    if (!this.#sharesProtocol(request)) return refuse('INCONSISTENT_GROUP_PROTOCOL')

    if (known === null) {
      const id = memberId === '' ? this.#newId(groupInstanceId ?? client.clientId) : memberId
      if (memberId === '' && groupInstanceId === null && apiVersion >= MEMBER_ID_REQUIRED_VERSION) {
        this.#life.addPending(id, claim.sessionTimeoutMs)
        return refuse('MEMBER_ID_REQUIRED', id)
      }
      const member = new ClassicMember(id, groupInstanceId, claim)
      this.#logJoin(id, claim, request, 'new member')
      return waitFor(apiVersion, (waiter) =>
        life.admit(
          member,
          request.protocolType,
          waiter,
          this.#rebalanceReason(request, `member ${id} joined`),
        ),
      )
    }
    if (memberId === '') return this.#takeOver(known, claim, request, apiVersion)
    return this.#rejoin(known, claim, request, apiVersion)
  }

  /** Returns the member that is rejoining, null for a new member (which may hold a pending ID), or the error that rejects the request. */
  #findJoining(memberId: string, instanceId: string | null): ReadonlyMember | null | ErrorName {
    const { members, pendingIds } = this.#life
    if (memberId === '') return instanceId === null ? null : (members.findStatic(instanceId) ?? null)
    if (instanceId === null && pendingIds.has(memberId)) return null
    return members.identify(memberId, instanceId)
  }

  /**
   * Whether the group's size limit admits this member. During a round, only the members that have rejoined
   * count against the limit; otherwise all members do. So if the limit was lowered, the last members to
   * rejoin are removed. Issued member IDs count against new members, or a client could exceed the limit by
   * requesting many IDs at once.
   */
  #hasRoom(known: ReadonlyMember | null, memberId: string): boolean {
    const { state, members, pendingIds } = this.#life
    const isJoining = state === 'PreparingRebalance'
    if (known !== null && (!isJoining || known.join !== null)) return true
    const taken = isJoining ? members.awaitingJoinCount : members.size
    const promised = known !== null ? 0 : pendingIds.size - (pendingIds.has(memberId) ? 1 : 0)
    return taken + promised < this.#context.config.groupSizeMax
  }

  #sharesProtocol({ protocolType, protocols }: JoinGroupRequest): boolean {
    const { members } = this.#life
    if (members.size === 0) return true
    const names = new Map(protocols.map(({ name }) => [name, null]))
    return protocolType === this.#life.protocolType && members.supportsAny(names)
  }

  #newId(prefix: string): string {
    return newMemberId(prefix, this.#context.random)
  }

  /**
   * Handles the JoinGroup of a known member. The member sends it to take part in the current rebalance, because its protocols
   * changed, or because it lost the previous response.
   */
  #rejoin(
    member: ReadonlyMember,
    claim: MemberClaim,
    request: JoinGroupRequest,
    apiVersion: number,
  ): Promise<JoinGroupResponse> {
    const life = this.#life
    const isSame = hasSameProtocols(member.claim, claim)
    // A leader that rejoins a stable group wants a new assignment, for example because topics have changed.
    const wantsNothing =
      isSame &&
      member.join === null &&
      (life.state === 'CompletingRebalance' ||
        (life.state === 'Stable' && member.id !== life.members.leaderId))
    if (wantsNothing) {
      life.touch(member)
      return whenCommitted(this.#context, generationAnswer(life, member), (error) =>
        joinFault(error, member.id, apiVersion),
      )
    }
    const isWaiting = isSame && life.state === 'PreparingRebalance' && member.join !== null
    life.updateClaim(member, claim)
    return waitFor(apiVersion, (waiter) => {
      if (isWaiting) life.replaceJoin(member, waiter)
      else life.awaitNext(member, waiter, this.#rebalanceReason(request, `member ${member.id} rejoined`))
    })
  }

  /**
   * Handles a static member that returns without its member ID (KIP-345). A stable group stays stable if
   * nothing changes for the other members, and the new process gets the instance's assignment. Otherwise all
   * members rejoin. They also rejoin if the leader may be computing an assignment for the old ID.
   */
  #takeOver(
    member: ReadonlyMember,
    claim: MemberClaim,
    request: JoinGroupRequest,
    apiVersion: number,
  ): Promise<JoinGroupResponse> {
    const life = this.#life
    const { members, protocolName } = life
    const oldId = member.id
    const oldLeaderId = members.leaderId
    const oldMetadata = member.metadata(protocolName)
    const id = this.#newId(request.groupInstanceId ?? '')
    this.#context.logger.info('Static member replaced by a new instance', {
      event: 'group.static_member_replaced',
      groupId: life.groupId,
      oldId,
      id,
    })
    this.#logJoin(id, claim, request, `replaces static member ${oldId}`)
    life.takeOver(member, id)
    life.updateClaim(member, claim)
    const goesOn =
      life.state === 'Stable' &&
      members.selectProtocol() === protocolName &&
      isSameSubscription(life.protocolType, oldMetadata, member.metadata(protocolName))
    return waitFor(apiVersion, (waiter) => {
      if (!goesOn) {
        life.awaitNext(member, waiter, this.#rebalanceReason(request, `static member ${id} rejoined`))
        return
      }
      const answer = generationAnswer(life, member)
      const canSkip = apiVersion >= SKIP_ASSIGNMENT_VERSION && id === members.leaderId
      // If the returning member is the leader, it must not compute another assignment for this generation. A recent client is
      // told to skip the assignment. An older client gets its former member ID as the leader ID, so that it acts as a follower.
      life.answerTakeOver(
        member,
        waiter,
        canSkip ? { ...answer, skipAssignment: true } : { ...answer, leader: oldLeaderId ?? '', members: [] },
      )
    })
  }

  #logJoin(memberId: string, claim: MemberClaim, request: JoinGroupRequest, cause: string): void {
    this.#context.logger.info('Member joined the group', {
      event: 'group.member_joined',
      groupId: this.#life.groupId,
      memberId,
      groupInstanceId: request.groupInstanceId,
      clientId: claim.clientId,
      clientHost: claim.clientHost,
      reason: this.#rebalanceReason(request, cause),
    })
  }

  #rebalanceReason({ reason }: JoinGroupRequest, event: string): string {
    return reason === null || reason === '' ? event : `${event}: ${truncateReason(reason)}`
  }
}
