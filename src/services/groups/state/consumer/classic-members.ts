/**
 * Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup for classic members of a consumer-protocol group (KIP-848). None of them
 * is a group leader. The coordinator computes their assignments and reconciles them like any other member:
 *
 *   Heartbeat: REBALANCE_IN_PROGRESS ─► revokes as its protocol demands ─► JoinGroup, naming what it still has
 *                        ▲                                                   │ its generation is its member epoch
 *                        └── must revoke more, or more has become free ───── SyncGroup: what it may use
 *
 * Invariants:
 * - A classic member's assignment and epoch change only through its own JoinGroup, which is the
 *   only request in which it reports its owned partitions. With an eager assignor it reports none
 *   (docs/development/faults.md G1).
 * - A member that must rejoin, or has joined and has yet to sync, is removed if it does not do so within its
 *   rebalance timeout.
 * - No request waits for other members.
 */
import { errorCode, type ErrorName } from '../../../../protocol/errors.ts'
import type { HeartbeatRequest, HeartbeatResponse } from '../../../../protocol/messages/heartbeat.ts'
import type { JoinGroupRequest, JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { LeaveGroupRequest, LeaveGroupResponse } from '../../../../protocol/messages/leave-group.ts'
import type { SyncGroupRequest, SyncGroupResponse } from '../../../../protocol/messages/sync-group.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import type { GroupContext } from '../group-context.ts'
import {
  LEAVE_MANY_VERSION,
  heartbeatAnswer,
  isOther,
  joinFault,
  leaveAnswer,
  syncFault,
} from '../classic/answers.ts'
import { PENDING_MEMBERS_MAX } from '../classic/group-lifecycle.ts'
import type { MemberClaim } from '../classic/classic-member.ts'
import { writeAssignment } from '../classic/consumer-protocol.ts'
import {
  MEMBER_ID_REQUIRED_VERSION,
  claimOf,
  findJoinFault,
  leaveReasons,
  newMemberId,
} from '../classic/join-request.ts'
import { listPartitions } from './assignment-sets.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  readClaim,
  speaksClassic,
  withClaim,
  type ClassicSpeakingMember,
} from './classic-claim.ts'
import { newMember, type ConsumerMember } from './consumer-member.ts'
import type { LeaveReason } from './group-events.ts'
import { decideStep, type StepDecision, type StepEnvironment } from './group-step.ts'
import type { GroupState } from './group-state.ts'
import { asRejoining, type HeartbeatClient } from './heartbeat-decision.ts'
import type { MemberDeadlines } from './member-deadlines.ts'
import { toAssignment, toNamed } from './named-partitions.ts'

/** The minimum time for a rejoin, in ms, as in classic groups. A member may request a timeout of 0. */
const REJOIN_MS_MIN = 1_000

/** The outcome of a write: whether its records were replayed into the state (synchronously or not at all), and a promise for their commit. */
export interface Written {
  readonly isReplayed: boolean
  readonly committed: Promise<void>
}

/** The consumer-protocol group that the classic members belong to. */
export interface ClassicHost {
  readonly groupId: string
  readonly state: GroupState
  readonly ground: () => StepEnvironment
  readonly deadlines: MemberDeadlines
  /** Writes a decision's records and updates the group. Returns null if the records exceed the batch size limit. */
  readonly apply: (decision: StepDecision) => Written | null
  /** Removes members. If only classic members remain, the group may be downgraded to a classic group. */
  readonly remove: (members: readonly ConsumerMember[], reasonOf: LeaveReason) => Written
}

interface Joining {
  readonly base: ConsumerMember
  readonly replaced: ConsumerMember | null
}

export class ClassicMembers {
  readonly #context: GroupContext
  readonly #host: ClassicHost
  /** The member IDs that were issued but are not used yet (KIP-394), oldest first, each with its expiry time in monotonic ms. */
  readonly #pendingIds = new Map<string, number>()

  constructor(context: GroupContext, host: ClassicHost) {
    this.#context = context
    this.#host = host
  }

