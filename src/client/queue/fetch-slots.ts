/**
 * Divides a worker's free capacity among its share sessions (one per broker). This class does no I/O.
 *
 * - A slot is capacity for one record.
 * - A grant reserves slots for one fetch, which may acquire that many records.
 * - A suspect is a record that the broker has flagged because it may have crashed other workers. A worker processes a
 *   suspect alone, so that another crash can be blamed on that record.
 *
 * Invariants:
 * - The records that the worker holds, plus those that its fetches may acquire, are at most `concurrency + prefetch`.
 * - While a fetch may return a suspect, the worker holds no other record, and no other fetch may acquire one.
 * - Sessions get slots in the order in which they began to wait, so a busy broker does not starve the others.
 * - In a queue with priorities, a session gets no slots while another broker has, or may have, a more urgent record.
 *   Nor does it while due or new jobs are behind their share, and only other brokers have those.
 * - Once suspects have taken `SUSPECTS_MS`, ready ordinary records go before further suspects, for as long as they took. For example,
 *   a suspect that took 10 s gives ordinary records precedence for the next 10 s.
 *
 * The first two invariants do not cover a fetch that has been unanswered for `GRANT_MS`, because a broker that hangs
 * must not stop the work on other brokers.
 *
 * A "turn" is a series of fetches in which one session gets all slots. Dividing a few slots among several sessions
 * would mean many small fetches. Each fetch costs the broker a replicated write, however few records it acquires. An
 * acknowledgement that is sent without a fetch costs such a write too. Turns reduce the number of these writes.
 *
 * The first waiting session takes a turn if all of these hold:
 * - The handlers are idle, and at most `TURN_RECORDS_MAX` slots are free.
 * - The session has a backlog: its last fetch acquired as many records as it requested.
 * - The session's broker is not much slower than another session's. A slow broker would slow down the whole worker.
 */
import { Alarm } from '../../base/alarm.ts'
import type { Clock } from '../../env/index.ts'
import { SideDebts, SIDES } from '../../queue-model/side-debts.ts'
import { Urgencies } from './urgencies.ts'

/**
 * How long a fetch reserves part of the worker's capacity, in ms. After that the fetch is overdue, and the sessions with other
 * brokers may use that capacity.
 */
const GRANT_MS = 3_000
/**
 * How long the worker first stops acquiring records when a broker has a suspect (a record that may have crashed other workers)
 * waiting, in ms. The pause lets the running handlers finish, because a worker may take a suspect only while it holds no other record.
 *
 * If handlers are still running after the pause, the worker alternates between pausing and acquiring records: 5 s of
 * each, then 10 s of each, and so on. The length doubles up to `PAUSE_MS_MAX`.
 */
const FIRST_PAUSE_MS = 5_000
const PAUSE_MS_MAX = 3_600_000
/** How long a worker may take one suspect after another, in ms. Becoming free for a suspect costs it its longest handler's time. */
const SUSPECTS_MS = 500
/**
 * The maximum number of fetches in a turn, during which one session gets all slots. Passing the turn to another session
 * costs two writes at the brokers, so a lower value would cost more writes. A higher value would delay records: a
 * record at one broker may wait for a full turn of every other session that has a backlog.
 */
const TURN_FETCHES = 16
/**
 * If the worker has capacity for more records than this, the capacity is divided among the brokers' sessions, instead of going to
 * one session at a time. Each session's share is then large enough to justify the write that a fetch costs. Dividing also lets
 * one session fetch while the handlers process another's records.
 */
const TURN_RECORDS_MAX = 64
/**
 * A broker counts as slow if its last fetch took `SLOW_FACTOR` times as long as another broker's, plus `SLOW_MARGIN_MS`
 * for jitter.
 */
const SLOW_FACTOR = 3
const SLOW_MARGIN_MS = 5
/** How long free slots wait for a broker that has the side which is behind its share, in ms. */
const YIELD_MS = 50

export interface SlotHost {
  /** How many more records the worker can take, for its handlers and its prefetch. */
  demand(): number
  /** How much of the demand is a prefetch that the worker has chosen by itself. */
  prefetchCount(): number
  /** Whether no handler is running and no record is waiting for one. */
  isIdle(): boolean
  /** How many leases (record locks) the worker holds, including those whose acknowledgement is not confirmed yet. */
  leaseCount(): number
  /** Wakes the share sessions, because one that was denied capacity for a fetch may get some now. */
  wake(): void
}

