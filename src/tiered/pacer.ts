/** Limits a transfer rate: each transfer starts when the earlier ones would have ended at that rate. */
import type { Clock } from '../env/index.ts'

export class Pacer {
  readonly #clock: Clock
  readonly #bytesPerSecond: () => number
  #lastRate = 0
  #freeAtMs = 0

  constructor(clock: Clock, bytesPerSecond: () => number) {
    this.#clock = clock
    this.#bytesPerSecond = bytesPerSecond
  }

  async admit(bytes: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    const rate = this.#bytesPerSecond()
    // Time that was reserved at another rate no longer counts.
    const startMs = rate === this.#lastRate ? Math.max(nowMs, this.#freeAtMs) : nowMs
    this.#lastRate = rate
    this.#freeAtMs = startMs + bytes / (rate / 1000)
    if (startMs - nowMs >= 1) await pause(this.#clock, startMs - nowMs)
  }
}

export function pause(clock: Pick<Clock, 'after'>, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve))
}
