/**
 * Applies metadata records to one partition, and validates them. Epochs rise only here, so code that compares
 * epochs can rely on them (faults.md M9).
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { PartitionImage } from './cluster-image.ts'
import { MetadataError } from './metadata-error.ts'
import type { RecordOfKind } from './records.ts'

/** The `leader` value in a record for a partition that has no leader. */
export const NO_LEADER = -1
/** The `leader` value in a change record that keeps the current leader and leader epoch. */
export const LEADER_UNCHANGED = -2

/** @throws {MetadataError} `METADATA_RECORD_INVALID`. */
export function newPartition(topicName: string, record: RecordOfKind<'partition'>): PartitionImage {
  if (record.leaderEpoch < 0 || record.partitionEpoch < 0) {
    throw invalid(
      topicName,
      record.partitionId,
      `epochs ${record.leaderEpoch} and ${record.partitionEpoch} must be at least 0`,
    )
  }
  return checked(topicName, record.partitionId, {
    leader: record.leader === NO_LEADER ? null : record.leader,
    leaderEpoch: record.leaderEpoch,
    partitionEpoch: record.partitionEpoch,
    replicas: record.replicas,
    isr: record.isr,
    removingReplicas: record.removingReplicas,
    addingReplicas: record.addingReplicas,
    isRecovering: record.leaderRecoveryState === 1,
    directories: record.directories.length === 0 ? record.replicas.map(() => ZERO_UUID) : record.directories,
    eligibleLeaderReplicas: record.eligibleLeaderReplicas ?? [],
    lastKnownEligibleLeaders: record.lastKnownElr ?? [],
    ...(record.recoveryEpoch < 0 ? {} : { recoveryEpoch: record.recoveryEpoch }),
    ...(record.lossEpoch < 0 ? {} : { lossEpoch: record.lossEpoch }),
    ...(record.lossCount > 0 ? { lossCount: record.lossCount } : {}),
    ...(record.isDisputed ? { isDisputed: true } : {}),
    ...(record.commitPoints[0] === undefined ? {} : { commitPoint: record.commitPoints[0] }),
    ...(record.verifiedReplicas.length === 0 ? {} : { verifiedReplicas: record.verifiedReplicas }),
    ...(record.hasUnacceptedLoss ? { hasUnacceptedLoss: true } : {}),
    ...(record.origins[0] === undefined ? {} : { origin: record.origins[0] }),
  })
}

/**
 * @param tracksRecovery - Whether the feature level has `recoveryEpoch`.
 * @param countsLosses - Whether the partition has a `lossCount`.
 * @throws {MetadataError} `METADATA_RECORD_INVALID`.
 */
export function changePartition(
  topicName: string,
  before: PartitionImage,
  change: RecordOfKind<'partitionChange'>,
  tracksRecovery = false,
  countsLosses = false,
): PartitionImage {
  const changesLeader = change.leader !== LEADER_UNCHANGED
  const replicas = change.replicas ?? before.replicas
  const directories =
    change.directories ?? (change.replicas === null ? before.directories : moveDirectories(before, replicas))
  const isRecovering =
    change.leaderRecoveryState === -1 ? before.isRecovering : change.leaderRecoveryState === 1
  const beginsRecovery = tracksRecovery && isRecovering && change.leader >= 0
  const recoveryEpoch = beginsRecovery ? before.leaderEpoch + 1 : before.recoveryEpoch
  const lossEpoch = change.lossEpoch < 0 ? before.lossEpoch : change.lossEpoch
  const lossCount = (before.lossCount ?? 0) + Number(countsLosses && change.lossEpoch > before.leaderEpoch)
  const isDisputed = change.leader < 0 && (change.isDisputed || before.isDisputed === true)
  const hasUnacceptedLoss =
    change.unacceptedLoss === 0 ? before.hasUnacceptedLoss === true : change.unacceptedLoss > 0
  const origin = change.origins[0] ?? before.origin
  return checked(topicName, change.partitionId, {
    leader: changesLeader ? (change.leader === NO_LEADER ? null : change.leader) : before.leader,
    leaderEpoch: Math.max(before.leaderEpoch + (changesLeader ? 1 : 0), origin?.firstOwnEpoch ?? 0),
    partitionEpoch: before.partitionEpoch + 1,
    replicas,
    isr: change.isr ?? before.isr,
    removingReplicas: change.removingReplicas ?? before.removingReplicas,
    addingReplicas: change.addingReplicas ?? before.addingReplicas,
    isRecovering,
    directories,
    eligibleLeaderReplicas: change.eligibleLeaderReplicas ?? before.eligibleLeaderReplicas,
    lastKnownEligibleLeaders: change.lastKnownElr ?? before.lastKnownEligibleLeaders,
    ...(recoveryEpoch === undefined ? {} : { recoveryEpoch }),
    ...(lossEpoch === undefined ? {} : { lossEpoch }),
    ...(lossCount > 0 ? { lossCount } : {}),
    ...(isDisputed ? { isDisputed } : {}),
    ...proofsAfter(before, change),
    ...(hasUnacceptedLoss ? { hasUnacceptedLoss } : {}),
    ...(origin === undefined ? {} : { origin }),
  })
}

