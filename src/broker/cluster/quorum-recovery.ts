/**
 * Rebuilds the metadata quorum offline from one surviving node, which becomes its only voter. Control plane.
 *
 * The new metadata replaces the log as a snapshot from a leader would (raft/snapshot-install.ts), so a crash leaves the old log or
 * the new one. The epoch is written first; until the snapshot follows, the node cannot stand for election, and the recovery can
 * be repeated.
 */
import { MetadataLoader } from '../../controller/metadata-loader.ts'
import {
  RECOVERY_OFFSET_STEP,
  recoveredCandidates,
  recoveredRecords,
  type QuorumSurvivor,
} from '../../controller/recovered-image.ts'
import { readWhole } from '../../log/fs/atomic-file.ts'
import { META_PROPERTIES } from '../../log/fs/file-names.ts'
import type { LogPorts } from '../../log/log-config.ts'
import { LogError } from '../../log/log-error.ts'
import { parseMetaProperties } from '../../log/manager/meta-properties.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { encodeMetadataRecord } from '../../metadata/records.ts'
import { RECOVERY_EPOCH_STEP } from '../../raft/core-state.ts'
import type { Founding } from '../../raft/founding.ts'
import { committedBatches, scanQuorumRecords } from '../../raft/log-reader.ts'
import { hasNeverJoined, openMetadataLog, type OpenedMetadataLog } from '../../raft/metadata-log.ts'
import { QuorumError } from '../../raft/metadata-quorum.ts'
import { NO_STATE, writeQuorumState } from '../../raft/quorum-state.ts'
import { snapshotBatches } from '../../raft/snapshot-file.ts'
import { SnapshotReceiver } from '../../raft/snapshot-install.ts'
import { STALE_MARKER } from '../../raft/stale-voter.ts'
import { VoterSet, type Voter } from '../../raft/voter-set.ts'

const READ_BYTES = 1024 * 1024
const EPOCH_MAX = 2 ** 31 - 1

/** What a recovery from one data directory keeps, and what it may lose. */
export interface QuorumRecoveryPlan {
  readonly nodeId: number
  /** The other voters. They lose their votes. */
  readonly formerVoterIds: readonly number[]
  /**
   * The epoch of this node's last metadata record. Among several survivors, recover from the one with the highest epoch, then the
   * highest offset.
   */
  readonly metadataEpoch: number
  readonly metadataEndOffset: number
  /** When that record was written, in ms since the Unix epoch; null if only a snapshot remains. Later changes are lost. */
  readonly metadataTimestampMs: number | null
  /** True if this node's metadata log was damaged, so its last records may be missing. */
  readonly isMetadataDamaged: boolean
  readonly partitionCount: number
  /** The partitions for which this node may lack committed records. */
  readonly partitionsAtRisk: readonly PartitionAtRisk[]
}

export interface PartitionAtRisk {
  readonly topic: string
  readonly partition: number
  /** Whether this node has a replica that is out of sync. */
  readonly hasReplica: boolean
  /** The brokers that had every committed record. */
  readonly completeOn: readonly number[]
}

/**
 * @param directory - Absolute path of a stopped broker's data directory.
 * @param isDryRun - Only plan. A torn end of the metadata log is still truncated, as by any start. Damage that stops a start
 *   is reported as an error; without a dry run, the metadata before it is used.
 * @throws {FileError} `FILE_LOCKED` while a broker uses the directory. @throws {QuorumError | LogError | MetadataError}
 */
export async function recoverQuorum(
  ports: LogPorts,
  directory: string,
  isDryRun: boolean,
): Promise<QuorumRecoveryPlan> {
  const { files } = ports
  const content = await readWhole(files, `${directory}/${META_PROPERTIES}`)
  const { nodeId = -1, directoryId = null } = (content && parseMetaProperties(content)) ?? {}
  if (directoryId === null) throw cannotRecover(directory, `it has no valid ${META_PROPERTIES}`)
  const lock = await files.lock(directory)
  try {
    if (await hasNeverJoined(files, directory)) throw cannotRecover(directory, 'it has no metadata')
    const survivor = { directory, nodeId, directoryId }
    try {
      return await recoverFrom(ports, survivor, { isDryRun, isSalvaged: false })
    } catch (error) {
      if (!isSalvageable(error)) throw error
      // Finding the valid prefix truncates the log, which a dry run must not do.
      if (isDryRun)
        throw cannotRecover(
          directory,
          `its metadata is damaged (${error.message}). Choose another survivor if there is one. Otherwise --yes continues with the metadata before the damage, and all later changes are lost`,
        )
      return await recoverFrom(ports, survivor, { isDryRun, isSalvaged: true })
    }
  } finally {
    await lock.release()
  }
}

function isSalvageable(error: unknown): error is Error {
  if (error instanceof RecoveryRefused) return false
  if (error instanceof LogError) return error.code === 'LOG_CORRUPT'
  return error instanceof QuorumError && ['QUORUM_LOG_CORRUPT', 'QUORUM_STATE_CORRUPT'].includes(error.code)
}

