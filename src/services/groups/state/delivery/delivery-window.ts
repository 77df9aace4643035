/**
 * The delivery state of one share partition on its leader (KIP-932): which records are locked by which member, which wait, and
 * how often each was delivered. Synchronous; the caller reads the log and stores the changes.
 *
 *   log ─ admit ─► available ─ acquire ─► acquired ─ accept ──────────────────────────────────► finished
 *            │      ▲     ▲                │ │  └─── reject ──────────► rejected ──┐               ▲
 *            ▼      │     └────────────────┘ └────── at the limit ────► exhausted ─┴─ dead letter ─┘
 *           delayed ┘ ◄─ with backoff ── release, lock expiry
 *
 * Invariants:
 * - Every offset below `nextOffset` is in one range, waits in a delay span or is finished, and a finished offset never returns.
 * - Only an available record is acquired, and only the holder of an unexpired lock acknowledges it.
 * - With a dead-letter topic, a failed record is finished only by `deadLettered`.
 * - A record whose delivery is lost, by lock expiry or the end of a session, is a suspect before its last delivery.
 */
import type { Clock } from '../../../../env/index.ts'
import type { ShareConfig } from '../../../../metadata/config-share.ts'
import { ACKNOWLEDGE_TYPES } from '../../../../protocol/messages/share-acknowledge.ts'
import { cannotAcknowledge, runsOf } from './acknowledgements.ts'
import type { Acknowledgement, AcknowledgementBatch, ShareFailure } from './acknowledgements.ts'
import { DelaySpans } from './delay-spans.ts'
import type { DelayedRecord, DelaySpan } from './delay-spans.ts'
import {
  isBackoff,
  plainRange,
  RecordRanges,
  RecordState,
  sizeOf,
  withStorableReasons,
} from './record-ranges.ts'
import type { OffsetSpan, RecordRange } from './record-ranges.ts'

const { AVAILABLE, ACQUIRED, DELAYED, REJECTED, EXHAUSTED, FINISHED } = RecordState

/**
 * No new record is admitted while this many are delayed outside spans or await dead-lettering; a range in backoff counts as one.
 * It bounds a snapshot.
 */
export const WAITING_RECORDS_MAX = 10_000
/** With this many ranges, a backoff ends at a multiple of one of its `BACKOFF_STEPS`, so that neighbours merge. */
const EXACT_BACKOFFS_MAX = 1000
const BACKOFF_STEPS = 16
/** With this many delayed records in ranges, further ones wait in delay spans. */
const TRACKED_DELAYS_MAX = 2000
/** Records that are not due yet and are taken from all spans together, so that a span is not read again for each record. */
const LOOKAHEAD_RECORDS = 4000
/** Records that one reading of a span hands over. No span is read while half as many are available. */
export const PROMOTED_RECORDS_MAX = 4096
/** Failure reasons are kept for this many records that await dead-lettering. */
const REASONS_MAX = 2048
/** How soon a step of the wall clock is noticed while records wait for it, in ms. */
const WALL_CHECK_MS = 1000

const LOCK_EXPIRED = 'The lock expired before the worker acknowledged the record.'
const SESSION_ENDED = 'The worker crashed or disconnected while it held the record.'

/** Locks expire at multiples of this, in ms, so that those of consecutive batches merge into one range. */
const LOCK_STEP_MS = 50

export interface WindowPorts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallTimeMs'>
  readonly config: () => ShareConfig
  /** Whether delay spans may be stored. Default false. */
  readonly allowsSpans?: () => boolean
}

export class DeliveryWindow {
  readonly #ports: WindowPorts
  readonly #ranges = new RecordRanges()
  readonly spans: DelaySpans
  #nextOffset: number
  /** Offsets that changed since the last `takeChanges`. */
  #changed: OffsetSpan[] = []
  /** Monotonic; no lock or backoff ends earlier. */
  #lockDueMs = Infinity
  /** Wall clock; no not-before time is earlier. */
  #delayDueMs = Infinity

  /** Stored locks get a whole lock duration from now, so they outlast what the previous leader promised on its own clock. */
  constructor(
    ports: WindowPorts,
    nextOffset: number,
    stored: readonly RecordRange[],
    spans: readonly DelaySpan[] = [],
  ) {
    this.#ports = ports
    this.spans = new DelaySpans(spans)
    this.#nextOffset = nextOffset
    const dueMs = this.#lockExpiryMs()
    for (const range of stored)
      this.#place(range.state === ACQUIRED ? { ...range, dueMs } : this.#loaded(range))
  }

  /** The first offset that has not been admitted. */
  get nextOffset(): number {
    return this.#nextOffset
  }

