/**
 * Logs who joins and leaves a group of the consumer protocol, and why it rebalances. The event codes and fields are those
 * of classic groups, with the group epoch as the generation.
 */
import type { Logger } from '../../../../env/index.ts'
import type { ConsumerMember } from './consumer-member.ts'
import type { GroupState } from './group-state.ts'
import type { StepDecision } from './group-step.ts'

export class GroupEvents {
  readonly #logger: Logger
  readonly #groupId: string
  readonly #state: GroupState

  constructor(logger: Logger, groupId: string, state: GroupState) {
    this.#logger = logger
    this.#groupId = groupId
    this.#state = state
  }

  /**
   * Logs the member's join and the rebalance that a heartbeat or JoinGroup caused, if any. Call it after the decision's records
   * were replayed.
   */
  stepApplied({ after, isNew, replacedId, rebalanceReason }: StepDecision): void {
    if (isNew || replacedId !== null) {
      this.#logger.info('Member joined the group', {
        event: 'group.member_joined',
        groupId: this.#groupId,
        memberId: after.memberId,
        groupInstanceId: after.instanceId,
        clientId: after.clientId,
        clientHost: after.clientHost,
        reason: replacedId === null ? 'new member' : `replaces static member ${replacedId}`,
      })
    }
    if (rebalanceReason !== null) this.#rebalanceStarted(rebalanceReason)
  }

  left({ memberId, instanceId }: ConsumerMember, reason: string): void {
    this.#logger.info('Member left the group', {
      event: 'group.member_left',
      groupId: this.#groupId,
      memberId,
      groupInstanceId: instanceId,
      reason,
    })
  }

  /** Logs the removal of members and the resulting rebalance. Call it after the removal was replayed. */
  removed(members: readonly ConsumerMember[], reasonOf: LeaveReason): void {
    for (const member of members) this.left(member, reasonOf(member))
    const first = members[0]!
    const others = members.length === 1 ? '' : ` and ${members.length - 1} more`
    this.#rebalanceStarted(`member ${first.memberId}${others} left: ${reasonOf(first)}`)
  }

  #rebalanceStarted(reason: string): void {
    this.#logger.info('Group rebalance started', {
      event: 'group.rebalance_started',
      groupId: this.#groupId,
      generation: this.#state.epoch,
      members: this.#state.members.size,
      reason,
    })
  }
}

/** Why a member is removed, for the log. */
export type LeaveReason = (member: ConsumerMember) => string
