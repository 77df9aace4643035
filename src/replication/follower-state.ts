/**
 * A follower's state in one leader epoch: the position that it reports, and where it truncates a diverged log.
 *
 * Invariants (docs/development/faults.md R4, R11, RP-1, RP-2):
 * - The log is truncated by leader epoch, never to a high watermark.
 * - No record is appended before the leader has validated the follower's last epoch against its own log. Every fetch
 *   carries that epoch, and the leader returns records only if the logs match.
 * - Committed records are not dropped just because the leader lacks them (R22).
 *
 * @see KIP-101, KIP-279 (truncation), KIP-595 (diverging epochs in Fetch).
 */
import type { Logger } from '../env/index.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { baseOffsetAt, lastOffsetAt, BATCH_HEADER_BYTES } from '../records/batch-header.ts'
import type { FetchPosition } from './leader-state.ts'
import { MissedTombstones } from './missed-tombstones.ts'
import type { FollowerWatcher } from './partition-events.ts'

/** The end offset of the requested epoch in the leader's log, or of the largest earlier epoch there. */
export interface EpochEnd {
  readonly epoch: number
  readonly endOffset: number
}

/** Counts the leader epochs that have records at or after `offset`. */
function countEpochs(log: EpochHistory, offset: number): number {
  const entries = log.epochEntries()
  const endOf = (index: number): number => entries[index + 1]?.startOffset ?? log.logEndOffset
  return entries.filter(({ startOffset }, index) => endOf(index) > Math.max(offset, startOffset)).length
}

export type EpochHistory = Pick<
  PartitionLog,
  'logStartOffset' | 'logEndOffset' | 'epochEntries' | 'endOffsetForEpoch'
>

/**
 * The leader epoch of the last record, or -1 if there never was one. A deleted record counts, because after an unclean
 * election the leader may have a different record at its offset. An epoch in which this replica led but wrote nothing
 * does not count: the leader may not know that epoch, and the follower would request it forever (RP-16).
 */
export function lastRecordEpoch(log: EpochHistory): number {
  const entries = log.epochEntries()
  for (let index = entries.length - 1; index >= 0; index--) {
    if (entries[index]!.startOffset < log.logEndOffset) return entries[index]!.epoch
  }
  return -1
}

/**
 * Computes the truncation offset from the leader's end offset for the follower's last epoch.
 *
 *   leader    |1 1 1|3 3 3 …      request for epoch 2, response: epoch 1 ends at 3
 *   follower  |1 1|2 2 2          its own epoch 1 ends at 2, so it truncates to 2
 *
 * Beyond the leader's end offset, the leader has only epochs newer than the follower's last. Beyond the follower's own
 * end offset, the follower has only epochs that the leader lacks. The logs therefore diverge at the lower of the two,
 * or earlier, which the next fetch detects.
 */
export function findTruncationOffset(log: EpochHistory, leaderEnd: EpochEnd): number {
  const own = log.endOffsetForEpoch(leaderEnd.epoch)
  const ownEndOffset = own === null ? log.logEndOffset : own.endOffset
  return Math.max(0, Math.min(ownEndOffset, leaderEnd.endOffset, log.logEndOffset))
}

/**
 * The end of the records that a replica knows to be committed. Null if the replica holds none, or if a data
 * loss was accepted after the last of them was written.
 */
export function findCommittedEnd(log: EpochHistory, highWatermark: number, lossEpoch = 0): EpochEnd | null {
  if (highWatermark <= log.logStartOffset) return null
  const epoch = log.epochEntries().findLast(({ startOffset }) => startOffset < highWatermark)?.epoch ?? -1
  return epoch >= lossEpoch ? { epoch, endOffset: highWatermark } : null
}

/** Whether the log is empty and its end offset falls inside the first of `batches`. */
export function endsInsideFirstBatch(log: EpochHistory, batches: Uint8Array): boolean {
  if (log.logStartOffset !== log.logEndOffset || batches.length < BATCH_HEADER_BYTES) return false
  return baseOffsetAt(batches, 0) < log.logEndOffset && lastOffsetAt(batches, 0) >= log.logEndOffset
}

export class FollowerState {
  readonly leaderEpoch: number
  readonly missedTombstones: MissedTombstones
  /** Whether this replica is refusing to drop committed records that the leader lacks. @internal */
  isDisputing = false
  readonly #log: PartitionLog
  readonly #logger: Logger
  /** The highest high watermark that the leader has sent, or -1. */
  #leaderHighWatermark = -1
  #leaderLogStartOffset = -1
  #followedLogStart = 0
  /** The durable end offset when a write was last rolled back because the disk was full, or -1. */
  #rolledBackAtOffset = -1