export interface Grant {
  readonly recordsMax: number
  /** How many of those records could start at once. */
  readonly freeSlots: number
  /** The one of `SIDES` that is behind its share. */
  readonly wantedSide: number
  readonly isAlone: boolean
  /** The least urgent priority that the fetch may acquire. */
  readonly urgencyMax: number
  /** When the fetch's reservation of worker capacity expires, on the monotonic clock. */
  readonly endsAtMs: number
}

/** A share session. Only its object identity is used here. */
type Session = object

export class FetchSlots {
  readonly urgencies: Urgencies
  readonly #clock: Clock
  readonly #host: SlotHost
  readonly #alarm: Alarm
  readonly #grants = new Map<Session, Grant>()
  readonly #waiting = new Set<Session>()
  /** The sessions whose brokers have a suspect waiting: a record that may have crashed other workers. */
  readonly #withSuspect = new Set<Session>()
  /** How long each session's last fetch kept its reservation of worker capacity, in ms. */
  readonly #fetchMs = new Map<Session, number>()
  /** The bits of `SIDES` that each session's broker has ready. */
  readonly #sides = new Map<Session, number>()
  readonly #debts = new SideDebts()
  #yieldUntilMs: number | null = null
  #turn: { readonly session: Session; fetchCount: number } | null = null
  #holdsSuspect = false
  #suspectSinceMs = 0
  /** The time spent on suspects since ordinary records last got precedence, in ms. */
  #suspectsMs = 0
  /** Until this time, ordinary records take precedence over records that are suspected of crashing workers. On the monotonic clock. */
  #othersUntilMs = 0
  /** The sessions whose brokers may have ordinary (non-suspect) records ready. */
  readonly #withOthers = new Set<Session>()
  #pauseMs = FIRST_PAUSE_MS
  #pauseEndMs = 0
  #nextPauseMs = 0

