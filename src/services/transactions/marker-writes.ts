/** The receiving side of WriteTxnMarkers: appends markers to partitions led here, and waits until they are committed. */
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import type { TransactionMarker } from '../../coordinator/coordinator-log.ts'
import { errorOf } from '../../coordinator/shard-context.ts'
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { CONSUMER_OFFSETS_TOPIC, isInternalIn } from '../../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { GroupCoordination } from '../groups/group-coordination.ts'
import type { PartitionRegistry } from '../../broker/partitions/partition-registry.ts'
import { MARKER } from '../../replication/writer.ts'

/** How long a marker or a coordinator record may take to be committed. */
export const WRITE_TIMEOUT_MS = 5000
const ACKS_ALL = -1

export interface MarkerPorts {
  readonly clock: Clock
  readonly image: () => ClusterImage
  readonly partitions: PartitionRegistry
  readonly groups: GroupCoordination
}

export const WRITE_MARKERS: PeerCall<'WriteTxnMarkers', MarkerPorts> = {
  api: 'WriteTxnMarkers',
  connection: 'markers',
  timeoutMs: WRITE_TIMEOUT_MS + 1000,
  handle: writeMarkers,
}

export async function writeMarkers(
  ports: MarkerPorts,
  request: RequestOf<'WriteTxnMarkers'>,
): Promise<ResponseOf<'WriteTxnMarkers'>> {
  const markers = request.markers.map(async ({ topics, transactionResult, ...fields }) => {
    const marker = { ...fields, isCommit: transactionResult }
    const results = topics.map(async ({ name, partitionIndexes }) => {
      const partitions = partitionIndexes.map(async (partitionIndex) => ({
        partitionIndex,
        errorCode: errorCode(await writeMarker(ports, name, partitionIndex, marker)),
      }))
      return { name, partitions: await Promise.all(partitions) }
    })
    return { producerId: marker.producerId, topics: await Promise.all(results) }
  })
  return { markers: await Promise.all(markers) }
}

async function writeMarker(
  { clock, image, partitions, groups }: MarkerPorts,
  topic: string,
  index: number,
  marker: TransactionMarker,
): Promise<ErrorName> {
  const { producerId, producerEpoch } = marker
  if (!Number.isSafeInteger(producerId) || producerId < 0 || producerEpoch < 0) return 'INVALID_REQUEST'
  const partition = partitions.lookup(topic, index)
  if (typeof partition === 'string') return partition
  if (partition.isUnderMinIsr) return 'NOT_ENOUGH_REPLICAS'
  if (topic === CONSUMER_OFFSETS_TOPIC) {
    // Write the marker through the group coordinator, which is the only writer of its log.
    const shard = groups.shardAt(index)
    if (typeof shard === 'string') return 'NOT_LEADER_OR_FOLLOWER'
    const error = await errorOf(shard.writeMarker(marker))
    return error === 'NOT_COORDINATOR' || error === 'COORDINATOR_NOT_AVAILABLE'
      ? 'NOT_LEADER_OR_FOLLOWER'
      : error
  }
  if (isInternalIn(image(), topic)) return 'INVALID_TOPIC_EXCEPTION'
  const refusal = partition.findRefusal(MARKER)
  // The partition needs no new marker, but a marker written earlier counts only once it is committed.
  if (partition.omitsMarker(producerId))
    return refusal !== null || partition.isFullyReplicated ? 'NONE' : 'NOT_ENOUGH_REPLICAS'
  if (refusal !== null) return refusal.error
  const result = partition.appendMarker(marker)
  if (result.kind === 'rejected') return result.error
  const deadlineMs = clock.monotonicMs() + WRITE_TIMEOUT_MS
  return new Promise((resolve) => {
    partition.whenAcked(result.lastOffset + 1, ACKS_ALL, deadlineMs, (failure) => resolve(failure ?? 'NONE'))
  })
}
