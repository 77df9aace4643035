/**
 * One group of the consumer protocol (KIP-848): the coordinator computes who shall have which partition, and
 * each member moves there by its own heartbeats, revoking partitions before other members get them.
 *
 * The log is the truth (group-state.ts): a heartbeat is decided on it (heartbeat-decision.ts), the records
 * are written as one batch and replayed, and the response is sent when they are committed. Soft state beside
 * it: deadlines, whether topics may have changed, and when the next target assignment may be computed;
 * `loaded` resets it.
 *
 * Invariants: G1, G2, G3 and G8 of faults.md. A heartbeat that changes nothing writes nothing and costs O(1) but for what it
 * lists itself.
 */
import { assert } from '../../../../base/assert.ts'
import { errorCode } from '../../../../protocol/errors.ts'
import type { ErrorName } from '../../../../protocol/errors.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponseInput,
} from '../../../../protocol/messages/consumer-group-heartbeat.ts'
import { batchBytesOf } from '../group-codec.ts'
import { mayDowngrade } from '../../../../coordinator/group-config.ts'
import type { CoordinatorRecord } from '../records/coordinator-record.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import type { GroupContext } from '../group-context.ts'
import { groupRecord } from '../classic/group-record.ts'
import type { GroupRecordValue } from '../classic/group-record.ts'
import type { CommittedPartition, CommittingMember, Group } from '../group.ts'
import { isWithin, listPartitions } from './assignment-sets.ts'
import { speaksClassic } from './classic-claim.ts'
import type { ClassicSpeakingMember } from './classic-claim.ts'
import { ClassicMembers } from './classic-members.ts'
import type { Written } from './classic-members.ts'
import { downgradedGroup } from './conversion.ts'
import { LEAVE_EPOCH, STATIC_LEAVE_EPOCH, currentRecord } from './consumer-member.ts'
import type { ConsumerMember } from './consumer-member.ts'
import { describeGroup } from './describe-group.ts'
import type { DescribedConsumerGroup } from './describe-group.ts'
import { GroupEvents } from './group-events.ts'
import type { LeaveReason } from './group-events.ts'
import { groupTombstones, planRemoval } from './group-removal.ts'
import type { StepDecision, StepGround } from './group-step.ts'
import { GroupState, isConsumerGroupRecord } from './group-state.ts'
import type { ConsumerGroupRecord } from './group-state.ts'
import { GroupTiming } from './group-timing.ts'
import { findRequestFault } from './heartbeat-checks.ts'
import type { Refusal } from './heartbeat-checks.ts'
import { decideHeartbeat, fencedInstance, mustTellAssignment, unknownMember } from './heartbeat-decision.ts'
import type { HeartbeatClient } from './heartbeat-decision.ts'
import { MemberDeadlines } from './member-deadlines.ts'
import type { DeadlineKind } from './member-deadlines.ts'
import { findCommitFault, findFetchFault } from './offset-fencing.ts'
import type { PatternResolver } from './pattern-resolver.ts'
import { chooseAssignor } from './target-assignment.ts'
import { PatternVisibility } from './pattern-visibility.ts'

/** When to try again to remove the expired, in ms, after their removal could not be written. */
const REMOVAL_RETRY_MS = 1000

const TIMEOUT_REASONS: Readonly<Record<DeadlineKind, string>> = {
  session: 'its session expired',
  revocation: 'it did not revoke its partitions within the rebalance timeout',
}

/** The classic group that the group becomes when all members that are left speak the classic protocol. */
export interface Successor {
  /** What its generation must not be below. */
  generationMin(): number
  /** The group is in the log, in the place of this one. @param pendingIds - Ids of newcomers, and for how long, in ms. */
  begin(value: GroupRecordValue, pendingIds: readonly (readonly [memberId: string, leftMs: number])[]): void
}

