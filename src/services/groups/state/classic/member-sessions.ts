/**
 * The sessions of a classic group's members, and the responses that restart them. A member cannot send
 * heartbeats while its request waits, so its session restarts with any response to that request.
 *
 * Invariant: only this class takes a waiting request from a member, and it completes the request in the same
 * call.
 */
import type { Clock } from '../../../../env/index.ts'
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { SyncGroupResponse } from '../../../../protocol/messages/sync-group.ts'
import { joinFault, syncFault } from './answers.ts'
import type { ClassicMember } from './classic-member.ts'
import { DeadlineQueue } from '../../../../coordinator/deadline-queue.ts'
import type { MemberTable } from './member-table.ts'

export class MemberSessions {
  readonly #members: MemberTable
  readonly #deadlines: DeadlineQueue

  /** @param onEnd - Called with the ID whose session expired. The session is already removed by then. */
  constructor(clock: Clock, members: MemberTable, onEnd: (memberId: string) => void) {
    this.#members = members
    this.#deadlines = new DeadlineQueue(clock, onEnd)
  }

  /** Starts or restarts the session of a member. */
  start(member: ClassicMember): void {
    this.#deadlines.set(member.id, member.claim.sessionTimeoutMs)
  }

  /** Sets an ID to expire after `timeoutMs`, replacing its previous deadline. */
  startFor(memberId: string, timeoutMs: number): void {
    this.#deadlines.set(memberId, timeoutMs)
  }

  drop(memberId: string): void {
    this.#deadlines.drop(memberId)
  }

  clear(): void {
    this.#deadlines.clear()
  }

  /** Completes the member's waiting JoinGroup, if there is one. From then on, the member may know its ID. */
  answerJoin(member: ClassicMember, response: JoinGroupResponse): void {
    const waiter = this.#members.takeJoin(member)
    if (waiter === null) return
    member.isNew = false
    this.start(member)
    waiter.answer(response)
  }

  failJoin(member: ClassicMember, error: ErrorName): void {
    if (member.join !== null) this.answerJoin(member, joinFault(error, member.id, member.join.apiVersion))
  }

  /** Completes the member's waiting SyncGroup, if there is one. */
  answerSync(member: ClassicMember, response: SyncGroupResponse): void {
    const waiter = member.sync
    if (waiter === null) return
    member.sync = null
    this.start(member)
    waiter.answer(response)
  }

  failSync(member: ClassicMember, error: ErrorName): void {
    if (member.sync !== null) this.answerSync(member, syncFault(error))
  }
}
