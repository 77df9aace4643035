/**
 * The members of a classic group, with indexes that spare each request a scan of all members: the member of each instance ID, the
 * number of members that support each protocol, and the number that wait for the next generation.
 *
 * Invariants:
 * - `#supporters` counts each member once for each protocol it offers.
 * - `awaitingJoinCount` is the number of members with a `join` waiter. Only `awaitJoin` and `takeJoin` change one.
 * - `#idByInstance` has exactly the static members.
 * - `leaderId` names a member, or is null.
 *
 * A member's join waiter must be taken before it is removed, so that no request is left without a response.
 */
import { assert } from '../../../../base/assert.ts'
import type { JoinGroupResponse } from '../../../../protocol/messages/join-group.ts'
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { ClassicMember, MemberClaim, ReadonlyMember, Waiter } from './classic-member.ts'
import { recordBytesOf } from './group-record.ts'

/** The table without its mutators, for code outside the group's transitions. */
export interface ReadonlyMemberTable extends Iterable<ReadonlyMember> {
  readonly size: number
  readonly awaitingJoinCount: number
  readonly recordBytes: number
  readonly leaderId: string | null
  find(memberId: string): ReadonlyMember | undefined
  findStatic(instanceId: string): ReadonlyMember | undefined
  identify(memberId: string, instanceId: string | null): ReadonlyMember | ErrorName
  supportsAny(protocols: ReadonlyMap<string, unknown>): boolean
  selectProtocol(): string
}

/** The estimated memory of one protocol entry of a member, excluding its name and metadata. */
const PROTOCOL_BYTES = 256

export class MemberTable implements ReadonlyMemberTable {
  readonly #members = new Map<string, ClassicMember>()
  readonly #idByInstance = new Map<string, string>()
  readonly #supporters = new Map<string, number>()
  #awaitingJoinCount = 0
  #claimBytes = 0
  #recordBytes = 0
  /**
   * The ID of the group leader, which computes assignments. If null, the first member that has joined is elected when the next
   * generation begins.
   */
  leaderId: string | null = null

  get size(): number {
    return this.#members.size
  }

  get awaitingJoinCount(): number {
    return this.#awaitingJoinCount
  }

  /** The estimated memory of the protocols of all members. */
  get claimBytes(): number {
    return this.#claimBytes
  }

  /** An upper bound on the members' bytes in the group's record, for any selected protocol, excluding assignments. */
  get recordBytes(): number {
    return this.#recordBytes
  }

  [Symbol.iterator](): IterableIterator<ClassicMember> {
    return this.#members.values()
  }

  find(memberId: string): ClassicMember | undefined {
    return this.#members.get(memberId)
  }

  findStatic(instanceId: string): ClassicMember | undefined {
    const id = this.#idByInstance.get(instanceId)
    return id === undefined ? undefined : this.#members.get(id)
  }

  /**
   * Returns the member that a request identifies. Returns an error if there is no such member, or if another process has taken
   * over the instance ID (docs/development/faults.md G3).
   */
  identify(memberId: string, instanceId: string | null): ClassicMember | ErrorName {
    if (instanceId !== null) {
      const currentId = this.#idByInstance.get(instanceId)
      if (currentId === undefined) return 'UNKNOWN_MEMBER_ID'
      if (currentId !== memberId) return 'FENCED_INSTANCE_ID'
    }
    return this.#members.get(memberId) ?? 'UNKNOWN_MEMBER_ID'
  }

