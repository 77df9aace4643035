/**
 * What groups of both protocols offer to the shard that holds them. The requests of members differ between
 * the two, and are handled in classic/ and consumer/.
 */
import type { ErrorName } from '../../../protocol/errors.ts'
import type { CoordinatorRecord } from './records/coordinator-record.ts'

export interface Group {
  readonly groupId: string
  readonly kind: 'classic' | 'consumer'
  /**
   * The state's name in ListGroups and in descriptions: Empty, PreparingRebalance … or Empty, Assigning,
   * Reconciling, Stable, Dead.
   */
  readonly stateName: string
  /** `consumer` for consumers; empty while a classic group has never had a member. */
  readonly protocolType: string
  /** Whether the group has no members. */
  readonly isEmpty: boolean
  /**
   * When the group became empty, in wall-clock ms, for the expiry of offsets (docs/development/faults.md G7). Null while it has
   * members, or if unknown.
   */
  readonly emptySinceMs: number | null

  /** Whether any member subscribes to the topic. Also true if the group has members whose subscriptions are unknown. */
  isSubscribedTo(topic: string): boolean

  /**
   * Returns the error that rejects an offset commit, or null if the commit is allowed (docs/development/faults.md G3).
   *
   * @param member - `generationIdOrMemberEpoch` is negative and `memberId` empty for a client that is not a member.
   * @param apiVersion - The request's version, which determines the errors that its sender understands.
   * @param partitions - The existing partitions that the request commits.
   */
  findCommitFault(
    member: CommittingMember,
    apiVersion: number,
    isTransactional: boolean,
    partitions: Iterable<CommittedPartition>,
  ): ErrorName | null
  /** Returns the error that rejects an offset fetch, or null. For a non-member, `memberId` is null and the epoch is negative. */
  findFetchFault(member: { readonly memberId: string | null; readonly memberEpoch: number }): ErrorName | null
  /** Why the group cannot be deleted, such as NON_EMPTY_GROUP, or null. */
  findDeleteFault(): ErrorName | null

  /** The tombstones that remove the group from the log. The offset store removes the group's offsets separately. */
  tombstones(): CoordinatorRecord[]
  /** Called when the log has been fully replayed. Starts the sessions of the loaded members. */
  loaded(): void
  /** Ends all timers, and fails all waiting requests with the error. Nothing is called afterwards. */
  close(error: ErrorName): void
}

export interface CommittedPartition {
  readonly topicId: string
  readonly partition: number
}

export interface CommittingMember {
  readonly memberId: string
  readonly groupInstanceId: string | null
  /** The generation of a classic member, or the member epoch of a consumer-protocol member. */
  readonly generationIdOrMemberEpoch: number
}
