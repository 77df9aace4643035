/**
 * Truncation of a log: by a follower, as the rollback of a write to a full disk, or fully. Each runs alone on the log's
 * maintenance queue and rereads the log's state after every `await`.
 *
 * Invariants:
 * - While the end of a log is cut it takes no appends (`truncating`), and no write or sync is under way.
 * - On disk, marks are lowered before bytes go, and bytes are gone for good before others take their place
 *   (docs/development/faults.md D2, D6).
 * - Journal entries are revoked first, or a replay would restore the truncated batches.
 * - Every change that takes away bytes a reader may be reading raises `generation` (RP-20).
 */
import type { FileError } from '../env/index.ts'
import { isResourceExhausted } from './fs/atomic-file.ts'
import type { LogCore } from './log-core.ts'
import { isCorruptOrUnreadable, LogError } from './log-error.ts'
import { createSegmentFile, removeLogFiles } from './segment/log-files.ts'
import { findBoundary, segmentIndexOf } from './recovery/log-replay.ts'
import { rangesFrom } from './set-aside/segment-ranges.ts'
import { Segment } from './segment/segment.ts'

/** Ms for which appends are refused after the disk was full: each try costs a truncation and a sync. */
export const NO_SPACE_PAUSE_MS = 250

/** How often a log says that it finds no room, in ms: whoever looks at the last lines is to find it. */
const NO_SPACE_LOG_INTERVAL_MS = 60_000

export interface TruncationOptions {
  /**
   * Sets the removed bytes aside first. There is one attempt: what exceeds the bound or the free space, or cannot be read, is
   * logged as `log.set_aside_failed` and removed all the same.
   */
  readonly preserve?: boolean
}

