/**
 * Advances the log start offset and deletes the segments below it, for retention and DeleteRecords. Files change
 * only on the log's maintenance queue.
 */
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { createSegmentFile, removeLogFiles } from '../segment/log-files.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogCore } from '../log-core.ts'
import { isCorruptOrUnreadable } from '../log-error.ts'
import { countDeletableSegments, countExpiredSegments, deletableEndOffset } from './retention.ts'
import { retryWhileFull } from './segment-swap.ts'
import type { RetentionBounds } from './cleanup-guard.ts'

export function advanceLogStart(core: LogCore, offset: number): boolean {
  if (core.state.kind === 'closed' || !core.offsets.advanceStart(offset)) return false
  core.epochs.truncateFromStart(core.offsets.start)
  return true
}

/** Deletes the segments that exceed retention. @returns Their number. */
export async function applyRetention(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
  clusterBounds?: RetentionBounds,
): Promise<number> {
  // Count once before entering the maintenance queue, because verifying timestamps can read whole segments. Errors are ignored
  // here: the count on the queue reports them.
  if (core.isOpen() && core.timestamps.trustedFromOffset > core.segments.first.baseOffset)
    await countExpiredSegments(core, nowMs, highWatermark).catch(() => undefined)
  return core.maintain('Cannot delete expired segments of', () =>
    deleteExpiredSegments(core, nowMs, highWatermark, clusterBounds),
  )
}

async function deleteExpiredSegments(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
  clusterBounds?: RetentionBounds,
): Promise<number> {
  const { checkpoints, state } = core
  const segments = core.segments.all
  if (state.kind !== 'open') return 0
  const count = await countDeletableSegments(core, nowMs, highWatermark, clusterBounds)
  const endOffset = Math.min(highWatermark, deletableEndOffset(core), clusterBounds?.hold?.offset ?? Infinity)
  if (count === segments.length && !(await rollSegment(core, endOffset))) return 0
  let isStartSaved = true
  if (count > 0 && advanceLogStart(core, segments[count]!.baseOffset)) {
    try {
      await checkpoints.saveLogStart()
    } catch (error) {
      // On a full disk, delete anyway to free space. Recovery raises the log start offset to the first segment.
      if (!isResourceExhausted(error)) throw error
      isStartSaved = false
    }
  }
  const deletedCount = await deleteSegmentsBelowStart(core) // The count includes segments whose deletion was postponed earlier by a full disk.
  // Retry saving the log start offset. Without it, the next startup would mistake this deletion for data loss and refetch the log
  // from another replica.
  if (!isStartSaved)
    await checkpoints.saveLogStart().catch((error: unknown) => {
      if (!isResourceExhausted(error)) throw error
    })
  return deletedCount
}

/** Rolls a new active segment. @returns False if the log is not open or has uncommitted records. */
export async function rollSegment(core: LogCore, highWatermark: number): Promise<boolean> {
  await core.writer.drain()
  await core.writer.syncJournaled()
  if (core.state.kind !== 'open' || core.offsets.end > highWatermark) return false
  const segment = core.roll(core.offsets.end, core.ports.clock.monotonicMs())
  await createSegmentFile(core.ports, segment)
  await closeSegmentsBefore(core, segment)
  return true
}

/** Syncs and closes the segments before `next`, all of which must be written. An open segment cannot be deleted. */
export async function closeSegmentsBefore(core: LogCore, next: Segment): Promise<void> {
  await core.writer.closeSegmentsBefore(next)
  // The writer closes only segments that it has written to. Also close a synced segment that a truncation left open.
  for (const segment of core.segments.all.slice(0, core.segments.all.indexOf(next))) {
    const file = segment.appendFile
    if (file === null || !core.isOpen() || segment.needsSync || segment.writtenBytes < segment.sizeBytes)
      continue
    segment.appendFile = null
    await file.close()
  }
}

/** Deletes the segments below the log start offset. @param endOffset - Only segments that end at or below this offset are deleted. */
export async function deleteSegmentsBelowStart(core: LogCore, endOffset = Infinity): Promise<number> {
  if (core.state.kind !== 'open') return 0
  let count = 0
  while (
    count + 1 < core.segments.all.length &&
    core.segments.all[count + 1]!.baseOffset <= Math.min(core.offsets.start, endOffset)
  ) {
    // A segment that is still being written or synced is deleted next time.
    if (core.segments.all[count]!.appendFile !== null) break
    count++
  }
  while (count > 0 && !(await ensureSnapshotAt(core, core.segments.all[count]!.baseOffset))) count--
  // The log may have failed during the await. `count` is still valid: only this queue removes segments.
  if (count === 0 || !core.isOpen()) return 0
  // Make each removal durable before the next. Otherwise a power cut could restore a segment without its successor,
  // which looks like a gap in a log without a checkpointed start offset, such as the metadata log.
  for (let removedCount = 0; removedCount < count; removedCount++) {
    const removed = [core.segments.removeFirst()]
    await retryWhileFull(core, () => removeLogFiles(core.ports, removed, []))
  }
  const firstOffset = core.segments.first.baseOffset
  core.cache.evictBelow(firstOffset) // A cached batch would keep its deleted segment in memory, outside any budget.
  core.removeAborted((markerOffset) => markerOffset < firstOffset)
  await removeLogFiles(
    core.ports,
    [],
    core.snapshots.take((offset) => offset < firstOffset),
  )
  return count
}

/**
 * Writes a producer snapshot at `offset`, the future log start offset, unless one exists.
 *
 * Without it, the producer state of the deleted batches would be lost, and a retry after a crash would be appended
 * twice (docs/development/faults.md TX-5). A later snapshot is not enough, because the log may be truncated below it.
 * Each segment starts with a snapshot, so a full disk can still delete the segments below an older one.
 *
 * @returns Whether the segments below `offset` may be deleted.
 */
async function ensureSnapshotAt(core: LogCore, offset: number): Promise<boolean> {
  const { producers, snapshots, ports } = core
  if (producers.count === 0 || snapshots.has(offset)) return true
  let state
  try {
    state = await core.replayProducers(offset)
  } catch (error) {
    const fields = { directory: ports.directory, offset, error: error as Error }
    if (isResourceExhausted(error)) {
      ports.logger.warn(
        'Cannot read segments before deletion: no file descriptor is available; keeping them',
        { event: 'log.deletion_postponed', ...fields },
      )
      return false
    }
    // An unreadable segment must not block deletion forever.
    if (!isCorruptOrUnreadable(error)) throw error
    ports.logger.warn('Cannot read segments before deletion; their producer state may be lost', {
      event: 'log.deletion_read_failed',
      ...fields,
    })
    return true
  }
  return snapshots.write(offset, core.snapshotAt(offset, state))
}
