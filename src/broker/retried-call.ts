/**
 * Runs a call on demand, one at a time, and retries it with a growing backoff for as long as it returns an error. Control plane.
 *
 * Invariant: after each `now()`, a new call starts unless `stop()` was called. That call sees the state that led to the `now()`.
 */
import { backoffMs, type BackoffOptions } from '../base/backoff.ts'
import type { Cancel, Env } from '../env/index.ts'

export interface RetriedCallOptions {
  /** The backoff between failed calls, in ms. */
  readonly pause: BackoffOptions
  /** Performs the pending work, if there is any. @returns The name of the error that it failed with, or null on success. */
  readonly call: () => Promise<string | null>
  readonly onRefused: (error: string, againInMs: number) => void
  /** Called if `call` rejects, which only a bug can cause. */
  readonly onDefect: (error: Error) => void
}

export class RetriedCall {
  readonly #env: Pick<Env, 'clock' | 'random'>
  readonly #options: RetriedCallOptions
  #isUnderWay = false
  /** Whether another call was requested after the call in progress began. */
  #isWanted = false
  #isStopped = false
  #failureCount = 0
  #cancel: Cancel = () => undefined

  constructor(env: Pick<Env, 'clock' | 'random'>, options: RetriedCallOptions) {
    this.#env = env
    this.#options = options
  }

  /** Calls at once, or as soon as the call in progress has ended. */
  now(): void {
    this.#isWanted = true
    if (!this.#isUnderWay) this.#go()
  }

  /** Starts no more calls. A call in progress is left to finish. */
  stop(): void {
    this.#isStopped = true
    this.#cancel()
  }

  #go(): void {
    if (this.#isStopped) return
    this.#cancel()
    this.#isWanted = false
    this.#isUnderWay = true
    this.#options.call().then(
      (error) => this.#ended(error),
      (error: unknown) => this.#options.onDefect(error as Error),
    )
  }

  #ended(error: string | null): void {
    this.#isUnderWay = false
    this.#failureCount = error === null ? 0 : this.#failureCount + 1
    if (this.#isStopped) return
    if (error !== null) {
      const againInMs = backoffMs(this.#options.pause, this.#failureCount, this.#env.random)
      this.#options.onRefused(error, againInMs)
      this.#cancel = this.#env.clock.after(againInMs, () => this.#go())
    } else if (this.#isWanted) this.#go()
  }
}