  /** The issued member IDs that have not expired, each with its remaining time in ms. */
  *pendingIds(): IterableIterator<[memberId: string, leftMs: number]> {
    const nowMs = this.#context.clock.monotonicMs()
    for (const [memberId, endMs] of this.#pendingIds) if (endMs > nowMs) yield [memberId, endMs - nowMs]
  }

  /** Remembers an issued ID so that a new member can join with it. Drops the oldest ID if there are too many. */
  expect(memberId: string, timeoutMs: number): void {
    if (this.#pendingIds.size >= PENDING_MEMBERS_MAX) {
      for (const oldest of this.#pendingIds.keys()) {
        this.#pendingIds.delete(oldest)
        break
      }
    }
    this.#pendingIds.set(memberId, this.#context.clock.monotonicMs() + timeoutMs)
  }

  /** Starts or restarts the session of a member, after a request from it. */
  touch(member: ClassicSpeakingMember): void {
    this.#host.deadlines.set(member.memberId, 'session', member.classicMetadata.sessionTimeoutMs)
  }

  /**
   * Handles JoinGroup. The response has the member's generation, and does not wait for other members.
   *
   * @returns Null if the join has converted the group to a classic one, which must then handle the request.
   */
  join(request: JoinGroupRequest, client: HeartbeatClient): Promise<JoinGroupResponse> | null {
    const { apiVersion } = client
    const refuse = (error: ErrorName, id = request.memberId) =>
      Promise.resolve(joinFault(error, id, apiVersion))
    const fault = findJoinFault(request, this.#context.config)
    if (fault !== null) return refuse(fault)
    if (request.protocolType !== CONSUMER_PROTOCOL_TYPE) return refuse('INCONSISTENT_GROUP_PROTOCOL')
    const claim = claimOf(request, client)

    const { state, groupId } = this.#host
    const found = this.#findJoining(request, client)
    if (typeof found === 'string') return refuse(found)
    const { base, replaced } = found
    const isNew = replaced === null && !state.members.has(base.memberId)
    if (isNew && state.members.size >= this.#context.config.consumerGroupSizeMax) {
      return refuse('GROUP_MAX_SIZE_REACHED', '')
    }
    if (!this.#sharesProtocol(replaced ?? base, claim)) return refuse('INCONSISTENT_GROUP_PROTOCOL')
    if (isNew && request.memberId === '' && request.groupInstanceId === null) {
      if (apiVersion >= MEMBER_ID_REQUIRED_VERSION) {
        this.expect(base.memberId, claim.sessionTimeoutMs)
        return refuse('MEMBER_ID_REQUIRED', base.memberId)
      }
    }
    // Parse the subscription only now: as in Kafka, a request that only asks for a member ID needs no valid subscription.
    const read = readClaim(claim)
    if (typeof read === 'string') return refuse('INCONSISTENT_GROUP_PROTOCOL')
    if (replaced !== null && !speaksClassic(replaced) && state.members.size - state.classicCount === 1) {
      // The replaced member was the last one that used the consumer protocol, so its removal may downgrade the group.
      const removal = this.#host.remove([replaced], () => 'a classic member replaces the static member')
      if (!removal.isReplayed) return refuse('COORDINATOR_NOT_AVAILABLE')
      return state.members.size === 0 ? null : this.join(request, client)
    }
    const input = {
      ...this.#host.ground(),
      base,
      replaced,
      updated: withClaim(base, request.groupInstanceId ?? base.instanceId, claim, read),
      owned: listPartitions(toAssignment(read.owned, this.#context.image())),
      isListening: true,
    }
    let decision = decideStep(input)
    let written = this.#host.apply(decision)
    if (written === null && !isNew) {
      decision = decideStep({ ...input, mustDeferTarget: true })
      written = this.#host.apply(decision)
    }
    if (written === null) return refuse('GROUP_MAX_SIZE_REACHED', '')
    const { after } = decision
    if (written.isReplayed) {
      this.#pendingIds.delete(after.memberId)
      if (speaksClassic(after)) this.touch(after)
      this.#host.deadlines.set(after.memberId, 'revocation', rejoinMs(after))
      if (isNew || replaced !== null) {
        const { memberId, instanceId } = after
        this.#context.logger.info('Classic member joined a group that uses the consumer protocol', {
          event: 'group.classic_member_joined',
          groupId,
          memberId,
          instanceId,
        })
      }
    }
    const [protocolName] = claim.protocols.keys()
    const answer = {
      ...joinFault('NONE', after.memberId, apiVersion),
      generationId: after.epoch,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName: protocolName!,
    }
    return whenCommitted(written.committed, answer, (error) => joinFault(error, after.memberId, apiVersion))
  }

  /** Handles SyncGroup: returns the member's current assignment. */
  sync(request: SyncGroupRequest): Promise<SyncGroupResponse> {
    const refuse = (error: ErrorName) => Promise.resolve(syncFault(error))
    const member = this.#findSender(request)
    if (typeof member === 'string') return refuse(member)
    const protocolName = member.classicMetadata.supportedProtocols[0]!.name
    if (
      isOther(request.protocolType, CONSUMER_PROTOCOL_TYPE) ||
      isOther(request.protocolName, protocolName)
    ) {
      return refuse('INCONSISTENT_GROUP_PROTOCOL')
    }
    this.touch(member)
    const { deadlines } = this.#host
    if (this.#isBehind(member) && member.state !== 'unrevoked') {
      deadlines.setUnlessSet(member.memberId, 'revocation', rejoinMs(member))
      return refuse('REBALANCE_IN_PROGRESS')
    }
    // A member with partitions to revoke does that now, and then rejoins.
    const leftMs = member.state === 'unrevoked' ? rejoinMs(member) : Infinity
    deadlines.set(member.memberId, 'revocation', leftMs)
    const answer = {
      ...syncFault('NONE'),
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName,
      assignment: writeAssignment(
        toNamed(member.assigned, this.#context.image()),
        member.classicMetadata.supportedProtocols[0]?.metadata,
      ),
    }
    return whenCommitted(this.#context.write([]), answer, syncFault)
  }

  /** Handles Heartbeat: renews the session, and tells the member to rejoin if its epoch or assignment must change. */
  heartbeat(request: HeartbeatRequest): Promise<HeartbeatResponse> {
    const member = this.#findSender(request)
    if (typeof member === 'string') return Promise.resolve(heartbeatAnswer(member))
    this.touch(member)
    const ground = this.#host.ground()
    // Handle topic changes during this heartbeat, because the group may have no consumer-protocol member whose heartbeat would do
    // so. This member's own assignment changes only when it rejoins.
    if (ground.isRefreshDue) {
      const decision = decideStep({
        ...ground,
        base: member,
        updated: member,
        replaced: null,
        owned: null,
        isListening: false,
      })
      this.#host.apply(decision)?.committed.catch(() => {
        // Ignore a failure here. The heartbeat's own write below reports it to the member, and the next heartbeat retries.
      })
    }
    const mustJoin = this.#isBehind(member) || this.#hasStepToMake(member)
    if (mustJoin) this.#host.deadlines.setUnlessSet(member.memberId, 'revocation', rejoinMs(member))
    const answer = heartbeatAnswer(mustJoin ? 'REBALANCE_IN_PROGRESS' : 'NONE')
    return whenCommitted(this.#context.write([]), answer, heartbeatAnswer)
  }

  /** Handles LeaveGroup, which is sent by classic members, and by administrators to remove members of either protocol. */
  leave(request: LeaveGroupRequest, apiVersion: number): Promise<LeaveGroupResponse> {
    const isMany = apiVersion >= LEAVE_MANY_VERSION
    const leaving = isMany ? request.members : [{ memberId: request.memberId, groupInstanceId: null }]
    const gone = new Set<ConsumerMember>()
    const answers = leaving.map(({ memberId, groupInstanceId }) => {
      const error = this.#findLeaving(memberId, groupInstanceId, gone)
      return { memberId, groupInstanceId, errorCode: errorCode(error), error }
    })
    const reasonOf = leaveReasons(request)
    const committed =
      gone.size > 0
        ? this.#host.remove([...gone], ({ memberId, instanceId }) => reasonOf(memberId, instanceId)).committed
        : this.#context.write([])
    const answer = isMany
      ? leaveAnswer(
          'NONE',
          answers.map(({ memberId, groupInstanceId, errorCode: code }) => ({
            memberId,
            groupInstanceId,
            errorCode: code,
          })),
        )
      : leaveAnswer(answers[0]!.error, [])
    return whenCommitted(committed, answer, (error) => leaveAnswer(error, []))
  }

  /**
   * Finds the new or rejoining member, and the static member that it replaces. Returns an error if it cannot
   * join.
   */
  #findJoining(request: JoinGroupRequest, client: HeartbeatClient): Joining | ErrorName {
    const { memberId, groupInstanceId: instanceId } = request
    const { state } = this.#host
    if (memberId === '') {
      const id = newMemberId(instanceId ?? client.clientId, this.#context.random)
      const holder = instanceId === null ? null : state.findStaticMember(instanceId)
      if (holder === null) return { base: newMember(id), replaced: null }
      return { base: { ...asRejoining(holder), memberId: id }, replaced: holder }
    }
    if (instanceId === null && this.#isPending(memberId)) return { base: newMember(memberId), replaced: null }
    const member = this.#identify(memberId, instanceId)
    return typeof member === 'string' ? member : { base: member, replaced: null }
  }

  #isPending(memberId: string): boolean {
    const endMs = this.#pendingIds.get(memberId)
    return endMs !== undefined && endMs > this.#context.clock.monotonicMs()
  }

  /** Whether all classic members would still share an assignment strategy after this join. Without one, the group could not be downgraded. */
  #sharesProtocol(place: ConsumerMember, claim: MemberClaim): boolean {
    const { state } = this.#host
    const own = speaksClassic(place) && state.members.has(place.memberId) ? place.classicMetadata : null
    const ownNames = new Set(own?.supportedProtocols.map(({ name }) => name))
    const others = state.classicCount - (own === null ? 0 : 1)
    for (const name of claim.protocols.keys()) {
      if (state.supportersOf(name) - (ownNames.has(name) ? 1 : 0) === others) return true
    }
    return false
  }

  /** Returns the member that sent a SyncGroup or Heartbeat, or an error if the member or its generation is invalid. */
  #findSender(request: {
    readonly memberId: string
    readonly groupInstanceId: string | null
    readonly generationId: number
  }): ClassicSpeakingMember | ErrorName {
    const member = this.#identify(request.memberId, request.groupInstanceId)
    if (typeof member === 'string') return member
    return request.generationId === member.epoch ? member : 'ILLEGAL_GENERATION'
  }

  #identify(memberId: string, instanceId: string | null): ClassicSpeakingMember | ErrorName {
    const member = this.#findMember(memberId, instanceId)
    return typeof member === 'string' || speaksClassic(member) ? member : 'UNKNOWN_MEMBER_ID'
  }

