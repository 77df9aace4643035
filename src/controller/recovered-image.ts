/**
 * Builds the metadata with which one surviving node continues after the quorum has lost its majority. Pure.
 *
 * Invariant (docs/development/faults.md M13): the lost voters may have committed changes that the survivor lacks. Every counter
 * is therefore advanced far past any value that they can have issued, and no replica is assumed to be in sync.
 */
import type { ClusterImage, PartitionImage } from '../metadata/cluster-image.ts'
import { isVersionFinalized, FormerLevel } from '../metadata/features.ts'
import { NO_LEADER } from '../metadata/partition-replay.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { snapshotRecords } from '../metadata/snapshot.ts'
import { candidatesOf } from './partition-change.ts'

/** How far a recovery advances the metadata offset. Broker epochs are metadata offsets, so this advances them too. */
export const RECOVERY_OFFSET_STEP = 1_000_000_000
export const PRODUCER_ID_STEP = 1_000_000_000
export const PARTITION_EPOCH_STEP = 1_000_000
/**
 * The cap on a new partition's first leader epoch, in multiples of `PARTITION_EPOCH_STEP`. It leaves half of the 31-bit range for
 * the partition's own elections.
 */
const FIRST_EPOCH_STEPS_MAX = 1000

/**
 * Counts how often the cluster has resumed from a state that may lack acknowledged writes. When this count grows, each service
 * that issues numbers skips ahead, so that it issues no number twice.
 *
 * A quorum recovery and a restore from a bucket each advance the producer IDs by a multiple of `PRODUCER_ID_STEP`, so the count
 * can be derived from `nextProducerId`. That works at every feature level, and whether or not a service's topic existed. Two
 * restores of the same restore point would give the same producer IDs, so the count also includes the bucket's generation, which
 * rises with each takeover of the bucket.
 */
export function countRecoveries({ nextProducerId, bucketClaim }: ClusterImage): number {
  const generation = (bucketClaim?.generation ?? 0) - (bucketClaim?.chosenCount ?? 0)
  return Math.floor(nextProducerId / PRODUCER_ID_STEP) + Math.max(0, generation - 1)
}

/** Like `countRecoveries`, for the service that stores its numbers in `topic`. It also counts the elections that may have lost some. */
export function countLosses(image: ClusterImage, topic: string): number {
  return countRecoveries(image) + (image.topicsByName.get(topic)?.partitions[0]?.lossCount ?? 0)
}

/**
 * How far a quorum recovery or a restore advances the producer IDs of `image`. With a bucket it is twice `PRODUCER_ID_STEP`: the
 * lost metadata may have recorded one more change of the bucket's owner, which also raises `countRecoveries`. A restore advances
 * just as far, so that its IDs also exceed those of a recovery after its restore point.
 */
export function skippedProducerIds({ bucketClaim }: ClusterImage): number {
  return (bucketClaim === null ? 1 : 2) * PRODUCER_ID_STEP
}

/** The first producer ID issued since the last recovery. For lower IDs, later producer epochs may have been lost. */
export function firstRecoveredProducerId({ nextProducerId }: ClusterImage): number {
  return nextProducerId - (nextProducerId % PRODUCER_ID_STEP)
}

/**
 * The leader epoch at which a new partition starts. It rises with each recovery, because the lost metadata may have had the same
 * partition, and a broker that returns late may still have its log.
 */
export function firstLeaderEpoch(image: ClusterImage): number {
  return Math.min(countRecoveries(image), FIRST_EPOCH_STEPS_MAX) * PARTITION_EPOCH_STEP
}

export interface QuorumSurvivor {
  readonly nodeId: number
  /** The other voters, whose replicas are presumed lost. */
  readonly lostIds: readonly number[]
}

/** The snapshot of the recovered cluster, which ends at `image.endOffset + RECOVERY_OFFSET_STEP`. */
export function* recoveredRecords(
  image: ClusterImage,
  survivor: QuorumSurvivor,
): IterableIterator<MetadataRecordInput> {
  const advanced = { ...image, nextProducerId: image.nextProducerId + skippedProducerIds(image) }
  for (const record of snapshotRecords(advanced)) {
    if (record.kind === 'registerBroker') {
      yield {
        ...record,
        brokerEpoch: record.brokerEpoch + RECOVERY_OFFSET_STEP,
        fenced: true,
        isDiskSlow: false,
      }
    } else if (record.kind === 'partition') {
      const partition = image.topicsById.get(record.topicId)!.partitions[record.partitionId!]!
      yield {
        ...record,
        leader: NO_LEADER,
        isr: [],
        eligibleLeaderReplicas: null,
        leaderRecoveryState: 0,
        leaderEpoch: partition.leaderEpoch + PARTITION_EPOCH_STEP,
        partitionEpoch: partition.partitionEpoch + PARTITION_EPOCH_STEP,
        commitPoints: [],
        verifiedReplicas: [],
        lastKnownElr: recoveredCandidates(image, partition, survivor),
        ...(isVersionFinalized(image, FormerLevel.ACCEPTED_LOSS)
          ? { lossEpoch: partition.leaderEpoch + PARTITION_EPOCH_STEP, isDisputed: false }
          : {}),
      }
    } else yield record
  }
}

/**
 * The replicas from which the partition's next leader is elected. If the survivor is among them, the lost voters are left out, so
 * that the election does not wait for them.
 */
export function recoveredCandidates(
  image: ClusterImage,
  partition: PartitionImage,
  { nodeId, lostIds }: QuorumSurvivor,
): readonly number[] {
  const inSync = [...partition.isr, ...partition.eligibleLeaderReplicas]
  // Below feature level 3, the last known ELR may hold stale replicas.
  const isExact = isVersionFinalized(image, FormerLevel.LOG_COMPARISON)
  const candidates = isExact || inSync.length === 0 ? candidatesOf(partition) : inSync
  if (!candidates.includes(nodeId)) return candidates
  return [nodeId, ...candidates.filter((id) => id !== nodeId && !lostIds.includes(id))]
}
