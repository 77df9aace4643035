/**
 * The lifecycle of a classic group from generation to generation: its state, the rounds in which members join
 * and get assignments, the records that are written, and the timeouts. classic-group.ts defines what each
 * request means in each state.
 *
 *                 join                    all joined, or time is up;           the leader's assignment
 *                                         the new generation is committed      is committed
 *      Empty ───────────► PreparingRebalance ───────────► CompletingRebalance ───────────► Stable
 *        ▲                   │          ▲                        │                            │
 *        └───────────────────┘          └────────────────────────┴────────────────────────────┘
 *          no member is left              a member joins, leaves, dies, or wants something else
 *
 * Each generation writes two records. The first marks its start, before any JoinGroup response. The second
 * has the assignments, before any SyncGroup response. The first record has no leader, and Kafka does not
 * write it. After a failover, Kafka can therefore reuse a generation number that some members have already
 * received for another set of members. Here, generation numbers never decrease and are never reused
 * (docs/development/faults.md G1, G3). A coordinator that loads a record without a leader makes all members
 * rejoin.
 *
 * Invariants:
 * - Only the methods of this class change the group. Callers get read-only views.
 * - A generation, an assignment and an emptied group are revealed only when they are committed in this leader
 *   epoch.
 * - `state` is PreparingRebalance while `#begin` writes; a member that joins, changes or leaves meanwhile
 *   makes it start again.
 * - A member that waits (join or sync) gets a response when its round ends in any way, when it is removed,
 *   and on `close`.
 * - Only members that have received the generation must send SyncGroup. One that has not done so within the
 *   rebalance timeout is removed.
 * - Members wait for other members to join only while `#joinTimer` or a pending write will end the wait.
 *
 * Only `record` is replayed from the log: the last record holds the whole state. The
 * live state is built from it by `load`, and written from then on.
 *
 * @see KIP-62 (session and rebalance time-outs), KIP-134 (initial delay), KIP-345 (static members), KIP-814.
 */
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { SyncGroupRequest } from '../../../../protocol/messages/sync-group.ts'
import type { GroupContext } from '../group-context.ts'
import { assignmentAnswer, generationAnswer } from './answers.ts'
import { NOTHING_ASSIGNED, type ClassicMember, type MemberClaim, type Waiter } from './classic-member.ts'
import { memberOf, type GroupRecordValue, type GroupSnapshot } from './group-record.ts'
import { writeGroup } from './group-writer.ts'
import { InitialDelay } from './initial-delay.ts'
import { MemberSessions } from './member-sessions.ts'
import { MemberTable, type ReadonlyMemberTable } from './member-table.ts'
import { RecordRoom } from './record-room.ts'
import { RoundTimer } from './round-timer.ts'
import { TakeOvers } from './take-overs.ts'
import { REDRIVE_GROUP_SUFFIX } from '../../../../records/dead-letter-marks.ts'

export type ClassicState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead'

/**
 * How long a new member's JoinGroup may wait, in ms; the same value as in Kafka. A new member may not know its ID, so it cannot
 * send heartbeats. Without this timeout, a client that reconnected would be in the group twice.
 */
export const NEW_MEMBER_JOIN_TIMEOUT_MS = 300_000

/**
 * The minimum timeout of a rebalance round, in ms. A member may request a timeout of 0, and a round that no member can
 * complete in time would restart forever.
 */
const ROUND_MS_MIN = 1_000

/** The longest delay before retrying a generation that became obsolete while it was being written, in ms. */
const BEGIN_DELAY_MS_MAX = 1_000

/** The largest generation ID, an int32. After about two billion rebalances, a group's generation ID wraps around. */
const GENERATION_MAX = 2 ** 31 - 1

/**
 * The most member IDs of one group that were issued and are not used yet. Beyond that the oldest is dropped:
 * its client gets an error for an unknown ID, and requests another. Well-behaved clients use their ID at
 * once.
 */
export const PENDING_MEMBERS_MAX = 10_000

/** The estimated memory of a member's objects, including its session. */
const MEMBER_BYTES = 1024

