/**
 * Delays the first rebalance of an empty group, because members usually start together (KIP-134). The delay is repeated if new
 * members joined during the previous one, up to the rebalance timeout.
 */
import type { RoundTimer } from './round-timer.ts'

export class InitialDelay {
  readonly #timer: RoundTimer
  #isRunning = false
  #hasNewcomer = false

  constructor(timer: RoundTimer) {
    this.#timer = timer
  }

  /** Whether the delay is running. While it is, only its expiry can end the join phase. */
  get isRunning(): boolean {
    return this.#isRunning
  }

  /**
   * @param delayMs - The length of one delay.
   * @param budgetMs - The limit on the total of all delays. The first delay always runs in full.
   */
  start(delayMs: number, budgetMs: number, onEnd: () => void): void {
    this.#isRunning = true
    this.#hasNewcomer = false
    this.#timer.start(delayMs, () => {
      const leftMs = budgetMs - delayMs
      if (this.#hasNewcomer && leftMs > 0) this.start(Math.min(delayMs, leftMs), leftMs, onEnd)
      else {
        this.#isRunning = false
        onEnd()
      }
    })
  }

  /** Records that a new member has joined, which justifies one more delay. */
  noteNewcomer(): void {
    this.#hasNewcomer = true
  }
}
