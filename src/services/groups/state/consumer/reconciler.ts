/**
 * How one member moves towards its target assignment (KIP-848, "member epoch and reconciliation"). Pure.
 *
 *                       target differs, something to revoke
 *        ┌────────── stable ───────────────────────────────► unrevoked
 *        │              ▲                                    │      ▲ something more to revoke
 *        │              │ all of the target is there         │ owns none of it any more
 *        │              │                                    ▼      │
 *        └────────► unreleased ◄──────────────── next step towards the target
 *          others have not revoked all of it
 *
 * Invariants:
 * - A member revokes before it gains partitions. Its epoch reaches the target epoch only when it has nothing
 *   left to revoke.
 * - Partitions stay in `revoking` until the member sends a heartbeat whose list of owned partitions has none
 *   of them. Until then no other member gets them (faults.md G1, CG-7).
 * - A member gets only partitions that no other member has in `assigned` or `revoking`.
 */
import { EMPTY_ASSIGNMENT, type Assignment } from '../assignors/assignor.ts'
import { namesAnyOf, unite, type TopicPartitions } from './assignment-sets.ts'
import type { ConsumerMember } from './consumer-member.ts'

export interface ReconcileInput {
  readonly member: ConsumerMember
  readonly targetEpoch: number
  readonly target: Assignment
  /** Whether this heartbeat changed the member's subscription. */
  readonly hasSubscriptionChanged: boolean
  /** Whether the member subscribes to the topic. Also true while its regular expression is unresolved. */
  readonly isSubscribedTo: (topicId: string) => boolean
  /** The partitions that the member reports as owned; null if the request omits them. */
  readonly owned: readonly TopicPartitions[] | null
  /** Whether no other member holds the partition. */
  readonly isFree: (topicId: string, partition: number) => boolean
}

/**
 * Moves a member one step towards its target assignment.
 * @returns The updated member, or the same object if nothing changes.
 */
export function reconcile(input: ReconcileInput): ConsumerMember {
  const { member, targetEpoch } = input
  switch (member.state) {
    case 'stable':
      if (member.epoch !== targetEpoch) return step(input, member.epoch)
      return input.hasSubscriptionChanged ? dropUnsubscribed(input) : member
    case 'unrevoked':
      if (stillOwns(input.owned, member.revoking)) {
        return input.hasSubscriptionChanged ? dropUnsubscribed(input) : member
      }
      // The epoch rises by at least one, even if there is more to revoke, so that a request with the old
      // epoch is detected.
      return step(input, Math.min(member.epoch + 1, targetEpoch))
    case 'unreleased':
      return step(input, member.epoch)
    case 'unknown':
      // The caller has checked that the member owns nothing, so it starts from an empty assignment.
      return step(input, targetEpoch)
  }
}

/**
 * Whether the member still owns a partition that it must revoke. A heartbeat without owned partitions does
 * not count as a revocation.
 */
function stillOwns(owned: readonly TopicPartitions[] | null, revoking: Assignment): boolean {
  return owned === null || namesAnyOf(owned, revoking)
}

/**
 * Keeps the member's epoch and assignment, except that it must revoke the topics that it no longer subscribes
 * to at once.
 */
function dropUnsubscribed(input: ReconcileInput): ConsumerMember {
  const { member } = input
  const dropped = [...member.assigned].filter(([topicId]) => !input.isSubscribedTo(topicId))
  if (dropped.length === 0) return member
  const kept = [...member.assigned].filter(([topicId]) => input.isSubscribedTo(topicId))
  return {
    ...member,
    state: 'unrevoked',
    assigned: new Map(kept),
    revoking: unite(member.revoking, new Map(dropped)),
  }
}

/**
 * Computes the member's next assignment on the way to its target.
 * @param epoch - The member's new epoch if it has partitions to revoke. Otherwise it gets the target epoch.
 */
function step(input: ReconcileInput, epoch: number): ConsumerMember {
  const { member, target, targetEpoch } = input
  const assigned = new Map<string, readonly number[]>()
  const revoking = new Map<string, readonly number[]>()
  const withGained = new Map<string, readonly number[]>()
  let waits = false
  for (const topicId of new Set([...target.keys(), ...member.assigned.keys()])) {
    const wanted = new Set(input.isSubscribedTo(topicId) ? target.get(topicId) : undefined)
    const held = member.assigned.get(topicId) ?? []
    const kept = held.filter((partition) => wanted.has(partition))
    const lost = held.filter((partition) => !wanted.has(partition))
    for (const partition of kept) wanted.delete(partition)
    const gained = [...wanted].filter((partition) => input.isFree(topicId, partition))
    if (gained.length < wanted.size) waits = true
    if (kept.length > 0) assigned.set(topicId, kept)
    if (lost.length > 0) revoking.set(topicId, lost)
    if (kept.length + gained.length > 0) {
      withGained.set(
        topicId,
        [...kept, ...gained].sort((a, b) => a - b),
      )
    }
  }
  if (revoking.size > 0 && stillOwns(input.owned, revoking)) {
    return { ...moved(member, epoch), state: 'unrevoked', assigned, revoking }
  }
  const next: ConsumerMember = {
    ...moved(member, targetEpoch),
    state: waits ? 'unreleased' : 'stable',
    assigned: withGained,
    revoking: EMPTY_ASSIGNMENT,
  }
  return isWaitingAsBefore(member, next) ? member : next
}

/**
 * Sets the member's epoch. `previousEpoch` changes only if the epoch does. Keeping it is safe even after several lost responses,
 * because a heartbeat with the previous epoch is accepted only if all partitions that it reports are still assigned to the
 * member.
 */
function moved(member: ConsumerMember, epoch: number): ConsumerMember {
  return epoch === member.epoch ? member : { ...member, epoch, previousEpoch: member.epoch }
}

/** Whether the member still waits for the same partitions, in which case nothing is written for it. */
function isWaitingAsBefore(member: ConsumerMember, next: ConsumerMember): boolean {
  if (member.state !== 'unreleased' || next.state !== 'unreleased' || member.epoch !== next.epoch)
    return false
  let count = 0
  for (const partitions of member.assigned.values()) count += partitions.length
  for (const [topicId, partitions] of next.assigned) {
    const before = member.assigned.get(topicId)
    if (before?.length !== partitions.length) return false
    count -= partitions.length
  }
  return count === 0
}
