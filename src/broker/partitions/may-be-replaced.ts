/** Decides whether a leader may have been replaced without knowing it, in which case its log end may be stale. */
import type { Partition } from '../../replication/partition.ts'
import type { ReplicaSessions } from '../../replication/replica-sessions.ts'

export interface LeadershipEvidence {
  readonly isHeard: () => boolean
  readonly replicaSessions: Pick<ReplicaSessions, 'isFollowing'>
}

/**
 * Whether another broker may have become the leader. Without a lease from the controller, that is ruled out only while every
 * other replica still fetches from this one.
 */
export function mayBeReplaced(
  { isHeard, replicaSessions }: LeadershipEvidence,
  partition: Partition,
): boolean {
  const { topicId, index, leaderState } = partition
  if (isHeard() || leaderState === null) return false
  return [...leaderState.positions()].some(
    ({ brokerId }) => !replicaSessions.isFollowing(brokerId, topicId, index),
  )
}
