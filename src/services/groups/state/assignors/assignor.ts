/**
 * The interface of server-side assignors (KIP-848). An assignor is a pure function from subscriptions, topics and the last target
 * assignment to the next one. It decides which member should own a partition. The reconciler decides when the
 * current owner has revoked it.
 *
 * Invariants of every assignor (faults.md G2):
 * - Each partition of each topic with a subscriber is assigned once, to a member that subscribes to the
 *   topic.
 * - The result depends on the input alone, not on the order of members in it.
 */
import { assignByRange } from './range.ts'
import { assignUniformly } from './uniform.ts'

/** Partitions by topic ID. Each list is ascending, has no duplicates and is not empty. */
export type Assignment = ReadonlyMap<string, readonly number[]>

export interface AssignorMember {
  readonly memberId: string
  readonly instanceId: string | null
  /** The IDs of the existing topics that the member subscribes to, without duplicates. */
  readonly topicIds: readonly string[]
  /** The member's previous target assignment. It may name topics or partitions that no longer exist. */
  readonly current: Assignment
}

export interface AssignorInput {
  readonly members: readonly AssignorMember[]
  /** The partition count of each subscribed topic, by topic ID. */
  readonly partitionCounts: ReadonlyMap<string, number>
}

/** The next target assignment; every member has an entry. */
export type Assignor = (input: AssignorInput) => Map<string, Assignment>

/** The assignors, by the name used in heartbeats and in `group.consumer.assignors`. */
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniformly],
  ['range', assignByRange],
])

export const EMPTY_ASSIGNMENT: Assignment = new Map()
