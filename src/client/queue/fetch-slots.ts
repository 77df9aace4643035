/**
 * Decides which of a worker's sessions may acquire how many records. It does no I/O. Data plane.
 *
 * Invariants:
 * - The records that the worker holds and those that its fetches may acquire are at most `concurrency + prefetch`.
 * - A worker that may be given a suspect, a record that may have crashed other workers, holds and acquires nothing else.
 * - Sessions get slots in the order in which they began to wait, so a busy broker does not starve the others.
 * - After a suspect, other records get as much time as it took, if there are any.
 *
 * The first two are given up for a fetch that is overdue: a broker that hangs must not stop the work on the others.
 *
 * A fetch costs a replicated write however few records it acquires, and so does an acknowledgement that no fetch carries. So while
 * the handlers finish at once, a few slots are not divided: the first session in line takes a turn, in which it alone gets them.
 * A session whose broker is much slower than another's takes none, because it would set the pace of the whole worker.
 */
import { Alarm } from '../../base/alarm.ts'
import type { Clock } from '../../env/index.ts'

/** How long a fetch keeps its slots from other sessions, in ms. */
const GRANT_MS = 3_000
/**
 * How long the worker takes no records so that it can become empty for a suspect, in ms. If that is not enough, it works as long
 * again and then pauses twice as long.
 */
const FIRST_PAUSE_MS = 5_000
const PAUSE_MS_MAX = 3_600_000
/** The fetches of a turn. A record waits for as many at each other broker that has a backlog. A change of turn costs two writes. */
const TURN_FETCHES = 16
/** More slots than this are always divided: each share is then worth a write, and the fetches overlap with the handlers. */
const TURN_RECORDS_MAX = 64
/** A broker is slow if its last fetch took this many times as long as another's, plus a margin for jitter in ms. */
const SLOW_FACTOR = 3
const SLOW_MARGIN_MS = 5

export interface SlotHost {
  /** Free places among the handlers and the prefetched records. */
  demand(): number
  /** Whether no handler runs or waits. */
  isIdle(): boolean
  /** Unsettled leases. */
  leaseCount(): number
  /** A session that was turned away may succeed now. */
  wake(): void
}

export interface Grant {
  readonly recordsMax: number
  readonly isAlone: boolean
  /** Monotonic. */
  readonly endsAtMs: number
}

/** Only its identity is used. */
type Session = object

export class FetchSlots {
  readonly #clock: Clock
  readonly #host: SlotHost
  readonly #alarm: Alarm
  readonly #grants = new Map<Session, Grant>()
  readonly #waiting = new Set<Session>()
  /** Their brokers have a suspect. */
  readonly #withSuspect = new Set<Session>()
  /** How long each session held its last grant, in ms. */
  readonly #fetchMs = new Map<Session, number>()
  #turn: { readonly session: Session; fetchCount: number } | null = null
  #holdsSuspect = false
  #suspectSinceMs = 0
  /** Until then, no suspect is taken while there are other records. */
  #othersUntilMs = 0
  /** Their brokers may have other records. */
  readonly #withOthers = new Set<Session>()
  #pauseMs = FIRST_PAUSE_MS
  #pauseEndMs = 0
  #nextPauseMs = 0

