/**
 * Joins a replica's log with the part of the partition that is in the tiered storage bucket.
 *
 *   remote.startOffset ─────── in the bucket ─────── remote.endOffset
 *                      log.logStartOffset ─────── on disk ─────────────── log.logEndOffset
 *
 * The log and replication know only the disk. Consumers see both parts, and read from disk where the two overlap. One slice never
 * spans the boundary, so its aborted transactions come from one source (docs/development/faults.md O3).
 */
import { LogError } from '../log/log-error.ts'
import { emptySlice } from '../log/log-slice.ts'
import type { LogSlice, PartitionLog, TimestampedOffset } from '../log/partition-log.ts'
import { readPastEmpty } from '../log/read/read-past-empty.ts'
import type { RemoteLogImage } from '../metadata/remote-logs.ts'

export interface TieredReplica {
  readonly topicId: string
  readonly index: number
  readonly leaderId: number | null
  readonly leaderEpoch: number
  readonly isLeader: boolean
  readonly log: PartitionLog
  readonly remoteLog: RemoteLogImage | null
}

/** The broker's access to the bucket. Reads reject, or throw, with `ObjectStoreError`. */
export interface RemotePort {
  /** Whole batches of one block, with their aborted transactions. Synchronous if the block is cached. */
  read(
    replica: TieredReplica,
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
  ): LogSlice | Promise<LogSlice>
  /** Starts to load what a read at `offset` needs. @returns Null if that is cached. */
  load(replica: TieredReplica, offset: number): Promise<void> | null
  /** Searches the bucket for the first record at or after a time. @param timestampMs - Null to find the record with the largest timestamp. */
  findTimestamp(remote: RemoteLogImage, timestampMs: number | null): Promise<TimestampedOffset | null>
  /**
   * Appends the bucket's restored records to the log while `isWanted` returns true. Never rejects: after a failure it backs off
   * and resolves.
   */
  download(replica: TieredReplica, isWanted: () => boolean): Promise<void>
  /** Asks the leader for the producer state at its first local offset. After a failure it pauses and resolves with null. */
  readProducerState(
    replica: TieredReplica,
  ): Promise<{ readonly offset: number; readonly snapshot: Uint8Array } | null>
}

type LocalRead = (offset: number) => LogSlice | Promise<LogSlice>

/** The first offset that consumers can read. */
export function startOffsetOf({ log, remoteLog: remote, isLeader }: TieredReplica): number {
  if (remote?.isTiered !== true) return log.logStartOffset
  // Only the leader may conclude that the bucket is empty. A follower's metadata may lag: the leader may already have uploaded
  // records and deleted its local copies.
  const isEmpty = isLeader && remote.startOffset === remote.endOffset
  return isEmpty ? Math.max(remote.startOffset, log.logStartOffset) : remote.startOffset
}

export function isInBucketOnly({ log, remoteLog: remote }: TieredReplica, offset: number): boolean {
  return offset < log.logStartOffset && remote?.isTiered === true && offset < remote.endOffset
}

/** As `readLocal`, for any offset from the start offset on. @throws {LogError | ObjectStoreError} */
export function readTiered(
  replica: TieredReplica,
  port: RemotePort,
  readLocal: LocalRead,
  startOffset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
): LogSlice | Promise<LogSlice> {
  const read = (offset: number): LogSlice | Promise<LogSlice> => {
    const { logStartOffset } = replica.log
    if (offset < startOffsetOf(replica))
      throw new LogError('LOG_OFFSET_OUT_OF_RANGE', `Cannot read offset ${offset}: it was deleted`)
    if (isInBucketOnly(replica, offset)) return port.read(replica, offset, bytesMax, atLeastOneBatch)
    // The offset lies in a gap between the bucket and the local log. A follower returns nothing until its metadata catches up,
    // and a leader skips the gap.
    if (offset < logStartOffset && !replica.isLeader) return emptySlice(offset)
    const reading = readLocal(Math.max(offset, logStartOffset))
    if (!(reading instanceof Promise)) return reading
    return reading.catch((error: unknown) => {
      const hasMoved = replica.log.logStartOffset > Math.max(offset, logStartOffset)
      if (hasMoved && error instanceof LogError && error.code === 'LOG_OFFSET_OUT_OF_RANGE')
        return read(offset)
      throw error
    })
  }
  return readPastEmpty({ read }, startOffset, Infinity, bytesMax, atLeastOneBatch)
}

/**
 * The first record at or after a time, or the first with the largest timestamp.
 *
 * @param timestampMs - Null to find the largest timestamp. @param endOffset - Only records below it count.
 * @throws {LogError | ObjectStoreError}
 */
export async function findTiered(
  replica: TieredReplica,
  port: RemotePort | undefined,
  timestampMs: number | null,
  endOffset: number,
): Promise<TimestampedOffset | null> {
  const { log } = replica
  for (;;) {
    const { remoteLog: remote } = replica
    const localStart = log.logStartOffset
    const needsBucket = remote !== null && isInBucketOnly(replica, remote.startOffset)
    const old = needsBucket ? ((await port?.findTimestamp(remote, timestampMs)) ?? null) : null
    const found = old !== null && old.offset < endOffset ? old : null
    if (found !== null && timestampMs !== null) return found
    const recent = await (timestampMs === null
      ? log.offsetOfMaxTimestamp(endOffset)
      : log.offsetForTimestamp(timestampMs, endOffset))
    // Search again if segments were evicted from disk meanwhile, because neither search may have covered them.
    const searchedEnd = Math.max(localStart, needsBucket ? remote.endOffset : 0)
    if (remote?.isTiered === true && log.logStartOffset > searchedEnd) continue
    return found !== null && found.timestamp >= (recent?.timestamp ?? -1) ? found : recent
  }
}

/**
 * Finds the download or truncation that a replica needs before it leads, so that it never assigns an offset
 * that the bucket already has (O4). One may be needed after a restore, and after an unclean election.
 *
 * @returns Null if none is needed.
 */
export function findAlignment(
  replica: TieredReplica,
  port: RemotePort | undefined,
  isUnclean: boolean,
  isWanted: () => boolean,
): (() => Promise<void>) | null {
  const { log, remoteLog: remote } = replica
  if (remote === null || port === undefined) return null
  const { endOffset, lastEpoch } = remote
  if (remote.isLoading)
    return log.durableEndOffset < endOffset ? () => port.download(replica, isWanted) : null
  if (!remote.isTiered || log.logStartOffset >= endOffset) return null
  if (log.logEndOffset < endOffset) return () => log.truncateFullyAndStartAt(endOffset)
  const ownEpoch = log.epochEntries().findLast(({ startOffset }) => startOffset < endOffset)?.epoch
  const hasDiverged = isUnclean && lastEpoch >= 0 && ownEpoch !== lastEpoch
  return hasDiverged ? () => log.truncateFullyAndStartAt(endOffset, { preserve: true }) : null
}

/** Restarts a follower at its leader's first local offset, with the producer state of the records before it. */
export async function restartFromLeader(replica: TieredReplica, port: RemotePort): Promise<void> {
  const state = await port.readProducerState(replica)
  if (state === null || state.offset <= replica.log.logEndOffset) return
  await replica.log.truncateFullyAndStartAt(state.offset, { snapshot: state.snapshot })
}