  /** The first unfinished offset: Kafka's share-partition start offset. */
  get startOffset(): number {
    return Math.min(
      this.#ranges.all[0]?.startOffset ?? this.#nextOffset,
      this.spans.all[0]?.startOffset ?? Infinity,
    )
  }

  get ranges(): Omit<RecordRanges, 'set'> {
    return this.#ranges
  }

  get hasChanges(): boolean {
    return this.#changed.length > 0 || this.spans.hasChanges
  }

  /** How many more records may be locked. */
  get freeLockCount(): number {
    return Math.max(0, this.#ports.config().recordLocksMax - this.#ranges.count(ACQUIRED))
  }

  /** How many more records may wait. */
  get freeWaitingCount(): number {
    if (this.spans.isFull) return 0
    return Math.max(0, WAITING_RECORDS_MAX - this.#waitingCount())
  }

  /**
   * No record from this offset on may be delivered now. Verdicts can split a range into one per record, so with many ranges only
   * the oldest records are delivered.
   */
  get deliveryEndOffset(): number {
    if (this.#ranges.all.length < WAITING_RECORDS_MAX) return Infinity
    let leftCount = WAITING_RECORDS_MAX
    for (const range of this.#ranges.all) {
      if (range.state !== AVAILABLE && range.state !== ACQUIRED && !isBackoff(range)) continue
      if (sizeOf(range) >= leftCount) return range.startOffset + leftCount
      leftCount -= sizeOf(range)
    }
    return Infinity
  }

  /** The time until `expire` or `findDueSpan` may have work; Infinity if they have none. */
  get dueInMs(): number {
    const { clock } = this.#ports
    const lockMs = this.#lockDueMs - clock.monotonicMs()
    const wallDueMs = Math.min(this.#delayDueMs, this.#canPromote() ? this.spans.dueMs : Infinity)
    return wallDueMs === Infinity ? lockMs : Math.min(lockMs, wallDueMs - clock.wallTimeMs(), WALL_CHECK_MS)
  }

  /** Where to read the log for deliverable records from `fromOffset` on; null if there can be none. */
  findReadOffset(fromOffset: number): number | null {
    if (this.freeLockCount === 0) return null
    const available = this.#ranges.findFirst(AVAILABLE, fromOffset)
    const offset = available ?? (this.freeWaitingCount > 0 ? this.#nextOffset : null)
    return offset !== null && offset < this.deliveryEndOffset ? offset : null
  }

  /** Admits the records from `nextOffset` up to `endOffset`. @param notBeforeMs - Wall clock; 0 for no delay. */
  admit(endOffset: number, notBeforeMs = 0): void {
    if (endOffset <= this.#nextOffset) return
    const range = plainRange({ startOffset: this.#nextOffset, endOffset }, AVAILABLE)
    this.#nextOffset = endOffset
    this.#set(notBeforeMs > 0 ? { ...range, state: DELAYED, dueMs: notBeforeMs } : range)
  }

  /** Must see each new record that has a not-before time. It admits a delayed one, with those before it. */
  offer(record: DelayedRecord, nowMs: number): void {
    const { offset, dueMs } = record
    if (offset < this.#nextOffset) return
    const mayStartSpan =
      this.#ranges.count(DELAYED) >= TRACKED_DELAYS_MAX && this.#ports.allowsSpans?.() === true
    const isInSpan = this.spans.offer(record, nowMs, mayStartSpan)
    if (!isInSpan && dueMs <= nowMs) return
    this.admit(offset)
    if (isInSpan) this.#nextOffset = offset + 1
    else this.admit(offset + 1, dueMs)
  }

  /** The next span after `startOffset`, in a circle, that has due records which the window can take. */
  findDueSpan(startOffset: number): DelaySpan | null {
    if (this.spans.all.length === 0 || !this.#canPromote()) return null
    const nowMs = this.#ports.clock.wallTimeMs()
    const due = this.spans.dueMs > nowMs ? [] : this.spans.all.filter(({ dueMs }) => dueMs <= nowMs)
    return due.find((span) => span.startOffset > startOffset) ?? due[0] ?? null
  }

  /**
   * Takes over the first records of a span that was just read.
   *
   * @param earliest - Its first waiting records by time, then offset: all, or more than `PROMOTED_RECORDS_MAX`.
   */
  promote(span: DelaySpan, earliest: readonly DelayedRecord[], waitingCount: number): void {
    if (span.recordCount === 0) return
    const nowMs = Math.floor(this.#ports.clock.wallTimeMs())
    // New records still join an open span, so its cut must not lie in the future.
    const isOpen = span.endOffset > this.#nextOffset
    const freeCount = TRACKED_DELAYS_MAX + LOOKAHEAD_RECORDS - this.#ranges.count(DELAYED)
    const aheadCount = Math.max(0, Math.min(freeCount, Math.ceil(LOOKAHEAD_RECORDS / this.spans.all.length)))
    const dueCount = earliest.findLastIndex(({ dueMs }) => dueMs <= nowMs) + 1
    const taken = earliest.slice(0, Math.min(PROMOTED_RECORDS_MAX, dueCount + (isOpen ? 0 : aheadCount)))
    for (const { offset, dueMs } of taken) {
      const range = plainRange({ startOffset: offset, endOffset: offset + 1 }, AVAILABLE)
      this.#set(dueMs <= nowMs ? range : { ...range, state: DELAYED, dueMs })
    }
    const first = earliest[taken.length]
    const cut =
      first === undefined || (isOpen && first.dueMs > nowMs) ? { dueMs: nowMs + 1, offset: 0 } : first
    this.spans.advance(span, cut, first, waitingCount - taken.length)
  }

  /** Finishes the records that the log has deleted. */
  skipBelow(logStartOffset: number): void {
    this.skip({ startOffset: 0, endOffset: logStartOffset })
    this.spans.dropBelow(logStartOffset, this.#nextOffset)
  }

  /** Finishes offsets that hold nothing to deliver: gaps, markers, aborted or deleted records. Locks and dead letters stay. */
  skip(span: OffsetSpan): void {
    for (const range of this.#ranges.within(span))
      if (range.state === AVAILABLE || range.state === DELAYED) this.#finish(range)
    if (span.startOffset > this.#nextOffset || span.endOffset <= this.#nextOffset) return
    this.#finish({ startOffset: this.#nextOffset, endOffset: span.endOffset })
    this.#nextOffset = span.endOffset
  }

  /** Forgets the offsets from `endOffset` on, because the log ends there and will reuse them. */
  truncate(endOffset: number): void {
    if (endOffset >= this.#nextOffset) return
    this.spans.endAt(endOffset)
    this.#finish({ startOffset: endOffset, endOffset: this.#nextOffset })
    this.#nextOffset = endOffset
  }

  /** Locks up to `countMax` available records of the span. */
  acquire(memberId: string, span: OffsetSpan, countMax: number): RecordRange[] {
    const acquired: RecordRange[] = []
    const dueMs = this.#lockExpiryMs()
    let leftCount = Math.min(countMax, this.freeLockCount)
    for (const range of this.#ranges.within(span)) {
      if (leftCount <= 0) break
      if (range.state !== AVAILABLE) continue
      const locked: RecordRange = {
        startOffset: range.startOffset,
        endOffset: Math.min(range.endOffset, range.startOffset + leftCount),
        state: ACQUIRED,
        deliveryCount: range.deliveryCount + 1,
        memberId,
        dueMs,
        isSuspect: range.isSuspect,
        reason: '',
      }
      this.#set(locked)
      acquired.push(locked)
      leftCount -= sizeOf(locked)
    }
    return acquired
  }

  /** Restarts the locks of an acquisition as it is sent. @returns Its parts that are still locked. */
  confirm(acquired: readonly RecordRange[]): RecordRange[] {
    const dueMs = this.#lockExpiryMs()
    const held = this.#stillHeld(acquired)
    for (const range of held) this.#place({ ...range, dueMs })
    return held
  }

  /** Undoes an acquisition that was never sent, so that it does not count as a delivery. */
  cancel(acquired: readonly RecordRange[]): void {
    for (const range of this.#stillHeld(acquired))
      this.#set({ ...availableAgain(range), deliveryCount: range.deliveryCount - 1 })
  }

  /** Applies all of the batches, which `findBatchFailure` has passed, or none. Call `expire` first. */
  acknowledge(memberId: string, batches: readonly AcknowledgementBatch[]): ShareFailure | null {
    const { startOffset } = this
    const runs: Acknowledgement[] = []
    for (const batch of batches) {
      // As in Kafka, acknowledging what lies below the start offset succeeds and does nothing.
      if (batch.lastOffset < startOffset) continue
      if (batch.lastOffset >= this.#nextOffset) {
        const error = startOffset < this.#nextOffset ? 'INVALID_REQUEST' : 'INVALID_RECORD_STATE'
        return cannotAcknowledge(error, `offset ${batch.lastOffset} has not been delivered`)
      }
      for (const run of runsOf(batch, startOffset)) {
        const cause = this.#findObstacle(memberId, run, runs.at(-1))
        if (cause !== null) return cannotAcknowledge('INVALID_RECORD_STATE', cause)
        runs.push(run)
      }
    }
    for (const run of runs) for (const range of this.#ranges.within(run)) this.#apply(range, run)
    return null
  }

  /** Releases the locks of a member whose session has ended, without backoff. */
  releaseAll(memberId: string): void {
    for (const range of this.#ranges.all.filter((each) => each.memberId === memberId))
      this.#lose(range, 0, SESSION_ENDED)
  }

  /** Ends the locks and delays that are due. @returns Whether any was. */
  expire(): boolean {
    if (this.dueInMs > 0) return false
    const nowMs = this.#ports.clock.monotonicMs()
    const wallMs = this.#ports.clock.wallTimeMs()
    const due: RecordRange[] = []
    this.#lockDueMs = this.#delayDueMs = Infinity
    for (const range of this.#ranges.all) {
      if (range.state !== ACQUIRED && range.state !== DELAYED) continue
      if (range.dueMs <= (isNotBefore(range) ? wallMs : nowMs)) due.push(range)
      else this.#noteDue(range)
    }
    for (const range of due) {
      if (range.state === ACQUIRED) this.#lose(range, this.#backoffMs(range), LOCK_EXPIRED)
      else this.#set(availableAgain(range))
    }
    return due.length > 0
  }

  /** Finishes failed records whose copies are committed in the dead-letter topic. */
  deadLettered(span: OffsetSpan): void {
    this.#finish(span)
  }

  /** The present state of every offset that changed since the last call, in the form that is stored. */
  takeChanges(): RecordRange[] {
    const changes: RecordRange[] = []
    for (const span of union(this.#changed)) {
      let offset = span.startOffset
      for (const range of this.#ranges.within(span)) {
        if (offset < range.startOffset)
          changes.push(plainRange({ startOffset: offset, endOffset: range.startOffset }, FINISHED))
        changes.push(this.#stored(range))
        offset = range.endOffset
      }
      if (offset < span.endOffset)
        changes.push(plainRange({ startOffset: offset, endOffset: span.endOffset }, FINISHED))
    }
    this.#changed = []
    return withStorableReasons(changes)
  }

  /** Makes the next `takeChanges` include offsets whose write may have failed. */
  restoreChanges(spans: readonly OffsetSpan[]): void {
    this.#changed = union([...this.#changed, ...spans])
  }

  #findObstacle(
    memberId: string,
    run: Acknowledgement,
    previous: Acknowledgement | undefined,
  ): string | null {
    if (previous !== undefined && run.startOffset < previous.endOffset)
      return `offset ${run.startOffset} is acknowledged twice`
    let offset = run.startOffset
    for (const range of this.#ranges.within(run)) {
      if (range.startOffset > offset || range.memberId !== memberId) break
      offset = range.endOffset
    }
    if (offset < run.endOffset) return `this member holds no lock on offset ${offset}; it may have expired`
    if (run.type === ACKNOWLEDGE_TYPES.renew && !this.#ports.config().allowsRenewal)
      return 'lock renewal is not enabled for the group (share.renew.acknowledge.enable)'
    return null
  }

  #apply(range: RecordRange, { type, reason }: Acknowledgement): void {
    if (type === ACKNOWLEDGE_TYPES.renew) this.#place({ ...range, dueMs: this.#lockExpiryMs() })
    else if (type === ACKNOWLEDGE_TYPES.release) this.#release(range, this.#backoffMs(range), reason)
    else if (type === ACKNOWLEDGE_TYPES.reject) this.#fail(range, REJECTED, reason)
    else this.#finish(range)
  }

  /** The worker gave no verdict. Any of the records that it held may have crashed or blocked it. */
  #lose(range: RecordRange, backoffMs: number, reason: string): void {
    const limit = this.#ports.config().deliveryCountLimit
    const isSuspect = range.deliveryCount >= Math.min(throttleThreshold(limit), limit - 1)
    this.#release({ ...range, isSuspect }, backoffMs, reason)
  }

  #release(range: RecordRange, backoffMs: number, reason: string): void {
    const { config } = this.#ports
    const available = availableAgain(range)
    if (range.deliveryCount >= config().deliveryCountLimit) this.#fail(range, EXHAUSTED, reason)
    else if (backoffMs === 0) this.#set(available)
    else this.#backOff(available, backoffMs)
  }

  #backOff(range: RecordRange, backoffMs: number): void {
    const stepMs = this.#ranges.all.length < EXACT_BACKOFFS_MAX ? 1 : Math.ceil(backoffMs / BACKOFF_STEPS)
    const dueMs = Math.ceil((this.#ports.clock.monotonicMs() + backoffMs) / stepMs) * stepMs
    this.#place({ ...range, state: DELAYED, dueMs })
    // All of the merged range: parts that are converted to the wall clock separately would not merge in the stored state.
    this.#changed.push(this.#ranges.at(range.startOffset))
  }

  #fail(range: RecordRange, state: number, reason: string): void {
    const failed = plainRange(range, state, range.deliveryCount)
    if (this.#ports.config().deadLetterTopic === '') this.#finish(range)
    else this.#set(this.#ranges.deadLetterCount < REASONS_MAX ? { ...failed, reason } : failed)
  }

  #canPromote(): boolean {
    return (
      this.#ranges.count(AVAILABLE) < PROMOTED_RECORDS_MAX / 2 && this.#waitingCount() < WAITING_RECORDS_MAX
    )
  }

  /** A leader of the previous release has no `deliveryEndOffset`, so every record counts until the upgrade is finished. */
  #waitingCount(): number {
    const mergedCount = this.#ports.allowsSpans?.() === true ? this.#ranges.mergedBackoffCount : 0
    return this.#ranges.count(DELAYED) - mergedCount + this.#ranges.deadLetterCount
  }

  #stored(range: RecordRange): RecordRange {
    if (range.state === ACQUIRED) return { ...range, dueMs: 0 }
    if (range.state !== DELAYED || isNotBefore(range)) return range
    const { clock } = this.#ports
    return { ...range, dueMs: Math.ceil(range.dueMs - clock.monotonicMs() + clock.wallTimeMs()) }
  }

  /** A backoff lasts at most its whole duration from now, whatever the clock that stored it showed. */
  #loaded(range: RecordRange): RecordRange {
    if (range.state !== DELAYED || isNotBefore(range)) return range
    const { clock } = this.#ports
    const leftMs = Math.min(range.dueMs - clock.wallTimeMs(), this.#backoffMs(range))
    return { ...range, dueMs: Math.ceil(clock.monotonicMs()) + leftMs }
  }

  #finish(span: OffsetSpan): void {
    this.#set(plainRange(span, FINISHED))
  }

  #stillHeld(acquired: readonly RecordRange[]): RecordRange[] {
    return acquired.flatMap((lock) =>
      this.#ranges
        .within(lock)
        .filter((range) => range.memberId === lock.memberId && range.deliveryCount === lock.deliveryCount),
    )
  }

  #backoffMs({ deliveryCount }: RecordRange): number {
    const { retryBackoffMs, retryBackoffMsMax } = this.#ports.config()
    return Math.min(retryBackoffMs * 2 ** (deliveryCount - 1), Math.max(retryBackoffMs, retryBackoffMsMax))
  }

  #lockExpiryMs(): number {
    const expiryMs = this.#ports.clock.monotonicMs() + this.#ports.config().lockDurationMs
    return Math.ceil(expiryMs / LOCK_STEP_MS) * LOCK_STEP_MS
  }

  #set(range: RecordRange): void {
    this.#place(range)
    this.#changed.push(range)
  }

  /** Without marking a change: the expiry of a lock is not stored. */
  #place(range: RecordRange): void {
    this.#ranges.set(range)
    this.#noteDue(range)
  }

  #noteDue(range: RecordRange): void {
    const { state, dueMs } = range
    if (isNotBefore(range)) this.#delayDueMs = Math.min(this.#delayDueMs, dueMs)
    else if (state === ACQUIRED || state === DELAYED) this.#lockDueMs = Math.min(this.#lockDueMs, dueMs)
  }
}

/** Deliveries after which a record that keeps failing is delivered in smaller sets; Kafka's threshold. */
export function throttleThreshold(deliveryCountLimit: number): number {
  return Math.max(2, Math.ceil(deliveryCountLimit / 2))
}

/** Any other delay is a backoff. */
function isNotBefore({ state, deliveryCount }: RecordRange): boolean {
  return state === DELAYED && deliveryCount === 0
}

function availableAgain(range: RecordRange): RecordRange {
  return { ...range, state: AVAILABLE, memberId: '', dueMs: 0 }
}

function union(spans: readonly OffsetSpan[]): OffsetSpan[] {
  const merged: { startOffset: number; endOffset: number }[] = []
  for (const { startOffset, endOffset } of spans.toSorted((a, b) => a.startOffset - b.startOffset)) {
    const last = merged.at(-1)
    if (last !== undefined && startOffset <= last.endOffset)
      last.endOffset = Math.max(last.endOffset, endOffset)
    else merged.push({ startOffset, endOffset })
  }
  return merged
}