export class GroupLifecycle {
  readonly groupId: string
  readonly #members = new MemberTable()
  /** The IDs issued to dynamic members that have not rejoined with them yet (KIP-394), oldest first. */
  readonly #pendingIds = new Set<string>()
  /** The group's last record, whether committed or still being written. Null if there is none. */
  #record: GroupRecordValue | null = null
  #state: ClassicState = 'Empty'
  /** When the group entered its state, in wall-clock ms. Null if the record did not store that time. */
  #stateSinceMs: number | null = null
  /** The last generation that was sent to members; 0 before the first. */
  #generation = 0
  /** The group's protocol type, such as `consumer`. Empty until the first member joins. */
  #protocolType = ''
  /** The protocol of the current generation. Null before the first generation, and while the group is empty. */
  #protocolName: string | null = null
  /** The error for requests that arrive after `close`. */
  #closedWith: ErrorName = 'COORDINATOR_NOT_AVAILABLE'

  /** Counts changes to the members or their protocols. Such a change makes a generation that is being written obsolete. */
  #changeCount = 0

  readonly #context: GroupContext
  readonly #sessions: MemberSessions
  /**
   * The highest generation number allocated so far. It can exceed `#generation`, because a generation may become obsolete before
   * it is sent to members.
   */
  #numberTaken = 0
  /** Whether the next generation is being written, or is waiting to be written again. */
  #isBeginning = false
  /**
   * The number of times in this rebalance that the members changed while the next generation was being written, so that it had to
   * be written again.
   */
  #missCount = 0
  #joinDeadlineMs = 0
  readonly #joinTimer: RoundTimer
  /** The delay of the first round after the group leaves the Empty state. */
  readonly #initialDelay: InitialDelay
  /** The members that have received the generation and have not sent SyncGroup yet. */
  readonly #owingSync = new Set<string>()
  readonly #syncTimer: RoundTimer
  #isAssigning = false
  #assignedBytes = 0
  readonly #takeOvers: TakeOvers

  constructor(context: GroupContext, groupId: string) {
    this.#context = context
    this.groupId = groupId
    this.#sessions = new MemberSessions(context.clock, this.#members, (memberId) => this.#expire(memberId))
    this.#joinTimer = new RoundTimer(context.clock)
    this.#initialDelay = new InitialDelay(this.#joinTimer)
    this.#syncTimer = new RoundTimer(context.clock)
    this.#takeOvers = new TakeOvers(context, this, this.#sessions)
  }

  get members(): ReadonlyMemberTable {
    return this.#members
  }

  get pendingIds(): ReadonlySet<string> {
    return this.#pendingIds
  }

  get record(): GroupRecordValue | null {
    return this.#record
  }

  get state(): ClassicState {
    return this.#state
  }

  get stateSinceMs(): number | null {
    return this.#stateSinceMs
  }

  get generation(): number {
    return this.#generation
  }

  get protocolType(): string {
    return this.#protocolType
  }

  get protocolName(): string | null {
    return this.#protocolName
  }

  get closedWith(): ErrorName {
    return this.#closedWith
  }

  get changeCount(): number {
    return this.#changeCount
  }

  get numberTaken(): number {
    return this.#numberTaken
  }

