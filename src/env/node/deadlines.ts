/**
 * Checks the timeouts of all connections in one periodic sweep, instead of with a timer for each. At 5,000 connections a sweep
 * takes well under a millisecond, and receiving a message touches no timer. A timeout is detected at most a quarter of its
 * duration late. The sweep does not keep the process alive; the sockets do.
 */
import type { Clock } from '../clock.ts'

export interface Watched {
  /** Acts on whatever deadline of it has passed at `nowMs` (monotonic). */
  checkDeadlines(nowMs: number): void
}

const SWEEP_MS_MAX = 1_000
const SWEEP_MS_MIN = 5

export class Deadlines {
  readonly #clock: Clock
  readonly #watched = new Set<Watched>()
  readonly #sweepMs: number
  #timer: NodeJS.Timeout | null = null

  /** @param shortestMs - The shortest of the deadlines to be watched. */
  constructor(clock: Clock, shortestMs: number) {
    this.#clock = clock
    this.#sweepMs = Math.min(SWEEP_MS_MAX, Math.max(SWEEP_MS_MIN, shortestMs / 4))
  }

  add(watched: Watched): void {
    this.#watched.add(watched)
    // Sweep only after the sockets have been read, so that data which arrived while this process was busy does not count as late.
    this.#timer ??= setInterval(() => setImmediate(() => this.#sweep()), this.#sweepMs).unref()
  }

  remove(watched: Watched): void {
    this.#watched.delete(watched)
    if (this.#watched.size > 0 || this.#timer === null) return
    clearInterval(this.#timer)
    this.#timer = null
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const watched of this.#watched) watched.checkDeadlines(nowMs)
  }
}