  /** Finds a member of either protocol. */
  #findMember(memberId: string, instanceId: string | null): ConsumerMember | ErrorName {
    const { state } = this.#host
    if (instanceId !== null) {
      const holder = state.findStaticMember(instanceId)
      if (holder === null) return 'UNKNOWN_MEMBER_ID'
      if (holder.memberId !== memberId) return 'FENCED_INSTANCE_ID'
    }
    return state.members.get(memberId) ?? 'UNKNOWN_MEMBER_ID'
  }

  #findLeaving(memberId: string, instanceId: string | null, gone: Set<ConsumerMember>): ErrorName {
    if (instanceId === null && this.#pendingIds.delete(memberId)) return 'NONE'
    const found =
      memberId === '' && instanceId !== null
        ? (this.#host.state.findStaticMember(instanceId) ?? 'UNKNOWN_MEMBER_ID')
        : this.#findMember(memberId, instanceId)
    if (typeof found === 'string') return found
    if (gone.has(found)) return 'UNKNOWN_MEMBER_ID'
    gone.add(found)
    return 'NONE'
  }

  /**
   * Whether the member must rejoin because the group epoch has advanced past its epoch. False if the member already has the
   * latest target assignment and computing the next one is deferred.
   */
  #isBehind({ epoch }: ConsumerMember): boolean {
    const { state } = this.#host
    if (epoch >= state.epoch) return false
    return epoch < state.assignmentEpoch || !this.#host.ground().mustDeferTarget
  }

  /** Whether the member's assignment must change: it has partitions to revoke, or all partitions that it waited for have been released. */
  #hasStepToMake(member: ConsumerMember): boolean {
    if (member.state === 'unrevoked' || member.state === 'unknown') return true
    if (member.state !== 'unreleased') return false
    const { state } = this.#host
    for (const [topicId, partitions] of state.targets.get(member.memberId) ?? []) {
      for (const partition of partitions) {
        const owner = state.ownerOf(topicId, partition)
        if (owner !== null && owner !== member.memberId) return false
      }
    }
    return true
  }
}

function rejoinMs({ rebalanceTimeoutMs }: ConsumerMember): number {
  return Math.max(REJOIN_MS_MIN, rebalanceTimeoutMs)
}

/** Returns the response once its state is committed, or an error response if the commit cannot be confirmed. */
async function whenCommitted<Response>(
  committed: Promise<void>,
  answer: Response,
  fail: (error: ErrorName) => Response,
): Promise<Response> {
  try {
    await committed
    return answer
  } catch (failure) {
    if (failure instanceof CoordinatorFailure) return fail(failure.error)
    throw failure
  }
}
