/**
 * Brings this broker's metadata up to date, for a decision that an old image could get wrong. Control plane.
 *
 * A heartbeat does not show that: it renews the session of a broker that has yet to apply what happened while it was away.
 */
import { CLUSTER_METADATA_TOPIC } from '../../metadata/topic-name.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { ControllerGateway } from './controller-gateway.ts'
import type { MetadataFollower } from './metadata-follower.ts'

const TIMEOUT_MS = 1000
const REQUEST = { topics: [{ topicName: CLUSTER_METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }] }

/** Resolves to true when all that the controller had committed before the call is applied, and to false if it does not respond. */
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
