/**
 * Cancels jobs of a share partition, or moves their due times. The caller commits the changes. Control plane.
 *
 * Invariant: a job is reported as finished or missing only if it can never be delivered.
 */
import type { Clock } from '../../../env/index.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { ShareFailure } from '../delivery/acknowledgements.ts'
import { isWaitingIn } from '../delivery/delay-spans.ts'
import { WAITING_RECORDS_MAX } from '../delivery/delivery-window.ts'
import type { DelayedRecord } from '../delivery/due-times.ts'
import { findSpan, hasFailed, RecordState, type RecordRange } from '../../../queue-model/record-ranges.ts'
import type { ReadBatches } from './delay-reader.ts'
import { readAhead, type ReadAheadSource } from './read-ahead.ts'

export interface JobSource extends ReadAheadSource {
  readonly clock: Clock
  readonly partition: Partition
  /** The offset after the last record that `read` returns. */
  readonly stableEndOffset: () => number
  /** Like `read`, but reads beyond the stable end offset, up to the high watermark. */
  readonly readUnstable: ReadBatches
  /**
   * Cancels the jobs that a newer job of the same name has replaced.
   * @returns False if the job names are still being read from the log.
   */
  readonly applyNames: () => Promise<boolean>
  /** Called in the same turn as a cancellation. A running job has not ended yet. */
  readonly onCancelled: (offset: number, hasEnded: boolean) => void
}

/** The result of changing one job. Its message holds only the cause, without a "Cannot …" prefix. */
type Outcome = ShareFailure

const failure = (error: ErrorName, message: string): Outcome => ({ error, message })
const DONE: Outcome = { error: 'NONE', message: null }
const MISSING = failure('OFFSET_OUT_OF_RANGE', 'it is finished or does not exist')
const LEADER_CHANGING = failure('NOT_LEADER_OR_FOLLOWER', 'the leader is changing')
/** Builds a failure with an error code that clients retry. */
const notYet = (cause: string): Outcome => failure('OFFSET_NOT_AVAILABLE', cause)

