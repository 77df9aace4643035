/**
 * Truncates a log: partly or fully for a follower, or to roll back a write to a full disk. Each truncation runs alone on
 * the log's maintenance queue and rereads the log's state after every `await`.
 *
 * Invariants:
 * - While files are truncated, appends are rejected and no write or sync is in flight.
 * - Checkpointed offsets are lowered before bytes are removed, and the removal is durable before new bytes are written
 *   (docs/development/faults.md D2, D6).
 * - Journal entries are revoked first, or a replay would restore the truncated batches.
 * - Every change that removes bytes raises `generation` (the segment list's change counter), so that reads in flight retry (RP-20).
 */
import { pushAll } from '../base/arrays.ts'
import type { FileError } from '../env/index.ts'
import { describeShortage, isResourceExhausted } from './fs/atomic-file.ts'
import type { LogCore } from './log-core.ts'
import { LogError } from './log-error.ts'
import { createSegmentFile, removeLogFiles } from './segment/log-files.ts'
import { findBoundary } from './recovery/log-replay.ts'
import { TruncatedBytes } from './truncated-bytes.ts'
import { Segment } from './segment/segment.ts'

/** How long appends are rejected after the disk was full: each failed attempt costs a truncation and a sync. */
export const NO_SPACE_PAUSE_MS = 250

/** The interval at which the disk-full warning is repeated, so that it stays among the broker's recent log lines. */
const NO_SPACE_LOG_INTERVAL_MS = 60_000

export interface TruncationOptions {
  /**
   * Whether to save the removed bytes in a set-aside file. Without space for that, the truncation fails with `LOG_NO_SPACE` and
   * the log is unchanged. Unreadable bytes are logged as `log.set_aside_failed` and still removed.
   */
  readonly preserve?: boolean
  /** For a full truncation: the producer snapshot at the new start offset. */
  readonly snapshot?: Uint8Array
}