  constructor(clock: Clock, host: SlotHost) {
    this.#clock = clock
    this.#host = host
    this.urgencies = new Urgencies(clock, () => host.wake())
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
   * Requests a grant (a reservation of worker capacity, in slots of one record each) for a session's next fetch. A suspect is a
   * record that may have crashed other workers.
   *
   * @param want.hasRecords - Whether the session wants ordinary (non-suspect) records. It does if its broker probably
   *   has some ready, is due to be polled, or is the worker's only broker. If false, the session gets a grant only to
   *   take a suspect.
   * @param want.hasBacklog - Whether the session's last fetch acquired as many records as it requested.
   * @param want.isOnlySession - Whether the worker fetches from just this session's broker.
   * @param want.settlingCount - How many leases (record locks) the fetch would acknowledge.
   * @returns One of:
   * - The grant.
   * - 'unneeded' if the session has no reason to acquire records.
   * - Null if the session must wait for slots. It should ask again after `SlotHost.wake`. If it sends any other request
   *   meanwhile, it must call `withdraw` first.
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
    if (isEmpty && this.#holdsSuspect) this.#suspectsMs += nowMs - this.#suspectSinceMs
    if (this.#suspectsMs >= SUSPECTS_MS)
      [this.#othersUntilMs, this.#suspectsMs] = [nowMs + this.#suspectsMs, 0]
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
    const { urgencyMax, isOutranked, uncheckedCount, unresponsive, untilMs } = this.urgencies.assess(session)
    // A session keeps its place while it asks for its broker's urgency, but not if that broker hangs.
    for (const other of unresponsive) this.withdraw(other)
    this.#alarm.set(untilMs)
    if (!takesSuspect && isOutranked) {
      this.withdraw(session)
      return null
    }
    this.#waiting.add(session)
    let freeCount = demand - (takesSuspect ? 0 : uncheckedCount)
    for (const { recordsMax, isAlone, endsAtMs } of this.#grants.values()) {
      freeCount -= isAlone ? Infinity : recordsMax
      this.#alarm.set(endsAtMs)
    }
    const isAlone =
      !prefersOthers && isEmpty && this.#grants.size === 0 && (takesSuspect || want.isOnlySession)
    if (freeCount <= 0 || this.#holdsSuspect) return null
    const wantedSide = want.isOnlySession ? SIDES.none : this.#findWantedSide(demand)
    if (!isIsolating && this.#yields(session, wantedSide, nowMs)) {
      this.withdraw(session)
      return null
    }
    if (this.#turn !== null && this.#turn.session !== session) return null
    const queuePosition = this.#turn === null ? [...this.#waiting].indexOf(session) : 0
    if (isIsolating ? !isAlone : queuePosition >= freeCount) return null
    if (wantsTurn && queuePosition === 0 && !want.isOnlySession) this.#turn ??= { session, fetchCount: 0 }
    if (this.#turn !== null) this.#turn.fetchCount++
    const recordsMax = isAlone || this.#turn !== null ? freeCount : Math.ceil(freeCount / this.#waiting.size)
    // Records that another session prefetches could take any slot before this fetch returns.
    const prefetchCount = this.#host.prefetchCount()
    const freeSlots = want.isOnlySession || prefetchCount === 0 ? Math.max(0, recordsMax - prefetchCount) : 0
    const grant = { recordsMax, freeSlots, wantedSide, isAlone, urgencyMax, endsAtMs: nowMs + GRANT_MS }
    this.#grants.set(session, grant)
    this.#waiting.delete(session)
    // While one session has all of the worker's capacity (its turn), the waiting sessions get none. So wake them only if this
    // fetch becomes overdue.
    if (this.#turn !== null) this.#alarm.set(grant.endsAtMs)
    else if (this.#waiting.size > 0) this.#host.wake()
    return grant
  }

  withdraw(session: Session): void {
    if (this.#turn?.session === session && !this.#grants.has(session)) this.#endTurn()
    if (this.#waiting.delete(session) && this.#waiting.size > 0) this.#host.wake()
  }

  /** Ends the session's reservation of worker capacity, if it has one. Call it after the fetched records were passed to the handlers. */
  release(session: Session): void {
    const grant = this.#grants.get(session)
    if (grant === undefined) return
    this.#grants.delete(session)
    this.#fetchMs.set(session, this.#clock.monotonicMs() - (grant.endsAtMs - GRANT_MS))
    this.#host.wake()
  }

  /**
   * Records what a session's last response reported about suspects (records that may have crashed other workers): whether one is
   * waiting, whether one was acquired, and whether ordinary records are ready too.
   */
  noteSuspects(session: Session, { isWaiting = false, wasAcquired = false, hasOthers = false } = {}): void {
    this.#holdsSuspect ||= wasAcquired
    if (wasAcquired) this.#suspectSinceMs = this.#clock.monotonicMs()
    // After acquiring a suspect (a record that may have crashed other workers), assume that the broker also has ordinary records,
    // because some may arrive while the suspect's handler runs. Without this assumption, the worker could take suspect after
    // suspect, and starve the ordinary records.
    if (hasOthers || wasAcquired) this.#withOthers.add(session)
    else this.#withOthers.delete(session)
    if (isWaiting) this.#withSuspect.add(session)
    else if (this.#withSuspect.delete(session)) this.#host.wake()
    if (!wasAcquired && this.#withSuspect.size > 0) return
    this.#pauseMs = FIRST_PAUSE_MS
    this.#nextPauseMs = 0
  }

  /** Records what a response had of each side, and which are still ready. Call it without counts for a session that cannot fetch. */
  noteSides(session: Session, readySides = 0, dueCount = 0, newCount = 0): void {
    const hasChanged = readySides !== (this.#sides.get(session) ?? 0)
    if (readySides === 0) this.#sides.delete(session)
    else this.#sides.set(session, readySides)
    this.#debts.noteServed(dueCount, newCount)
    if (hasChanged || dueCount + newCount > 0) this.#yieldUntilMs = null
    if (hasChanged) this.#host.wake()
  }

  close(): void {
    this.#alarm.clear()
  }

  /** A side may be behind by one fetch, so that fetches from several brokers still overlap. */
  #findWantedSide(demand: number): number {
    return this.#debts.findBehind(
      [...this.#sides.values()].reduce((all, bits) => all | bits, 0),
      Math.max(0, demand),
    )
  }

  /** Whether the session leaves the free slots to those whose brokers have the side. It waits only briefly for their next response. */
  #yields(session: Session, side: number, nowMs: number): boolean {
    if (side === SIDES.none || ((this.#sides.get(session) ?? side) & side) !== 0) return false
    const others = [...this.#sides].filter(
      ([other, bits]) => (bits & side) !== 0 && !this.urgencies.assess(other).isOutranked,
    )
    if (others.length === 0) return false
    this.#yieldUntilMs ??= nowMs + YIELD_MS
    const waits = nowMs < this.#yieldUntilMs
    if (waits) this.#alarm.set(this.#yieldUntilMs)
    else for (const [other] of others) this.noteSides(other)
    return waits
  }

  #endTurn(): void {
    this.#turn = null
    this.#host.wake()
  }

  /** Whether the session's broker is much slower than that of another session that is fetching or waiting to fetch. */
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
