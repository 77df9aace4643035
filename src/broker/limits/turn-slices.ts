/**
 * Limits how long one user's requests keep the event loop from reading other connections. Each request is cheap enough, but a
 * thousand that are pipelined, or that arrive on a thousand connections, would otherwise run in one turn. Data plane.
 */
import type { Clock } from '../../env/index.ts'

const SLICE_MS = 25

export class TurnSlices {
  readonly #clock: Clock
  /** When each user's first request of this turn started. */
  readonly #startedAtMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the user may start another request in this turn. */
  take(user: string): boolean {
    const nowMs = this.#clock.monotonicMs()
    const startedAtMs = this.#startedAtMs.get(user)
    if (startedAtMs !== undefined) return nowMs - startedAtMs < SLICE_MS
    if (this.#startedAtMs.size === 0) this.inNextTurn(() => this.#startedAtMs.clear())
    this.#startedAtMs.set(user, nowMs)
    return true
  }

  inNextTurn(task: () => void): void {
    if (this.#clock.nextTurn === undefined) this.#clock.after(0, task)
    else this.#clock.nextTurn(task)
  }
}
