/**
 * Schedules periodic and delayed tasks. Control plane.
 *
 * Invariants: no task starts after `stop`. A failure of a periodic task is logged, and the task runs again.
 */
import type { Cancel, Clock, Logger } from '../../env/index.ts'

export class PeriodicWork {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #timers = new Set<Cancel>()
  readonly #running = new Set<Promise<void>>()
  #isStopped = false

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = ports.clock
    this.#logger = ports.logger
  }

  /** Runs `work` repeatedly, `intervalMs` after the end of the previous run. */
  every(intervalMs: number, work: () => Promise<unknown>): void {
    this.everyAdjustable(() => intervalMs, work)
  }

  /** As `every`, with an interval that can change. @returns A function that restarts the current wait. */
  everyAdjustable(intervalMs: () => number, work: () => Promise<unknown>): () => void {
    let cancel: Cancel | null = null
    const schedule = (): void => {
      cancel = this.once(intervalMs(), async () => {
        cancel = null
        try {
          await work()
        } catch (error) {
          this.#logger.error('Cannot complete periodic log maintenance; retrying later', {
            event: 'log.periodic_task_failed',
            error: error as Error,
          })
        }
        schedule()
      })
    }
    schedule()
    return () => {
      if (cancel === null) return
      cancel()
      schedule()
    }
  }

  /** Runs `task`, which must not reject, after `delayMs`. */
  once(delayMs: number, task: () => Promise<void>): Cancel {
    if (this.#isStopped) return () => undefined
    const cancel = this.#clock.after(delayMs, () => {
      this.#timers.delete(cancel)
      const running = task().finally(() => this.#running.delete(running))
      this.#running.add(running)
    })
    this.#timers.add(cancel)
    return () => {
      this.#timers.delete(cancel)
      cancel()
    }
  }

  stop(): void {
    this.#isStopped = true
    for (const cancel of this.#timers) cancel()
    this.#timers.clear()
  }

  /** Call after `stop`. Resolves when no task is running. */
  async idle(): Promise<void> {
    await Promise.all(this.#running)
  }
}
