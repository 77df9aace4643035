/**
 * Opens and validates a node's stored metadata. The log, the snapshots and `quorum-state` must be consistent, or the
 * node does not start (docs/development/faults.md ST-5, M10). Corrupt files are left untouched for inspection.
 */
import { isFileManagerFile } from '../base/file-manager-files.ts'
import type { FileSystem, Logger } from '../env/index.ts'
import { LOG_SUFFIX, METADATA_TOPIC } from '../log/fs/file-names.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig, type LogPorts } from '../log/log-config.ts'
import { PartitionLog } from '../log/partition-log.ts'
import { writeIncompleteMarker } from '../log/state/incomplete-marker.ts'
import { QuorumError } from './metadata-quorum.ts'
import { readRecoveryPoint } from './recovery-point.ts'
import { NO_STATE, QUORUM_STATE_FILE, readQuorumState, type QuorumState } from './quorum-state.ts'
import {
  listSnapshots,
  readSnapshot,
  snapshotFileName,
  type ReadSnapshot,
  type SnapshotId,
} from './snapshot-file.ts'
import { findInstall, finishInstall } from './snapshot-install.ts'

/** Kafka's topic ID and directory name for the metadata log. */
export const METADATA_TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
export const METADATA_DIRECTORY = `${METADATA_TOPIC}-0`

/** The log is deleted in whole segments. A larger batch gets its own segment. */
const SEGMENT_BYTES = 16 * 1024 * 1024

export interface OpenedMetadataLog {
  readonly log: PartitionLog
  readonly directory: string
  /** The stored epoch and vote. The epoch is at least that of any local record. */
  readonly state: QuorumState
  /** The snapshot at which replay begins, or null to replay from offset 0. */
  readonly snapshot: ReadSnapshot | null
  /** Newest first. */
  readonly snapshots: readonly SnapshotId[]
  /** The records below this offset are known to be committed. */
  readonly committedOffset: number
}

export interface MetadataLogOptions {
  readonly directory: string
  readonly segmentBytes?: number
  /** Whether the data directory was part of a quorum with other nodes, so that an empty log must have lost its records. */
  readonly expectsMetadata?: boolean
  /** Set for a quorum recovery: keeps the valid prefix of a corrupt log, and does not require a valid `quorum-state`. */
  readonly isSalvaged?: boolean
}

/**
 * Whether this data directory has never taken part in a quorum: it has no record, no snapshot and no epoch, and so has
 * never voted.
 * @param dataDirectory - An absolute path, locked by the caller.
 */
export async function hasNeverJoined(files: FileSystem, dataDirectory: string): Promise<boolean> {
  const directory = `${dataDirectory}/${METADATA_DIRECTORY}`
  if ((await files.stat(directory)) === null) return true
  for (const name of await files.list(directory)) {
    if (isFileManagerFile(name)) continue
    if (name === QUORUM_STATE_FILE || name.includes('.checkpoint')) return false
    if (name.endsWith(LOG_SUFFIX) && (await files.stat(`${directory}/${name}`))!.size > 0) return false
  }
  return true
}

/**
 * @throws {QuorumError} `QUORUM_STATE_CORRUPT`, `QUORUM_SNAPSHOT_CORRUPT`, `QUORUM_LOG_CORRUPT`.
 * @throws {LogError} `LOG_CORRUPT`.
 */
