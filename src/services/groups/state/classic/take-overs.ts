/**
 * Handles takeovers, in which a static member of a stable group returns as a new process (KIP-345). The new member ID is written
 * before the member gets a response, and the group does not rebalance.
 *
 * Takeovers that arrive during a write share the next record. Each record lists all members, so otherwise a thousand members
 * restarting at once would write a thousand full records.
 *
 * Their JoinGroup requests wait like any other. If the group starts a rebalance meanwhile, they count as having joined it, and
 * the outcome of this write is ignored.
 */
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { GroupContext } from '../group-context.ts'
import type { GenerationView } from './answers.ts'
import type { ClassicMember } from './classic-member.ts'
import { writeGroup } from './group-writer.ts'
import type { MemberSessions } from './member-sessions.ts'

interface Stable extends GenerationView {
  readonly groupId: string
  readonly state: string
}

export class TakeOvers {
  readonly #context: GroupContext
  readonly #group: Stable
  readonly #sessions: MemberSessions
  /** The members that wait for the next record, each with its response. */
  readonly #waiting = new Map<ClassicMember, JoinGroupResponse>()
  #isWriting = false

  constructor(context: GroupContext, group: Stable, sessions: MemberSessions) {
    this.#context = context
    this.#group = group
    this.#sessions = sessions
  }

  /** Completes the member's JoinGroup with `answer` once its ID is written. */
  add(member: ClassicMember, answer: JoinGroupResponse): void {
    this.#waiting.set(member, answer)
    this.#write()
  }

  /** Stops waiting to complete this member's JoinGroup as a takeover (a static member's return as a new process). */
  forget(member: ClassicMember): void {
    this.#waiting.delete(member)
  }

  clear(): void {
    this.#waiting.clear()
  }

  #write(): void {
    if (this.#isWriting || this.#waiting.size === 0) return
    this.#isWriting = true
    const batch = Array.from(this.#waiting, ([member, answer]) => ({ member, answer, waiter: member.join }))
    this.#waiting.clear()
    const { groupId, generation, protocolType, protocolName, members } = this.#group
    const snapshot = {
      protocolType,
      generation,
      protocolName,
      leaderId: members.leaderId,
      stateSinceMs: this.#context.clock.wallTimeMs(),
      members,
      assigned: (member: ClassicMember) => member.assignment,
    }
    writeGroup(this.#context, groupId, snapshot, (error) => {
      this.#isWriting = false
      if (this.#group.state !== 'Stable' || this.#group.generation !== generation) return
      for (const { member, answer, waiter } of batch) {
        if (member.join !== waiter) continue // The member has sent another JoinGroup or was replaced, so a later write completes its request.
        if (error === null) this.#sessions.answerJoin(member, answer)
        else this.#sessions.failJoin(member, error)
      }
      this.#write()
    })
  }
}
