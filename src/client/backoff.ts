/**
 * Waiting in the client: delays that a signal ends. How long to wait between attempts is `base/backoff.ts`'s to say.
 */
import { onAbort } from '../base/on-abort.ts'
import type { Clock } from '../env/index.ts'
import { abortedError } from './client-error.ts'

/**
 * Resolves after `delayMs`, or as soon as `closeSignal` fires, so that the caller's next step finds the client closed.
 *
 * @throws {ClientError} `CLIENT_ABORTED`.
 */
export function pause(
  clock: Clock,
  delayMs: number,
  attempted: string,
  signal?: AbortSignal,
  closeSignal?: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(abortedError(attempted, signal))
      return
    }
    const end = (): void => {
      cancel()
      forget()
      forgetClose()
      if (signal?.aborted === true) reject(abortedError(attempted, signal))
      else resolve()
    }
    const cancel = clock.after(closeSignal?.aborted === true ? 0 : delayMs, end)
    const forget = onAbort(signal, end)
    const forgetClose = onAbort(closeSignal, end)
  })
}

/**
 * Settles as `promise` does, or when the signal fires. What the promise does then goes unheard.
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
 * Settles as `work` does, or resolves at the deadline. The work goes on unheard then: a request that was taken back could not
 * find out any more that its connection is dead, and end it for all who use it.
 *
 * @param deadlineMs - On the monotonic clock.
 */
export function settledBy(clock: Clock, deadlineMs: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(Math.max(0, deadlineMs - clock.monotonicMs()), resolve)
    work.then(() => resolve(), reject).finally(cancel)
  })
}
