/**
 * Tracks a member's running handlers, so that a shutdown can wait for them.
 *
 * Invariant: a shutdown does not wait for a handler that is known to be awaiting `close()`, because that would be a
 * deadlock.
 */
import type { Cluster } from '../cluster/cluster.ts'
import { settledBy } from '../backoff.ts'
import { runtime } from '../runtime.ts'

/**
 * How long a shutdown waits for running handlers by default, in ms. It leaves time to commit and to leave the group
 * within the 10 s that Docker gives a container to stop.
 */
const DRAIN_TIMEOUT_MS = 5_000
/**
 * The default wait for handlers, in ms, in a runtime that cannot inspect async callers. There, a handler that awaits
 * `close()` goes undetected: the handler and the shutdown wait for each other until this timeout, so it is short.
 */
const UNKNOWN_CALLER_TIMEOUT_MS = 1_000

/**
 * Runs a handler inside a uniquely named function, so that `close()` can detect from the stack trace that this handler
 * called it.
 */
type Runner = <T>(work: () => T | Promise<T>) => Promise<T>

let runnerCount = 0

function createRunner(): Runner {
  const runner: Runner = async (work) => await work()
  return Object.defineProperty(runner, 'name', { value: `recordHandler_${++runnerCount}_` })
}

export class RunningHandlers {
  readonly #cluster: Cluster
  readonly #group: string
  readonly #busy = new Set<Runner>()
  readonly #idle: Runner[] = []
  /** The busy runners whose handlers are awaiting `close()`. A shutdown does not wait for them. */
  readonly #excluded = new Set<Runner>()
  #timeoutMs: number | null = null
  /**
   * The shutdown's wait for the handlers of the current `run` or `transform`. All callers of `drain` share it, so that
   * their timeouts do not add up.
   */
  #draining: Promise<void> | null = null
  #onDrained: (() => void) | null = null

  constructor(cluster: Cluster, group: string) {
    this.#cluster = cluster
    this.#group = group
  }

  get isEmpty(): boolean {
    return this.#busy.size === 0
  }

  /**
   * Prepares for a new `run` or `transform`.
   *
   * @param timeoutMs - Its `drainTimeoutMs`; null for the default.
   */
  reset(timeoutMs: number | null): void {
    this.#timeoutMs = timeoutMs
    if (this.#onDrained === null) this.#draining = null
  }

  /**
   * Runs and tracks `work`, which calls handlers one at a time. `work` receives a function `abandon`, to call if a
   * handler hangs. After that call, a shutdown no longer waits for `work`.
   */
  async run<T>(work: (abandon: () => void) => T | Promise<T>): Promise<T> {
    const runner = this.#idle.pop() ?? createRunner()
    const forget = (): void => {
      this.#busy.delete(runner)
      this.#excluded.delete(runner)
      this.#check()
    }
    this.#busy.add(runner)
    try {
      return await runner(() => work(forget))
    } finally {
      this.#idle.push(runner)
      forget()
    }
  }

  /**
   * If a handler has called `close()`, excludes that handler from the shutdown's wait. The handler is recognized by its
   * runner's name in the async stack trace. That trace follows only chains of `await`, so await this method directly.
   * `runtime.heldLocks` is used only to inspect the trace (`isAwaited`); no locks are involved.
   */
  async excludeCaller(): Promise<void> {
    for (const runner of [...this.#busy])
      if ((await runtime.heldLocks?.isAwaited(runner.name)) === true && this.#busy.has(runner))
        this.#excluded.add(runner)
    this.#check()
  }

  /**
   * Resolves when the running handlers have ended, or after the drain timeout. The caller must ensure that no further
   * handler starts.
   */
  drain(): Promise<void> {
    return (this.#draining ??= this.#drain())
  }

  async #drain(): Promise<void> {
    const { clock, logger } = this.#cluster.ports
    const defaultMs = runtime.heldLocks === null ? UNKNOWN_CALLER_TIMEOUT_MS : DRAIN_TIMEOUT_MS
    const drainTimeoutMs =
      this.#timeoutMs ?? Math.min(defaultMs, (this.#cluster.config.closeTimeoutMs ?? Infinity) / 2)
    const drained = new Promise<void>((resolve) => (this.#onDrained = resolve))
    this.#check()
    await settledBy(clock, clock.monotonicMs() + drainTimeoutMs, drained)
    this.#onDrained = null
    if (this.#busy.size === this.#excluded.size) return
    logger.warn('Cannot finish all records within drainTimeoutMs; they will be delivered again', {
      event: 'client.drain_timeout',
      group: this.#group,
      drainTimeoutMs,
    })
  }

  #check(): void {
    if (this.#busy.size === this.#excluded.size) this.#onDrained?.()
  }
}