  constructor(ports: { readonly logger: Logger }, log: PartitionLog, leaderEpoch: number) {
    this.#logger = ports.logger
    this.#log = log
    this.leaderEpoch = leaderEpoch
    this.missedTombstones = new MissedTombstones(log, leaderEpoch)
    log.isFollowing = true
  }

  /**
   * The leader's high watermark, capped at the local durable end offset. A rollback on a full disk therefore never
   * removes a record that a consumer has read from this replica.
   */
  get committedOffset(): number {
    return Math.min(this.#leaderHighWatermark, this.#log.durableEndOffset)
  }

  get position(): FetchPosition {
    return {
      leaderEpoch: this.leaderEpoch,
      fetchOffset: this.#log.logEndOffset,
      durableOffset: this.#log.durableEndOffset,
      isFull: this.#log.durableEndOffset <= this.#rolledBackAtOffset || this.#log.isOutOfSpace,
      lastFetchedEpoch: lastRecordEpoch(this.#log),
      logStartOffset: this.#log.logStartOffset,
    }
  }

  /** Records a rollback on a full disk. Fetches report `isFull` until the durable end offset advances. */
  rolledBack(watcher: FollowerWatcher | null): void {
    this.#rolledBackAtOffset = this.#log.durableEndOffset
    watcher?.rolledBack()
  }

  /** The number of committed records that this replica lacks; null before the leader's first response. */
  get lag(): number | null {
    if (this.#leaderHighWatermark < 0) return null
    return Math.max(0, this.#leaderHighWatermark - this.#log.logEndOffset)
  }

  /**
   * Appends the leader's batches synchronously: all of them or, if it throws, none.
   * @throws {LogError} As `PartitionLog.appendAsFollower`.
   */
  append(batches: Uint8Array): void {
    this.#log.appendAsFollower(batches)
  }

  /** Records the offsets in a fetch response. @returns Whether either advanced. */
  updateLeaderOffsets(highWatermark: number, logStartOffset: number): boolean {
    this.missedTombstones.fetched(highWatermark)
    const hasAdvanced =
      highWatermark > this.#leaderHighWatermark || logStartOffset > this.#leaderLogStartOffset
    this.#leaderHighWatermark = Math.max(this.#leaderHighWatermark, highWatermark)
    this.#leaderLogStartOffset = Math.max(this.#leaderLogStartOffset, logStartOffset)
    return hasAdvanced
  }

  /**
   * Advances the log start offset to the leader's (KIP-107), but not past the local high watermark
   * (docs/development/faults.md R12).
   * @param saved - Called when the new log start offset is durable.
   */
  followLogStart(highWatermark: number, saved: () => void): void {
    const offset = Math.min(this.#leaderLogStartOffset, highWatermark)
    const isNews = offset > this.#followedLogStart
    if (isNews) this.#followedLogStart = offset
    if (offset <= this.#log.logStartOffset) {
      // This replica's own retention has already moved its log start offset that far. Call `saved` anyway, so that the follower
      // reports its log start offset to the leader.
      if (isNews) saved()
      return
    }
    this.#log.deleteRecordsBefore(offset).then(saved, (error: unknown) => {
      // The offset has moved in memory, and the next checkpoint saves it. A failed log reports its own failure.
      this.#logger.warn('Cannot save the log start offset received from the leader', {
        event: 'replication.log_start_failed',
        error: error as Error,
      })
    })
  }

  /**
   * Decides whether the log may be truncated to match the leader's, and updates `isDisputing`.
   * @param committed - The end of the committed records, which this replica must keep unless `isOverruled`.
   * @param isOverruled - Two other replicas are in the ISR, and this one is not.
   * @internal
   */
  mayTruncate(leaderEnd: EpochEnd, committed: EpochEnd | null, isOverruled: boolean): boolean {
    const offset = findTruncationOffset(this.#log, leaderEnd)
    const dropsCommitted = committed !== null && offset < committed.endOffset
    const wasDisputing = this.isDisputing
    this.isDisputing = dropsCommitted && !isOverruled
    if (!dropsCommitted) return true
    const fields = { directory: this.#log.directory, highWatermark: committed.endOffset, to: offset }
    if (isOverruled)
      this.#logger.warn('Setting aside records below the high watermark: two in-sync replicas lack them', {
        event: 'replication.claim_overruled',
        ...fields,
      })
    else if (!wasDisputing)
      this.#logger.error(
        'Cannot follow the leader: it lacks committed records. Keeping them until the controller has compared the logs',
        { event: 'replication.truncation_refused', ...fields },
      )
    return isOverruled
  }

