/**
 * The deadlines of one group's members: session timeouts (no heartbeat) and revocation timeouts (partitions
 * not revoked in time). They are not stored, and restart when the group is loaded.
 *
 * A heartbeat moves a deadline without touching a timer. The group has one timer, which fires no later than the earliest deadline
 * and is then set for the new earliest one. A dead member is still detected exactly at its deadline.
 *
 * A timer that comes much too late means that this process was stalled, and that heartbeats may lie unread in
 * its sockets. Those heartbeats are read first (faults.md ND-1, ND-2).
 */
import type { Cancel, Clock } from '../../../../env/index.ts'

/** A timer that fires more than this late, in ms, indicates that the process was stalled. */
const LATE_MS = 1000
/** After a stall, expiry waits this long, in ms, so that queued heartbeats can be read. */
const GRACE_MS = 1000
/** The minimum interval between checks for overdue members, in ms. Each check scans all members. */
const OVERDUE_LOOK_MS = 100

export type DeadlineKind = 'session' | 'revocation'

interface Deadlines {
  /** When the session expires, in monotonic ms. */
  session: number
  /** The full session timeout, in ms. */
  sessionMs: number
  revocation: number
}

export class MemberDeadlines {
  readonly #clock: Clock
  readonly #onExpired: (expired: ReadonlyMap<string, DeadlineKind>) => void
  readonly #deadlines = new Map<string, Deadlines>()
  #timerMs = Infinity
  #graceEndMs = 0
  #cancel: Cancel | null = null
  #isAnyOverdue = false
  #overdueLookMs = -Infinity

  /** @param onExpired - Called with the expired members. A member is reported repeatedly until it is removed or gets a new deadline. */
  constructor(clock: Clock, onExpired: (expired: ReadonlyMap<string, DeadlineKind>) => void) {
    this.#clock = clock
    this.#onExpired = onExpired
  }

  /** @param delayMs - From now; Infinity for never. */
  set(memberId: string, kind: DeadlineKind, delayMs: number): void {
    let deadlines = this.#deadlines.get(memberId)
    if (deadlines === undefined) {
      deadlines = { session: Infinity, sessionMs: Infinity, revocation: Infinity }
      this.#deadlines.set(memberId, deadlines)
    }
    if (kind === 'session') deadlines.sessionMs = delayMs
    deadlines[kind] = this.#clock.monotonicMs() + delayMs
    const timeMs = Math.max(deadlines[kind], this.#graceEndMs)
    if (timeMs < this.#timerMs) this.#arm(timeMs)
  }

  /** Like `set`, but keeps an existing deadline. */
  setUnlessSet(memberId: string, kind: DeadlineKind, delayMs: number): void {
    if ((this.#deadlines.get(memberId)?.[kind] ?? Infinity) === Infinity) this.set(memberId, kind, delayMs)
  }

  remove(memberId: string): void {
    this.#deadlines.delete(memberId)
  }

  close(): void {
    this.#cancel?.()
    this.#cancel = null
    this.#timerMs = Infinity
    this.#deadlines.clear()
  }

  /** Checks the deadlines again after `delayMs`. Call it when removing the expired members has failed. */
  retry(delayMs: number): void {
    this.#arm(this.#clock.monotonicMs() + delayMs)
  }

  /** Whether the session of some member is more than half over, and ends within `ms`. */
  isAnyOverdue(ms: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#overdueLookMs < OVERDUE_LOOK_MS) return this.#isAnyOverdue
    this.#overdueLookMs = nowMs
    this.#isAnyOverdue = false
    for (const { session, sessionMs } of this.#deadlines.values())
      if (session - nowMs < Math.min(ms, sessionMs / 2)) this.#isAnyOverdue = true
    return this.#isAnyOverdue
  }

  #arm(timeMs: number): void {
    this.#cancel?.()
    this.#timerMs = timeMs
    this.#cancel = this.#clock.after(Math.max(0, timeMs - this.#clock.monotonicMs()), () => {
      const lateMs = this.#clock.monotonicMs() - timeMs
      this.#cancel = null
      this.#timerMs = Infinity
      if (lateMs > LATE_MS) {
        this.#graceEndMs = this.#clock.monotonicMs() + GRACE_MS
        this.#arm(this.#graceEndMs)
      } else {
        this.#look()
      }
    })
  }

  #look(): void {
    const nowMs = this.#clock.monotonicMs()
    const expired = new Map<string, DeadlineKind>()
    let nextMs = Infinity
    for (const [memberId, { session, revocation }] of this.#deadlines) {
      const earliestMs = Math.min(session, revocation)
      if (earliestMs <= nowMs) expired.set(memberId, session <= nowMs ? 'session' : 'revocation')
      else nextMs = Math.min(nextMs, earliestMs)
    }
    if (nextMs < Infinity) this.#arm(nextMs)
    if (expired.size > 0) this.#onExpired(expired)
  }
}
