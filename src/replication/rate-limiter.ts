/**
 * A token bucket for replication traffic that holds one second of bytes. Responses already in flight may overdraw it;
 * throttled replicas then wait until the debt is repaid.
 */
import type { Cancel, Clock } from '../env/index.ts'

const SECOND_MS = 1000
/**
 * Traffic of in-sync replicas is never delayed, so the debt that it causes is capped at this many seconds of the rate, about
 * Kafka's quota window.
 */
const EXEMPT_DEBT_SECONDS_MAX = 10
/** Waiters check again at least this often, which keeps the timer finite at a rate of 0. */
const WAIT_MS_MAX = 60_000

export class RateLimiter {
  readonly #clock: Clock
  #bytesPerSecond: number
  #bytes: number
  #filledMs: number
  readonly #waiting = new Set<() => void>()
  #cancel: Cancel = () => undefined

  /** @param bytesPerSecond - Infinity for no limit. */
  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock
    this.#bytesPerSecond = bytesPerSecond
    this.#bytes = bytesPerSecond
    this.#filledMs = clock.monotonicMs()
  }

  get isExhausted(): boolean {
    this.#fill()
    return this.#bytes <= 0
  }

  /** The most that one read should request. */
  get burstBytes(): number {
    return this.#bytesPerSecond
  }

  /**
   * Changes the rate limit. Bytes already taken beyond the limit are paid off at the new rate. Call `wake` afterwards, so that
   * waiting replicas check again.
   */
  setRate(bytesPerSecond: number): void {
    this.#fill()
    this.#bytesPerSecond = bytesPerSecond
    this.#bytes = bytesPerSecond === Infinity ? Infinity : Math.min(this.#bytes, bytesPerSecond)
  }

  /** @param isExempt - The bytes count toward the rate, but their replica does not wait for it. */
  take(bytes: number, isExempt = false): void {
    this.#fill()
    const floor = isExempt
      ? Math.min(this.#bytes, -EXEMPT_DEBT_SECONDS_MAX * this.#bytesPerSecond)
      : -Infinity
    this.#bytes = Math.max(floor, this.#bytes - bytes)
  }

  /** Calls `resume` once, when it is worth checking `isExhausted` again. */
  whenAvailable(resume: () => void): void {
    const isFirst = this.#waiting.size === 0
    this.#waiting.add(resume)
    if (!isFirst) return
    // Wait until the token bucket has refilled to one byte, not zero, so that it is no longer exhausted when the timer fires.
    const delayMs = ((1 - this.#bytes) / this.#bytesPerSecond) * SECOND_MS
    this.#cancel = this.#clock.after(Math.min(Math.max(1, delayMs), WAIT_MS_MAX), () => this.wake())
  }

  /** Resumes all waiters now. */
  wake(): void {
    const waiting = [...this.#waiting]
    this.close()
    for (const resume of waiting) resume()
  }

  close(): void {
    this.#waiting.clear()
    this.#cancel()
  }

  #fill(): void {
    if (this.#bytesPerSecond === Infinity) return
    const nowMs = this.#clock.monotonicMs()
    const gained = ((nowMs - this.#filledMs) / SECOND_MS) * this.#bytesPerSecond
    this.#bytes = Math.min(this.#bytesPerSecond, this.#bytes + gained)
    this.#filledMs = nowMs
  }
}
