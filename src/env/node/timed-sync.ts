/**
 * Measures syncs. Every sync of the Node adapter goes through here, whichever component asked for it. Data plane: it allocates no
 * promise.
 */
import type { NoParamCallback } from 'node:fs'
import type { DurationHistogram } from '../../base/duration-histogram.ts'

/** Runs a sync and records its duration. Failed syncs count too, because a device that times out is the slowest of all. */
export function timedSync(
  durations: DurationHistogram,
  sync: (fd: number, done: NoParamCallback) => void,
  fd: number,
  done: NoParamCallback,
): void {
  const startMs = performance.now()
  sync(fd, (error) => {
    durations.record(performance.now() - startMs)
    done(error)
  })
}
