/**
 * Recovers one log's directory. It is the first step of `PartitionLog.open`.
 *
 * After a clean shutdown, only the last batches of the active segment are read. Otherwise the log is checked from its
 * recovery point. Records below that were synced before it was checkpointed:
 *
 *        log start                        recovery point                   end of file
 *   ─────────┼───────────────────────────────────┼──────────────────────────────┤
 *     must exist; only the segment                every batch is checked, and the log
 *     boundaries are checked                      is truncated at the first fault
 *
 * Invariants (docs/development/faults.md D2, D3, D5, D7):
 * - The recovered log is a prefix of what was appended. CRCs are valid, offsets are contiguous, and leader epochs never
 *   decrease and match the epoch checkpoint, which is durable before an epoch's first batch is written (ST-3).
 * - Nothing below the recovery point is truncated. A fault there throws `LOG_CORRUPT` and leaves every segment
 *   unchanged.
 * - Truncated bytes are set aside first. If they are corrupt rather than torn, or the journal is damaged, the log is
 *   marked incomplete before that.
 * - Journaled batches beyond the valid end are appended, and then checked like the rest.
 * - Indexes, snapshots and the epoch checkpoint are rebuilt if they are missing or inconsistent.
 * - Recovered records are synced before they count as durable, because they may exist only in the page cache.
 * - Recovery may crash at any step, repeatedly: it removes data from the end, and the next startup starts over (ST-12).
 */
import { BATCH_HEADER_BYTES, baseOffsetAt, leaderEpochAt } from '../../records/batch-header.ts'
import { describeShortage, isResourceExhausted, readCache, writeAtomically } from '../fs/atomic-file.ts'
import { parseEpochCheckpoint, type EpochEntry } from '../fs/checkpoint-file.ts'
import {
  EPOCH_CHECKPOINT,
  offsetFileName,
  SNAPSHOT_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  SWAP_SUFFIX,
} from '../fs/file-names.ts'
import type { JournaledWrites } from '../journal/journal-reader.ts'
import { entriesAfter, readSavedWrites, replayEntries, SAVED_JOURNAL } from '../journal/journal-replay.ts'
import { type LeaderEpochCache, NO_EPOCH } from '../state/leader-epoch-cache.ts'
import type { EpochFileState, SuspectEpoch } from '../state/epoch-store.ts'
import { DEFERRED_SNAPSHOT_BYTES_MAX } from '../state/snapshot-store.ts'
import type { LogConfig } from '../log-config.ts'
import { isCorruptOrUnreadable, LogError, MissingStartError } from '../log-error.ts'
import {
  createSegmentFile,
  hasLostFirstSegment,
  listLogFiles,
  openSegments,
  removeLogFiles,
} from '../segment/log-files.ts'
import type { LogDependencies } from '../log-options.ts'
import {
  endsInLaterEpoch,
  loadSnapshot,
  replayEpochs,
  replayProducers,
  segmentIndexOf,
} from './log-replay.ts'
import { encodeProducerSnapshot } from '../state/producer-snapshot.ts'
import { Segment } from '../segment/segment.ts'
import { finishSwaps } from './unfinished-swaps.ts'
import { activeSegmentAgeMs } from '../segment/segment-age.ts'
import { ChainCheck, isBeforeFirstEpoch, type ValidEnd } from './chain-check.ts'
import { findSuspectEpoch } from './suspect-epoch.ts'
import { handleSyncedLoss } from './synced-loss.ts'
import { type RecoveredTransactions, recoverTransactions } from './transaction-recovery.ts'