  /** The space that is left in the group's record. */
  recordRoom(protocolType: string): RecordRoom {
    return new RecordRoom(this.#members, this.groupId, protocolType, this.#context.batchBytesMax())
  }

  /** Keeps the group's latest record, or null after a tombstone. */
  replay(record: GroupRecordValue | null): void {
    this.#record = record
  }

  /** Builds the live state from the record that the log ended with. */
  load(): void {
    const { record } = this
    if (record === null) return
    this.#generation = record.generation
    this.#numberTaken = record.generation
    this.#protocolType = record.protocolType
    this.#protocolName = record.protocol
    for (const stored of record.members) {
      const member = memberOf(stored, record.protocol)
      this.#members.add(member)
      this.#sessions.start(member)
    }
    this.#members.leaderId =
      record.leader !== null && this.#members.find(record.leader) !== undefined ? record.leader : null
    const isAssigned = this.#members.size === 0 || record.leader !== null
    this.#state = this.#members.size === 0 ? 'Empty' : 'Stable'
    this.#stateSinceMs = record.currentStateTimestamp < 0 ? null : record.currentStateTimestamp
    if (!isAssigned) this.rebalance('the coordinator was loaded before the generation was assigned')
    else if (this.#members.size > this.#context.config.groupSizeMax) {
      this.rebalance('the loaded group exceeds group.max.size')
    }
  }

  /**
   * Closes the group and fails all waiting requests. No method is called afterwards, but pending writes may
   * still complete.
   */
  close(error: ErrorName): void {
    if (this.#state === 'Dead') return
    this.#enter('Dead')
    this.#closedWith = error
    this.#joinTimer.stop()
    this.#stopSyncRound()
    this.#takeOvers.clear()
    this.#pendingIds.clear()
    for (const member of [...this.#members]) {
      this.#sessions.failJoin(member, error)
      this.#sessions.failSync(member, error)
      this.#members.remove(member)
    }
    this.#sessions.clear()
  }

  /** Reserves an ID for a new member for `timeoutMs`. */
  addPending(memberId: string, timeoutMs: number): void {
    const [oldest] = this.#pendingIds
    if (oldest !== undefined && this.#pendingIds.size >= PENDING_MEMBERS_MAX) this.removePending(oldest)
    this.#pendingIds.add(memberId)
    this.#sessions.startFor(memberId, timeoutMs)
  }

  /**
   * Drops a pending member ID (one that was issued, but that no member has joined with yet). Completes the join phase if the
   * rebalance was waiting only for that ID.
   */
  removePending(memberId: string): void {
    if (!this.#pendingIds.delete(memberId)) return
    this.#sessions.drop(memberId)
    this.#completeIfAllJoined()
  }

  /** Adds a new member and makes its JoinGroup wait for the next generation. */
  admit(
    member: ClassicMember,
    protocolType: string,
    waiter: Waiter<JoinGroupResponse>,
    reason: string,
  ): void {
    if (this.#members.size === 0) this.#protocolType = protocolType
    this.#pendingIds.delete(member.id)
    this.#members.add(member)
    this.#initialDelay.noteNewcomer()
    this.awaitNext(member, waiter, reason)
  }

  /** Stores the protocols and timeouts of a member's latest JoinGroup. */
  updateClaim(member: ClassicMember, claim: MemberClaim): void {
    this.#members.update(member, claim)
  }

  /**
   * Makes a member's JoinGroup wait for the next generation, and starts a rebalance if none is in progress. The member's
   * protocols and timeouts may have changed.
   */
  awaitNext(member: ClassicMember, waiter: Waiter<JoinGroupResponse>, reason: string): void {
    this.#changeCount++
    this.replaceJoin(member, waiter)
    this.rebalance(reason)
  }

  /**
   * Replaces the member's waiting JoinGroup with a new one. The client has abandoned the earlier request, so
   * a response to it would come too late.
   */
  replaceJoin(member: ClassicMember, waiter: Waiter<JoinGroupResponse>): void {
    const { isNew } = member
    this.#sessions.failJoin(member, 'REBALANCE_IN_PROGRESS')
    this.#members.awaitJoin(member, waiter)
    member.isNew = isNew
    if (isNew) this.#sessions.startFor(member.id, NEW_MEMBER_JOIN_TIMEOUT_MS)
  }

  /**
   * Gives a static member's membership to a new process with the same instance ID. A waiting request of the previous process is
   * fenced (KIP-345).
   */
  takeOver(member: ClassicMember, newId: string): void {
    const oldId = member.id
    this.#sessions.failJoin(member, 'FENCED_INSTANCE_ID')
    this.#sessions.failSync(member, 'FENCED_INSTANCE_ID')
    this.#takeOvers.forget(member)
    this.#changeCount++
    this.#members.rename(member, newId)
    this.#sessions.drop(oldId)
    this.#sessions.start(member)
    if (this.#owingSync.delete(oldId)) this.#owingSync.add(newId)
  }

  /** Completes the JoinGroup of a restarted static member with `answer`, once the group's record with the new member ID is written. */
  answerTakeOver(member: ClassicMember, waiter: Waiter<JoinGroupResponse>, answer: JoinGroupResponse): void {
    this.replaceJoin(member, waiter)
    this.#takeOvers.add(member, answer)
  }

  /** Removes a member, and starts a rebalance for the remaining members or re-checks whether the current one is complete. */
  remove(member: ClassicMember, reason: string): void {
    this.removeAll([member], () => reason)
  }

  /** Removes members, and starts a single rebalance for the remaining members or re-checks whether the current one is complete. */
  removeAll(members: readonly ClassicMember[], reasonOf: (member: ClassicMember) => string): void {
    for (const member of members) this.#drop(member, reasonOf(member))
    const [first] = members
    if (first === undefined) return
    const others = members.length === 1 ? '' : ` and ${members.length - 1} more`
    this.rebalance(`member ${first.id}${others} left: ${reasonOf(first)}`)
  }

  /** Starts a rebalance. If one is in progress, checks whether all members have now rejoined. */
  rebalance(reason: string): void {
    switch (this.#state) {
      case 'Empty':
      case 'CompletingRebalance':
      case 'Stable':
        this.#prepare(reason)
        break
      case 'PreparingRebalance':
        this.#completeIfAllJoined()
        break
      case 'Dead':
        break
    }
  }

  /** Restarts a member's session timeout, after a request from that member. */
  touch(member: ClassicMember): void {
    // A new member has no session until its JoinGroup completes, and must not shorten its own join timeout.
    if (!member.isNew) this.#sessions.start(member)
  }

  /** Records that a member has sent SyncGroup. */
  settleSync(member: ClassicMember): void {
    if (this.#owingSync.delete(member.id) && this.#owingSync.size === 0) this.#stopSyncRound()
  }

  /** In CompletingRebalance: makes a SyncGroup wait for the assignment, which the leader's SyncGroup supplies. */
  awaitAssignment(
    member: ClassicMember,
    waiter: NonNullable<ClassicMember['sync']>,
    said: SyncGroupRequest['assignments'],
  ) {
    this.#sessions.failSync(member, 'REBALANCE_IN_PROGRESS')
    member.sync = waiter
    this.settleSync(member)
    if (member.id === this.#members.leaderId && !this.#isAssigning) this.#assign(said)
  }

  /** The estimated memory of the members, and of the member IDs that were issued but not used yet. */
  get memoryBytes(): number {
    const { claimBytes, recordBytes, size } = this.#members
    return claimBytes + 2 * recordBytes + this.#assignedBytes + (size + this.pendingIds.size) * MEMBER_BYTES
  }

  // Joining

  #prepare(reason: string): void {
    const wasEmpty = this.#state === 'Empty'
    const { groupId, generation } = this
    const members = this.#members
    this.#context.logger.info('Group rebalance started', {
      event: 'group.rebalance_started',
      groupId,
      generation,
      members: members.size,
      reason,
    })
    if (this.#state === 'CompletingRebalance') {
      for (const member of members) this.#sessions.failSync(member, 'REBALANCE_IN_PROGRESS')
    }
    this.#stopSyncRound()
    // A static member that has just replaced its previous process (a takeover) already has a waiting JoinGroup. That request now
    // counts as its join for this rebalance.
    this.#takeOvers.clear()
    this.#missCount = 0
    this.#enter('PreparingRebalance')
    if (!wasEmpty) {
      this.#awaitJoins()
      return
    }
    this.#setJoinDeadline()
    // A redrive joins its group alone, as a lock, so no further member is expected.
    const delayMs = this.groupId.endsWith(REDRIVE_GROUP_SUFFIX)
      ? 0
      : this.#context.config.initialRebalanceDelayMs
    this.#initialDelay.start(delayMs, members.rebalanceTimeoutMs(), () => this.#complete())
  }

  /** Waits up to the rebalance timeout, starting now, for all members to rejoin. */
  #awaitJoins(): void {
    this.#setJoinDeadline()
    this.#joinTimer.start(this.#roundMs(), () => this.#complete())
    this.#completeIfAllJoined()
  }

  /** The timeout of a rebalance round, in ms: the longest rebalance timeout of any member, but at least `ROUND_MS_MIN`. */
  #roundMs(): number {
    return Math.max(ROUND_MS_MIN, this.#members.rebalanceTimeoutMs())
  }

  #setJoinDeadline(): void {
    this.#joinDeadlineMs = this.#context.clock.monotonicMs() + this.#roundMs()
  }

  get #haveAllJoined(): boolean {
    return this.#members.awaitingJoinCount === this.#members.size && this.#pendingIds.size === 0
  }

  #completeIfAllJoined(): void {
    if (this.#state !== 'PreparingRebalance' || this.#initialDelay.isRunning || this.#isBeginning) return
    if (this.#haveAllJoined) this.#complete()
  }

  /** Ends the join phase. Dynamic members that have not rejoined are removed. Static members stay until their session expires. */
  #complete(): void {
    this.#joinTimer.stop()
    for (const member of [...this.#members]) {
      if (member.join !== null || member.instanceId !== null) continue
      this.#context.logger.info('Removing a member that did not rejoin within the rebalance timeout', {
        event: 'group.rejoin_timeout',
        groupId: this.groupId,
        memberId: member.id,
      })
      this.#drop(member, 'it did not rejoin within the rebalance timeout')
    }
    if (this.#members.size === 0) this.#becomeEmpty()
    else if (this.#members.electLeader()) this.#begin()
    else this.#awaitJoins() // Only static members are left, and none has rejoined to become the leader.
  }

  #becomeEmpty(): void {
    this.#generation = this.#takeNumber()
    this.#protocolName = null
    this.#enter('Empty')
    // No request waits for this write. If it fails, the log still lists the removed members, and they expire again after a failover.
    const assigned = () => NOTHING_ASSIGNED
    this.#write(
      { generation: this.#generation, protocolName: null, leaderId: null, assigned },
      () => undefined,
    )
  }

  /** Writes the next generation to the log, so that its number is never reused, and then announces it to the members. */
  #begin(): void {
    const generation = this.#takeNumber()
    const protocolName = this.#members.selectProtocol()
    const changeCount = this.#changeCount
    this.#isBeginning = true
    const assigned = () => NOTHING_ASSIGNED
    this.#write({ generation, protocolName, leaderId: null, assigned }, (error) => {
      if (this.#state !== 'PreparingRebalance') return
      this.#isBeginning = false
      if (error !== null) {
        for (const member of this.#members) this.#sessions.failJoin(member, error)
        this.#awaitJoins()
      } else if (changeCount === this.#changeCount) this.#announce(generation, protocolName)
      else this.#beginLater()
    })
  }

  /**
   * Retries the start of a generation after a delay. A member joined, changed or left while the generation
   * was being written, so it was obsolete before it was announced. The delay doubles with each such miss in a
   * round. A burst of joins thus costs a logarithmic number of records, not one per join (CG-10), and takes
   * at most twice its own duration.
   */
  #beginLater(): void {
    this.#isBeginning = true
    const delayMs = Math.min(2 ** this.#missCount++, BEGIN_DELAY_MS_MAX)
    this.#joinTimer.start(delayMs, () => {
      this.#isBeginning = false
      const leftMs = this.#joinDeadlineMs - this.#context.clock.monotonicMs()
      if (this.#haveAllJoined || leftMs <= 0) this.#complete()
      else this.#joinTimer.start(leftMs, () => this.#complete())
    })
  }

  #announce(generation: number, protocolName: string): void {
    const { groupId } = this
    const members = this.#members
    this.#generation = generation
    this.#protocolName = protocolName
    this.#isAssigning = false
    this.#enter('CompletingRebalance')
    this.#context.logger.info('New group generation started', {
      event: 'group.generation_started',
      groupId,
      generation,
      members: members.size,
      protocolName,
    })
    for (const member of members) {
      member.previousAssignment = member.assignment
      member.assignment = NOTHING_ASSIGNED
      if (member.join === null) continue // A static member that has not rejoined: its session keeps running, and no SyncGroup is expected from it.
      this.#owingSync.add(member.id)
      this.#sessions.answerJoin(member, generationAnswer(this, member))
    }
    this.#syncTimer.start(this.#roundMs(), () => this.#expireSyncs())
  }

  // Assigning

  /**
   * Writes the leader's assignments, then completes the SyncGroup requests. Omitted members get an empty assignment, and unknown
   * member IDs are ignored.
   */
  #assign(said: SyncGroupRequest['assignments']): void {
    const { generation, protocolName } = this
    const members = this.#members
    const assignments = new Map<string, Uint8Array>()
    for (const { memberId, assignment } of said) {
      // Copy the bytes, because they are a view of a request frame that may be far larger.
      if (members.find(memberId) !== undefined) assignments.set(memberId, assignment.slice())
    }
    const assigned = ({ id }: ClassicMember) => assignments.get(id) ?? NOTHING_ASSIGNED
    this.#isAssigning = true
    this.#write({ generation, protocolName, leaderId: members.leaderId, assigned }, (error) => {
      if (this.#state !== 'CompletingRebalance' || this.#generation !== generation) return
      this.#isAssigning = false
      if (error !== null) {
        for (const member of members) this.#sessions.failSync(member, error)
        this.rebalance(`the assignment could not be written: ${error}`)
        return
      }
      this.#enter('Stable')
      this.#assignedBytes = 0
      for (const member of members) {
        member.assignment = assigned(member)
        member.previousAssignment = NOTHING_ASSIGNED
        this.#assignedBytes += member.assignment.length
        this.#sessions.answerSync(member, assignmentAnswer(this, member))
      }
    })
  }

  /** Removes the members that received the generation and never sent SyncGroup. They are presumed dead. */
  #expireSyncs(): void {
    const late = Array.from(this.#owingSync, (id) => this.#members.find(id)).filter(
      (member) => member !== undefined,
    )
    this.removeAll(late, () => 'it did not send SyncGroup within the rebalance timeout')
  }

  #stopSyncRound(): void {
    this.#syncTimer.stop()
    this.#owingSync.clear()
  }

  // Members and their responses

  /** Handles the expiry of a member's session or of a pending ID. */
  #expire(memberId: string): void {
    const { groupId } = this
    if (this.#pendingIds.has(memberId)) {
      this.#context.logger.info('Removing a pending member that did not rejoin with its member id', {
        event: 'group.pending_member_expired',
        groupId,
        memberId,
      })
      this.removePending(memberId)
      return
    }
    const member = this.#members.find(memberId)
    if (member === undefined) return
    // A waiting member cannot send heartbeats, so it does not expire; its session restarts with the response.
    // A new member does expire, because its join has timed out.
    if (member.isWaiting && !member.isNew) return
    this.#context.logger.info('Removing a member whose session expired', {
      event: 'group.session_expired',
      groupId,
      memberId,
    })
    this.remove(member, 'its session expired')
  }

  /** Removes a member. Its waiting requests get an error that lets it join as a new member, if it is alive. */
  #drop(member: ClassicMember, reason: string): void {
    this.#context.logger.info('Member left the group', {
      event: 'group.member_left',
      groupId: this.groupId,
      memberId: member.id,
      groupInstanceId: member.instanceId,
      reason,
    })
    this.#changeCount++
    this.#sessions.failJoin(member, 'UNKNOWN_MEMBER_ID')
    this.#sessions.failSync(member, 'UNKNOWN_MEMBER_ID')
    this.#takeOvers.forget(member)
    this.#owingSync.delete(member.id)
    this.#sessions.drop(member.id)
    this.#members.remove(member)
  }

  // Timers, numbers and records

  #enter(state: ClassicState): void {
    this.#state = state
    this.#stateSinceMs = this.#context.clock.wallTimeMs()
  }

  #takeNumber(): number {
    this.#numberTaken = this.#numberTaken === GENERATION_MAX ? 1 : this.#numberTaken + 1
    return this.#numberTaken
  }

  /**
   * Writes the group's current state with `change` applied. `done` is called with null once the record is committed, or with an
   * error (see `writeGroup`).
   */
  #write(change: RecordChange, done: (error: ErrorName | null) => void): void {
    const { protocolType } = this
    const members = this.#members
    const stateSinceMs = this.#context.clock.wallTimeMs()
    writeGroup(this.#context, this.groupId, { protocolType, members, stateSinceMs, ...change }, done)
  }
}

type RecordChange = Pick<GroupSnapshot, 'generation' | 'protocolName' | 'leaderId' | 'assigned'>
