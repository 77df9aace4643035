/**
 * Schedules the active controller's periodic work: fencing brokers whose sessions expired, rebalancing leaders, and
 * replacing brokers that have been down for too long. Runs only while the controller is active.
 *
 * Invariant: rounds never overlap. The next starts one period after the last has ended, so a slow disk gets fewer
 * rounds.
 */
import type { Cancel, Clock } from '../env/index.ts'

/** Rounds per session timeout. An expired broker is fenced at most one round late. */
const ROUNDS_PER_SESSION = 16
const ROUND_MS_MAX = 500
const ROUND_MS_MIN = 10

export interface PeriodicTaskSettings {
  readonly brokerSessionMs: number
  /** The interval of leader rebalancing; -1 disables it. */
  readonly rebalanceMs: number
}

export interface PeriodicTaskHost {
  /** Called when a timer fired `ms` late, which means that this process was paused. */
  paused(ms: number): void
  /** Called every round; never rejects. */
  round(): Promise<void>
  /** Called every `rebalanceMs`; never rejects. */
  rebalance(): Promise<void>
}

export class PeriodicTasks {
  readonly #clock: Clock
  readonly #settings: PeriodicTaskSettings
  readonly #host: PeriodicTaskHost
  #cancel: Cancel = () => undefined
  /** Incremented by `start` and `stop`. A round schedules the next round only if this value has not changed since it began. */
  #generation = 0
  #nextRebalanceMs = Infinity

  constructor(clock: Clock, settings: PeriodicTaskSettings, host: PeriodicTaskHost) {
    this.#clock = clock
    this.#settings = settings
    this.#host = host
  }

  start(): void {
    this.stop()
    const { rebalanceMs } = this.#settings
    this.#nextRebalanceMs = rebalanceMs < 0 ? Infinity : this.#clock.monotonicMs() + rebalanceMs
    this.#schedule(this.#generation)
  }

  stop(): void {
    this.#generation++
    this.#cancel()
  }

  #schedule(generation: number): void {
    const periodMs = Math.min(
      ROUND_MS_MAX,
      Math.max(ROUND_MS_MIN, this.#settings.brokerSessionMs / ROUNDS_PER_SESSION),
    )
    const dueMs = this.#clock.monotonicMs() + periodMs
    this.#cancel = this.#clock.after(periodMs, () => {
      const lateMs = this.#clock.monotonicMs() - dueMs
      if (lateMs > periodMs) this.#host.paused(lateMs)
      void this.#round(generation)
    })
  }

  async #round(generation: number): Promise<void> {
    await this.#host.round()
    if (generation !== this.#generation) return
    if (this.#clock.monotonicMs() >= this.#nextRebalanceMs) {
      this.#nextRebalanceMs = this.#clock.monotonicMs() + this.#settings.rebalanceMs
      await this.#host.rebalance()
    }
    if (generation === this.#generation) this.#schedule(generation)
  }
}