export class LogTruncation {
  readonly #core: LogCore
  /** A rollback that is done in memory and not yet on disk. */
  #rollback: { readonly fromOffset: number; readonly error: LogError } | null = null
  /** When it was said last that there is no room, on the monotonic clock. */
  #noSpaceLoggedAtMs = -Infinity
  // What a cut that found no room has left to do, and the next one takes up:
  /** The recovery point went down, and the checkpoint on disk may not have. */
  #mustSaveRecoveryPoint = false
  /** Cut off in memory, and perhaps still on disk, or named there. */
  #pendingRemoval: { readonly segments: Segment[]; readonly snapshots: number[] } = {
    segments: [],
    snapshots: [],
  }
  /** All goes, and the log begins at another offset. */
  #isRestarting = false
  /** It is to be tried again. */
  #isRetryPending = false

  constructor(core: LogCore) {
    this.#core = core
  }

  /**
   * A write found no room. What was appended is in three states:
   *
   *   … written ──┤ failed write ├── queued behind it ──┤
   *               └ fromOffset
   *
   * - Below `fromOffset` all is written, perhaps not synced; a sync may be under way. It counts, and its sync too.
   * - Of the failed write any part may be in the file, even whole batches. They must not come back after a crash, for
   *   their producers are told that they failed (R13): the file is cut and synced before anybody is told.
   * - What was queued behind continues offsets that will not exist, so it fails as well. Nothing that comes
   *   later can be in the queue: in this same turn the log stops taking appends, until the cut is done.
   *
   * Others may have batches above `fromOffset`: followers read up to the log end offset, and what this leader inherited they
   * have from the one before it. Consumers have not, for those batches were never durable here. A follower that has them would
   * not notice if this leader put other batches at the same offsets in the same epoch (R4). So if others may have anything,
   * this epoch is fenced: the leader needs a new one, whose start offset tells followers what to cut. Else the epoch goes on.
   *
   * Interleavings: a truncation may be waiting for the writer to drain. It then goes on with what is written, and this
   * undoing finds nothing left to cut but still reports. A checkpoint under way sees the generation change and gives up.
   */
  rollBack(error: FileError): void {
    const fromOffset = this.#core.writer.writtenEndOffset
    if (this.#core.offsets.exposedEnd > fromOffset) this.#core.fenceEpoch(this.#core.epochs.cache.latestEpoch)
    const message = `Cannot write to ${this.#core.directory}: no disk space or file descriptor is available; records from offset ${fromOffset} were rolled back`
    this.#rollback = { fromOffset, error: new LogError('LOG_NO_SPACE', message, { cause: error }) }
    this.#core.suspendAppends()
    this.#core.segments.beginTruncation()
    this.#core.offsets.rollBackTo(fromOffset)
    this.#core.cache.truncate(fromOffset)
    this.#logNoSpace(error)
    this.#scheduleRollback()
  }

  #logNoSpace(error: FileError): void {
    const { clock, logger } = this.#core.ports
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#noSpaceLoggedAtMs < NO_SPACE_LOG_INTERVAL_MS) return
    this.#noSpaceLoggedAtMs = nowMs
    logger.warn('Cannot write to a log: the disk is full; records are rejected until space is freed', {
      event: 'log.disk_full',
      error,
    })
  }

  /**
   * A cut opens files, and a process that has no handle left has none for that either (ST-9). Until it has, the log stays as
   * it is: it takes no appends, and nobody is told anything that may yet turn out otherwise.
   */
  #scheduleRollback(): void {
    this.#core.maintainInBackground('Cannot roll back a write to', async () => {
      const { state, ports } = this.#core
      const rollback = this.#rollback
      if (rollback === null || state.kind === 'failed' || state.kind === 'closed') return
      this.#rollback = null
      try {
        // Nothing is left of it in a log that begins anew.
        await this.#withAppendsSuspended(
          () => (this.#isRestarting ? Promise.resolve() : this.#truncateAt(rollback.fromOffset, true)),
          true,
        )
      } catch (error) {
        if (!isResourceExhausted(error)) throw error
        this.#rollback = rollback
        ports.clock.after(NO_SPACE_PAUSE_MS, () => this.#scheduleRollback())
        return
      }
      this.#core.startBackoff(NO_SPACE_PAUSE_MS)
      this.#core.notifyRolledBack(rollback.fromOffset, rollback.error)
    })
  }

  /**
   * Runs `truncate` while appends are refused. A failure leaves the file in an unknown state, so it ends the log.
   *
   * @param mayRetry - Lack of room is thrown on, with appends refused as before: `truncate` will be run again.
   */
  async #withAppendsSuspended(truncate: () => Promise<void>, mayRetry = false): Promise<void> {
    this.#core.suspendAppends()
    try {
      await truncate()
    } catch (error) {
      if (mayRetry && isResourceExhausted(error)) throw error
      throw this.#core.fail('Cannot truncate', error)
    }
    // Re-read: it may have failed meanwhile, or a write found no room, whose undoing is next in the queue.
    if (this.#rollback === null && !this.#isRetryPending) this.#core.resumeAppends()
  }

  /**
   * Cuts the written log at `offset` in memory and on disk. On disk it is: recovery point lowered, later segments
   * removed from the end on, file cut, all synced. New bytes are appended only after that, so that a crash never leaves
   * a mixture of old and new ones (D2).
   *
   * Whatever step finds no room or no handle, it can be run again, and does then what is not done: nothing is appended before
   * all of it is.
   */
  async #truncateAt(offset: number, keepsEpochAt: boolean): Promise<void> {
    this.#core.writer.stop()
    await this.#core.writer.settle()
    await this.#core.writer.leaveJournal()
    if (this.#core.state.kind === 'failed') throw this.#core.state.error
    const target = Math.min(offset, this.#core.writer.writtenEndOffset)
    const boundary = await findBoundary(this.#core.segments.all, target, this.#core.writer.writtenEndOffset)
    const { index, position } = boundary
    // The log start lies within the batch that goes, and with it all that can be read.
    if (boundary.offset < this.#core.offsets.start) return this.#restartAt(this.#core.offsets.start)
    this.#core.segments.beginTruncation()
    if (this.#core.offsets.lowerRecoveryPoint(boundary.offset)) this.#mustSaveRecoveryPoint = true
    this.#core.offsets.truncateTo(boundary.offset)
    this.#core.cache.truncate(boundary.offset)
    this.#core.notifyTruncated()
    if (this.#mustSaveRecoveryPoint) await this.#core.checkpoints.saveRecoveryPoint()
    this.#mustSaveRecoveryPoint = false
    this.#core.epochs.truncateFromEnd(boundary.offset, keepsEpochAt)
    const { segments, snapshots } = this.#pendingRemoval
    segments.push(...this.#core.segments.truncate(index, position))
    const last = this.#core.segments.active
    this.#core.writer.truncate(boundary.offset, (segment) => !segments.includes(segment))
    snapshots.push(...this.#core.snapshots.take((candidate) => candidate > boundary.offset))
    await removeLogFiles(this.#core.ports, segments, snapshots)
    this.#pendingRemoval = { segments: [], snapshots: [] }
    await last.truncateIndexes(boundary.offset)
    if (last.mayBeTorn) await this.#truncateFile(last)
    await this.#core.writer.syncRemaining()
    this.#core.replaceProducers(await this.#core.replayProducers(boundary.offset))
    // Not earlier: only the replayed state hides the records of a transaction that has lost its marker.
    this.#core.removeAborted((markerOffset) => markerOffset >= boundary.offset)
    this.#core.writer.resume(boundary.offset)
    this.#core.advanceDurableEnd(boundary.offset)
  }

  async #truncateFile(segment: Segment): Promise<void> {
    segment.appendFile ??= await this.#core.ports.files.open(segment.path, 'append')
    await segment.appendFile.truncate(segment.writtenBytes)
    await segment.appendFile.sync()
    segment.mayBeTorn = false
  }

  /**
   * Cuts the log as a follower does. Until a cut that found no room is done the log takes no appends.
   *
   * @param attempt - From 1; then with the same offset, until it is done.
   * @param isLast - No room is final now.
   * @returns False if there was no room.
   */
  async truncate(offset: number, attempt: number, isLast: boolean, preserve: boolean): Promise<boolean> {
    this.#core.assertUsable()
    const isFirst = attempt === 1
    if (isFirst && offset >= this.#core.offsets.end) return true
    const logStartOffset = this.#core.offsets.start
    // Nothing that can be read is left: the log begins anew, so that it does not end below its start.
    if (this.#isRestarting || offset < logStartOffset)
      return this.restart(Math.min(offset, logStartOffset), isLast, preserve && isFirst)
    return this.#attempt(isLast, async () => {
      if (isFirst) await this.#core.writer.drain()
      if (isFirst && preserve) await this.#preserve(offset)
      await this.#truncateAt(offset, false)
    })
  }

  /**
   * Drops everything and begins an empty segment at `offset`, as a follower does whose log has nothing of its leader's. Until it is
   * done the log takes no appends.
   *
   * @param isLast - No room is final now. @returns False if there was none; then with the same offset again, until it is done.
   */
  restart(offset: number, isLast: boolean, preserve: boolean): Promise<boolean> {
    this.#core.assertUsable()
    return this.#attempt(isLast, async () => {
      if (preserve) await this.#preserve(this.#core.offsets.start)
      await this.#restartAt(offset)
    })
  }

  /** Copies the batches from the one that holds `offset` on. Appends are rejected meanwhile. */
  async #preserve(offset: number): Promise<void> {
    const { config, epochs, ports, writer } = this.#core
    if (config.durability === 'memory') return
    await writer.drain()
    const segments = this.#core.segments.all
    const endOffset = this.#core.writtenEndOffset
    if (offset >= endOffset) return
    const start = await findBoundary(segments, offset, endOffset).catch((error: unknown) => {
      if (!isCorruptOrUnreadable(error) && !isResourceExhausted(error)) throw error
      // The copy starts with the whole segment instead.
      const index = segmentIndexOf(segments, offset)
      return { index, position: 0, offset: segments[index]!.baseOffset }
    })
    const leaderEpoch = epochs.cache.epochAt(endOffset - 1)
    const request = { startOffset: start.offset, endOffset, leaderEpoch, cause: 'truncated' } as const
    const ranges = rangesFrom(segments, start.index, start.position)
    await ports.setAside.save(ports, ports.directory, request, ranges, true)
  }

  /** @returns False if the cut found no room, and may be tried again. */
  async #attempt(isLast: boolean, truncate: () => Promise<void>): Promise<boolean> {
    this.#isRetryPending = true
    try {
      await this.#withAppendsSuspended(async () => {
        await truncate()
        this.#isRetryPending = false
      }, !isLast)
      return true
    } catch (error) {
      if (!isLast && isResourceExhausted(error)) return false
      throw error
    }
  }

  /** As `#truncateAt` it can be run again. A crash in between leaves a part that is sound. */
  async #restartAt(offset: number): Promise<void> {
    this.#isRestarting = true
    this.#core.writer.stop()
    await this.#core.writer.settle()
    await this.#core.writer.leaveJournal()
    this.#core.segments.beginTruncation()
    this.#core.offsets.lowerRecoveryPoint(Math.min(this.#core.segments.first.baseOffset, offset))
    await this.#core.checkpoints.saveRecoveryPoint()
    // Before the log start moves: recovery believes snapshots below it, and these may tell of batches that were cut.
    const { segments, snapshots } = this.#pendingRemoval
    snapshots.push(...this.#core.snapshots.take(() => true))
    await removeLogFiles(this.#core.ports, [], snapshots)
    this.#core.offsets.restartAt(offset)
    this.#core.notifyTruncated()
    this.#core.cache.clear(offset)
    this.#core.epochs.truncateFromEnd(offset, true)
    this.#core.epochs.restart(offset)
    await this.#core.checkpoints.saveLogStart()
    const { ports, config } = this.#core
    const segment = Segment.fresh(ports, offset, config, ports.clock.monotonicMs())
    segments.push(...this.#core.segments.reset(segment))
    this.#core.writer.truncate(offset, () => false)
    await removeLogFiles(ports, segments, [])
    await createSegmentFile(ports, segment)
    this.#pendingRemoval = { segments: [], snapshots: [] }
    this.#core.replaceProducers(await this.#core.replayProducers(offset))
    this.#core.removeAborted(() => true)
    this.#core.writer.resume(offset)
    this.#core.offsets.checkpointAt(offset)
    this.#isRestarting = false
  }
}
