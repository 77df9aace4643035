/**
 * Counts and times the attempts of a share partition on its leader. The counts travel to the coordinator with the writes of the
 * delivery state. Data plane: an attempt costs one entry of a map, for as long as its lock lasts.
 */
import type { Clock } from '../../../env/index.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import { JOB_BOUNDS_MS } from '../../../protocol/messages/share-state.ts'
import type { OffsetSpan, RecordRange } from '../../../queue-model/record-ranges.ts'
import type { AttemptEnd } from '../delivery/delivery-window.ts'
import type { IndexedBatch } from './indexed-batch.ts'

export type AttemptReport = RequestOf<'WriteShareState'>['attempts']
export type Durations = AttemptReport['waits']

/** The most moved jobs whose new due times are remembered. The wait of an earlier one counts from the time in its record. */
const MOVES_MAX = 10_000

const NO_DURATIONS: Durations = { sumMs: 0, counts: [] }
const NO_REPORT: AttemptReport = {
  number: 0,
  completedCount: 0,
  failedCount: 0,
  waits: NO_DURATIONS,
  runs: NO_DURATIONS,
}

export function emptyReport(): AttemptReport {
  const none = (): Durations => ({ sumMs: 0, counts: new Array<number>(JOB_BOUNDS_MS.length + 1).fill(0) })
  return { number: 0, completedCount: 0, failedCount: 0, waits: none(), runs: none() }
}

export class Attempts {
  readonly #clock: Clock
  /** By offset. `startMs` is on the monotonic clock. `waitMs` is negative for a retry, and for a record without a timestamp. */
  readonly #running = new Map<number, { readonly startMs: number; readonly waitMs: number }>()
  readonly #moves = new Map<number, number>()
  /** What has happened since the last report, or null if nothing has. */
  #next: AttemptReport | null = null
  /** The report that the coordinator has not confirmed. It is sent again under the same number, so that it counts once. */
  #sent: AttemptReport | null = null
  #reportCount = 0
  #isRepeated = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * @param addedMs - The timestamp of the records' batch.
   * @param batch - The batch with its not-before times, or null if those do not apply.
   */
  begin(
    { startOffset, endOffset, deliveryCount }: RecordRange,
    addedMs: number,
    batch: IndexedBatch | null,
  ): void {
    const nowMs = this.#clock.wallTimeMs()
    let attempt = { startMs: this.#clock.monotonicMs(), waitMs: -1 }
    let index = batch?.indexOf(startOffset) ?? 0
    this.#next ??= emptyReport()
    for (let offset = startOffset; offset < endOffset; offset++) {
      const dueMs = batch?.offsetAt(index) === offset ? batch.dueAt(index++) : 0
      const readyMs = this.#moves.get(offset) ?? Math.max(addedMs, dueMs)
      const waitMs = deliveryCount > 1 || readyMs <= 0 ? -1 : Math.max(0, nowMs - readyMs)
      if (waitMs !== attempt.waitMs) attempt = { startMs: attempt.startMs, waitMs }
      this.#running.set(offset, attempt)
    }
  }

  /** An attempt that began under an earlier leader is counted, but not timed. @param dueMs - The new time of postponed jobs. */
  end({ startOffset, endOffset }: OffsetSpan, end: AttemptEnd, dueMs?: number): void {
    const nowMs = this.#clock.monotonicMs()
    const report = end === 'unused' ? null : (this.#next ??= emptyReport())
    if (report !== null)
      report[end === 'completed' ? 'completedCount' : 'failedCount'] += endOffset - startOffset
    for (let offset = startOffset; offset < endOffset; offset++) {
      const attempt = this.#running.get(offset)
      this.#running.delete(offset)
      if (dueMs !== undefined) this.move(offset, dueMs)
      if (report === null || attempt === undefined) continue
      if (this.#moves.size > 0) this.#moves.delete(offset)
      record(report.runs, nowMs - attempt.startMs)
      if (attempt.waitMs >= 0) record(report.waits, attempt.waitMs)
    }
  }

  /** @param dueMs - Wall clock. A time in the past means now. */
  move(offset: number, dueMs: number): void {
    this.#moves.set(offset, Math.max(dueMs, this.#clock.wallTimeMs()))
    if (this.#moves.size > MOVES_MAX) this.#moves.delete(this.#moves.keys().next().value!)
  }

  /** The report for the next write. */
  take(): AttemptReport {
    this.#isRepeated = this.#sent !== null
    if (this.#sent !== null || this.#next === null) return this.#sent ?? NO_REPORT
    this.#sent = this.#next
    this.#sent.number = ++this.#reportCount
    this.#next = null
    return this.#sent
  }

  /** Call this when a write has succeeded. @returns Whether a repeated report has kept newer attempts out of it. */
  confirm(): boolean {
    this.#sent = null
    return this.#isRepeated && this.#next !== null
  }
}

function record(durations: Durations, durationMs: number): void {
  let index = 0
  while (index < JOB_BOUNDS_MS.length && durationMs > JOB_BOUNDS_MS[index]!) index++
  durations.counts[index]!++
  durations.sumMs += durationMs
}
