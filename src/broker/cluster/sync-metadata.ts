/**
 * Brings this broker's metadata up to date before a decision that a stale image could get wrong. Control plane.
 *
 * A successful heartbeat does not prove that the image is current: it also renews the session of a broker that is still catching up.
 */
import { CLUSTER_METADATA_TOPIC } from '../../metadata/topic-name.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { ControllerGateway } from './controller-gateway.ts'
import type { MetadataFollower } from './metadata-follower.ts'

const TIMEOUT_MS = 1000
const REQUEST = { topics: [{ topicName: CLUSTER_METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }] }

/**
 * Resolves to true once this broker has applied all metadata that was committed before the call, or to false if the controller
 * does not respond.
 */
export async function syncMetadata(
  gateway: Pick<ControllerGateway, 'call'>,
  follower: Pick<MetadataFollower, 'until'>,
  timeoutMs = TIMEOUT_MS,
): Promise<boolean> {
  const { topics } = await gateway.call('DescribeQuorum', REQUEST, timeoutMs)
  const quorum = topics[0]?.partitions[0]
  if (quorum?.errorCode !== errorCode('NONE') || quorum.highWatermark < 0) return false
  await follower.until(({ endOffset }) => endOffset >= quorum.highWatermark)
  return true
}
