/**
 * The virtual time of a simulated world, as tests see it. Time advances while the test waits for something in the world, and is paused
 * otherwise.
 *
 * Waits may overlap: code that runs inside one wait may start others. One event loop serves them all. It stops at exactly the event that
 * ended the last wait, so that a run depends only on the seed.
 *
 * Invariant: the code that waited resumes before the next event happens.
 *
 * A promise from the world that is awaited outside a wait would never settle. That cannot be detected in general, but it has a symptom: a
 * client schedules work while time is paused, and no wait starts for some real time. A warning then explains the fix, and virtual time
 * advances by itself, up to the usual limit. So a test that failed with such an `await` pending (`await using` adds one at the end of a
 * block) reports its own error instead of a timeout.
 */
import type { Cancel, Clock } from '../env/clock.ts'
import type { Logger } from '../env/logger.ts'
import type { Simulation } from '../env/sim/simulation.ts'
import { WorldError } from './world-error.ts'

/** What may be waited for: a promise, a function that makes one, or a condition, which is tested after every event. */
export type Goal<T> = PromiseLike<T> | (() => PromiseLike<T>) | (() => boolean)

export interface VirtualTimeOptions {
  /** The default timeout of a wait, in virtual ms. */
  readonly limitMs: number
  /** How long the world may stay paused while it has work scheduled, in real ms. */
  readonly stallMs: number
  /** The real clock and logger. Nothing else here uses real time. */
  readonly real: RealPorts
  /** A counter that grows whenever a client's process schedules work on its machine. */
  readonly asked: () => number
  /** The state of the world, for the message of a wait that failed. */
  readonly describe: () => string
}

/** The clock and logger that a world needs from the real process that it runs in. */
export interface RealPorts {
  readonly clock: Pick<Clock, 'after'>
  readonly logger: Pick<Logger, 'warn'>
}

interface Wait {
  /** Tested after every event; null for a promise, which ends the wait by itself. */
  readonly isReached: (() => boolean) | null
  readonly succeed: () => void
  readonly fail: (error: Error) => void
}

const WHAT_TO_DO =
  'it moves only while run(), clock.advance() or another method of the world is awaited; write `await world.run(promise)`, or put the body of the test into `await world.run(async () => { … })`, and close the world when the test is over'

export class VirtualTime {
  readonly #simulation: Simulation
  readonly #options: VirtualTimeOptions
  readonly #waits = new Set<Wait>()
  #isMoving = false
  /** Whether a test's wait has reached its goal, and the code that awaited it has not resumed yet. */
  #hasEnded = false
  /**
   * The value of `asked` (the count of work that clients have scheduled) when the last wait ended. The code that waited may have
   * scheduled more work since.
   */
  #askedCount = 0
  #cancelWatch: Cancel = () => undefined
  #hasWarned = false
  #isClosed = false

  constructor(simulation: Simulation, options: VirtualTimeOptions) {
    this.#simulation = simulation
    this.#options = options
  }

  get nowMs(): number {
    return this.#simulation.nowMs
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /**
   * Advances time until the goal is reached.
   *
   * @throws {WorldError} `WORLD_TIMED_OUT`, `WORLD_CLOSED`. What the promise rejects with, or the function or an event throws.
   */
  run<T>(goal: Goal<T>, limitMs: number = this.#options.limitMs): Promise<T> {
    const awaited = typeof goal === 'function' ? goal() : goal
    const promise = typeof awaited === 'boolean' ? null : awaited
    const isReached = promise === null ? (goal as () => boolean) : null
    return this.#wait<T>(isReached, promise, limitMs)
  }

  /** Lets `ms` of time pass. */
  advance(ms: number): Promise<void> {
    let hasPassed = false
    this.#simulation.schedule(ms, 'world advanced', () => {
      hasPassed = true
    })
    return this.#wait<undefined>(() => hasPassed, null, Infinity)
  }

  /** Stops the simulation, and fails all waits. */
  close(): void {
    this.#isClosed = true
    this.#cancelWatch()
    for (const wait of [...this.#waits]) wait.fail(closedError())
  }

  checkOpen(): void {
    if (this.#isClosed) throw closedError()
  }

  #wait<T>(isReached: (() => boolean) | null, promise: PromiseLike<T> | null, limitMs: number): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      let cancelLimit: Cancel = () => undefined
      const end = (tell: () => void) => {
        if (!this.#waits.delete(wait)) return
        cancelLimit()
        this.#hasEnded = true
        this.#askedCount = this.#options.asked()
        tell()
      }
      const wait: Wait = {
        isReached,
        succeed: () => end(() => resolve(undefined as T)),
        fail: (error) => end(() => reject(error)),
      }
      this.#waits.add(wait)
      if (this.#isClosed) {
        wait.fail(closedError())
        return
      }
      // A rejection of the promise is propagated unchanged.
      const settled = () => end(() => resolve(promise as PromiseLike<T>))
      promise?.then(settled, settled)
      if (limitMs !== Infinity)
        cancelLimit = this.#simulation.schedule(limitMs, 'limit of a wait', () =>
          wait.fail(this.#lateError(limitMs)),
        )
      if (!this.#isMoving) void this.#move()
    })
  }

  async #move(): Promise<void> {
    this.#isMoving = true
    this.#cancelWatch()
    try {
      // Each iteration first lets promises settle, so code whose wait has ended resumes before the next event runs.
      while (this.#waits.size > 0) await this.#simulation.runUntil(() => this.#testWaits())
    } catch (error) {
      for (const wait of [...this.#waits]) wait.fail(error as Error)
    } finally {
      this.#isMoving = false
      if (!this.#isClosed) this.#watch()
    }
  }

  /** Whether to pause between two events: a wait has ended. */
  #testWaits(): boolean {
    for (const wait of [...this.#waits]) {
      if (wait.isReached === null) continue
      try {
        if (wait.isReached()) wait.succeed()
      } catch (error) {
        wait.fail(error as Error)
      }
    }
    const hasEnded = this.#hasEnded
    this.#hasEnded = false
    return hasEnded
  }

  /** Called when time pauses. Watches for code that awaits the world outside a wait. */
  #watch(): void {
    const { real, stallMs, limitMs, asked } = this.#options
    if (stallMs === Infinity) return
    this.#cancelWatch = real.clock.after(stallMs, () => {
      const isAsked = asked() > this.#askedCount
      if (asked() === 0 || (this.#hasWarned && !isAsked)) return
      this.#hasWarned = true
      real.logger.warn(
        `Virtual time has not advanced for ${stallMs} ms while clients exist in the simulation with seed ${this.#simulation.seed}: ${WHAT_TO_DO}`,
        { event: 'simulation.stalled' },
      )
      if (!isAsked) return
      // The test is awaiting the simulation without `run`, so advance virtual time for it until it calls `run` or the limit is reached.
      this.run(() => this.#waits.size > 1, limitMs).catch(() => undefined)
    })
  }

  #lateError(limitMs: number): WorldError {
    return new WorldError(
      'WORLD_TIMED_OUT',
      `Cannot complete a wait in the world of seed ${this.#simulation.seed}: timed out after ${limitMs} ms of virtual time; raise limitMs, or see whether it waits for a process that was killed or for a clock or a socket of the real world. The world:\n${this.#options.describe()}`,
    )
  }
}

function closedError(): WorldError {
  return new WorldError('WORLD_CLOSED', 'Cannot use the world: it is closed; create another with simulate()')
}
