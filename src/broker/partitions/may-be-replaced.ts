/** Whether a leader can still vouch for the end of its log. */
import type { Partition } from '../../replication/partition.ts'
import type { ReplicaSessions } from '../../replication/replica-sessions.ts'

export interface LeadershipEvidence {
  readonly isHeard: () => boolean
  readonly replicaSessions: Pick<ReplicaSessions, 'isFollowing'>
}

/** Without a lease from the controller, a leader is certain only while every other replica follows it. */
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
