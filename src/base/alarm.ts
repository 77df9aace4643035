/**
 * A single timer for an owner with several deadlines. It fires at the earliest one. The owner then checks all
 * its deadlines, and sets the alarm for the next.
 */

/** The part of the clock interface that an alarm needs. */
interface AlarmClock {
  monotonicMs(): number
  after(delayMs: number, task: () => void): () => void
}

export class Alarm {
  readonly #clock: AlarmClock
  readonly #ring: () => void
  /** When the timer fires, on the monotonic clock. Infinity while there is no timer. */
  #atMs = Infinity
  #cancel: () => void = () => undefined

  constructor(clock: AlarmClock, ring: () => void) {
    this.#clock = clock
    this.#ring = ring
  }

  /** Sets the alarm for `atMs` on the monotonic clock, unless it is already set for an earlier time. Infinity has no effect. */
  set(atMs: number): void {
    if (atMs >= this.#atMs) return
    this.#cancel()
    this.#atMs = atMs
    this.#cancel = this.#clock.after(Math.max(0, atMs - this.#clock.monotonicMs()), () => {
      this.#atMs = Infinity
      this.#ring()
    })
  }

  /** Cancels the alarm until it is set again. */
  clear(): void {
    this.#cancel()
    this.#atMs = Infinity
  }
}