async function recoverFrom(
  ports: LogPorts,
  {
    directory,
    nodeId,
    directoryId,
  }: { readonly directory: string; readonly nodeId: number; readonly directoryId: string },
  { isDryRun, isSalvaged }: { readonly isDryRun: boolean; readonly isSalvaged: boolean },
): Promise<QuorumRecoveryPlan> {
  const opened = await openMetadataLog(ports, { directory, isSalvaged })
  try {
    const isMetadataDamaged = isSalvaged || opened.log.isIncomplete
    const { image, timestampMs, voters, founding } = await replay(opened)
    if (image.brokers.size === 0) throw cannotRecover(directory, 'its metadata names no broker')
    if (opened.state.leaderEpoch > EPOCH_MAX - 2 * RECOVERY_EPOCH_STEP)
      throw cannotRecover(directory, 'the quorum epoch is exhausted')
    const lostIds = voters.map(({ id }) => id).filter((id) => id !== nodeId)
    const self = { ...voters.find(({ id }) => id === nodeId), id: nodeId, directoryId }
    // A standalone broker has no voter set, and could not start from a directory that has one.
    const isStandalone = voters.length === 0 && [...image.brokers.keys()].every((id) => id === nodeId)
    const next = isStandalone ? null : new VoterSet([self])
    if (!isDryRun) await rewrite(ports, opened, { image, founding }, next, { nodeId, lostIds })
    return {
      nodeId,
      formerVoterIds: lostIds,
      partitionCount: image.partitionCount,
      metadataEpoch: image.epoch,
      metadataEndOffset: image.endOffset,
      metadataTimestampMs: timestampMs,
      isMetadataDamaged,
      partitionsAtRisk: [...findAtRisk(image, { nodeId, lostIds })],
    }
  } finally {
    await opened.log.close()
  }
}

/** Replays the whole log. Its last records may be uncommitted, but they may also have been committed elsewhere. */
async function replay({ log, snapshot }: OpenedMetadataLog): Promise<{
  readonly image: ClusterImage
  readonly timestampMs: number | null
  readonly voters: readonly Voter[]
  readonly founding: Founding | null
}> {
  const loader = new MetadataLoader()
  if (snapshot !== null) loader.onSnapshot(snapshot)
  const changes = await scanQuorumRecords(log, loader.image.endOffset)
  let timestampMs: number | null = null
  while (loader.image.endOffset < log.logEndOffset) {
    const offset = loader.image.endOffset
    for (const batch of committedBatches(
      await log.read(offset, log.logEndOffset, READ_BYTES, true),
      offset,
    )) {
      loader.onCommit(batch)
      timestampMs = batch.timestampMs
    }
  }
  const voters = (changes.voters.at(-1)?.set ?? snapshot?.voters)?.voters ?? []
  return { image: loader.image, timestampMs, voters, founding: snapshot?.founding ?? changes.founding }
}

async function rewrite(
  { files, clock }: LogPorts,
  { log, directory, state }: OpenedMetadataLog,
  { image, founding }: { readonly image: ClusterImage; readonly founding: Founding | null },
  voters: VoterSet | null,
  survivor: QuorumSurvivor,
): Promise<void> {
  const id = {
    endOffset: image.endOffset + RECOVERY_OFFSET_STEP,
    epoch: state.leaderEpoch + RECOVERY_EPOCH_STEP,
  }
  await writeQuorumState(files, directory, { ...NO_STATE, leaderEpoch: id.epoch })
  const records = Array.from(recoveredRecords(image, survivor), encodeMetadataRecord)
  const receiver = new SnapshotReceiver(files, directory)
  try {
    let position = 0
    for (const batch of snapshotBatches({ ...id, records, founding }, clock.wallTimeMs(), voters)) {
      await receiver.write(id, position, batch)
      position += batch.length
    }
    if ((await receiver.install(id, log)) === null)
      throw cannotRecover(
        directory,
        'the new snapshot could not be read back; check the disk and repeat the command',
      )
  } finally {
    await receiver.close()
  }
  await log.markComplete()
  await files.remove(`${directory}/${STALE_MARKER}`)
  await files.syncDirectory(directory)
}

function* findAtRisk(image: ClusterImage, survivor: QuorumSurvivor): IterableIterator<PartitionAtRisk> {
  for (const { name: topic, partitions } of image.topicsByName.values()) {
    for (const [partition, state] of partitions.entries()) {
      const completeOn = recoveredCandidates(image, state, survivor)
      if (!completeOn.includes(survivor.nodeId))
        yield { topic, partition, hasReplica: state.replicas.includes(survivor.nodeId), completeOn }
    }
  }
}

/** An error that rejects the recovery itself, as opposed to one that reports damaged metadata. */
class RecoveryRefused extends QuorumError {}

function cannotRecover(directory: string, cause: string): QuorumError {
  return new RecoveryRefused('QUORUM_STATE_CORRUPT', `Cannot recover the quorum from ${directory}: ${cause}`)
}
