/** Asks a partition's leader where a leader epoch ends in its log. Control plane. */
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { isVersionFinalized, VersionLevel } from '../../metadata/features.ts'
import type { EpochEnd } from '../../replication/follower-state.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { PartitionRegistry } from './partition-registry.ts'

const TIMEOUT_MS = 2000

export interface EpochEndSource {
  readonly nodeId: number
  readonly image: ClusterImage
  readonly partitions: Pick<PartitionRegistry, 'lookup'>
  readonly peers: Peers | null
}

/** @returns The largest epoch at or below `leaderEpoch`, and its end offset. Null if the leader does not report one. */
export async function findLeaderEpochEnd(
  { nodeId, image, partitions, peers }: EpochEndSource,
  topic: string,
  partition: number,
  leaderEpoch: number,
): Promise<EpochEnd | null> {
  const own = partitions.lookup(topic, partition)
  if (typeof own !== 'string') return own.log.endOffsetForEpoch(leaderEpoch)
  const state = image.topicsByName.get(topic)?.partitions[partition]
  if (state === undefined || state.leader === null || state.leader === nodeId) return null
  // Earlier releases do not serve this request to other brokers.
  if (!isVersionFinalized(image, VersionLevel.ACCEPTED_LOSS)) return null
  const wanted = { partition, currentLeaderEpoch: state.leaderEpoch, leaderEpoch }
  try {
    const response = await peers
      ?.channel(state.leader, 'offsets')
      .call('OffsetForLeaderEpoch', { topics: [{ topic, partitions: [wanted] }] }, { timeoutMs: TIMEOUT_MS })
    const found = response?.topics[0]?.partitions[0]
    return found?.errorCode === 0 ? { epoch: found.leaderEpoch, endOffset: found.endOffset } : null
  } catch (error) {
    if (error instanceof ChannelError) return null
    throw error
  }
}
