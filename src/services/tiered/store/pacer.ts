/** Limits a transfer rate: each transfer starts when the earlier ones would have ended at that rate. */
import { sleep } from '../../../base/wait.ts'
import type { Clock } from '../../../env/index.ts'

/** How often a waiting transfer checks for a new rate, in ms. If the rate was set far too low, it could otherwise wait for hours. */
const RATE_CHECK_MS = 5000

export class Pacer {
  readonly #clock: Clock
  readonly #bytesPerSecond: () => number
  #lastRate = 0
  #freeAtMs = 0
  #urgentFreeAtMs = 0

  constructor(clock: Clock, bytesPerSecond: () => number) {
    this.#clock = clock
    this.#bytesPerSecond = bytesPerSecond
  }

  /**
   * Waits until a transfer may start.
   *
   * @param isUrgent - An urgent transfer waits only for other urgent transfers, and delays the non-urgent ones.
   */
  async admit(bytes: number, isUrgent = false): Promise<void> {
    const nowMs = this.#clock.monotonicMs()
    const rate = this.#bytesPerSecond()
    // If the rate has changed, discard the time that earlier transfers reserved at the old rate.
    if (rate !== this.#lastRate) this.#freeAtMs = this.#urgentFreeAtMs = nowMs
    this.#lastRate = rate
    const durationMs = bytes / (rate / 1000)
    const startMs = Math.max(nowMs, isUrgent ? this.#urgentFreeAtMs : this.#freeAtMs)
    this.#freeAtMs = Math.max(nowMs, this.#freeAtMs) + durationMs
    if (isUrgent) this.#urgentFreeAtMs = startMs + durationMs
    for (let leftMs = startMs - nowMs; leftMs >= 1; leftMs = startMs - this.#clock.monotonicMs()) {
      if (this.#bytesPerSecond() !== rate) return this.admit(bytes, isUrgent)
      await sleep(this.#clock, Math.min(leftMs, RATE_CHECK_MS))
    }
  }
}
