/**
 * A byte limit that many connections share, for requests in progress or for unsent responses.
 *
 * Invariants: `usedBytes` is never negative. Each waiter is called exactly once, in arrival order, after `usedBytes`
 * has fallen to the limit or below.
 */
import { broken } from '../base/assert.ts'

export class ByteBudget {
  readonly limitBytes: number
  #usedBytes = 0
  readonly #waiting = new Set<() => void>()
  readonly #releaseListeners: (() => void)[] = []

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  get isExhausted(): boolean {
    return this.#usedBytes > this.limitBytes
  }

  take(bytes: number): void {
    this.#usedBytes += bytes
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes
    if (this.#usedBytes < 0)
      broken(`Cannot release ${bytes} bytes: the budget would fall to ${this.#usedBytes}`)
    if (this.#waiting.size > 0 && !this.isExhausted) this.#wake()
    if (bytes > 0) for (const listener of this.#releaseListeners) listener()
  }

  /** Calls `listener` whenever `usedBytes` has decreased. */
  onRelease(listener: () => void): void {
    this.#releaseListeners.push(listener)
  }

  /** Calls `resume` once, when the budget is no longer exhausted. Registering it again meanwhile has no effect. */
  whenAvailable(resume: () => void): void {
    this.#waiting.add(resume)
  }

  forget(resume: () => void): void {
    this.#waiting.delete(resume)
  }

  #wake(): void {
    for (const resume of this.#waiting) {
      if (this.isExhausted) return
      this.#waiting.delete(resume)
      resume()
    }
  }
}
