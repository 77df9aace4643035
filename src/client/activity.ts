/**
 * Lets the garbage collector free a producer or consumer that the application has dropped. While it has work, the client holds it,
 * so that `close` can finish that work. Once it is idle, it stops its timers and watchers and the client holds it only weakly. It
 * keeps its state, such as the producer ID and the positions, and continues with the next call.
 *
 * Idleness is polled, because a notification would cost every batch something.
 */
import type { Cancel } from '../env/index.ts'
import type { Cluster } from './cluster/cluster.ts'

/**
 * The time until the first idleness check, in ms. An application that creates a producer per request keeps each in memory at
 * least this long.
 */
const FIRST_CHECK_MS = 100
/** The time between checks doubles up to this, in ms. */
const CHECK_INTERVAL_MS_MAX = 1_000

interface ActivityHooks {
  isBusy(): boolean
  /** Removes the timers and watchers that keep the producer or consumer from being garbage-collected. */
  suspend(): void
  resume(): void
}

/** Tracks whether one producer or consumer has work. It starts suspended. */
export class Activity {
  readonly #cluster: Cluster
  readonly #owner: object
  readonly #hooks: ActivityHooks
  #state: 'suspended' | 'active' | 'closed' = 'suspended'
  #cancelCheck: Cancel = () => undefined

  constructor(cluster: Cluster, owner: object, hooks: ActivityHooks) {
    this.#cluster = cluster
    this.#owner = owner
    this.#hooks = hooks
  }

  get isSuspended(): boolean {
    return this.#state === 'suspended'
  }

  /** Call before the owner starts work. */
  resume(): void {
    if (this.#state !== 'suspended') return
    this.#state = 'active'
    this.#cluster.activeParts.add(this.#owner)
    this.checkAfter(FIRST_CHECK_MS)
    this.#hooks.resume()
  }

  /** Reschedules the next idleness check. `Infinity` cancels it. */
  checkAfter(delayMs: number): void {
    if (this.#state !== 'active') return
    this.#cancelCheck()
    if (delayMs === Infinity) return
    this.#cancelCheck = this.#cluster.ports.clock.after(delayMs, () => {
      if (this.#hooks.isBusy()) {
        this.checkAfter(Math.min(Math.max(FIRST_CHECK_MS, 2 * delayMs), CHECK_INTERVAL_MS_MAX))
        return
      }
      this.#state = 'suspended'
      this.#cluster.activeParts.delete(this.#owner)
      this.#hooks.suspend()
    })
  }

  close(): void {
    this.#state = 'closed'
    this.#cancelCheck()
    this.#cluster.activeParts.delete(this.#owner)
  }
}
