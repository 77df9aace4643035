/**
 * A clock whose monotonic time leaves out the pauses of the process, for brokers that share one.
 *
 * When a test blocks the event loop, all embedded brokers stall together. None of them has failed, but with real
 * time each would find the others' sessions expired. Wall time stays real.
 */
import type { Cancel, Clock } from '../clock.ts'

/** How often the time is read while a timer is pending, so that an idle process does not look paused. */
const SAMPLE_INTERVAL_MS = 25
/** The most that one gap between two readings counts. Well below any timeout between brokers. */
const GAP_MS_MAX = 100

export class RunningClock implements Clock {
  readonly #base: Clock
  #readAtMs: number
  #pausedMs = 0
  #timerCount = 0
  #cancelSample: Cancel | null = null

  constructor(base: Clock) {
    this.#base = base
    this.#readAtMs = base.monotonicMs()
  }

  wallTimeMs(): number {
    return this.#base.wallTimeMs()
  }

  monotonicMs(): number {
    const nowMs = this.#base.monotonicMs()
    this.#pausedMs += Math.max(0, nowMs - this.#readAtMs - GAP_MS_MAX)
    this.#readAtMs = nowMs
    return nowMs - this.#pausedMs
  }

  after(delayMs: number, task: () => void): Cancel {
    const dueMs = this.monotonicMs() + delayMs
    let isPending = true
    const end = (): void => {
      if (!isPending) return
      isPending = false
      cancel()
      if (--this.#timerCount === 0) this.#cancelSample?.()
    }
    const onTimer = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) {
        cancel = this.#base.after(leftMs, onTimer)
        return
      }
      end()
      task()
    }
    let cancel = this.#base.after(delayMs, onTimer)
    if (this.#timerCount++ === 0) this.#sample()
    return end
  }

  endOfTurn(task: () => void): void {
    this.#base.endOfTurn(task)
  }

  #sample(): void {
    this.monotonicMs()
    this.#cancelSample = this.#base.after(SAMPLE_INTERVAL_MS, () => this.#sample())
  }
}
