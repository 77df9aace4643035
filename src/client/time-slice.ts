/**
 * Keeps a loop over buffered records from starving the event loop. Promises alone never let timers, sockets or signals run, so a
 * handler without I/O would stop heartbeats and commits until the backlog is gone. Data plane.
 *
 *     if (slice.isOver()) await slice.pause()
 */
import { Deque } from '../base/deque.ts'
import type { Clock } from '../env/index.ts'

/** How long a loop runs before it yields, in ms. A turn of an idle event loop takes a few microseconds. */
const SLICE_MS = 10
/** After this many checks during which the clock has not moved at all, as under fake timers, the loop yields anyway. */
const FROZEN_CHECKS_MAX = 128
/** `isOverSampled` reads the clock once per this many calls, as long as those calls together take less than `QUICK_MS`. */
const SAMPLE_STRIDE = 16
const QUICK_MS = 0.2

export class TimeSlice {
  /**
   * The monotonic time of the last check or restart. A caller that has just called `isOver` can use it instead of reading the
   * clock again.
   */
  checkedAtMs = 0
  readonly #clock: Clock
  readonly #waiters = new Deque<() => void>()
  #startMs = 0
  #frozenCount = 0
  #callsUntilSample = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
  }

  /** Whether the caller must `pause` before its next record. @param nowMs - The monotonic time, if the caller has just read it. */
  isOver(nowMs = this.#clock.monotonicMs()): boolean {
    this.checkedAtMs = nowMs
    const elapsedMs = nowMs - this.#startMs
    return elapsedMs >= SLICE_MS || (elapsedMs === 0 && ++this.#frozenCount > FROZEN_CHECKS_MAX)
  }

  /** As `isOver`, for a loop whose records cost about as much as a clock reading. It may be up to 15 records late. */
  isOverSampled(): boolean {
    if (--this.#callsUntilSample > 0) return false
    const nowMs = this.#clock.monotonicMs()
    const isQuick = nowMs > this.#startMs && nowMs - this.checkedAtMs < QUICK_MS
    const isOver = this.isOver(nowMs)
    this.#callsUntilSample = isQuick && !isOver ? SAMPLE_STRIDE : 1
    return isOver
  }

  /** Resolves with a new slice after a turn of the event loop. Concurrent callers resume in order, one per turn. */
  pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve)
      if (this.#waiters.count === 1) this.#schedule()
    })
  }

  /** Starts a new slice. Call it only after the event loop has turned. */
  restart(): void {
    this.#startMs = this.#clock.monotonicMs()
    this.checkedAtMs = this.#startMs
    this.#frozenCount = 0
  }

  #schedule(): void {
    if (this.#clock.nextTurn === undefined) this.#clock.endOfTurn(this.#resumeOne)
    else this.#clock.nextTurn(this.#resumeOne)
  }

  readonly #resumeOne = (): void => {
    this.restart()
    this.#waiters.shift()!()
    if (this.#waiters.count > 0) this.#schedule()
  }
}