export interface RecoveryOptions {
  readonly config: LogConfig
  /** Records below this offset were synced before the last shutdown. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  readonly isLogStartSaved?: boolean | undefined
  readonly wasClosedCleanly: boolean
  readonly names?: readonly string[] | undefined
  readonly journaled?: JournaledWrites | undefined
  readonly isJournalDamaged?: boolean | undefined
  readonly isSalvaged?: boolean | undefined
}

/** What recovery truncated, and why. */
export interface RecoveryTruncation {
  readonly path: string
  readonly position: number
  /** The bytes removed from this file and all later ones. */
  readonly bytes: number
  /** The new log end offset. */
  readonly offset: number
  readonly found: string
}

export interface RecoveredLog {
  readonly segments: Segment[]
  readonly logStartOffset: number
  readonly logEndOffset: number
  readonly epochs: LeaderEpochCache
  readonly epochFile: EpochFileState
  readonly transactions: RecoveredTransactions
  /** The offsets of the existing snapshot files. */
  readonly snapshots: number[]
  /** Null if nothing was truncated. */
  readonly cut: RecoveryTruncation | null
  /** See `PartitionLog.isIncomplete`. */
  readonly isIncomplete: boolean
  /** See `PartitionLog.suspectEpoch`. @internal */
  readonly suspectEpoch?: SuspectEpoch | null
}

/** @throws {LogError} `LOG_CORRUPT`. @throws {FileError} */
export function recoverLog(ports: LogDependencies, options: RecoveryOptions): Promise<RecoveredLog> {
  return recover(ports, options, false)
}

/** Recovers the log. @param isReplayed - Whether the batches from the write-ahead journal have already been appended. */
async function recover(
  ports: LogDependencies,
  options: RecoveryOptions,
  isReplayed: boolean,
): Promise<RecoveredLog> {
  const { config, recoveryPoint } = options
  let found = await listLogFiles(ports.files, ports.directory, isReplayed ? undefined : options.names)
  if (found.names.some((name) => name.endsWith(SWAP_SUFFIX))) {
    await finishSwaps(ports.files, ports.directory)
    found = await listLogFiles(ports.files, ports.directory)
  }
  await ports.setAside.adopt(ports.files, ports.directory, found.names)
  const segments = await openSegments(
    ports,
    found.baseOffsets,
    config,
    ports.clock.monotonicMs(),
    new Set(found.names),
  )
  // Ignore a checkpointed start offset beyond the end of a cleanly closed log: it is corrupt, or belongs to an earlier topic of
  // this name.
  const isStartWrong =
    options.wasClosedCleanly &&
    segments.length > 0 &&
    (await isBelow(segments.at(-1)!, options.logStartOffset))
  const savedStartOffset = isStartWrong ? 0 : options.logStartOffset
  const logStartOffset = Math.max(savedStartOffset, segments[0]?.baseOffset ?? 0)
  if (segments.length === 0 && recoveryPoint > logStartOffset) {
    throw corrupt(ports, `it has no segment, and offsets ${logStartOffset} to ${recoveryPoint} were flushed`)
  }
  const savedEpochs = await readEpochCheckpoint(ports)
  if (options.isLogStartSaved === true) {
    const isCertain = hasLostFirstSegment(found, savedStartOffset, recoveryPoint)
    // Also derive the start offset from the epoch checkpoint, in case the log start offset checkpoint was lost.
    const startOffset = Math.max(savedStartOffset, savedEpochs?.[0]?.startOffset ?? Infinity)
    if (isCertain || startOffset < Math.min(logStartOffset, recoveryPoint)) {
      const missing = `the segment file for offsets ${savedStartOffset} to ${logStartOffset} is missing`
      const message = `Cannot open the log ${ports.directory}: ${missing}, and retention did not remove it`
      throw new MissingStartError(message, isCertain)
    }
  }
  const saved = found.hasSavedJournal ? await readSavedWrites(ports) : null
  const journaled = options.journaled ?? saved?.writes
  const isClean =
    options.wasClosedCleanly &&
    journaled === undefined &&
    segments.length > 0 &&
    (await endsAt(ports, segments, recoveryPoint))
  if (isClean && hasIndexWithoutSegment(found.names, found.baseOffsets))
    await checkSegmentBoundaries(ports, segments, segments.length - 1, { ...options, logStartOffset })
  let end: ValidEnd | null = null
  if (!isClean && segments.length > 0) {
    end = await findValidEnd(ports, segments, savedEpochs, found.snapshots, { ...options, logStartOffset })
    if (end.offset < recoveryPoint) {
      const where = `${segments[end.segmentIndex]!.path} position ${end.position}`
      throw corrupt(
        ports,
        `it is valid only up to offset ${end.offset} (${where}), although everything below ${recoveryPoint} was flushed: ${end.fault ?? 'it ends there'}`,
      )
    }
  }
  // The steps above only read files, apart from completing interrupted segment swaps. The steps below change files.
  const own = journaled?.topicId === ports.topicId ? journaled : undefined
  const entries = isReplayed || end === null || own === undefined ? [] : entriesAfter(own, end.offset)
  const hasLoss = await handleSyncedLoss(ports, segments, end, {
    journaled: own,
    replayed: entries,
    isJournalDamaged: !isReplayed && options.isJournalDamaged === true,
    isSavedJournalDamaged: !isReplayed && saved?.isDamaged === true,
    isSalvaged: options.isSalvaged === true,
  })
  if (end !== null && entries.length > 0) {
    await truncateAt(ports, segments, end)
    await replayEntries(ports, segments.at(-1)!.path, end.offset, entries)
    return recover(ports, options, true)
  }
  // A snapshot is trusted if the batches that it covers were synced, or were committed and then deleted.
  const keptOffset = segments[countBelow(segments, logStartOffset)]?.baseOffset ?? 0
  const trustedOffset = Math.max(recoveryPoint, keptOffset)
  const isUntrusted = (offset: number): boolean => offset > trustedOffset && offset !== logStartOffset
  const untrusted = isClean ? [] : found.snapshots.filter(isUntrusted)
  await removeLogFiles(ports, [], untrusted, found.leftovers)
  const cut = end === null ? null : await truncateAt(ports, segments, end)
  const snapshots = found.snapshots.filter((offset) => !untrusted.includes(offset))
  await removeSegmentsBelow(ports, segments, snapshots, logStartOffset, config)
  if (segments.length === 0) {
    const segment = Segment.fresh(ports, logStartOffset, config, ports.clock.monotonicMs())
    await createSegmentFile(ports, segment)
    segments.push(segment)
  }
  if (!isClean) await makeDurable(ports, segments, recoveryPoint)
  else for (const index of [segments.at(-1)!.offsetIndex, segments.at(-1)!.timeIndex]) index.markSynced()
  if (saved?.isDamaged === true)
    await ports.setAside.keepJournal(ports, ports.directory, `${ports.directory}/${SAVED_JOURNAL}`)
  else if (saved !== null) await removeLogFiles(ports, [], [], [SAVED_JOURNAL])
  const logEndOffset = segments.at(-1)!.endOffset
  const transactions = await recoverTransactions(
    ports,
    segments,
    { ...found, snapshots },
    config.producerCountMax,
  )
  const epochs = await recoverEpochs(ports, segments, savedEpochs, isClean ? logEndOffset : recoveryPoint, {
    logStartOffset,
    logEndOffset,
  })
  epochs.truncateFromEnd(logEndOffset, true)
  epochs.truncateFromStart(logStartOffset)
  const ageMs = await activeSegmentAgeMs(ports, segments, ports.clock.wallTimeMs(), snapshots)
  segments.at(-1)!.openedMs = ports.clock.monotonicMs() - ageMs
  let epochFile: EpochFileState = 'current'
  if (epochs.entries.length === 0 && !found.names.includes(EPOCH_CHECKPOINT)) epochFile = 'absent'
  else if (savedEpochs === null || !haveSameEpochs(savedEpochs, epochs.entries)) epochFile = 'stale'
  const isIncomplete = found.hasIncompleteMarker || hasLoss
  return {
    segments,
    logStartOffset,
    logEndOffset,
    epochs,
    epochFile,
    transactions,
    snapshots,
    cut,
    isIncomplete,
    suspectEpoch: epochFile === 'stale' ? await findSuspectEpoch(segments, savedEpochs ?? [], epochs) : null,
  }
}

async function readEpochCheckpoint(ports: LogDependencies): Promise<EpochEntry[] | null> {
  const content = await readCache(ports.files, `${ports.directory}/${EPOCH_CHECKPOINT}`)
  return content && parseEpochCheckpoint(content)
}

/** After a clean shutdown: whether the log ends at its recovery point. A longer log was written by another program. */
async function endsAt(
  ports: LogDependencies,
  segments: readonly Segment[],
  recoveryPoint: number,
): Promise<boolean> {
  const active = segments.at(-1)!
  await active.load()
  if (active.endOffset >= recoveryPoint) return active.endOffset === recoveryPoint
  throw corrupt(
    ports,
    `it ends at offset ${active.endOffset}, although everything below ${recoveryPoint} was flushed`,
  )
}

/**
 * Whether an index file has no segment. Startup after a clean shutdown reads no closed segment, so this is the only sign that one
 * is missing.
 */
function hasIndexWithoutSegment(names: readonly string[], baseOffsets: readonly number[]): boolean {
  const present = new Set(baseOffsets)
  return names.some((name) => name.endsWith(OFFSET_INDEX_SUFFIX) && !present.has(Number.parseInt(name, 10)))
}

/** Checks every batch from the recovery point. Reads only. */
async function findValidEnd(
  ports: LogDependencies,
  segments: readonly Segment[],
  savedEpochs: readonly EpochEntry[] | null,
  snapshots: readonly number[],
  options: RecoveryOptions,
): Promise<ValidEnd> {
  // A power cut during deletion may have restored any subset of the segments below the log start offset.
  const keptOffset = segments[countBelow(segments, options.logStartOffset)]!.baseOffset
  const startOffset = Math.max(options.recoveryPoint, keptOffset)
  const firstIndex = segmentIndexOf(segments, startOffset)
  await checkSegmentBoundaries(ports, segments, firstIndex, options)
  const first = segments[firstIndex]!
  let position = await first.probeBelow(startOffset)
  // If the producer snapshot was deferred, the batches since the last snapshot are replayed, so check their CRCs too.
  const replayOffset = Math.max(first.baseOffset, snapshots.findLast((offset) => offset <= startOffset) ?? 0)
  if (position > 0 && replayOffset < startOffset) {
    const { position: replayPosition } = await first.scan(
      await first.probeBelow(replayOffset),
      false,
      (bytes, at) => baseOffsetAt(bytes, at) < replayOffset,
    )
    if (position - replayPosition <= DEFERRED_SNAPSHOT_BYTES_MAX)
      position = Math.min(position, replayPosition)
  }
  const known = { segmentIndex: firstIndex, position, offset: first.baseOffset }
  const chain = new ChainCheck(startOffset, known, savedEpochs)
  for (let index = firstIndex; index < segments.length; index++) {
    const segment = segments[index]!
    if (index > firstIndex) {
      const fault = chain.findBoundaryFault(segment.baseOffset)
      if (fault !== null) return chain.endBefore(fault)
    }
    const scan = await segment.scan(position, true, (bytes, at, where) =>
      chain.accepts(bytes, at, index, where),
    )
    if (chain.fault !== null || scan.fault !== null) {
      return chain.endBefore(chain.fault ?? scan.fault!, { segmentIndex: index, position: scan.position })
    }
    chain.reached(index, segment.writtenBytes)
    position = 0
  }
  return chain.end()
}

/**
 * Each segment below the recovery point must end where the next begins. Those below the log start offset are exempt.
 */
async function checkSegmentBoundaries(
  ports: LogDependencies,
  segments: readonly Segment[],
  endIndex: number,
  { logStartOffset }: RecoveryOptions,
): Promise<void> {
  for (let index = 0; index < endIndex; index++) {
    const segment = segments[index]!
    const nextOffset = segments[index + 1]!.baseOffset
    if (nextOffset <= logStartOffset) continue
    await segment.load()
    if (segment.endOffset !== nextOffset) {
      throw corrupt(
        ports,
        `${segment.path} ends at offset ${segment.endOffset}, and the next begins at ${nextOffset}`,
      )
    }
  }
}

/** Removes everything after `end`, last segment first, so that a crash leaves a prefix. */
async function truncateAt(
  ports: LogDependencies,
  segments: Segment[],
  end: ValidEnd,
): Promise<RecoveryTruncation | null> {
  if (end.fault === null) return null
  const segment = segments[end.segmentIndex]!
  const later = segments.splice(end.segmentIndex + 1)
  const bytes = later.reduce((sum, { sizeBytes }) => sum + sizeBytes, segment.sizeBytes - end.position)
  const cut = { path: segment.path, position: end.position, bytes, offset: end.offset, found: end.fault }
  ports.logger.warn('Truncated the invalid end of a log after an unclean shutdown', {
    event: 'log.tail_truncated',
    ...cut,
  })
  await removeLogFiles(ports, later.reverse(), [])
  const file = await ports.files.open(segment.path, 'append')
  try {
    await file.truncate(end.position)
    await file.sync()
  } finally {
    await file.close()
  }
  segment.sizeBytes = end.position
  segment.writtenBytes = end.position
  return cut
}

/** The number of leading segments that are entirely below the log start offset. The last segment never counts. */
function countBelow(segments: readonly Segment[], logStartOffset: number): number {
  let count = 0
  while (count + 1 < segments.length && segments[count + 1]!.baseOffset <= logStartOffset) count++
  return count
}

/** Completes the deletion of the segments below the log start offset. */
async function removeSegmentsBelow(
  ports: LogDependencies,
  segments: Segment[],
  snapshots: number[],
  logStartOffset: number,
  config: LogConfig,
): Promise<void> {
  const count = countBelow(segments, logStartOffset)
  if (count === segments.length - 1 && (await isBelow(segments[count]!, logStartOffset))) {
    await removeLogFiles(ports, segments.splice(0), [])
    return
  }
  if (count === 0) return
  const deletableCount = await snapshotProducers(ports, segments, count, snapshots, config.producerCountMax)
  await removeLogFiles(ports, segments.splice(0, deletableCount), [])
}

/**
 * Saves the producer state of the first `count` segments, which the previous process may not have done. Without it, a
 * producer's retry would be appended twice (docs/development/faults.md TX-5).
 *
 * @returns The number of segments to delete. On a full disk, only those that an existing snapshot covers.
 */
async function snapshotProducers(
  ports: LogDependencies,
  segments: readonly Segment[],
  count: number,
  snapshots: number[],
  producerCountMax: number,
): Promise<number> {
  const { topicId, partition, directory, logger } = ports
  const offset = segments[count]!.baseOffset
  // A later snapshot is not enough, because the log may be truncated below it.
  if ((await loadSnapshot(ports, snapshots, offset, producerCountMax))?.offset === offset) return count
  try {
    const state = await replayProducers(ports, segments, snapshots, offset, producerCountMax).catch(
      (error: unknown) => {
        if (!isCorruptOrUnreadable(error)) throw error
        const fields = { directory, offset, error: error as Error }
        logger.warn('Cannot read deleted segments: they are corrupt; their producer state may be lost', {
          event: 'log.deleted_segments_corrupt',
          ...fields,
        })
        return null
      },
    )
    if (state === null || state.count === 0) return count
    const bytes = encodeProducerSnapshot(state, { topicId, partition, offset })
    await writeAtomically(ports.files, directory, offsetFileName(offset, SNAPSHOT_SUFFIX), bytes)
    snapshots.push(offset)
    return count
  } catch (error) {
    if (!isResourceExhausted(error)) throw error
    const fields = { directory, offset, error }
    logger.warn(
      `Cannot save the producer state of deleted segments: ${describeShortage(error)}; removing them anyway`,
      { event: 'log.deleted_segments_disk_full', ...fields },
    )
    const newest = await loadSnapshot(ports, snapshots, Infinity, producerCountMax)
    return countBelow(segments.slice(0, count + 1), newest?.offset ?? 0)
  }
}

/** Whether the segment ends below the log start offset. The last segment does so if a full truncation to a higher offset was interrupted. */
async function isBelow(segment: Segment, logStartOffset: number): Promise<boolean> {
  if (segment.baseOffset >= logStartOffset) return false
  await segment.load()
  return segment.endOffset < logStartOffset
}

/**
 * Syncs the segments above the recovery point, which may exist only in the page cache, and repairs their indexes. This
 * includes a segment that ends exactly at the recovery point, because its indexes are synced only after the next
 * segment starts.
 */
async function makeDurable(
  ports: LogDependencies,
  segments: readonly Segment[],
  recoveryPoint: number,
): Promise<void> {
  const first = segmentIndexOf(segments, recoveryPoint - 1)
  for (const segment of segments.slice(first)) {
    await segment.truncateIndexes(Number.MAX_SAFE_INTEGER, false)
    const file = await ports.files.open(segment.path, 'append')
    try {
      await file.sync()
    } finally {
      await file.close()
    }
    if (segment === segments.at(-1)) continue
    segment.seal()
    await segment.flushIndexes(true)
  }
  await ports.files.syncDirectory(ports.directory)
}

async function recoverEpochs(
  ports: LogDependencies,
  segments: readonly Segment[],
  saved: readonly EpochEntry[] | null,
  checkedOffset: number,
  { logStartOffset, logEndOffset }: { readonly logStartOffset: number; readonly logEndOffset: number },
): Promise<LeaderEpochCache> {
  const firstOffset = segments[0]!.baseOffset
  if (saved !== null) {
    const epochs = await replayEpochs(segments, saved, Math.max(checkedOffset, firstOffset), logEndOffset)
    const isOld = await endsInLaterEpoch(segments, saved.at(-1)?.epoch ?? NO_EPOCH, logEndOffset)
    if (!isOld && (await matchesFirstBatches(segments, epochs))) {
      const coversLogStart = logEndOffset === logStartOffset || epochs.epochAt(logStartOffset) !== NO_EPOCH
      // Rebuild the epochs from the batches if the checkpoint does not cover the log start. That happens when deleted records
      // reappear because the log start offset is not checkpointed, as in the metadata log. A leader without those epochs would
      // make followers that have no later epoch truncate everything.
      return coversLogStart ? epochs : replayEpochs(segments, [], firstOffset, logEndOffset)
    }
  }
  if (logEndOffset > firstOffset) {
    ports.logger.warn(
      'Cannot use the leader epoch checkpoint: it is missing or invalid; rebuilding it from the log',
      { event: 'log.epochs_rebuilt', path: `${ports.directory}/${EPOCH_CHECKPOINT}` },
    )
  }
  return replayEpochs(segments, [], firstOffset, logEndOffset)
}

/** Whether the checkpoint matches the epoch of every segment's first batch. */
async function matchesFirstBatches(segments: readonly Segment[], epochs: LeaderEpochCache): Promise<boolean> {
  for (const segment of segments) {
    if (segment.writtenBytes < BATCH_HEADER_BYTES) continue
    const header = await segment.read(0, BATCH_HEADER_BYTES)
    const saved = epochs.epochAt(baseOffsetAt(header, 0))
    if (saved !== leaderEpochAt(header, 0) && !isBeforeFirstEpoch(epochs, saved)) return false
  }
  return true
}

function haveSameEpochs(a: readonly EpochEntry[], b: readonly EpochEntry[]): boolean {
  return (
    a.length === b.length &&
    a.every(
      ({ epoch, startOffset }, index) => epoch === b[index]!.epoch && startOffset === b[index]!.startOffset,
    )
  )
}

function corrupt(ports: LogDependencies, found: string): LogError {
  return new LogError('LOG_CORRUPT', `Cannot open the log ${ports.directory}: ${found}`)
}
