/**
 * A clock whose monotonic time leaves out the pauses of the process, for brokers that share one.
 *
 * When a test or a broker blocks the event loop, all embedded brokers stall together. None of them has failed, but with real
 * time each would find the others' sessions expired. Wall time stays real.
 */
import type { Cancel, Clock } from '../clock.ts'

/** How often the time is read while a timer is pending, so that an idle process does not look paused. */
const SAMPLE_INTERVAL_MS = 25
/**
 * The most that the clock advances between two samples, however often it is read in between. This is well below any timeout
 * between brokers.
 */
const GAP_MS_MAX = 100

export class RunningClock implements Clock {
  readonly #base: Clock
  #readAtMs: number
  #runningMs: number
  /** The monotonic time cannot pass this value until the next sample. */
  #limitMs = Infinity
  #timerCount = 0
  #cancelSample: Cancel | null = null

  constructor(base: Clock) {
    this.#base = base
    this.#readAtMs = base.monotonicMs()
    this.#runningMs = this.#readAtMs
  }

  wallTimeMs(): number {
    return this.#base.wallTimeMs()
  }

  monotonicMs(): number {
    const nowMs = this.#base.monotonicMs()
    const limitMs = this.#timerCount === 0 ? this.#runningMs + GAP_MS_MAX : this.#limitMs
    this.#runningMs = Math.min(this.#runningMs + (nowMs - this.#readAtMs), limitMs)
    this.#readAtMs = nowMs
    return this.#runningMs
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
    if (this.#timerCount === 0) this.#sample()
    this.#timerCount++
    return end
  }

  endOfTurn(task: () => void): void {
    this.#base.endOfTurn(task)
  }

  #sample(): void {
    this.#limitMs = this.monotonicMs() + GAP_MS_MAX
    this.#cancelSample = this.#base.after(SAMPLE_INTERVAL_MS, () => this.#sample())
  }
}