  add(member: ClassicMember): void {
    assert(!this.#members.has(member.id), `Cannot add member ${member.id}: it already exists`)
    this.#members.set(member.id, member)
    if (member.instanceId !== null) {
      assert(
        !this.#idByInstance.has(member.instanceId),
        `Cannot add instance ${member.instanceId}: it already exists`,
      )
      this.#idByInstance.set(member.instanceId, member.id)
    }
    this.#count(member.claim, 1)
    this.#recordBytes += recordBytesOf(member, member.claim)
    if (member.join !== null) this.#awaitingJoinCount++
  }

  remove(member: ClassicMember): void {
    assert(
      member.join === null && member.sync === null,
      `Cannot remove member ${member.id}: it has a pending request`,
    )
    assert(this.#members.delete(member.id), `Cannot remove member ${member.id}: it does not exist`)
    if (member.instanceId !== null) this.#idByInstance.delete(member.instanceId)
    this.#count(member.claim, -1)
    this.#recordBytes -= recordBytesOf(member, member.claim)
    if (this.leaderId === member.id) this.leaderId = null
  }

  /** Changes a static member's ID to that of the process that took it over. If the member was the leader, it stays the leader. */
  rename(member: ClassicMember, newId: string): void {
    assert(member.instanceId !== null, `Expected a static member: ${member.id} has no instance id`)
    this.#members.delete(member.id)
    if (this.leaderId === member.id) this.leaderId = newId
    this.#recordBytes -= recordBytesOf(member, member.claim)
    member.id = newId
    this.#recordBytes += recordBytesOf(member, member.claim)
    this.#members.set(newId, member)
    this.#idByInstance.set(member.instanceId, newId)
  }

  update(member: ClassicMember, claim: MemberClaim): void {
    this.#count(member.claim, -1)
    this.#recordBytes += recordBytesOf(member, claim) - recordBytesOf(member, member.claim)
    member.claim = claim
    this.#count(claim, 1)
  }

  awaitJoin(member: ClassicMember, waiter: Waiter<JoinGroupResponse>): void {
    assert(member.join === null, `Cannot queue a JoinGroup of member ${member.id}: one is pending`)
    member.join = waiter
    this.#awaitingJoinCount++
  }

  /** Takes the member's waiting JoinGroup, which the caller must complete now. Null if there is none. */
  takeJoin(member: ClassicMember): Waiter<JoinGroupResponse> | null {
    const waiter = member.join
    if (waiter === null) return null
    member.join = null
    this.#awaitingJoinCount--
    return waiter
  }

  /** Whether at least one of these protocols is supported by all current members. */
  supportsAny(protocols: ReadonlyMap<string, unknown>): boolean {
    for (const name of protocols.keys()) if (this.#isSupportedByAll(name)) return true
    return false
  }

  /**
   * Selects the protocol of the next generation. Each member votes for its preferred protocol among those that all members
   * support. On a tie, the protocol that received the first vote wins.
   */
  selectProtocol(): string {
    const votes = new Map<string, number>()
    for (const member of this) {
      for (const name of member.claim.protocols.keys()) {
        if (!this.#isSupportedByAll(name)) continue
        votes.set(name, (votes.get(name) ?? 0) + 1)
        break
      }
    }
    let winner: string | null = null
    let most = 0
    for (const [name, count] of votes) {
      if (count <= most) continue
      winner = name
      most = count
    }
    assert(winner !== null, `Expected a protocol that all ${this.size} members support`)
    return winner
  }

  /**
   * Keeps the group leader if it has rejoined. Otherwise makes the first member that has rejoined the leader.
   *
   * @returns False if no member has rejoined.
   */
  electLeader(): boolean {
    const leader = this.leaderId === null ? undefined : this.#members.get(this.leaderId)
    if (leader !== undefined && leader.join !== null) return true
    for (const member of this) {
      if (member.join === null) continue
      this.leaderId = member.id
      return true
    }
    return false
  }

  /** The longest rebalance timeout of any member, in ms; 0 without members. */
  rebalanceTimeoutMs(): number {
    let longestMs = 0
    for (const { claim } of this) longestMs = Math.max(longestMs, claim.rebalanceTimeoutMs)
    return longestMs
  }

  #isSupportedByAll(protocolName: string): boolean {
    return (this.#supporters.get(protocolName) ?? 0) === this.#members.size
  }

  #count(claim: MemberClaim, by: 1 | -1): void {
    for (const [name, metadata] of claim.protocols) {
      this.#claimBytes += by * (PROTOCOL_BYTES + 2 * name.length + metadata.length)
      const count = (this.#supporters.get(name) ?? 0) + by
      if (count === 0) this.#supporters.delete(name)
      else this.#supporters.set(name, count)
    }
  }
}
