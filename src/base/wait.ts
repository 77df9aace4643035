/** Waiting for a time, a signal or a result. The timer is cancelled as soon as the wait ends. */
import { onAbort } from './on-abort.ts'

interface Timers {
  after(delayMs: number, task: () => void): () => void
}

interface Clock extends Timers {
  monotonicMs(): number
  afterInBackground?: Timers['after']
}

/** A view of a clock whose timers do not keep the process alive. */
export function backgroundClock(clock: Clock): Clock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, task) => clock.afterInBackground?.(delayMs, task) ?? clock.after(delayMs, task),
  }
}

/**
 * Resolves after `delayMs`, or as soon as one of the signals fires. If one has fired already, it still waits for a timer of 0 ms,
 * so that a loop around it cannot block the event loop.
 */
export function sleep(
  clock: Timers,
  delayMs: number,
  ...signals: (AbortSignal | undefined)[]
): Promise<void> {
  return new Promise((resolve) => {
    const cancels = signals.map((signal) => onAbort(signal, end))
    cancels.push(clock.after(signals.some((signal) => signal?.aborted === true) ? 0 : delayMs, end))
    function end(): void {
      for (const cancel of cancels) cancel()
      resolve()
    }
  })
}

/** Settles as `work` does, or resolves with undefined after `timeoutMs`. The work then continues, and its outcome is ignored. */
export function within<T>(clock: Timers, timeoutMs: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(Math.max(0, timeoutMs), () => resolve(undefined))
    work.then(resolve, reject).finally(cancel)
  })
}
