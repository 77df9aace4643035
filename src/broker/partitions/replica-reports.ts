/**
 * Collects a broker's reports to the controller: the replicas that have failed or contradict their leader, and the log ends of
 * leaderless partitions. Control plane.
 */
import { REPORTED_EPOCHS_MAX } from '../../controller/log-comparison.ts'
import { logDirectoryName } from '../../log/fs/file-names.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { lastRecordEpoch } from '../../replication/follower-state.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionRegistry } from './partition-registry.ts'
import { hasSuccessor, isCandidate, isCountedOn, isDamaged, isLossAccepted } from './replica-status.ts'

export type FailedReplica = RequestOf<'ResignReplicas'>['partitions'][number]
export type LogEnd = RequestOf<'ResignReplicas'>['logEnds'][number]

export type Dispute = RequestOf<'ResignReplicas'>['disputes'][number]

type ReportedPoint = RequestOf<'ResignReplicas'>['commitPoints'][number]

export interface ReplicaSource {
  readonly nodeId: number
  readonly image: ClusterImage
  readonly partitions: Pick<PartitionRegistry, 'forEach' | 'offline' | 'topicConfig'>
  readonly logs: Pick<LogManager, 'quarantined' | 'cleanBrokerEpoch'>
}

/** Returns the matching partitions. The scan is periodic and rarely matches, so it allocates nothing for the other partitions. */
function select(
  partitions: ReplicaSource['partitions'],
  isWanted: (each: Partition) => boolean,
): Partition[] {
  const found: Partition[] = []
  partitions.forEach((partition) => {
    if (isWanted(partition)) found.push(partition)
  })
  return found
}

/** Lists the replicas that are unusable although the metadata still relies on them. */
export function* failedReplicas({
  nodeId,
  image,
  partitions,
  logs,
}: ReplicaSource): IterableIterator<FailedReplica> {
  for (const partition of select(partitions, (each) => each.isIncomplete || isDamaged(each))) {
    const { topicId, index: partitionId, isIncomplete } = partition
    const state = image.topicsById.get(topicId)?.partitions[partitionId]
    if (state === undefined) continue
    const { leaderEpoch } = state
    if (isIncomplete && isCountedOn(state, nodeId))
      yield { topicId, partitionId, leaderEpoch, hasLog: true, isIncomplete }
    // Report a damaged replica only if another can take over. Otherwise its readable part is still served.
    else if (isDamaged(partition) && hasSuccessor(image, state, nodeId)) {
      if (isCandidate(state, nodeId) || leaderEpoch <= partition.followedEpoch)
        yield { topicId, partitionId, leaderEpoch, hasLog: false, isIncomplete }
    }
  }
  for (const { topic: name, index: partitionId } of partitions.offline()) {
    const topic = image.topicsByName.get(name)
    const state = topic?.partitions[partitionId]
    if (topic === undefined || state === undefined) continue
    // Only a quarantined log counts as corrupt. Other failures, such as a full disk, leave the log intact.
    const isCorrupt = logs.quarantined.has(logDirectoryName(name, partitionId))
    if (isCorrupt && isLossAccepted(image, state, nodeId, partitions.topicConfig(name))) continue
    if (isCorrupt ? isCandidate(state, nodeId) : isCountedOn(state, nodeId)) {
      const { leaderEpoch } = state
      yield { topicId: topic.id, partitionId, leaderEpoch, hasLog: !isCorrupt, isIncomplete: isCorrupt }
    }
  }
}

/** Lists the followers that refuse to truncate committed records to match their leader. */
export function* findDisputes({ partitions }: ReplicaSource): IterableIterator<Dispute> {
  for (const { topicId, index, leaderEpoch } of select(partitions, ({ isDisputing }) => isDisputing))
    yield { topicId, partitionId: index, leaderEpoch }
}

/**
 * Takes the commit points (positions that cover every committed record of a partition) that the controller has yet to record. The
 * caller must send them, because their leaders commit nothing until the controller has decided.
 */
export function* takeCommitPoints({ partitions }: ReplicaSource): IterableIterator<ReportedPoint> {
  for (const { topicId, index, commitPoints } of select(partitions, (each) => each.commitPoints.isDue)) {
    const point = commitPoints.take()
    if (point !== null) yield { topicId, partitionId: index, ...point }
  }
}

/**
 * Whether this broker's shutdown has stopped the commits of a partition whose commit point (a position that covers every
 * committed record) the controller has not recorded yet.
 */
export function awaitsCommitPoints(partitions: ReplicaSource['partitions']): boolean {
  return select(partitions, ({ commitPoints }) => commitPoints.isAwaited).length > 0
}

/**
 * Finds the log ends of the partitions that have no leader. `isPartial` is true if some logs were left out because they are still
 * changing.
 */
export function findLogEnds({ image, partitions, logs }: ReplicaSource): {
  readonly ends: LogEnd[]
  readonly isPartial: boolean
} {
  const ends: LogEnd[] = []
  let isPartial = false
  for (const partition of select(partitions, ({ leaderId }) => leaderId === null)) {
    const { topicId, index: partitionId, leaderEpoch, stopped, log } = partition
    if (stopped !== null || log.config.durability === 'memory') continue
    if (!partition.isQuiescent) {
      isPartial = true
      continue
    }
    const { committedEnd } = partition
    ends.push({
      topicId,
      partitionId,
      leaderEpoch,
      lastEpoch: lastRecordEpoch(log),
      endOffset: log.logEndOffset,
      isIncomplete: partition.isIncomplete,
      isSynced: log.config.durability === 'disk',
      committedEndOffset: committedEnd?.endOffset ?? 0,
      committedEpoch: committedEnd?.epoch ?? -1,
      epochs: log.epochEntries().slice(-REPORTED_EPOCHS_MAX),
      isAfterCrash: logs.cleanBrokerEpoch < 0 && !partition.hasBeenInSync,
      partitionEpoch: image.topicsById.get(topicId)?.partitions[partitionId]?.partitionEpoch ?? -1,
      startOffset: partition.startOffset,
      isDamaged: isDamaged(partition),
    })
  }
  return { ends, isPartial }
}
