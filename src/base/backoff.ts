/**
 * Computes the backoff between attempts. It doubles with each failure up to a limit, and is then chosen at random from the upper
 * half of that value, so that callers that wait for the same thing do not retry in step (docs/development/faults.md, NW-5).
 */

/** The most times that the backoff doubles. By then it has reached its limit for any sensible settings. */
const DOUBLINGS_MAX = 20
/** The number of distinct values from which the jitter is chosen. */
const JITTER_STEPS = 1024

export interface BackoffOptions {
  /** Pause after the first failure, in ms. */
  readonly initialMs: number
  readonly maxMs: number
}

/**
 * Returns the backoff in ms after `failureCount` consecutive failures, which must be at least 1.
 *
 * @param random - Returns a uniform random integer in `[0, bound)`.
 */
export function backoffMs(
  options: BackoffOptions,
  failureCount: number,
  random: { below(bound: number): number },
): number {
  const doublings = Math.min(DOUBLINGS_MAX, Math.max(0, failureCount - 1))
  const fullMs = Math.min(options.maxMs, options.initialMs * 2 ** doublings)
  return fullMs * (0.5 + random.below(JITTER_STEPS) / (2 * JITTER_STEPS))
}