  /**
   * Truncates the log to where it diverged from the leader's.
   *
   * That is below the high watermark only after an accepted loss or damage. A compacted log is then refetched in full:
   * compaction may have removed records in favour of newer ones that the truncation now drops.
   *
   * Records from before the last unclean election or log comparison (an election in which the controller compares the replicas'
   * logs) may have been acknowledged, whatever the local high watermark is, so they are preserved in a separate file.
   * @param highWatermark - The local high watermark.
   * @param recoveryEpoch - The leader epoch that began with that election.
   * @throws {LogError} `LOG_FAILED`, `LOG_CLOSED`.
   */
  async truncate(leaderEnd: EpochEnd, highWatermark: number, recoveryEpoch = -1): Promise<void> {
    const offset = findTruncationOffset(this.#log, leaderEnd)
    const firstEpoch =
      this.#log.epochEntries().findLast(({ startOffset }) => startOffset <= offset)?.epoch ?? -1
    // Also preserve the records if the last batch's leader epoch contradicts the epoch checkpoint, because the high watermark
    // excludes that batch even if it is committed.
    const preserve = offset < highWatermark || firstEpoch < recoveryEpoch || this.#log.suspectEpoch !== null
    const { logStartOffset, logEndOffset, directory, compaction } = this.#log
    if (offset < highWatermark && compaction.mayHaveJudged) {
      this.#logger.warn('Refetching a compacted log: it was compacted using records that the leader lacks', {
        event: 'replication.compacted_log_reset',
        directory,
        highWatermark,
        parted: offset,
      })
      await this.#log.truncateFullyAndStartAt(Math.min(offset, logStartOffset), { preserve })
      return
    }
    this.#logger.info('Truncating a log that diverged from the leader', {
      event: 'replication.log_truncated',
      directory,
      from: logEndOffset,
      to: offset,
      epochs: countEpochs(this.#log, offset),
      leaderEpoch: this.leaderEpoch,
    })
    await this.#log.truncateTo(offset, { preserve })
  }

  /**
   * Restarts an empty log at the base offset of `batches`, which is below its end offset. This happens when the
   * leader's log start offset is inside a batch (KIP-107). The log start offset follows the leader's once the batch is
   * durable.
   * @throws {LogError} As `truncate` and `append`.
   */
  async restartWith(batches: Uint8Array): Promise<void> {
    await this.#log.truncateFullyAndStartAt(baseOffsetAt(batches, 0))
    this.#log.appendAsFollower(batches)
  }

  /**
   * Empties a compacted log so that it is fetched again, after this replica missed a marker or a tombstone.
   * The old records are set aside. See `missed-markers.ts` and `missed-tombstones.ts`.
   *
   * @throws {LogError} As `truncate`.
   */
  async refetch(missed: 'marker' | 'tombstone'): Promise<void> {
    const { directory, logStartOffset, logEndOffset } = this.#log
    if (missed === 'marker')
      this.#logger.warn(
        'Refetching a compacted log: the leader has removed a transaction marker that this replica may need',
        { event: 'replication.marker_missed', directory, logEndOffset },
      )
    else
      this.#logger.warn(
        'Refetching a compacted log: the leader has removed a tombstone that this replica never fetched',
        { event: 'replication.tombstone_missed', directory, logEndOffset },
      )
    await this.#log.truncateFullyAndStartAt(logStartOffset, { preserve: true })
    this.missedTombstones.restarted()
  }

  /**
   * Empties the log and continues at the leader's log start offset (docs/development/faults.md RP-17).
   * @throws {LogError} As `truncate`.
   */
  async restartAt(logStartOffset: number): Promise<void> {
    this.#logger.warn(
      'Refetching a log: the log start offset of the leader is past the local log end offset',
      {
        event: 'replication.log_reset',
        directory: this.#log.directory,
        logEndOffset: this.#log.logEndOffset,
        leaderLogStartOffset: logStartOffset,
      },
    )
    await this.#log.truncateFullyAndStartAt(logStartOffset)
  }
}