/** Applies the job changes of one request. Its methods throw `LogError`, `FileError` or `RecordError` if the log cannot be read. */
export class JobChanges {
  readonly #source: JobSource
  /** The result of the last log read. It is kept because it often contains the next job to change too. */
  #last: {
    readonly startOffset: number
    readonly slice: NonNullable<Awaited<ReturnType<ReadBatches>>>
  } | null = null

  constructor(source: JobSource) {
    this.#source = source
  }

  async cancel(offset: number, stopsRunning: boolean): Promise<Outcome> {
    const record = await this.#findRecord(offset)
    if (
      stopsRunning &&
      !('error' in record) &&
      this.#source.window.ranges.find(offset)?.state === RecordState.ACQUIRED
    ) {
      this.#source.window.stopLocked(offset)
      this.#source.onCancelled(offset, false)
      return DONE
    }
    const job = 'error' in record ? record : this.#findJob(record)
    if ('error' in job) return job
    if (this.#source.window.cancelJob(offset)) {
      this.#source.onCancelled(offset, true)
      return DONE
    }
    return failure(
      'POLICY_VIOLATION',
      'the partition remembers too many cancelled jobs that are not yet due or that no worker has reached. Try again when some are',
    )
  }

  /** Changes a job's due time. @param dueMs - The new due time, on the wall clock. */
  async move(offset: number, dueMs: number): Promise<Outcome> {
    const { window, clock } = this.#source
    const record = await this.#findRecord(offset)
    if ('error' in record) return record
    const before = this.#findJob(record)
    if ('error' in before) return before
    if (before.state === RecordState.AVAILABLE && dueMs <= clock.wallTimeMs()) return DONE
    const admitted = await this.#admit(offset)
    if (admitted !== DONE) return admitted
    window.joinSpans()
    const span = window.ranges.find(offset) === null ? findSpan(window.spans.all, offset) : null
    const earlier = await this.#readDelayed(span?.startOffset ?? offset, offset)
    if (earlier === null) return LEADER_CHANGING
    // Check the job again after the awaits. It may have started, and another request may have split the delay span (offset range
    // of delayed records) that holds it.
    const job = this.#findJob(record)
    if ('error' in job) return job
    const isInSpan = window.ranges.find(offset) === null
    if (isInSpan && findSpan(window.spans.all, offset) !== span)
      return notYet('another job was moved at the same time')
    if (isInSpan && !window.spans.canSplit) {
      window.joinSpans()
      if (window.spans.canSplit as boolean) return notYet('another job was moved at the same time')
    }
    const waiting = earlier.filter((each) => isWaitingIn(span!, each) && !window.isCancelled(each.offset))
    if (window.moveJob(offset, dueMs, waiting.length)) return DONE
    const advice =
      dueMs <= clock.wallTimeMs() ? 'Try again when they have' : 'Cancel this one, and send it again'
    return failure(
      'POLICY_VIOLATION',
      `too many jobs of the partition were moved and have not run yet. ${advice}`,
    )
  }

  async #findRecord(offset: number): Promise<DelayedRecord | Outcome> {
    const { partition, read, readUnstable, stableEndOffset } = this.#source
    if (offset < partition.startOffset || offset >= partition.log.logEndOffset) return MISSING
    if (offset >= partition.visibleEndOffset) return notYet('its record is not yet replicated')
    if (this.#last === null || offset < this.#last.startOffset || offset >= this.#last.slice.endOffset) {
      const slice = await (offset < stableEndOffset() ? read(offset) : readUnstable(offset))
      if (slice === null) return LEADER_CHANGING
      this.#last = { startOffset: offset, slice }
    }
    const batch = findSpan(this.#last.slice.batches, offset)
    if (batch?.has(offset) !== true) return MISSING
    // A job with a name replaces the older job of that name. Cancel the replaced jobs first: otherwise, cancelling the newer job
    // could bring the older one back.
    if (batch.hasNames && !(await this.#source.applyNames()))
      return notYet('the names of jobs are still being read')
    return { offset, dueMs: batch.dueAt(batch.indexOf(offset)) }
  }

  /** Returns the job's state, or the failure if the job cannot be changed. */
  #findJob({ offset, dueMs }: DelayedRecord): RecordRange | Outcome {
    const job = this.#source.window.findJob(offset, dueMs)
    if (job === null) return MISSING
    if (job.state === RecordState.ACQUIRED) return failure('INVALID_RECORD_STATE', 'it is running')
    // A failed job cannot be changed, because its dead-letter copy may be in flight.
    return hasFailed(job) ? failure('INVALID_RECORD_STATE', 'it has failed, and is being dead-lettered') : job
  }

  /**
   * Makes the delivery window track all records up to this offset. Only a tracked record can have a due time that differs from
   * the one in the log.
   */
  async #admit(offset: number): Promise<Outcome> {
    const { window, clock, stableEndOffset } = this.#source
    if (offset < window.nextOffset) return DONE
    if (offset >= stableEndOffset()) return notYet('it lies behind an open transaction')
    const nowMs = clock.wallTimeMs()
    window.expire()
    const isCrowded = (): boolean => window.ranges.count(RecordState.AVAILABLE) >= WAITING_RECORDS_MAX
    await readAhead(this.#source, nowMs, () => offset < window.nextOffset || isCrowded())
    if (offset < window.nextOffset) return DONE
    if (window.awaitsOverdue) return notYet('due jobs of the ordered queue must start first')
    if (!isCrowded() && window.freeWaitingCount > 0) return notYet('the jobs before it are still being read')
    return failure(
      'POLICY_VIOLATION',
      'too many jobs before it wait for a worker. Try again when they have run',
    )
  }

  /** The records that have a not-before time. @returns Null if the log cannot be read at the moment. */
  async #readDelayed(startOffset: number, endOffset: number): Promise<DelayedRecord[] | null> {
    const { partition, read } = this.#source
    const records: DelayedRecord[] = []
    for (let offset = Math.max(startOffset, partition.startOffset); offset < endOffset;) {
      const slice = await read(offset)
      if (slice === null) return null
      for (const batch of slice.batches)
        for (let index = batch.indexOf(offset), end = batch.indexOf(endOffset); index < end; index++)
          if (batch.dueAt(index) > 0)
            records.push({ offset: batch.offsetAt(index), dueMs: batch.dueAt(index) })
      offset = slice.endOffset
    }
    return records
  }
}
