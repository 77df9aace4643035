/**
 * What a worker knows of the most urgent ready record at each of its brokers, in a queue with priorities. This class does no I/O.
 *
 * Invariant (docs/development/jobs-design.md J13): a worker's first slots, and a slot that a slow handler has freed, go to a lower
 * priority only after every other broker has reported since. A freed slot waits for that at most `WAIT_SHARE` of its handler's time.
 */
import type { Clock } from '../../env/index.ts'
import { URGENCY } from '../../protocol/messages/share-fetch.ts'

/** How long a broker's report counts, in ms. A broker that hangs must not hold back the others. */
const REPORT_MS = 1_000
/** How long lower priorities wait for the first report on new partitions, in ms. */
const FIRST_REPORT_MS = 2_000
/** The shortest handler whose slot waits for new reports, in ms. After a faster one, the round trip would cost too much throughput. */
const SLOW_HANDLER_MS = 150
/** The longest wait of a freed slot for reports, as a fraction of its handler's time. It bounds what a slow broker costs. */
const WAIT_SHARE = 1 / 5
/** A waiting probe returns when a record becomes ready. This allows for its response being on the way, in ms. */
const PROBE_LAG_MS = 5
/** The longest wait of a probe while slow handlers free slots, in ms. The broker can then be asked again when the next one ends. */
const PROBE_WAIT_MS = 100
const MOST_URGENT = 0

interface Report {
  urgency: number
  /** When the request for this report was sent. -Infinity while the first report is awaited. */
  sentMs: number
  untilMs: number
  /** Whether a probe waits at the broker. */
  isWatched: boolean
}

export interface Assessment {
  /** The least urgent priority that the session may acquire. */
  readonly urgencyMax: number
  /** Whether another broker has a more urgent record. */
  readonly isOutranked: boolean
  /** How many free slots the session must leave until the other brokers have reported. */
  readonly uncheckedCount: number
  /** The other sessions whose reports have expired. */
  readonly unresponsive: readonly object[]
  /** When the assessment can change without a response. */
  readonly untilMs: number
}

const UNRESTRICTED: Assessment = {
  urgencyMax: URGENCY.noneReady,
  isOutranked: false,
  uncheckedCount: 0,
  unresponsive: [],
  untilMs: Infinity,
}

/** All times are on the monotonic clock. A session is any object that stands for a broker. */
export class Urgencies {
  readonly #clock: Clock
  readonly #wake: () => void
  readonly #reports = new Map<object, Report>()
  /** When slow handlers ended during the last `REPORT_MS`, oldest first, and until when their slots wait for reports. */
  readonly #freed: { readonly atMs: number; readonly untilMs: number }[] = []
  #hasPriorities = false

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
  }

  /** Makes lower priorities wait for the session's report, because it has new partitions. */
  expect(session: object): void {
    const untilMs = this.#clock.monotonicMs() + FIRST_REPORT_MS
    this.#reports.set(session, { urgency: URGENCY.noneReady, sentMs: -Infinity, untilMs, isWatched: false })
  }

  remove(session: object): void {
    if (this.#reports.delete(session) && this.#hasPriorities) this.#wake()
  }

  /** Drops the report of a session that cannot fetch. A first report is still awaited, because a retry may bring it in time. */
  noteFailure(session: object): void {
    const report = this.#reports.get(session)
    if (report?.sentMs === -Infinity) report.isWatched = false
    else this.remove(session)
  }

  /** @param sentMs - When the request was sent; null if the response does not cover all of the session's partitions. */
  noteResponse(session: object, urgency: number, sentMs: number | null): void {
    this.#hasPriorities = urgency !== URGENCY.noPriorities
    if (!this.#hasPriorities) {
      this.#reports.delete(session)
      return
    }
    const nowMs = this.#clock.monotonicMs()
    const before = this.#reports.get(session)
    const isAwaited = before?.sentMs === -Infinity && before.untilMs > nowMs
    if (isAwaited && sentMs === null) this.#reports.set(session, { ...before, urgency, isWatched: false })
    else
      this.#reports.set(session, {
        urgency,
        sentMs: sentMs ?? nowMs,
        untilMs: nowMs + REPORT_MS,
        isWatched: false,
      })
    if (urgency !== before?.urgency || before.sentMs < Math.max(0, this.#lastFreedMs)) this.#wake()
  }

  noteFreed(handlerMs: number): void {
    if (!this.#hasPriorities || handlerMs < SLOW_HANDLER_MS) return
    const nowMs = this.#clock.monotonicMs()
    while ((this.#freed[0]?.atMs ?? nowMs) < nowMs - REPORT_MS) this.#freed.shift()
    this.#freed.push({ atMs: nowMs, untilMs: nowMs + Math.floor(handlerMs * WAIT_SHARE) })
  }

  get #lastFreedMs(): number {
    return this.#freed.at(-1)?.atMs ?? -Infinity
  }

  /** Whether a slow handler has ended since the session last asked its broker. */
  needsReport(session: object): boolean {
    const sentMs = this.#reports.get(session)?.sentMs ?? -Infinity
    return sentMs !== -Infinity && sentMs < this.#lastFreedMs
  }

  /** Notes that the session sends a probe. @returns How long the probe may wait, which is at most `waitMs`. */
  watch(session: object, waitMs: number): number {
    const report = this.#reports.get(session)
    if (report !== undefined) report.isWatched = true
    const isBusy = this.#clock.monotonicMs() - this.#lastFreedMs < REPORT_MS
    return isBusy ? Math.min(waitMs, PROBE_WAIT_MS) : waitMs
  }

  assess(session: object): Assessment {
    if (!this.#hasPriorities) return UNRESTRICTED
    const nowMs = this.#clock.monotonicMs()
    const unresponsive: object[] = []
    let [urgencyMax, checkedMs, untilMs]: [number, number, number] = [URGENCY.noneReady, Infinity, Infinity]
    for (const [other, report] of this.#reports) {
      if (other === session) continue
      if (report.untilMs <= nowMs) {
        unresponsive.push(other)
        continue
      }
      const isWatched = report.isWatched && report.sentMs !== -Infinity
      const knownMs = isWatched ? Math.max(report.sentMs, nowMs - PROBE_LAG_MS) : report.sentMs
      const isBehind = knownMs < this.#lastFreedMs
      urgencyMax = Math.min(urgencyMax, report.urgency)
      checkedMs = Math.min(checkedMs, knownMs)
      untilMs = Math.min(untilMs, isWatched && isBehind ? nowMs + PROBE_LAG_MS : report.untilMs)
    }
    let freedCount = 0
    for (const slot of this.#freed) {
      if (slot.atMs <= checkedMs || slot.untilMs <= nowMs) continue
      freedCount++
      untilMs = Math.min(untilMs, slot.untilMs)
    }
    const uncheckedCount = checkedMs === -Infinity ? Infinity : freedCount
    const own = this.#reports.get(session)?.urgency ?? URGENCY.noneReady
    // Nothing outranks the most urgent priority, so its records need not wait for the reports.
    if (own === MOST_URGENT && uncheckedCount > 0)
      return { ...UNRESTRICTED, urgencyMax: MOST_URGENT, unresponsive, untilMs }
    return { urgencyMax, isOutranked: urgencyMax < own, uncheckedCount, unresponsive, untilMs }
  }
}
