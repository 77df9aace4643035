/** Waits that fail with `CLIENT_ABORTED` when the caller's signal fires. `base/backoff.ts` computes the delays between attempts. */
import { onAbort } from '../base/on-abort.ts'
import { sleep, within } from '../base/wait.ts'
import type { Clock } from '../env/index.ts'
import { abortedError, throwIfAborted } from './client-error.ts'

/**
 * Resolves after `delayMs`, or as soon as `closeSignal` fires, so that the caller's next step finds the client closed.
 *
 * @throws {ClientError} `CLIENT_ABORTED`.
 */
export async function pause(
  clock: Clock,
  delayMs: number,
  attempted: string,
  signal?: AbortSignal,
  closeSignal?: AbortSignal,
): Promise<void> {
  throwIfAborted(signal, attempted)
  await sleep(clock, delayMs, signal, closeSignal)
  throwIfAborted(signal, attempted)
}

/**
 * Settles as `promise` does, or rejects when the signal fires. The promise's outcome is then ignored.
 *
 * @throws {ClientError} `CLIENT_ABORTED`.
 */
export function abortable<T>(promise: Promise<T>, attempted: string, signal?: AbortSignal): Promise<T> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(abortedError(attempted, signal))
    if (signal.aborted) giveUp()
    promise.then(resolve, reject).finally(onAbort(signal, giveUp))
  })
}

/**
 * Settles as `work` does, or resolves at the deadline. The work is not aborted, because its request must still be able
 * to time out and close a dead connection that other requests share.
 *
 * @param deadlineMs - On the monotonic clock.
 */
export async function settledBy(clock: Clock, deadlineMs: number, work: Promise<unknown>): Promise<void> {
  await within(clock, deadlineMs - clock.monotonicMs(), work)
}
