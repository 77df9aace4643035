/**
 * Keeps a loop over buffered records from starving the event loop. Promises alone never let timers, sockets or signals run, so a
 * handler without I/O would stop heartbeats and commits until the backlog is gone. Data plane.
 *
 *     if (slice.isOver()) await slice.pause()
 *
 * One turn of the event loop is not enough after a call that has blocked it for seconds. A heartbeat would be sent, and time out
 * during the next call. So after such a call, the pause also lasts until the pending requests have ended.
 */
import { Deque } from '../base/deque.ts'
import { backgroundClock } from '../base/wait.ts'
import type { Clock } from '../env/index.ts'

/** How long a loop runs before it yields, in ms. A turn of an idle event loop takes a few microseconds. */
const SLICE_MS = 10
/** After this many checks during which the clock has not moved at all, as under fake timers, the loop yields anyway. */
const FROZEN_CHECKS_MAX = 128
/** `isOverSampled` reads the clock once per this many calls, as long as those calls together take less than `QUICK_MS`. */
const SAMPLE_STRIDE = 16
const QUICK_MS = 0.2
/** A timer of this many ms detects a blocked event loop: it is then late by at least as much again. */
const PROBE_MS = 250
const PROBE_TURNS_MAX = 2
/** After the event loop was blocked, a pause waits for pending requests for half as long, and at most for this many ms. */
const CATCH_UP_MS_MAX = 2_000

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
  readonly #hasPendingRequest: (() => boolean) | null
  /**
   * When the timer that detects a blocked event loop is due; Infinity if none is set. Each slice sets it, and so does a pause, during which
   * another member's handler may block.
   */
  #probeDueMs = Infinity
  #probeTurnCount = 0
  #catchUpEndMs = -Infinity

  /** @param hasPendingRequest - Whether a heartbeat or a commit waits for the event loop. Null for a loop that has neither. */
  constructor(clock: Clock, hasPendingRequest: (() => boolean) | null = null) {
    this.#clock = clock
    this.#hasPendingRequest = hasPendingRequest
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
    this.#probe()
  }

  #probe(): void {
    if (this.#hasPendingRequest === null || this.#probeDueMs !== Infinity) return
    this.#probeDueMs = this.#clock.monotonicMs() + PROBE_MS
    backgroundClock(this.#clock).after(PROBE_MS, () => {
      const nowMs = this.#clock.monotonicMs()
      const lateMs = nowMs - this.#probeDueMs
      if (lateMs >= PROBE_MS) this.#catchUpEndMs = nowMs + Math.min(CATCH_UP_MS_MAX, lateMs / 2)
      this.#probeDueMs = Infinity
      this.#probeTurnCount = 0
    })
  }

  #schedule(): void {
    this.#probe()
    if (this.#clock.nextTurn === undefined) this.#clock.endOfTurn(this.#resumeOne)
    else this.#clock.nextTurn(this.#resumeOne)
  }

  readonly #resumeOne = (): void => {
    if (this.#hasPendingRequest !== null) {
      const nowMs = this.#clock.monotonicMs()
      // Let an overdue probe fire first. The turns are limited, because a test may have mocked the timers.
      if (nowMs >= this.#probeDueMs + PROBE_MS && this.#probeTurnCount++ < PROBE_TURNS_MAX) {
        this.#schedule()
        return
      }
      if (nowMs < this.#catchUpEndMs && this.#hasPendingRequest()) {
        this.#probe()
        this.#clock.after(1, this.#resumeOne)
        return
      }
    }
    this.restart()
    this.#waiters.shift()!()
    if (this.#waiters.count > 0) this.#schedule()
  }
}
