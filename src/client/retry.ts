/** The retry loop that the client's calls share: attempt, pause with a growing backoff, and attempt again. Control plane. */
import { backoffMs, type BackoffOptions } from '../base/backoff.ts'
import { pause } from './abortable-waits.ts'
import { ClientError } from './client-error.ts'
import type { ClientPorts } from './client-options.ts'
import type { Monitor } from './monitor.ts'
import type { RetryEvent } from './monitor-types.ts'

/** Returned by an attempt that has no result yet and no error to report. Such an attempt checks the deadline itself. */
export const RETRY = Symbol('retry')

/** The parts of a `Cluster` that the loop uses. */
export interface RetryContext {
  readonly ports: Pick<ClientPorts, 'clock' | 'random'>
  readonly config: { readonly backoff: BackoffOptions }
  readonly monitor: Pick<Monitor, 'retrying'>
}

export interface RetryPolicy {
  /** Starts the message of an abort, such as `Cannot list groups`. */
  readonly attempted: string
  readonly signal?: AbortSignal | undefined
  /** On the monotonic clock. An error at or after the deadline is thrown. Default: none. */
  readonly deadlineMs?: number
  /** On the monotonic clock. No pause lasts beyond this time. Default: `deadlineMs`. */
  readonly pausesEndMs?: number
  /** If given, each retry is counted and emitted as a `retry` event of this operation. */
  readonly operation?: RetryEvent['operation']
  /** Default: whether the error is retriable. */
  readonly mayRetry?: (error: ClientError) => boolean
  /** Called for each error that is retried, before the pause. */
  readonly onError?: (error: ClientError, attempt: number) => void
  /** Called after the pause, usually to update the metadata. Its error ends the loop. */
  readonly beforeRetry?: () => unknown
}

/**
 * @param run - Gets the number of the attempt, from 1.
 * @throws The first error that is not retried; `CLIENT_ABORTED`.
 */
export async function retry<T>(
  { ports: { clock, random }, config, monitor }: RetryContext,
  policy: RetryPolicy,
  run: (attempt: number) => Promise<T | typeof RETRY>,
): Promise<T> {
  const { attempted, signal, deadlineMs = Infinity, operation, mayRetry = isRetriable } = policy
  for (let attempt = 1; ; attempt++) {
    let failure: ClientError | null = null
    try {
      const result = await run(attempt)
      if (result !== RETRY) return result
    } catch (error) {
      if (!(error instanceof ClientError) || !mayRetry(error) || clock.monotonicMs() >= deadlineMs)
        throw error
      failure = error
      policy.onError?.(error, attempt)
    }
    if (operation !== undefined) monitor.retrying(operation, attempt, failure)
    const leftMs = Math.max(1, (policy.pausesEndMs ?? deadlineMs) - clock.monotonicMs())
    await pause(clock, Math.min(backoffMs(config.backoff, attempt, random), leftMs), attempted, signal)
    await policy.beforeRetry?.()
  }
}

export function isRetriable(error: unknown): boolean {
  return error instanceof ClientError && error.retriable
}