export class LogTruncation {
  readonly #core: LogCore
  readonly #truncated: TruncatedBytes
  /** A rollback that is done in memory and not yet on disk. */
  #rollback: { readonly fromOffset: number; readonly error: LogError } | null = null
  /** The monotonic time of the last disk-full warning. */
  #noSpaceLoggedAtMs = -Infinity
  // The fields below record the unfinished steps of a truncation, so that its next attempt can complete them.
  /** The recovery point was lowered in memory, and the checkpoint may not be saved yet. */
  #mustSaveRecoveryPoint = false
  /** Segments and snapshots that were removed in memory, and whose files may still exist. */
  #pendingRemoval: { readonly segments: Segment[]; readonly snapshots: number[] } = {
    segments: [],
    snapshots: [],
  }
  /** A full truncation is unfinished. */
  #isRestarting = false
  /** A follower's truncation is unfinished, so appends stay suspended. */
  #isRetryPending = false

  constructor(core: LogCore) {
    this.#core = core
    this.#truncated = new TruncatedBytes(core)
  }

  /**
   * Rolls back after a write failed for lack of disk space or file descriptors.
   *
   *   … written ──┤ failed write ├── queued behind it ──┤
   *               └ fromOffset
   *
   * - Records below `fromOffset` are written and are kept. A sync of them may be in flight, and still counts.
   * - Any part of the failed write may be in the file, even whole batches. They must not reappear after a crash, because
   *   their producers get an error (R13). The file is therefore truncated and synced before the error is reported.
   * - Queued batches continue offsets that will not exist, so they fail too. No later batch can join them: appends are
   *   suspended from this turn until the truncation is done.
   *
   * Followers may have batches above `fromOffset`, because they fetch batches before those are written here. They may also have
   * received them from the previous leader. Consumers have none, because those batches were never durable here. A follower would
   * not notice different batches at the same offsets in the same epoch (R4). So if any batch was exposed, the epoch is fenced:
   * the leader needs a new one, whose start offset makes the followers truncate.
   *
   * Races: a truncation that waits for the writer to drain continues with the written records; this rollback then removes
   * nothing but is still reported. A checkpoint in progress sees that the segment list's `generation` counter has changed, and aborts.
   */
  rollBack(error: FileError): void {
    const fromOffset = this.#core.writer.writtenEndOffset
    if (this.#core.offsets.exposedEnd > fromOffset) this.#core.fenceEpoch(this.#core.epochs.cache.latestEpoch)
    this.#core.shortage = describeShortage(error)
    const message = `Cannot write to ${this.#core.directory}: ${this.#core.shortage}; records from offset ${fromOffset} were rolled back`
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
    if (error.code === 'FILE_TOO_MANY_OPEN')
      logger.warn(
        'Cannot write to a log: too many files are open; records are rejected until some are closed. Raise the limit on open files (ulimit -n)',
        { event: 'log.too_many_open_files', error },
      )
    else
      logger.warn('Cannot write to a log: the disk is full; records are rejected until space is freed', {
        event: 'log.disk_full',
        error,
      })
  }

  /**
   * Queues the rollback of the files. Truncating needs file descriptors too (ST-9), so the task retries until some are available.
   * Until then appends stay suspended and the rollback is not reported, because it is not yet durable.
   */
  #scheduleRollback(): void {
    this.#core.maintainInBackground('Cannot roll back a write to', async () => {
      const { state, ports } = this.#core
      const rollback = this.#rollback
      if (rollback === null || state.kind === 'failed' || state.kind === 'closed') return
      this.#rollback = null
      try {
        // If a full truncation is unfinished, skip the rollback's own truncation: the full one removes the same records.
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
   * Runs `truncate` while appends are rejected. A failure leaves the files in an unknown state, so it takes the log offline.
   *
   * @param mayRetry - Rethrow a lack of disk space or file descriptors instead, and keep appends suspended for the retry.
   */
  async #withAppendsSuspended(truncate: () => Promise<void>, mayRetry = false): Promise<void> {
    this.#core.suspendAppends()
    try {
      await truncate()
    } catch (error) {
      if (mayRetry && isResourceExhausted(error)) throw error
      throw this.#core.fail('Cannot truncate', error)
    }
    // Do not resume if a write failed during the await: its rollback is next in the queue.
    if (this.#rollback === null && !this.#isRetryPending) this.#core.resumeAppends()
  }

  /**
   * Truncates the written log to `offset`. The order on disk is: lower the recovery point, remove later segments newest
   * first, truncate the file, sync. Appends resume only after that, so a crash never leaves a mix of old and new bytes
   * (D2).
   *
   * Idempotent: if a step lacks disk space or file descriptors, the next attempt completes the remaining steps.
   */
  async #truncateAt(offset: number, keepsEpochAt: boolean): Promise<void> {
    this.#core.writer.stop()
    await this.#core.writer.settle()
    await this.#core.writer.leaveJournal()
    if (this.#core.state.kind === 'failed') throw this.#core.state.error
    const target = Math.min(offset, this.#core.writer.writtenEndOffset)
    const boundary = await findBoundary(this.#core.segments.all, target, this.#core.writer.writtenEndOffset)
    const { index, position } = boundary
    // The log start offset lies in the first removed batch, so no readable record remains.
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
    pushAll(segments, this.#core.segments.truncate(index, position))
    const last = this.#core.segments.active
    this.#core.writer.truncate(boundary.offset, (segment) => !segments.includes(segment))
    pushAll(
      snapshots,
      this.#core.snapshots.take((candidate) => candidate > boundary.offset),
    )
    await this.#truncated.rename(segments)
    await removeLogFiles(this.#core.ports, segments, snapshots)
    this.#pendingRemoval = { segments: [], snapshots: [] }
    await last.truncateIndexes(boundary.offset)
    if (last.mayBeTorn) await this.#truncateFile(last)
    await this.#core.writer.syncRemaining()
    this.#core.replaceProducers(await this.#core.replayProducers(boundary.offset))
    // Remove aborted transactions only after the producer state is replayed. If a transaction's marker was truncated, only that
    // state keeps its records hidden.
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
   * One attempt at a follower's truncation. Appends stay suspended until an attempt succeeds.
   *
   * @param attempt - Counts from 1. Every attempt must pass the same offset.
   * @param isLast - If true, a lack of disk space or file descriptors takes the log offline.
   * @returns False if the caller must retry.
   */
  async truncate(offset: number, attempt: number, isLast: boolean, preserve: boolean): Promise<boolean> {
    this.#core.assertUsable()
    const isFirst = attempt === 1
    if (isFirst && offset >= this.#core.offsets.end) return true
    const logStartOffset = this.#core.offsets.start
    // No readable record remains. Truncate fully, so that the log does not end below its start offset.
    if (this.#isRestarting || offset < logStartOffset)
      return this.restart(Math.min(offset, logStartOffset), isLast, preserve && isFirst)
    const refusals: LogError[] = []
    const isDone = await this.#attempt(isLast, async () => {
      if (isFirst) await this.#core.writer.drain()
      const refusal = isFirst && preserve ? await this.#truncated.preserve(offset, false) : null
      if (refusal === null) await this.#truncateAt(offset, false)
      else refusals.push(refusal)
    })
    if (refusals.length > 0) throw refusals[0]!
    return isDone
  }

  /** One attempt at a full truncation: removes all segments and starts an empty one at `offset`. Otherwise like `truncate`. */
  restart(offset: number, isLast: boolean, preserve: boolean, snapshot?: Uint8Array): Promise<boolean> {
    this.#core.assertUsable()
    return this.#attempt(isLast, async () => {
      if (preserve) await this.#truncated.preserve(this.#core.offsets.start, true)
      await this.#restartAt(offset, snapshot)
    })
  }

  /** @returns False if disk space or file descriptors were lacking and the caller must retry. */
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

  /** Removes all segments and restarts the log at `offset`. Idempotent, and a crash between two steps leaves a valid log. */
  async #restartAt(offset: number, snapshot?: Uint8Array): Promise<void> {
    this.#isRestarting = true
    this.#core.writer.stop()
    await this.#core.writer.settle()
    await this.#core.writer.leaveJournal()
    this.#core.segments.beginTruncation()
    this.#core.offsets.lowerRecoveryPoint(Math.min(this.#core.segments.first.baseOffset, offset))
    await this.#core.checkpoints.saveRecoveryPoint()
    // Remove the producer snapshots before the log start offset moves. Recovery trusts any snapshot below that offset, but the
    // existing snapshots may describe truncated batches.
    const { segments, snapshots } = this.#pendingRemoval
    pushAll(
      snapshots,
      this.#core.snapshots.take(() => true),
    )
    await removeLogFiles(this.#core.ports, [], snapshots)
    // Write the new snapshot before the log start offset moves too, so that the log never starts at `offset` without the earlier
    // producer state.
    if (snapshot !== undefined) await this.#core.snapshots.writeRequired(offset, snapshot)
    this.#core.offsets.restartAt(offset)
    this.#core.notifyTruncated()
    this.#core.cache.clear(offset)
    this.#core.epochs.truncateFromEnd(offset, true)
    this.#core.epochs.restart(offset)
    await this.#core.checkpoints.saveLogStart()
    const { ports, config } = this.#core
    const segment = Segment.fresh(ports, offset, config, ports.clock.monotonicMs())
    pushAll(segments, this.#core.segments.reset(segment))
    this.#core.writer.truncate(offset, () => false)
    await this.#truncated.rename(segments)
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
