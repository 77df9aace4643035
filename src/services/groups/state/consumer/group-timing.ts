/**
 * The timing of one consumer-protocol group: its session timeout, its heartbeat interval, and how often its target assignment
 * may be recomputed. None of this is stored in the log.
 *
 * Group configs are read from the metadata image on each use, so a change applies from each member's next heartbeat.
 */
import { groupOverridesOf } from '../../../../metadata/config-groups.ts'
import type { GroupContext } from '../group-context.ts'
import type { ConsumerMember } from './consumer-member.ts'
import type { GroupState } from './group-state.ts'
import type { MemberDeadlines } from './member-deadlines.ts'

/** The pause after computing a target assignment, as a multiple of its duration: assignments get about 5 % of the time. */
const PAUSE_PER_ASSIGNMENT = 19
/**
 * The required pause between target assignments, in ms, that may accumulate before the next one is deferred. Each computation
 * adds to the pause (`PAUSE_PER_ASSIGNMENT`). The allowance lets a few quick computations run in a row.
 */
const PAUSE_ALLOWANCE_MS = 500
/** How long a group keeps its target assignment after the next one exceeded the batch size limit. */
const TOO_LARGE_PAUSE_MS = 10_000
/**
 * The heartbeat interval during a rebalance. Moving a partition takes three heartbeats of two members, which is 10 s at the
 * default interval. Large groups use 1 ms per member instead, which limits a group to 1,000 heartbeats a second.
 */
const REBALANCE_HEARTBEAT_MS = 200
const REBALANCE_MS_PER_MEMBER = 1

export class GroupTiming {
  readonly #context: GroupContext
  readonly #groupId: string
  /** The earliest time at which the next target assignment may be computed. This field and `#shortIntervalEndMs` use the monotonic clock. */
  #nextTargetMs = -Infinity
  #shortIntervalEndMs = 0

  constructor(context: GroupContext, groupId: string) {
    this.#context = context
    this.#groupId = groupId
  }

  get mustDeferTarget(): boolean {
    return this.#context.clock.monotonicMs() < this.#nextTargetMs
  }

  targetComputed(durationMs: number): void {
    const startMs = Math.max(this.#nextTargetMs, this.#context.clock.monotonicMs() - PAUSE_ALLOWANCE_MS)
    this.#nextTargetMs = startMs + durationMs * PAUSE_PER_ASSIGNMENT
  }

  targetTooLarge(): void {
    this.#nextTargetMs = this.#context.clock.monotonicMs() + TOO_LARGE_PAUSE_MS
  }

  /**
   * Called when the group epoch rises. Members then get a short heartbeat interval for the length of one normal interval, because
   * one change is often followed by another.
   */
  epochRaised(): void {
    this.#shortIntervalEndMs = this.#context.clock.monotonicMs() + this.#configuredIntervalMs()
  }

  /** The member's session timeout. A classic member chooses its own; other members use the configured one. */
  sessionMs(member: ConsumerMember): number {
    const { config, image } = this.#context
    return (
      member.classicMetadata?.sessionTimeoutMs ??
      groupOverridesOf(image(), this.#groupId).consumerSessionTimeoutMs ??
      config.consumerSessionTimeoutMs
    )
  }

  /** The heartbeat interval to send to members. It is shortened during a rebalance, and when a member's session is about to expire. */
  heartbeatIntervalMs(state: GroupState, deadlines: MemberDeadlines): number {
    const configuredMs = this.#configuredIntervalMs()
    const isSettled =
      state.name === 'Stable' &&
      this.#context.clock.monotonicMs() >= this.#shortIntervalEndMs &&
      !deadlines.isAnyOverdue(2 * configuredMs)
    if (isSettled) return configuredMs
    const shortMs = Math.max(REBALANCE_HEARTBEAT_MS, state.members.size * REBALANCE_MS_PER_MEMBER)
    return Math.min(configuredMs, shortMs)
  }

  #configuredIntervalMs(): number {
    const { config, image } = this.#context
    return (
      groupOverridesOf(image(), this.#groupId).consumerHeartbeatIntervalMs ??
      config.consumerHeartbeatIntervalMs
    )
  }
}
