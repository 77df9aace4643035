/** Asks a partition's leader where a leader epoch ends in its log. Control plane. */
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { EpochEnd } from '../../replication/follower-state.ts'
import { handleOffsetForLeaderEpoch } from '../handlers/records/offset-for-leader-epoch.ts'
import type { Calls } from './calls.ts'
import type { PeerCall } from './peer-call.ts'

export const LEADER_EPOCH_END: PeerCall<'OffsetForLeaderEpoch'> = {
  api: 'OffsetForLeaderEpoch',
  connection: 'offsets',
  timeoutMs: 2000,
  handle: handleOffsetForLeaderEpoch,
}

/** @returns The largest epoch at or below `leaderEpoch`, and its end offset. Null if the leader does not report one. */
export async function findLeaderEpochEnd(
  calls: Calls,
  image: ClusterImage,
  topic: string,
  partition: number,
  leaderEpoch: number,
  call: PeerCall<'OffsetForLeaderEpoch'> = LEADER_EPOCH_END,
): Promise<EpochEnd | null> {
  const state = image.topicsByName.get(topic)?.partitions[partition]
  if (state === undefined) return null
  const partitions = [{ partition, currentLeaderEpoch: state.leaderEpoch, leaderEpoch }]
  const outcome = await calls.toNode(state.leader, call, { topics: [{ topic, partitions }] })
  const found = typeof outcome === 'string' ? undefined : outcome.topics[0]?.partitions[0]
  return found?.errorCode === 0 && found.endOffset >= 0
    ? { epoch: found.leaderEpoch, endOffset: found.endOffset }
    : null
}