export async function openMetadataLog(
  ports: LogPorts,
  options: MetadataLogOptions,
): Promise<OpenedMetadataLog> {
  const { files, logger } = ports
  const directory = `${options.directory}/${METADATA_DIRECTORY}`
  await files.makeDirectory(directory)
  await files.syncDirectory(options.directory)
  if (options.expectsMetadata === true && (await hasNeverJoined(files, options.directory))) {
    await writeIncompleteMarker(files, directory)
    logger.error(
      'Cannot find the metadata log of a data directory that has partitions; this node does not vote until it has fetched the log from a leader',
      { event: 'raft.log_lost', directory },
    )
  }
  const { isSalvaged = false } = options
  const state = await readQuorumState(files, directory).catch((error: unknown) => {
    if (isSalvaged && error instanceof QuorumError) return null
    throw error
  })
  const installing = await findInstall(files, directory)
  const snapshots = await listSnapshots(files, directory)
  const flushedOffset = Math.max(await readRecoveryPoint(files, directory), snapshots[0]?.endOffset ?? 0)
  const log = await PartitionLog.open(ports, {
    directory,
    topic: METADATA_TOPIC,
    partition: 0,
    topicId: METADATA_TOPIC_ID,
    config: logConfig(options.segmentBytes ?? SEGMENT_BYTES),
    // A snapshot holds only committed records, so a log that ends before one has lost records and is rejected, unless
    // the snapshot was about to replace it.
    recoveryPoint: installing === null && !isSalvaged ? flushedOffset : 0,
    // The segment files define the log start. A snapshot's name may be wrong, so it must not decide what is deleted.
    logStartOffset: 0,
    wasClosedCleanly: false,
  })
  try {
    if (state === null && !isSalvaged && (log.logEndOffset > 0 || snapshots.length > 0)) {
      const message = `Cannot start from ${directory}: there is metadata but no quorum-state, so its epochs are unknown`
      throw new QuorumError('QUORUM_STATE_CORRUPT', message)
    }
    // Reject a log with a later epoch than `quorum-state`. An epoch is saved before any of its records, so this is corruption,
    // and such a log would win every election (ST-3).
    if (state !== null && !isSalvaged && log.latestEpoch > state.leaderEpoch) {
      const message = `Cannot start from ${directory}: the log has the epoch ${log.latestEpoch}, but the latest epoch in quorum-state is ${state.leaderEpoch}`
      throw new QuorumError('QUORUM_LOG_CORRUPT', message)
    }
    if (installing !== null) await finishInstall(files, directory, installing, log)
    const snapshot = await newestUsable(ports, directory, log.logStartOffset, snapshots)
    const epoch = Math.max(state?.leaderEpoch ?? 0, log.latestEpoch, snapshots[0]?.epoch ?? 0)
    logger.info('Metadata log is open', {
      event: 'raft.log_opened',
      directory,
      epoch,
      logEndOffset: log.logEndOffset,
    })
    const isKnown = state !== null && state.leaderEpoch === epoch
    return {
      log,
      directory,
      snapshot,
      snapshots,
      committedOffset: Math.min(Math.max(flushedOffset, provenOffset(log)), log.logEndOffset),
      state: isKnown ? state : { ...NO_STATE, leaderEpoch: epoch },
    }
  } catch (error) {
    await log.close()
    throw error
  }
}

/**
 * An offset below which the log's records must be committed, even without a recovery point: a leader appends its second record
 * only after its first is committed.
 */
function provenOffset(log: PartitionLog): number {
  const { logEndOffset } = log
  const starts = log.epochEntries().map(({ startOffset }) => startOffset)
  const start = starts.findLast(
    (offset, index) => Math.min(starts[index + 1] ?? Infinity, logEndOffset) - offset > 1,
  )
  return start === undefined ? 0 : start + 1
}

/**
 * The newest valid snapshot that the log continues from. Any such snapshot gives the same state, and none is needed if
 * the log starts at offset 0.
 */
async function newestUsable(
  ports: { readonly files: LogPorts['files']; readonly logger: Logger },
  directory: string,
  logStartOffset: number,
  ids: readonly SnapshotId[],
): Promise<ReadSnapshot | null> {
  let corruption: unknown = null
  for (const id of ids) {
    if (id.endOffset < logStartOffset) break
    try {
      return await readSnapshot(ports.files, directory, id)
    } catch (error) {
      if (!(error instanceof QuorumError)) throw error
      ports.logger.error('Cannot read a metadata snapshot: it is corrupt', {
        event: 'raft.snapshot_corrupt',
        file: snapshotFileName(id),
        error,
      })
      corruption = error
    }
  }
  if (logStartOffset === 0) return null
  const problem = corruption === null ? 'there is no snapshot' : 'every snapshot is damaged'
  throw new QuorumError(
    'QUORUM_SNAPSHOT_CORRUPT',
    `Cannot start from ${directory}: the log begins at offset ${logStartOffset}, but ${problem}, so earlier metadata is missing`,
    { cause: corruption },
  )
}

function logConfig(segmentBytes: number): LogConfig {
  return {
    ...DEFAULT_LOG_CONFIG,
    durability: 'disk',
    segmentBytes,
    // Disable retention by age and size: the metadata log is deleted only where snapshots cover it.
    retentionMs: -1,
    retentionBytes: -1,
    deletesOldSegments: false,
    segmentMs: Number.MAX_SAFE_INTEGER,
  }
}
