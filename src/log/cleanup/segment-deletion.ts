/**
 * Advances the log start offset and deletes the segments below it, for retention and DeleteRecords. Files change
 * only on the log's maintenance queue.
 */
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { createSegmentFile, removeLogFiles } from '../segment/log-files.ts'
import type { LogCore } from '../log-core.ts'
import { isCorruptOrUnreadable } from '../log-error.ts'
import { countExpiredSegments } from './retention.ts'
import { retryWhileFull } from './segment-swap.ts'

export function advanceLogStart(core: LogCore, offset: number): boolean {
  if (core.state.kind === 'closed' || !core.offsets.advanceStart(offset)) return false
  core.epochs.truncateFromStart(core.offsets.start)
  return true
}

/** Deletes the segments that time and size no longer cover. @returns How many. */
export async function applyRetention(core: LogCore, nowMs: number, highWatermark: number): Promise<number> {
  // An audit can read whole segments, so it runs before the maintenance queue is held. The second count reports any failure.
  if (core.isOpen() && core.timestamps.trustedFromOffset > core.segments.first.baseOffset)
    await countExpiredSegments(core, nowMs, highWatermark).catch(() => undefined)
  return core.maintain('Cannot delete expired segments of', () =>
    deleteExpiredSegments(core, nowMs, highWatermark),
  )
}

async function deleteExpiredSegments(core: LogCore, nowMs: number, highWatermark: number): Promise<number> {
  const { checkpoints, state } = core
  const segments = core.segments.all
  if (state.kind !== 'open') return 0
  const count = await countExpiredSegments(core, nowMs, highWatermark)
  if (count === segments.length && !(await rollSegment(core, highWatermark))) return 0
  if (count > 0 && advanceLogStart(core, segments[count]!.baseOffset)) {
    try {
      await checkpoints.saveLogStart()
    } catch (error) {
      // It is what goes now that makes room. The log begins with its first file then, also for a start.
      if (!isResourceExhausted(error)) throw error
    }
  }
  return deleteSegmentsBelowStart(core) // Also what a full disk kept back before.
}

/** An empty active segment for a log that has expired as a whole; false if it is not committed as a whole any more. */
export async function rollSegment(core: LogCore, highWatermark: number): Promise<boolean> {
  await core.writer.drain()
  await core.writer.syncJournaled()
  if (core.state.kind !== 'open' || core.offsets.end > highWatermark) return false
  const segment = core.roll(core.offsets.end, core.ports.clock.monotonicMs())
  await createSegmentFile(core.ports, segment)
  await core.writer.closeSegmentsBefore(segment)
  return true
}

export async function deleteSegmentsBelowStart(core: LogCore): Promise<number> {
  if (core.state.kind !== 'open') return 0
  let count = 0
  while (
    count + 1 < core.segments.all.length &&
    core.segments.all[count + 1]!.baseOffset <= core.offsets.start
  ) {
    // One that is still being written or synced goes next time.
    if (core.segments.all[count]!.appendFile !== null) break
    count++
  }
  while (count > 0 && !(await ensureSnapshotAt(core, core.segments.all[count]!.baseOffset))) count--
  // Re-read: meanwhile the log may have failed. Segments come and go on this queue alone, but for new ones at the end.
  if (count === 0 || !core.isOpen()) return 0
  // Each for good before the next one goes: of several a power cut could bring back one and not the one behind it. Where no log start
  // is written down, as of the metadata log, the next start would take that for a hole.
  for (let removedCount = 0; removedCount < count; removedCount++) {
    const removed = [core.segments.removeFirst()]
    await retryWhileFull(core, () => removeLogFiles(core.ports, removed, []))
  }
  const firstOffset = core.segments.first.baseOffset
  core.removeAborted((markerOffset) => markerOffset < firstOffset)
  await removeLogFiles(
    core.ports,
    [],
    core.snapshots.take((offset) => offset < firstOffset),
  )
  return count
}

/**
 * Whether a snapshot stands for all batches below `offset`, where the log will begin; if there is none, it is made. Without it
 * segments must stay: what their batches say of producers would go with them, and a producer's last batch, sent again after a crash,
 * would be appended a second time (docs/development/faults.md TX-5). A later one does not do: the log may be cut below it. A disk without room
 * for a snapshot still gets back the segments below an older one: each segment began with one.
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
    // One that cannot be read must not stay for ever, nor all that came after it.
    if (!isCorruptOrUnreadable(error)) throw error
    ports.logger.warn('Cannot read segments before deletion; their producer state may be lost', {
      event: 'log.deletion_read_failed',
      ...fields,
    })
    return true
  }
  return snapshots.write(offset, core.snapshotAt(offset, state))
}