/**
 * Returns the partition's evidence that a log is complete, after a change (faults.md R25, R26): the commit point, which is a
 * position that covers every committed record, and the replicas whose logs were verified after a restart. A loss of records, or a
 * follower's report of one, clears both.
 */
function proofsAfter(
  before: PartitionImage,
  change: RecordOfKind<'partitionChange'>,
): Pick<PartitionImage, 'commitPoint' | 'verifiedReplicas'> {
  if (change.lossEpoch >= 0 || change.isDisputed) return {}
  const commitPoint = change.commitPoints === null ? before.commitPoint : change.commitPoints[0]
  const verifiedReplicas = (change.lastKnownElr ?? before.lastKnownEligibleLeaders).filter(
    (id) =>
      id === change.verifiedReplica ||
      (id !== change.unverifiedReplica && before.verifiedReplicas?.includes(id) === true),
  )
  return {
    ...(commitPoint === undefined ? {} : { commitPoint }),
    ...(verifiedReplicas.length === 0 ? {} : { verifiedReplicas }),
  }
}

/** The directory IDs for a new replica list. A replica that stays keeps its directory, and a new one has none yet. */
function moveDirectories(before: PartitionImage, replicas: readonly number[]): readonly string[] {
  return replicas.map((replica) => before.directories[before.replicas.indexOf(replica)] ?? ZERO_UUID)
}

function checked(topicName: string, index: number, partition: PartitionImage): PartitionImage {
  const { replicas, isr, leader, directories } = partition
  const known = new Set(replicas)
  if (replicas.length === 0) throw invalid(topicName, index, 'it has no replica')
  if (known.size < replicas.length)
    throw invalid(topicName, index, `its replicas ${replicas.join()} contain duplicates`)
  if (replicas.some((replica) => replica < 0))
    throw invalid(topicName, index, `its replicas ${replicas.join()} are not valid broker ids`)
  // The ISR and the ELR may both be empty. No replica is then known to have all committed records, and the partition has no
  // leader.
  const { eligibleLeaderReplicas: elr } = partition
  if (elr.some((replica) => !known.has(replica) || isr.includes(replica)) || new Set(elr).size < elr.length) {
    throw invalid(
      topicName,
      index,
      `its eligible leader replicas ${elr.join()} must be replicas outside the in-sync ones ${isr.join()}`,
    )
  }
  if (isr.some((replica) => !known.has(replica)) || new Set(isr).size < isr.length) {
    throw invalid(
      topicName,
      index,
      `its in-sync replicas ${isr.join()} are not a subset of its replicas ${replicas.join()}`,
    )
  }
  if (leader !== null && !isr.includes(leader)) {
    throw invalid(topicName, index, `its leader ${leader} is not one of its in-sync replicas ${isr.join()}`)
  }
  if (directories.length !== replicas.length) {
    throw invalid(
      topicName,
      index,
      `it has ${directories.length} directories for ${replicas.length} replicas`,
    )
  }
  return Object.freeze(partition)
}

function invalid(topicName: string, index: number, problem: string): MetadataError {
  return new MetadataError(
    'METADATA_RECORD_INVALID',
    `Cannot apply a record of partition ${topicName}-${index}: ${problem}`,
  )
}
