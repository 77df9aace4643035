/**
 * Shares the thread between clients, and leaves time for the broker's other work. Each request is cheap
 * enough, but a thousand that are pipelined, or that arrive on a thousand connections, would otherwise run in
 * one turn of the event loop.
 *
 * Work has a kind, such as one user's requests of one API. Each kind gets a slice of each turn, and what does not fit waits for
 * the next. Sockets are read and timers run in between, so the quorum, heartbeats and replication never wait for more than one turn.
 *
 * Invariants:
 * - Work of one kind starts in order of arrival. Work of other kinds does not wait behind it.
 * - Once `TURN_MS` have passed in a turn, all further work waits. The kinds that ran last are resumed last.
 * - Waiting work gets a quarter of the time that the rest of the loop took, up to `WAITING_MS_MAX`, so it is not starved either.
 *
 * Time is measured from a kind's first start in a turn, which includes the promise callbacks of its work. Data plane.
 */
import { Deque } from './deque.ts'

/** The part of the clock port that this needs. */
interface Clock {
  monotonicMs(): number
  endOfTurn(task: () => void): void
  nextTurn?(task: () => void): void
}

export type WorkKind = string | number

/**
 * How long one kind of work, such as one user's requests of one API, may run in each event-loop turn by default, in ms. A produce
 * request takes several turns to complete, so this is a small fraction of its latency.
 */
export const SLICE_MS = 0.25
const TURN_MS = 20
const WAITING_MS_MAX = 5
/** For this long after a small produce request, bulk work is done in small pieces, so that it does not delay further small requests. */
const CONTENDED_MS = 250
/**
 * The minimum number of waiting tasks of each kind that are scheduled to resume in one event-loop turn. It is low because each
 * scheduled task costs a callback, even if its kind has no time left in that turn.
 */
const RESUMPTIONS_MIN = 4

interface Waiting {
  readonly sliceMs: number
  readonly tasks: Deque<() => void>
}

const byClock = new WeakMap<Clock, Turns>()

export class Turns {
  readonly #clock: Clock
  /** The kinds that have run in this turn, and when their slices end. */
  readonly #sliceEndMs = new Map<WorkKind, number>()
  #turnEndMs = Infinity
  /** The waiting work by kind, with the kind to resume next first. */
  readonly #waiting = new Map<WorkKind, Waiting>()
  #isTurnEndScheduled = false
  /** The kind of work whose waiting task is being resumed. That task may start without queueing behind the other tasks of its kind. */
  #resumedKind: WorkKind | null = null
  #resumedCount = 0
  /**
   * When the last turn ended. `#othersMs` is how long the rest of the event loop has taken since then, and is null until a task
   * is resumed.
   */
  #endedMs = 0
  #othersMs: number | null = null

  #contendedUntilMs = -Infinity

  private constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the instance for the thread that this clock belongs to. */
  static of(clock: Clock): Turns {
    let turns = byClock.get(clock)
    if (turns === undefined) byClock.set(clock, (turns = new Turns(clock)))
    return turns
  }

  get nowMs(): number {
    return this.#clock.monotonicMs()
  }

  /**
   * Whether a small produce request arrived recently. Such a request needs several event-loop turns on each broker, so bulk work
   * should then keep turns short. Otherwise bulk work runs in large pieces, which cost less.
   */
  get isContended(): boolean {
    return this.#clock.monotonicMs() < this.#contendedUntilMs
  }

  /** Call for a small write that does not come from a bulk producer. */
  noteSmallWrite(): void {
    this.#contendedUntilMs = this.#clock.monotonicMs() + CONTENDED_MS
  }

  /** Whether work may start now. If not, the caller must `wait`. */
  mayStart(kind: WorkKind, sliceMs = SLICE_MS): boolean {
    if (this.#waiting.size > 0 && kind !== this.#resumedKind && this.#waiting.has(kind)) return false
    return this.#hasTime(kind, sliceMs)
  }

  /** Calls `task` in a later event-loop turn. The task may start one piece of work without calling `mayStart`, and must not throw. */
  wait(kind: WorkKind, task: () => void, sliceMs = SLICE_MS): void {
    let waiting = this.#waiting.get(kind)
    if (waiting === undefined) this.#waiting.set(kind, (waiting = { sliceMs, tasks: new Deque() }))
    waiting.tasks.push(task)
    this.#scheduleTurnEnd()
  }

  /** Waits for a turn, for asynchronous work. @returns Undefined if the work may continue now. */
  next(kind: WorkKind, sliceMs = SLICE_MS): Promise<void> | undefined {
    return this.mayStart(kind, sliceMs)
      ? undefined
      : new Promise((resolve) => this.wait(kind, resolve, sliceMs))
  }

  /** Calls `task` now or in a later turn. */
  run(kind: WorkKind, task: () => void, sliceMs = SLICE_MS): void {
    if (this.mayStart(kind, sliceMs)) task()
    else this.wait(kind, task, sliceMs)
  }

  #hasTime(kind: WorkKind, sliceMs: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#turnEndMs) return false
    const sliceEndMs = this.#sliceEndMs.get(kind)
    if (sliceEndMs !== undefined) return nowMs < sliceEndMs
    if (this.#sliceEndMs.size === 0) this.#turnEndMs = nowMs + TURN_MS
    this.#sliceEndMs.set(kind, nowMs + sliceMs)
    this.#scheduleTurnEnd()
    return true
  }

  #scheduleTurnEnd(): void {
    if (this.#isTurnEndScheduled) return
    this.#isTurnEndScheduled = true
    this.#inNextTurn(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    this.#isTurnEndScheduled = false
    this.#sliceEndMs.clear()
    this.#turnEndMs = Infinity
    const count = Math.max(RESUMPTIONS_MIN, 2 * this.#resumedCount)
    this.#resumedCount = 0
    if (this.#waiting.size === 0) return
    this.#endedMs = this.#clock.monotonicMs()
    this.#othersMs = null
    // Schedule a separate callback for each task, so that a task's promise callbacks have run before the next task checks the time.
    for (const [kind, { tasks }] of this.#waiting)
      for (let left = Math.min(count, tasks.count); left > 0; left--)
        this.#inNextTurn(() => this.#resume(kind))
    this.#scheduleTurnEnd()
  }

  #resume(kind: WorkKind): void {
    const waiting = this.#waiting.get(kind)
    if (waiting === undefined) return
    if (this.#othersMs === null) {
      this.#othersMs = this.#clock.monotonicMs() - this.#endedMs
      // Reset the time slices, so that the waiting tasks get their full time even if new work has already run since the last
      // event-loop turn ended.
      this.#sliceEndMs.clear()
      this.#turnEndMs = Infinity
    }
    if (
      !this.#hasTime(
        kind,
        Math.max(waiting.sliceMs, Math.min(WAITING_MS_MAX, this.#othersMs / 4) / this.#waiting.size),
      )
    )
      return
    const task = waiting.tasks.shift()!
    this.#waiting.delete(kind)
    if (waiting.tasks.count > 0) this.#waiting.set(kind, waiting)
    this.#resumedCount++
    this.#resumedKind = kind
    try {
      task()
    } finally {
      this.#resumedKind = null
    }
  }

  #inNextTurn(task: () => void): void {
    if (this.#clock.nextTurn === undefined) this.#clock.endOfTurn(task)
    else this.#clock.nextTurn(task)
  }
}
