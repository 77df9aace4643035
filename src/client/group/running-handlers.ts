/**
 * Counts a member's running handlers, so that a stop can wait for them.
 *
 * Invariant: a stop does not wait for a handler that is known to await `close()`, which would wait for it in turn.
 */
import type { Cluster } from '../cluster/cluster.ts'
import { settledBy } from '../backoff.ts'
import { runtime } from '../runtime.ts'

/** In ms. It leaves time for the last commit and for leaving the group within the 10 s that Docker gives a container to stop. */
const DRAIN_TIMEOUT_MS = 5_000
/** The default in a runtime that cannot tell whether a handler is the caller of `close()`, in ms. */
const UNKNOWN_CALLER_TIMEOUT_MS = 1_000

/** Awaits work under a name of its own, by which a stack trace tells whose work is calling. */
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
  /** The busy runners whose handlers await `close()`. */
  readonly #excluded = new Set<Runner>()
  #timeoutMs: number | null = null
  /** Shared by all who stop the current loop, so that their waits do not add up. */
  #draining: Promise<void> | null = null
  #onDrained: (() => void) | null = null

  constructor(cluster: Cluster, group: string) {
    this.#cluster = cluster
    this.#group = group
  }

  get isEmpty(): boolean {
    return this.#busy.size === 0
  }

  /** A loop starts. @param timeoutMs - Its `drainTimeoutMs`. */
  reset(timeoutMs: number | null): void {
    this.#timeoutMs = timeoutMs
    if (this.#onDrained === null) this.#draining = null
  }

  /** Runs work that calls handlers, one at a time. After a call of `abandon`, no stop waits for it. */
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

  /** Await it directly: see `CallContext.isAwaited`. */
  async excludeCaller(): Promise<void> {
    for (const runner of [...this.#busy])
      if ((await runtime.heldLocks?.isAwaited(runner.name)) === true && this.#busy.has(runner))
        this.#excluded.add(runner)
    this.#check()
  }

  /** Resolves when the handlers have ended, or after the drain timeout. No handler may start any more. */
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
