/** Checkpoints a log, which advances its recovery point, and closes it. Runs on the log's maintenance queue. */
import type { LogCore } from './log-core.ts'
import { LogError } from './log-error.ts'
import { DEFERRED_SNAPSHOT_BYTES_MAX } from './state/snapshot-store.ts'
import { saveTransactionIndexes } from './transactions/transaction-index.ts'

/** See `PartitionLog.isCheckpointed`. */
export function isCheckpointed(core: LogCore): boolean {
  const offset = core.offsets.end
  const isDone =
    offset === core.offsets.recoveryPoint && (core.producers.count === 0 || core.snapshots.has(offset))
  return isDone && !core.areTransactionIndexesStale && !core.snapshots.isDeferred
}

/**
 * See `PartitionLog.canDeferSnapshot`. Without a snapshot, recovery replays batches, and that replay must stay within the active
 * segment, which compaction never changes.
 */
export function canDeferSnapshot(core: LogCore): boolean {
  // The snapshot cannot be deferred if there are transaction indexes, because it stores their checksums.
  if (core.aborted.count > 0 || core.areTransactionIndexesStale) return false
  const { snapshots } = core
  const { baseOffset, sizeBytes } = core.segments.active
  const last = snapshots.checkpointed
  if (last !== null && last.offset > baseOffset && snapshots.has(last.offset))
    return sizeBytes - last.position <= DEFERRED_SNAPSHOT_BYTES_MAX
  return (baseOffset === 0 || snapshots.has(baseOffset)) && sizeBytes <= DEFERRED_SNAPSHOT_BYTES_MAX
}

/** See `PartitionLog.checkpoint`. */
export async function checkpointLog(core: LogCore, mayDeferSnapshot = false): Promise<void> {
  const offset = core.offsets.end
  const generation = core.segments.generation
  if (core.state.kind !== 'open' || isCheckpointed(core)) return
  const snapshot = mayDeferSnapshot && canDeferSnapshot(core) ? null : core.snapshotAt(offset)
  const active = core.segments.active
  const position = active.sizeBytes
  await core.writer.flushTo(offset)
  // Check again after the await: the log may have failed, or been rolled back below `offset`.
  if (core.writer.syncedEndOffset < offset || generation !== core.segments.generation) return
  if (snapshot !== null) {
    if (!(await saveTransactionIndexes(core.ports, core.aborted, core.segments.all, offset))) return
    if (!(await core.snapshots.write(offset, snapshot))) return
    core.markTransactionIndexesSaved()
    core.snapshots.checkpointed = { offset, position }
  }
  core.snapshots.isDeferred = snapshot === null
  // Sync the indexes of the older segments now, because recovery does not check indexes before the segment with the recovery
  // point. Segments that are rolled during the loop start above `offset`, and need no sync yet.
  const unwritten = core.segments.all.filter(
    (segment) => segment.baseOffset < active.baseOffset && !segment.areIndexesFlushed,
  )
  for (const segment of unwritten) if (!(await core.flushIndexes(segment, true))) return
  await core.flushIndexes(active, false)
  core.offsets.checkpointAt(offset)
  await core.snapshots.prune(new Set(core.segments.all.map(({ baseOffset }) => baseOffset)))
}

/** See `PartitionLog.close`. */
export async function closeLog(core: LogCore): Promise<void> {
  if (core.state.kind === 'closed') return
  try {
    if (core.state.kind === 'open') {
      await checkpointLog(core)
      await core.epochs.settle()
      if (core.epochs.isDirty && core.epochs.suspect === null) await core.epochs.save()
      await core.segments.active.flushIndexes(true)
    }
    core.assertUsable()
    // Do not report a clean close while a truncation waits for disk space: the files are then longer than the log.
    const { state } = core
    const { recoveryPoint, end: logEndOffset } = core.offsets
    if (state.kind === 'truncating' || recoveryPoint !== logEndOffset) {
      const message = `its state from offset ${recoveryPoint} could not be saved`
      throw new LogError('LOG_FAILED', `Cannot close ${core.directory}: ${message}`)
    }
  } finally {
    await releaseLog(core)
  }
}

/** Closes all files without saving anything. */
export async function releaseLog(core: LogCore): Promise<void> {
  await core.writer.close()
  await core.epochs.settle()
  for (const segment of core.segments.all) {
    await segment.appendFile?.close()
    segment.appendFile = null
  }
  await core.ports.pool.close()
  core.cache.clear(core.offsets.end)
  core.markClosed()
}