export class ConsumerGroup implements Group {
  readonly groupId: string
  readonly kind = 'consumer'
  readonly protocolType = 'consumer'
  readonly state = new GroupState()
  /** Members that speak the classic protocol, and their requests. */
  readonly classic: ClassicMembers
  readonly #context: GroupContext
  readonly #patterns: PatternResolver
  readonly #visibility = new PatternVisibility()
  readonly #deadlines: MemberDeadlines
  readonly #successor: Successor
  #replayCount = 0
  /** A load may have passed over changes of topics, too. */
  #isRefreshDue = true
  readonly #timing: GroupTiming
  readonly #events: GroupEvents
  /**
   * When the group was loaded, in wall-clock ms. It is used if the log does not record since when the group
   * is empty.
   */
  #loadedMs: number | null = null

  /** @param patterns - Of the shard, for all its groups. */
  constructor(context: GroupContext, groupId: string, patterns: PatternResolver, successor: Successor) {
    this.groupId = groupId
    this.#context = context
    this.#patterns = patterns
    this.#successor = successor
    this.#timing = new GroupTiming(context, groupId)
    this.#events = new GroupEvents(context.logger, groupId, this.state)
    const deadlines = new MemberDeadlines(context.clock, (expired) => this.#removeExpired(expired))
    this.#deadlines = deadlines
    this.classic = new ClassicMembers(context, {
      groupId,
      deadlines,
      state: this.state,
      ground: () => this.#ground(this.state),
      apply: (decision) => this.#apply(decision),
      remove: (members, reasonOf) => this.#remove(members, reasonOf),
    })
  }

  get stateName(): string {
    return this.state.name
  }

  get isEmpty(): boolean {
    return this.state.members.size === 0
  }

  /** Whether the log has no record of the group: it was created for a request, and no member has joined. */
  get isBlank(): boolean {
    return this.state.isBlank
  }

  get emptySinceMs(): number | null {
    if (!this.isEmpty) return null
    return this.state.assignmentTimestampMs > 0 ? this.state.assignmentTimestampMs : this.#loadedMs
  }

  isSubscribedTo(topic: string): boolean {
    if (this.state.subscribedNames.has(topic)) return true
    for (const { pattern } of this.state.members.values()) {
      if (pattern !== null && !this.state.patterns.has(pattern)) return true
    }
    return false
  }

  replay(record: ConsumerGroupRecord): void {
    this.#replayCount++
    this.state.replay(record)
  }

  loaded(): void {
    this.state.rebuildOwners()
    this.#loadedMs = this.#context.clock.wallTimeMs()
    for (const member of this.state.members.values()) {
      this.#deadlines.set(member.memberId, 'session', this.#timing.sessionMs(member))
      if (member.state === 'unrevoked') {
        this.#deadlines.set(member.memberId, 'revocation', member.rebalanceTimeoutMs)
      }
    }
  }

  close(): void {
    this.#deadlines.close()
    this.#patterns.keepOnly(this.groupId, new Set())
  }

  /** Topics of these names came, went or have more partitions (`findTopicChanges`). The next heartbeat sees to it. */
  topicsChanged(names: ReadonlySet<string>): void {
    if (this.#isRefreshDue || this.isEmpty) return
    const { members, subscribedNames } = this.state
    for (const name of names) this.#isRefreshDue ||= subscribedNames.has(name)
    for (const { pattern } of members.values()) this.#isRefreshDue ||= pattern !== null && names.size > 0
  }

  /**
   * Handles ConsumerGroupHeartbeat, with which a member joins, leaves or stays.
   *
   * @param upgrade - Written in the same batch, before what the heartbeat makes of it: the members of a classic group.
   * @returns The response, with the protocol's errors in it; never rejects but for defects.
   */
  async heartbeat(
    request: ConsumerGroupHeartbeatRequest,
    client: HeartbeatClient,
    upgrade: readonly CoordinatorRecord[] = [],
  ): Promise<ConsumerGroupHeartbeatResponseInput> {
    const fault = findRequestFault(request, client.apiVersion, this.#context.config)
    if (fault !== null) return refuse(fault)
    const { memberEpoch } = request
    const isLeaving = memberEpoch === LEAVE_EPOCH || memberEpoch === STATIC_LEAVE_EPOCH
    try {
      return await (isLeaving ? this.#leave(request) : this.#joinOrContinue(request, client, upgrade))
    } catch (error) {
      if (error instanceof CoordinatorFailure) return refuse({ error: error.error, message: error.message })
      throw error
    }
  }

  /**
   * The group as ConsumerGroupDescribe describes it. The caller must send it only after all earlier writes
   * are committed.
   */
  describe(): DescribedConsumerGroup {
    const assignorName = chooseAssignor(this.state.members.values(), this.#context.config.consumerAssignors)
    return describeGroup(this.groupId, this.state, assignorName, this.#context.image())
  }

  findCommitFault(
    member: CommittingMember,
    apiVersion: number,
    isTransactional: boolean,
    partitions: Iterable<CommittedPartition>,
  ): ErrorName | null {
    return findCommitFault(this.state, member, apiVersion, isTransactional, partitions)
  }

  /**
   * Treats an offset commit as a heartbeat of a classic member. A consumer-protocol member renews its session
   * only with heartbeats.
   */
  keepAlive(memberId: string): void {
    const member = this.state.members.get(memberId)
    if (member !== undefined && speaksClassic(member)) this.classic.touch(member)
  }

  findFetchFault(member: {
    readonly memberId: string | null
    readonly memberEpoch: number
  }): ErrorName | null {
    return findFetchFault(this.state, member.memberId, member.memberEpoch)
  }

  findDeleteFault(): ErrorName | null {
    return this.isEmpty ? null : 'NON_EMPTY_GROUP'
  }

  tombstones(): CoordinatorRecord[] {
    return groupTombstones(this.groupId, this.state)
  }

  async #joinOrContinue(
    request: ConsumerGroupHeartbeatRequest,
    client: HeartbeatClient,
    upgrade: readonly CoordinatorRecord[],
  ): Promise<ConsumerGroupHeartbeatResponseInput> {
    const pattern = request.subscribedTopicRegex ?? this.state.members.get(request.memberId)?.pattern ?? null
    this.#visibility.keepOnly(this.state.patterns)
    if (this.#visibility.noteHeartbeat(pattern, client.visibleTopics)) this.#isRefreshDue = true
    const ground = this.#ground(upgrade.length === 0 ? this.state : this.#foresee(upgrade))
    const memberId = request.memberId === '' ? this.#context.random.uuid() : request.memberId
    let decision = decideHeartbeat({ ...ground, request, memberId, client })
    if ('error' in decision) return this.#refuse(decision)
    let written = this.#apply(decision, upgrade)
    if (written === null && this.state.members.has(memberId)) {
      decision = decideHeartbeat({ ...ground, request, memberId, client, mustDeferTarget: true })
      if ('error' in decision) return this.#refuse(decision)
      written = this.#apply(decision, upgrade)
    }
    if (written === null) return this.#refuse(tooLarge(this.groupId))
    const { before, after } = decision
    const { isReplayed, committed } = written
    if (isReplayed) {
      this.#watch(before, after)
      if (upgrade.length > 0) this.#watchUpgraded()
    }
    const answer = {
      errorCode: errorCode('NONE'),
      memberId: after.memberId,
      memberEpoch: after.epoch,
      heartbeatIntervalMs: this.#timing.heartbeatIntervalMs(this.state, this.#deadlines),
      assignment: mustTellAssignment(request, before, after)
        ? { topicPartitions: listPartitions(after.assigned) }
        : null,
    }
    await committed
    return answer
  }

  #ground(state: GroupState): StepGround {
    return {
      context: this.#context,
      groupId: this.groupId,
      patterns: this.#patterns,
      visibility: this.#visibility,
      state,
      isRefreshDue: this.#isRefreshDue,
      mustDeferTarget: this.#timing.mustDeferTarget,
    }
  }

  /** The state as it will be. */
  #foresee(records: readonly CoordinatorRecord[]): GroupState {
    const state = this.state.fork()
    for (const record of records) if (isConsumerGroupRecord(record)) state.replay(record)
    return state
  }

  /** Writes what was decided, and takes note of it. Null: it does not fit a batch of the log, and nothing was done. */
  #apply(decision: StepDecision, before: readonly CoordinatorRecord[] = []): Written | null {
    const records = [...before, ...decision.records]
    if (records.length > 0 && batchBytesOf(records) > this.#context.batchBytesMax()) {
      const { groupId } = this
      this.#context.logger.warn(
        'Cannot update a group: its records exceed the batch size limit of the offsets topic',
        { event: 'group.update_too_large', groupId },
      )
      this.#timing.targetTooLarge()
      return null
    }
    const written = this.#write(records)
    if (!written.isReplayed) return written
    this.#isRefreshDue = !decision.isRefreshed
    if (decision.targetMs !== null) this.#timing.targetComputed(decision.targetMs)
    if (decision.raisesEpoch) this.#timing.epochRaised()
    if (decision.replacedId !== null) this.#deadlines.remove(decision.replacedId)
    this.#events.stepApplied(decision)
    return written
  }

  /** Starts the sessions of members that a classic group had. */
  #watchUpgraded(): void {
    for (const member of this.state.members.values()) if (speaksClassic(member)) this.classic.touch(member)
  }

  async #leave(request: ConsumerGroupHeartbeatRequest): Promise<ConsumerGroupHeartbeatResponseInput> {
    const { memberId, instanceId, memberEpoch } = request
    const member =
      instanceId === null ? this.state.members.get(memberId) : this.state.findStaticMember(instanceId)
    if (member === undefined || member === null) return this.#refuse(unknownMember(memberId))
    if (member.memberId !== memberId) return this.#refuse(fencedInstance(memberId, member))
    let committed: Promise<void>
    if (memberEpoch === STATIC_LEAVE_EPOCH) {
      // It has stopped, so that nothing is in its hands any more; what it was assigned waits for it until its session ends.
      const away: ConsumerMember = {
        ...member,
        epoch: STATIC_LEAVE_EPOCH,
        state: 'stable',
        revoking: new Map(),
      }
      const written = this.#write([currentRecord(this.groupId, away)])
      if (written.isReplayed) this.#deadlines.set(memberId, 'revocation', Infinity)
      if (written.isReplayed)
        this.#events.left(member, 'the static member stopped; its partitions stay reserved')
      committed = written.committed
    } else {
      committed = this.#remove([member], () => 'the consumer closed or unsubscribed').committed
    }
    await committed
    return { errorCode: errorCode('NONE'), memberId, memberEpoch, heartbeatIntervalMs: 0 }
  }

