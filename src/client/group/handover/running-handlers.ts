/**
 * Tracks a member's running handlers, so that a shutdown can wait for them.
 *
 * Invariant: a shutdown does not wait for a handler that is known to be awaiting `close()`, because that would be a
 * deadlock.
 */
import type { Cluster } from '../../cluster/cluster.ts'
import { settledBy } from '../../abortable-waits.ts'
import { runtime } from '../../runtime.ts'

/**
 * How long a shutdown waits for running handlers by default, in ms. It leaves time to commit and to leave the group
 * within the 10 s that Docker gives a container to stop.
 */
const DRAIN_TIMEOUT_MS = 5_000
/**
 * Replaces `DRAIN_TIMEOUT_MS` in a runtime that cannot inspect async stack traces. Such a runtime cannot detect that a
 * handler is awaiting `close()`. The handler and the shutdown then wait for each other until this timeout, so it is
 * short.
 */
const UNKNOWN_CALLER_TIMEOUT_MS = 1_000

/**
 * A wrapper function with a unique name, in which a handler runs. If that name appears in the async stack trace of a
 * `close()` call, the handler is awaiting that call.
 */
type Runner = <T>(work: () => T | Promise<T>) => Promise<T>

let runnerCount = 0

function createRunner(): Runner {
  const runner: Runner = async (work) => await work()
  return Object.defineProperty(runner, 'name', { value: `recordHandler_${++runnerCount}_` })
}

export class RunningHandlers {
  /** The `drainTimeoutMs` of the current `run` or `transform`; null for the default. */
  drainTimeoutMs: number | null = null
  readonly #cluster: Cluster
  readonly #group: string
  readonly #busy = new Set<Runner>()
  readonly #idle: Runner[] = []
  /** The wrappers (`Runner`) of the running handlers that are awaiting `close()`. A shutdown does not wait for those handlers. */
  readonly #excluded = new Set<Runner>()
  /**
   * The promise that `drain` returns during the current `run` or `transform`; null before the first call. All callers
   * share it, so that their timeouts do not add up.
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

  /** Whether all running handlers, and at least one, are known to be awaiting `close()`. */
  get hasOnlyCallers(): boolean {
    return !this.isEmpty && this.#excluded.size === this.#busy.size
  }

  /** How long `close()` waits for handlers, in ms. */
  get closeWaitMs(): number {
    const defaultMs = runtime.heldLocks === null ? UNKNOWN_CALLER_TIMEOUT_MS : DRAIN_TIMEOUT_MS
    return this.drainTimeoutMs ?? Math.min(defaultMs, (this.#cluster.config.closeTimeoutMs ?? Infinity) / 2)
  }

  /**
   * Prepares for a new `run` or `transform`.
   *
   * @param timeoutMs - Its `drainTimeoutMs`; null for the default.
   */
  reset(timeoutMs: number | null): void {
    this.drainTimeoutMs = timeoutMs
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
   * Stops the shutdown from waiting for a handler that is itself awaiting `close()`, which would deadlock. The method
   * finds that handler by looking for each busy runner's name in the async stack trace (`heldLocks.isAwaited`, which
   * takes no lock).
   *
   * The caller must `await` this method. Otherwise the stack trace does not reach the handler.
   */
  async excludeCaller(): Promise<void> {
    for (const runner of [...this.#busy])
      if ((await runtime.heldLocks?.isAwaited(runner.name)) === true && this.#busy.has(runner))
        this.#excluded.add(runner)
    this.#check()
  }

  /**
   * Resolves when the running handlers have ended, or after the drain timeout. The caller must ensure that no
   * further handler starts.
   */
  drain(): Promise<void> {
    return (this.#draining ??= this.#drain())
  }

  async #drain(): Promise<void> {
    const { clock, logger } = this.#cluster.ports
    const drainTimeoutMs = this.closeWaitMs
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

  /** Ends the wait of `drain` if nothing is left to wait for. */
  #check(): void {
    if (this.#busy.size <= this.#excluded.size) this.#onDrained?.()
  }
}
