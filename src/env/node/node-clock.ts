/**
 * The clock port over Node's timers.
 *
 * Timers keep the process alive on purpose: code that waits for a retry or a linger expects it to happen even
 * while no socket is open. So an owner cancels its timers when it closes; a process that does not end after
 * `close` has a leaked timer. Listeners and pending file work keep it alive as usual; the directory lock does
 * not. For an embedded broker that must not keep its host process alive, see `NodeEnvOptions.isGuest`.
 */
import { runInThisContext } from 'node:vm'
import type { Cancel, Clock } from '../clock.ts'

/** The longest delay that `setTimeout` supports. Node fires a longer timer after 1 ms (faults.md ND-5). */
export const TIMER_MS_MAX = 2 ** 31 - 1

/** A timer that fires this many ms late shows that the process was stalled: suspended, swapped out or busy. */
const STALLED_MS = 20

/** The most rounds of `endOfTurn` tasks in one turn. This is more than any request needs, and bounds tasks that keep adding tasks. */
const ROUNDS_MAX = 8

/** A resolved promise for scheduling microtasks, which is cheaper than `queueMicrotask` with its `AsyncResource` per call. */
const SETTLED = Promise.resolve()

/**
 * Jest gives each test a copy of `process`, and its fake timers replace `nextTick` there, possibly before this module
 * loads. The main context has the real function. The build binds the other timers (scripts/vite.node.config.ts).
 */
const nextTick = runInThisContext('process.nextTick') as (task: () => void) => void

export class NodeClock implements Clock {
  readonly #isGuest: boolean
  #turnTasks: (() => void)[] = []
  /** How many rounds of `endOfTurn` tasks have run in this event loop turn; 0 between turns. */
  #round = 0
  /** Whether timers are held back, after a stall, until this turn has read the sockets. */
  #isReadingFirst = false

  constructor({ isGuest = false }: { readonly isGuest?: boolean } = {}) {
    this.#isGuest = isGuest
  }

  wallTimeMs(): number {
    return Date.now()
  }

  monotonicMs(): number {
    return performance.now()
  }

  after(delayMs: number, task: () => void): Cancel {
    return this.#start(delayMs, task, this.#isGuest)
  }

  afterInBackground(delayMs: number, task: () => void): Cancel {
    return this.#start(delayMs, task, true)
  }

  #start(delayMs: number, task: () => void, isInBackground: boolean): Cancel {
    // Reject only NaN. A negative delay, which can come from a request's timeout, is valid and means that the task is already due.
    if (Number.isNaN(delayMs)) throw new RangeError('Cannot start a timer: its delay is not a number')
    const dueMs = performance.now() + delayMs
    let timer: NodeJS.Timeout
    let afterInput: NodeJS.Immediate | undefined
    const wait = (leftMs: number) => {
      timer = setTimeout(onTimer, Math.min(Math.ceil(leftMs), TIMER_MS_MAX))
      if (isInBackground) timer.unref()
    }
    // Wait again if the timer fired early. Node measures timers from the start of the current loop turn, not from the call.
    const onTimer = () => {
      const leftMs = dueMs - performance.now()
      if (leftMs > 0) wait(leftMs)
      else if (this.#isInputFirst(-leftMs)) afterInput = setImmediate(task)
      else task()
    }
    wait(Math.max(0, delayMs))
    return () => {
      clearTimeout(timer)
      clearImmediate(afterInput)
    }
  }

  /**
   * Whether input must be read before a late timer runs. After a stall, a response that has already arrived
   * must not miss its deadline. The timers after the late one wait too, so that they keep their order.
   */
  #isInputFirst(lateMs: number): boolean {
    if (lateMs > STALLED_MS && !this.#isReadingFirst) {
      this.#isReadingFirst = true
      setImmediate(() => (this.#isReadingFirst = false))
    }
    return this.#isReadingFirst
  }

  /**
   * Runs `task` after the poll phase, when every readable socket has been read. Tasks that are added by these tasks, or by the
   * promises that they settle, run in further rounds of the same turn. A response is thus built in one round and sent in the
   * next, with no poll in between.
   */
  endOfTurn(task: () => void): void {
    this.#turnTasks.push(task)
    if (this.#turnTasks.length === 1 && this.#round === 0) setImmediate(this.#runRound)
  }

  nextTurn(task: () => void): void {
    setImmediate(task)
  }

  readonly #runRound = (): void => {
    if (this.#turnTasks.length === 0) {
      this.#round = 0
    } else if (this.#round === ROUNDS_MAX) {
      this.#round = 0
      setImmediate(this.#runRound)
    } else {
      this.#round++
      void SETTLED.then(this.#scheduleRound)
      this.#runTurnTasks()
    }
  }

  /**
   * Schedules the next round with `nextTick`, which runs only after all microtasks, so that the round sees everything that the
   * previous round's promises led to.
   */
  readonly #scheduleRound = (): void => nextTick(this.#runRound)

  #runTurnTasks(): void {
    const tasks = this.#turnTasks
    this.#turnTasks = []
    let index = 0
    try {
      for (; index < tasks.length; index++) tasks[index]!()
    } finally {
      // If a task threw, requeue the remaining tasks.
      while (++index < tasks.length) this.endOfTurn(tasks[index]!)
    }
  }
}
