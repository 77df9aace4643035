/**
 * Abandons hung handlers of `run`. A handler times out after `handlerTimeoutMs`. If it is still running
 * `handlerGraceMs` later, it is "abandoned": the member continues without waiting for it.
 *
 * Each worker (which calls the handler for the records of one partition) has a `Deadline`. One timer checks all of
 * them, so starting a record only has to set `dueMs`.
 *
 * Invariant: at most `ABANDONED_MAX` abandoned handlers are running, unless a deadline allows more. At that limit, no
 * further handler is abandoned until an abandoned one has ended.
 */
import type { Cancel, Clock } from '../../../env/index.ts'

/**
 * The maximum number of abandoned handlers (hung handlers that the member no longer waits for) that may still be running. Each
 * one keeps its batch in memory.
 */
export const ABANDONED_MAX = 100
/** Where records run in parallel, the limit is at least this multiple of `concurrency`. */
export const ABANDONED_ROUNDS_MAX = 10

export interface Deadline {
  /**
   * The time at which to abandon the running handler, on the monotonic clock. It is at least `handlerTimeoutMs` after
   * the handler's start. Infinity while no handler runs.
   */
  dueMs: number
  /**
   * Raises the limit on hung handlers that the member has stopped waiting for (`ABANDONED_MAX`), for a run in which more can hang
   * at once.
   */
  readonly abandonedMax?: number
}

export class HandlerDeadlines {
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #watched = new Map<Deadline, () => void>()
  readonly #abandoned = new Set<Deadline>()
  #cancelTimer: Cancel | null = null

  constructor(clock: Clock, handlerTimeoutMs: number) {
    this.#clock = clock
    this.#timeoutMs = handlerTimeoutMs
  }

  watch(deadline: Deadline, abandon: () => void): void {
    this.#watched.set(deadline, abandon)
    this.#cancelTimer ??= this.#clock.after(this.#timeoutMs, this.#check)
  }

  /** Whether this many further handlers of the deadline's run may be abandoned. */
  mayAbandon({ abandonedMax = 0 }: Deadline, count: number): boolean {
    return this.#abandoned.size + count <= Math.max(ABANDONED_MAX, abandonedMax)
  }

  /** Stops tracking a deadline, because its worker has ended. */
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
    for (const [deadline, abandon] of this.#watched) {
      if (deadline.dueMs > nowMs) waitMs = Math.min(waitMs, deadline.dueMs - nowMs)
      else if (this.mayAbandon(deadline, 1)) {
        this.#watched.delete(deadline)
        this.#abandoned.add(deadline)
        abandon()
      }
    }
    this.#cancelTimer = this.#watched.size === 0 ? null : this.#clock.after(waitMs, this.#check)
  }
}