  constructor(clock: Clock, host: SlotHost) {
    this.#clock = clock
    this.#host = host
    this.#alarm = new Alarm(clock, () => {
      for (const [session, { endsAtMs }] of this.#grants) {
        if (endsAtMs > clock.monotonicMs()) continue
        this.#grants.delete(session)
        this.#fetchMs.set(session, GRANT_MS)
        if (this.#turn?.session === session) this.#turn = null
      }
      host.wake()
    })
  }

  /**
   * A session that gets null waits in line until it is woken. It must `withdraw` before it does anything else.
   *
   * @param want.hasRecords - Whether it would fetch even without a suspect.
   * @param want.hasBacklog - Whether its last fetch got all that it asked for.
   * @param want.settlingCount - The leases that the fetch would acknowledge.
   * @returns 'unneeded' if the session has no reason to acquire.
   */
  request(
    session: Session,
    want: {
      readonly hasRecords: boolean
      readonly hasBacklog: boolean
      readonly isOnlySession: boolean
      readonly settlingCount: number
    },
  ): Grant | 'unneeded' | null {
    const nowMs = this.#clock.monotonicMs()
    const isEmpty = this.#host.leaseCount() === want.settlingCount
    if (isEmpty && this.#holdsSuspect) this.#othersUntilMs = nowMs + (nowMs - this.#suspectSinceMs)
    if (isEmpty) this.#holdsSuspect = false
    const prefersOthers = nowMs < this.#othersUntilMs && this.#withOthers.size > 0
    const isIsolating = !prefersOthers && this.#withSuspect.size > 0 && (this.#isPaused(nowMs) || isEmpty)
    const takesSuspect = isIsolating && this.#withSuspect.has(session)
    const demand = this.#host.demand()
    const mayTakeTurn = !isIsolating && demand <= TURN_RECORDS_MAX && this.#host.isIdle()
    const wantsTurn = want.hasBacklog && mayTakeTurn && !this.#isSlow(session)
    const isTurnOver =
      this.#turn?.session === session && (!wantsTurn || this.#turn.fetchCount >= TURN_FETCHES)
    if (isTurnOver || (isIsolating && this.#turn !== null)) this.#endTurn()
    if (!takesSuspect && !want.hasRecords) return 'unneeded'
    this.#waiting.add(session)
    let freeCount = demand
    for (const { recordsMax, isAlone, endsAtMs } of this.#grants.values()) {
      freeCount -= isAlone ? Infinity : recordsMax
      this.#alarm.set(endsAtMs)
    }
    const isAlone =
      !prefersOthers && isEmpty && this.#grants.size === 0 && (takesSuspect || want.isOnlySession)
    if (freeCount <= 0 || this.#holdsSuspect) return null
    if (this.#turn !== null && this.#turn.session !== session) return null
    const queuePosition = this.#turn === null ? [...this.#waiting].indexOf(session) : 0
    if (isIsolating ? !isAlone : queuePosition >= freeCount) return null
    if (wantsTurn && queuePosition === 0 && !want.isOnlySession) this.#turn ??= { session, fetchCount: 0 }
    if (this.#turn !== null) this.#turn.fetchCount++
    const recordsMax = isAlone || this.#turn !== null ? freeCount : Math.ceil(freeCount / this.#waiting.size)
    const grant = { recordsMax, isAlone, endsAtMs: nowMs + GRANT_MS }
    this.#grants.set(session, grant)
    this.#waiting.delete(session)
    // Those who wait for the end of a turn need no waking, unless this fetch becomes overdue.
    if (this.#turn !== null) this.#alarm.set(grant.endsAtMs)
    else if (this.#waiting.size > 0) this.#host.wake()
    return grant
  }

  withdraw(session: Session): void {
    if (this.#turn?.session === session && !this.#grants.has(session)) this.#endTurn()
    if (this.#waiting.delete(session) && this.#waiting.size > 0) this.#host.wake()
  }

  /** Ends the session's grant, if it has one. Call it after the records of the fetch were handed to the handlers. */
  release(session: Session): void {
    const grant = this.#grants.get(session)
    if (grant === undefined) return
    this.#grants.delete(session)
    this.#fetchMs.set(session, this.#clock.monotonicMs() - (grant.endsAtMs - GRANT_MS))
    this.#host.wake()
  }

  /** Reports the last response of a session. */
  noteSuspects(session: Session, { isWaiting = false, wasAcquired = false, hasOthers = false } = {}): void {
    this.#holdsSuspect ||= wasAcquired
    if (wasAcquired) this.#suspectSinceMs = this.#clock.monotonicMs()
    // Records may arrive while the suspect runs.
    if (hasOthers || wasAcquired) this.#withOthers.add(session)
    else this.#withOthers.delete(session)
    if (isWaiting) this.#withSuspect.add(session)
    else if (this.#withSuspect.delete(session)) this.#host.wake()
    if (!wasAcquired && this.#withSuspect.size > 0) return
    this.#pauseMs = FIRST_PAUSE_MS
    this.#nextPauseMs = 0
  }

  close(): void {
    this.#alarm.clear()
  }

  #endTurn(): void {
    this.#turn = null
    this.#host.wake()
  }

  /** Only the sessions that want slots count. */
  #isSlow(session: Session): boolean {
    const ownMs = this.#fetchMs.get(session) ?? 0
    for (const [other, fetchMs] of this.#fetchMs) {
      const wantsSlots = this.#waiting.has(other) || this.#grants.has(other)
      if (wantsSlots && ownMs > SLOW_FACTOR * fetchMs + SLOW_MARGIN_MS) return true
    }
    return false
  }

  #isPaused(nowMs: number): boolean {
    if (nowMs >= this.#nextPauseMs) {
      this.#pauseEndMs = nowMs + this.#pauseMs
      this.#nextPauseMs = this.#pauseEndMs + this.#pauseMs
      this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX)
    }
    if (nowMs >= this.#pauseEndMs) return false
    this.#alarm.set(this.#pauseEndMs)
    return true
  }
}
