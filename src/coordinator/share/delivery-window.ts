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
 * - Every offset below `nextOffset` is in one range or finished, and a finished offset never returns.
 * - Only an available record is acquired, and only the holder of an unexpired lock acknowledges it.
 * - With a dead-letter topic, a failed record is finished only by `deadLettered`.
 */
import type { Clock } from '../../env/index.ts'
import type { ShareConfig } from '../../metadata/config-share.ts'
import { ACKNOWLEDGE_TYPES } from '../../protocol/messages/share-acknowledge.ts'
import { cannotAcknowledge, runsOf } from './acknowledgements.ts'
import type { Acknowledgement, AcknowledgementBatch, ShareFailure } from './acknowledgements.ts'
import { plainRange, RecordRanges, RecordState, sizeOf } from './record-ranges.ts'
import type { OffsetSpan, RecordRange } from './record-ranges.ts'

const { AVAILABLE, ACQUIRED, DELAYED, REJECTED, EXHAUSTED, FINISHED } = RecordState

/** No new record is admitted while this many are delayed or await dead-lettering. It keeps a snapshot below about 1 MiB. */
export const WAITING_RECORDS_MAX = 10_000

/** Locks expire at multiples of this, in ms, so that those of consecutive batches merge into one range. */
const LOCK_STEP_MS = 50

export interface WindowPorts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallTimeMs'>
  readonly config: () => ShareConfig
}

export class DeliveryWindow {
  readonly #ports: WindowPorts
  readonly #ranges = new RecordRanges()
  #nextOffset: number
  /** Offsets that changed since the last `takeChanges`. */
  #changed: OffsetSpan[] = []
  /** Monotonic; no lock expires earlier. */
  #lockDueMs = Infinity
  /** Wall clock; no delay ends earlier. */
  #delayDueMs = Infinity

  /** Stored locks get a whole lock duration from now, so they outlast what the previous leader promised on its own clock. */
  constructor(ports: WindowPorts, nextOffset: number, stored: readonly RecordRange[]) {
    this.#ports = ports
    this.#nextOffset = nextOffset
    const dueMs = this.#lockExpiryMs()
    for (const range of stored) this.#place(range.state === ACQUIRED ? { ...range, dueMs } : range)
  }

  /** The first offset that has not been admitted. */
  get nextOffset(): number {
    return this.#nextOffset
  }

  /** The first unfinished offset: Kafka's share-partition start offset. */
  get startOffset(): number {
    return this.#ranges.all[0]?.startOffset ?? this.#nextOffset
  }

  get ranges(): Omit<RecordRanges, 'set'> {
    return this.#ranges
  }

  get hasChanges(): boolean {
    return this.#changed.length > 0
  }

  /** How many more records may be locked. */
  get freeLockCount(): number {
    return Math.max(0, this.#ports.config().recordLocksMax - this.#ranges.count(ACQUIRED))
  }

  /** How many more records may wait. */
  get freeWaitingCount(): number {
    return Math.max(0, WAITING_RECORDS_MAX - this.#ranges.count(DELAYED) - this.#ranges.deadLetterCount)
  }

  /** The time until `expire` may have work; Infinity if it has none. */
  get dueInMs(): number {
    const { clock } = this.#ports
    return Math.min(this.#lockDueMs - clock.monotonicMs(), this.#delayDueMs - clock.wallTimeMs())
  }

  /** Where to read the log for deliverable records from `fromOffset` on; null if there can be none. */
  findReadOffset(fromOffset: number): number | null {
    if (this.freeLockCount === 0) return null
    const available = this.#ranges.findFirst(AVAILABLE, fromOffset)
    return available ?? (this.freeWaitingCount > 0 ? this.#nextOffset : null)
  }

  /** Admits the records from `nextOffset` up to `endOffset`. @param notBeforeMs - Wall clock; 0 for no delay. */
  admit(endOffset: number, notBeforeMs = 0): void {
    if (endOffset <= this.#nextOffset) return
    const range = plainRange({ startOffset: this.#nextOffset, endOffset }, AVAILABLE)
    this.#nextOffset = endOffset
    this.#set(notBeforeMs > 0 ? { ...range, state: DELAYED, dueMs: notBeforeMs } : range)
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
      this.#set(plainRange(range, AVAILABLE, range.deliveryCount - 1))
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
    for (const run of runs) for (const range of this.#ranges.within(run)) this.#apply(range, run.type)
    return null
  }

  /** Releases the locks of a member whose session has ended, without backoff. */
  releaseAll(memberId: string): void {
    for (const range of this.#ranges.all.filter((each) => each.memberId === memberId)) this.#release(range, 0)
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
      if (range.dueMs <= (range.state === ACQUIRED ? nowMs : wallMs)) due.push(range)
      else this.#noteDue(range)
    }
    for (const range of due) {
      if (range.state === ACQUIRED) this.#release(range, this.#backoffMs(range))
      else this.#set(plainRange(range, AVAILABLE, range.deliveryCount))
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
        changes.push(range.state === ACQUIRED ? { ...range, dueMs: 0 } : range)
        offset = range.endOffset
      }
      if (offset < span.endOffset)
        changes.push(plainRange({ startOffset: offset, endOffset: span.endOffset }, FINISHED))
    }
    this.#changed = []
    return changes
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

  #apply(range: RecordRange, type: number): void {
    if (type === ACKNOWLEDGE_TYPES.renew) this.#place({ ...range, dueMs: this.#lockExpiryMs() })
    else if (type === ACKNOWLEDGE_TYPES.release) this.#release(range, this.#backoffMs(range))
    else if (type === ACKNOWLEDGE_TYPES.reject) this.#fail(range, REJECTED)
    else this.#finish(range)
  }

  #release(range: RecordRange, backoffMs: number): void {
    const { clock, config } = this.#ports
    const available = plainRange(range, AVAILABLE, range.deliveryCount)
    if (range.deliveryCount >= config().deliveryCountLimit) this.#fail(range, EXHAUSTED)
    else if (backoffMs === 0) this.#set(available)
    else this.#set({ ...available, state: DELAYED, dueMs: Math.ceil(clock.wallTimeMs() + backoffMs) })
  }

  #fail(range: RecordRange, state: number): void {
    if (this.#ports.config().deadLetterTopic === '') this.#finish(range)
    else this.#set(plainRange(range, state, range.deliveryCount))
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

  #noteDue({ state, dueMs }: RecordRange): void {
    if (state === ACQUIRED) this.#lockDueMs = Math.min(this.#lockDueMs, dueMs)
    if (state === DELAYED) this.#delayDueMs = Math.min(this.#delayDueMs, dueMs)
  }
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