  /**
   * Builds an error response. It waits for earlier writes to commit, because an error also reveals the
   * group's state.
   */
  async #refuse(refusal: Refusal): Promise<ConsumerGroupHeartbeatResponseInput> {
    await this.#context.write([])
    return refuse(refusal)
  }

  /** Removes members, which frees their partitions, and raises the group's epoch so that the others get them. */
  #remove(members: readonly ConsumerMember[], reasonOf: LeaveReason): Written {
    const { groupId, state } = this
    const removed = new Set(members)
    const left = [...state.members.values()].filter((member) => !removed.has(member))
    const downgraded = left.length > 0 && left.every(speaksClassic) ? this.#downgrade(left) : null
    if (downgraded?.isReplayed === true)
      for (const member of members) this.#events.left(member, reasonOf(member))
    if (downgraded !== null) return downgraded
    const { records, patterns } = planRemoval(this.#context, groupId, state, members, left)
    if (members.length > 1 && batchBytesOf(records) > this.#context.batchBytesMax()) {
      // Each for itself is as good: what must be one batch is the removal of one member.
      const half = Math.ceil(members.length / 2)
      const first = this.#remove(members.slice(0, half), reasonOf)
      // By the first half the group may have become a classic one, which sees to the others itself.
      const others = members.slice(half).filter(({ memberId }) => state.members.has(memberId))
      return first.isReplayed && others.length > 0 ? this.#remove(others, reasonOf) : first
    }
    const written = this.#write(records)
    if (written.isReplayed) {
      for (const { memberId } of members) this.#deadlines.remove(memberId)
      this.#patterns.keepOnly(groupId, patterns)
      this.#timing.epochRaised()
      this.#events.removed(members, reasonOf)
    }
    return written
  }

  /** Makes it a classic group of the members that are left, all of which speak that protocol. Null if that cannot be. */
  #downgrade(left: readonly ClassicSpeakingMember[]): Written | null {
    const { config, clock, logger } = this.#context
    if (!mayDowngrade(config) || left.length > config.groupSizeMax) return null
    const { groupId, state } = this
    const generation = Math.max(state.epoch, this.#successor.generationMin())
    const now = { image: this.#context.image(), wallTimeMs: clock.wallTimeMs() }
    const value = downgradedGroup(left, generation, now)
    if (value === null) return null
    const records = [...this.tombstones(), groupRecord(groupId, value)]
    if (batchBytesOf(records) > this.#context.batchBytesMax()) {
      logger.warn('Cannot downgrade a group to the classic protocol: its members do not fit in one record', {
        event: 'group.downgrade_failed',
        groupId,
      })
      return null
    }
    const pendingIds = [...this.classic.pendingIds()]
    const written = this.#write(records)
    if (written.isReplayed) {
      logger.info('Group downgraded to the classic protocol', {
        event: 'group.downgraded',
        groupId,
        generation,
        members: left.length,
      })
      this.#successor.begin(value, pendingIds)
    }
    return written
  }

  #removeExpired(expired: ReadonlyMap<string, DeadlineKind>): void {
    const members: ConsumerMember[] = []
    for (const [memberId, kind] of expired) {
      const member = this.state.members.get(memberId)
      assert(member !== undefined, `Cannot expire member ${memberId}: it is not in the group`)
      members.push(member)
      this.#context.logger.info('Removed a group member after a timeout', {
        event: 'group.member_timeout',
        group: this.groupId,
        member: memberId,
        kind,
      })
    }
    const { isReplayed, committed } = this.#remove(
      members,
      ({ memberId }) => TIMEOUT_REASONS[expired.get(memberId)!],
    )
    if (!isReplayed) this.#deadlines.retry(REMOVAL_RETRY_MS)
    committed.catch((error: unknown) => {
      // Refused, it is tried again; made and not committed, the shard is closed and its successor sees to it.
      const cause = error instanceof Error ? error : new Error(String(error))
      this.#context.logger.warn('Cannot remove timed-out group members', {
        event: 'group.member_removal_failed',
        group: this.groupId,
        error: cause,
      })
    })
  }

  /** Writes as the context does, and tells whether the records were replayed, which the context does within the call or never. */
  #write(records: readonly CoordinatorRecord[]): Written {
    const replayCount = this.#replayCount
    const committed = this.#context.write(records)
    return { isReplayed: records.length === 0 || this.#replayCount > replayCount, committed }
  }

  /** Sets the deadlines of a member after its heartbeat. */
  #watch(before: ConsumerMember, after: ConsumerMember): void {
    this.#deadlines.set(after.memberId, 'session', this.#timing.sessionMs(after))
    if (after.state !== 'unrevoked') {
      this.#deadlines.set(after.memberId, 'revocation', Infinity)
    } else if (before.state !== 'unrevoked' || !isWithin(before.revoking, after.revoking)) {
      // The revocation timeout restarts only if the member has just begun to revoke, or has revoked some
      // partitions.
      this.#deadlines.set(after.memberId, 'revocation', after.rebalanceTimeoutMs)
    }
  }
}

function tooLarge(groupId: string): Refusal {
  const message = `Cannot join group ${JSON.stringify(groupId)}: its records would exceed max.message.bytes of __consumer_offsets`
  return { error: 'GROUP_MAX_SIZE_REACHED', message }
}

function refuse({ error, message }: Refusal): ConsumerGroupHeartbeatResponseInput {
  return {
    errorCode: errorCode(error),
    errorMessage: message,
    memberId: null,
    memberEpoch: 0,
    heartbeatIntervalMs: 0,
  }
}
