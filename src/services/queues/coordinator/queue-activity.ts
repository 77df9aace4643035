/**
 * What a coordinator has seen of one share partition: its attempts, and since when its records are ready. Nothing here is stored.
 * It survives a change of the partition's leader, and starts from zero when the group's coordinator moves.
 */
import type { RequestOf } from '../../../protocol/apis.ts'
import {
  gapsOf,
  hasStarted,
  plainRange,
  RecordRanges,
  RecordState,
  type OffsetSpan,
} from '../../../queue-model/record-ranges.ts'
import type { StoredState } from '../../groups/state/share/stored-state.ts'
import { emptyReport, type AttemptReport } from '../partition/attempts.ts'

const { AVAILABLE, ACQUIRED, DELAYED, FINISHED, PACKED } = RecordState
/** The most ranges whose times are kept. Further retries count as ready from `sinceMs` on. */
const READY_RANGES_MAX = 10_000

/** The progress of a search in the log for the record that is ready first. It is valid while the state and the log start are the same. */
export interface ReadyScan {
  readonly head: StoredState['head']
  readonly logStartOffset: number
  nextOffset: number
  /** Wall clock, and possibly in the future; Infinity if no record was found. */
  readyMs: number
  /** Whether no later record can be ready earlier. */
  isFinal: boolean
}

export class QueueActivity {
  readonly totals = emptyReport()
  /** When the counting began, on the wall clock. */
  readonly sinceMs: number
  /** When an attempt last began or ended, on the wall clock; `sinceMs` if none has. */
  activeMs: number
  scan: ReadyScan | null = null
  #ownerId = ''
  /** In `dueMs`, when available records left a delay or a lock. The state does not keep that time. */
  #readyTimes = new RecordRanges()

  constructor(nowMs: number) {
    this.sinceMs = this.activeMs = nowMs
  }

  /** Call this before the write changes the state. */
  noteWrite(
    state: StoredState,
    write: Omit<RequestOf<'WriteShareState'>, 'attempts'>,
    attempts: AttemptReport,
    nowMs: number,
  ): void {
    const { ownerId, ranges } = write
    if (ownerId !== state.head.ownerId || write.sequence <= state.head.sequence) return
    if (attempts.number > (ownerId === this.#ownerId ? this.totals.number : 0)) {
      addReport(this.totals, attempts)
      this.totals.number = attempts.number
      this.#ownerId = ownerId
      this.activeMs = nowMs
    }
    // Forget the times after a reset of the offsets.
    if (state.ranges.all.length === 0 && this.#readyTimes.all.length > 0)
      this.#readyTimes = new RecordRanges()
    const times = this.#readyTimes
    for (const range of ranges) {
      if (range.state === ACQUIRED || range.startOffset >= range.endOffset) continue
      if (range.state !== AVAILABLE) {
        if (times.all.length > 0) times.set(plainRange(range, FINISHED))
        continue
      }
      for (const before of state.ranges.withRetries(range)) {
        const wasDelayed = before.state === DELAYED || before.state === PACKED
        const hasFailed = before.state === ACQUIRED && before.deliveryCount <= range.deliveryCount
        if ((wasDelayed || hasFailed) && times.all.length < READY_RANGES_MAX)
          times.set({
            ...plainRange(before, DELAYED),
            dueMs: Math.min(wasDelayed ? before.dueMs : nowMs, nowMs),
          })
      }
    }
  }

  /**
   * @returns The earliest time from which a waiting record is ready, as far as it is known without the log, and the offsets of the
   * records whose times only the log has.
   */
  findReady(state: StoredState): { readyMs: number; spans: OffsetSpan[] } {
    const { ranges, head, logStartOffset } = state
    const spans: OffsetSpan[] = []
    let readyMs = ranges.retries.endOffset > logStartOffset ? ranges.retries.dueMs : Infinity
    for (const { endOffset, dueMs } of state.spans)
      if (endOffset > logStartOffset) readyMs = Math.min(readyMs, dueMs)
    for (const range of ranges.within({ startOffset: logStartOffset, endOffset: Infinity })) {
      if (range.state === DELAYED) readyMs = Math.min(readyMs, range.dueMs)
      if (range.state !== AVAILABLE) continue
      const known = this.#readyTimes.within(range)
      for (const { dueMs } of known) readyMs = Math.min(readyMs, dueMs)
      for (const gap of gapsOf(range, known))
        if (hasStarted(range)) readyMs = Math.min(readyMs, this.sinceMs)
        else spans.push(gap)
    }
    const unread = {
      startOffset: Math.max(head.nextOffset, logStartOffset),
      endOffset: Number.MAX_SAFE_INTEGER,
    }
    return { readyMs, spans: spans.concat(gapsOf(unread, ranges.marks.within(unread))) }
  }
}

export function addReport(totals: AttemptReport, report: AttemptReport): void {
  totals.completedCount += report.completedCount
  totals.failedCount += report.failedCount
  for (const name of ['waits', 'runs'] as const) {
    const [sum, { sumMs, counts }] = [totals[name], report[name]]
    sum.sumMs += sumMs
    for (let index = 0; index < sum.counts.length; index++) sum.counts[index]! += counts[index] ?? 0
  }
}
