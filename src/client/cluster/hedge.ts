/**
 * Hedged requests. Attempts start one after another, and the first success wins. The next attempt starts as soon as the
 * previous one has failed or has run for `staggerMs`, so a peer that hangs costs that delay instead of its timeout.
 */
import type { Cancel, Clock } from '../../env/index.ts'
import { toError } from '../client-error.ts'

export type Hedged<T> =
  | { readonly kind: 'answered'; readonly value: T }
  /** Every attempt has failed. `errors` is in the order of the attempts. */
  | { readonly kind: 'failed'; readonly errors: readonly Error[] }

/**
 * Runs the attempts until one succeeds or all have failed. Never rejects.
 *
 * @param attempts - At least one. Attempts that are still running after a success are not cancelled, and their results
 *   are ignored.
 * @param staggerMs - How long an attempt may run before the next one starts.
 */
export function hedged<T>(
  clock: Clock,
  attempts: readonly (() => Promise<T>)[],
  staggerMs: number,
): Promise<Hedged<T>> {
  return new Promise((resolve) => {
    const errors: Error[] = []
    let begunCount = 0
    let failedCount = 0
    let isDone = false
    let cancelTimer: Cancel = () => undefined
    const settle = (outcome: Hedged<T>): void => {
      isDone = true
      cancelTimer()
      resolve(outcome)
    }
    const beginNext = (): void => {
      cancelTimer()
      if (isDone || begunCount === attempts.length) return
      const index = begunCount++
      if (begunCount < attempts.length) cancelTimer = clock.after(staggerMs, beginNext)
      attempts[index]!().then(
        (value) => {
          if (!isDone) settle({ kind: 'answered', value })
        },
        (thrown: unknown) => {
          errors[index] = toError(thrown)
          failedCount++
          if (isDone) return
          if (failedCount === attempts.length) settle({ kind: 'failed', errors })
          else beginNext()
        },
      )
    }
    beginNext()
  })
}
