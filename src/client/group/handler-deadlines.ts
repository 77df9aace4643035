/**
 * Finds the handlers of a member's `run` that still run `handlerGraceMs` after their timeout, so that it can go on without them. One timer
 * serves all workers: a record costs only an assignment.
 *
 * Invariant: at most `ABANDONED_MAX` abandoned handlers are running. Further ones are awaited until one of those has ended.
 */
import type { Cancel, Clock } from '../../env/index.ts'

/** Each keeps its batch in memory. */
const ABANDONED_MAX = 100

export interface Deadline {
  /** On the monotonic clock in ms, at least `handlerTimeoutMs` after the handler began. Infinity while none runs. */
  dueMs: number
  readonly abandon: () => void
}

export class HandlerDeadlines {
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #watched = new Set<Deadline>()
  readonly #abandoned = new Set<Deadline>()
  #cancelTimer: Cancel | null = null

  constructor(clock: Clock, handlerTimeoutMs: number) {
    this.#clock = clock
    this.#timeoutMs = handlerTimeoutMs
  }

  watch(deadline: Deadline): void {
    this.#watched.add(deadline)
    this.#cancelTimer ??= this.#clock.after(this.#timeoutMs, this.#check)
  }

  /** Its worker has ended. */
  forget(deadline: Deadline): void {
    this.#watched.delete(deadline)
    this.#abandoned.delete(deadline)
  }

  close(): void {
    this.#watched.clear()
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }

  readonly #check = (): void => {
    const nowMs = this.#clock.monotonicMs()
    let waitMs = this.#timeoutMs
    for (const deadline of this.#watched) {
      if (deadline.dueMs > nowMs) waitMs = Math.min(waitMs, deadline.dueMs - nowMs)
      else if (this.#abandoned.size < ABANDONED_MAX) {
        this.#watched.delete(deadline)
        this.#abandoned.add(deadline)
        deadline.abandon()
      }
    }
    this.#cancelTimer = this.#watched.size === 0 ? null : this.#clock.after(waitMs, this.#check)
  }
}
