/** Handles exceptions in a connection's event handlers, so that they close only that connection instead of ending the process. */
import { AssertionError } from '../../base/assert.ts'
import type { Clock } from '../clock.ts'
import type { Logger } from '../logger.ts'

/**
 * After one error is logged, further ones are logged at debug level for this long. A peer that can cause an error could otherwise
 * fill the disk with stack traces.
 */
const ERROR_INTERVAL_MS = 60_000

export type LogUnexpected = (remote: string, error: Error) => void

/**
 * Converts a caught value to an `Error`. @throws {AssertionError} Rethrown if caught, because stored or replicated state is then
 * wrong and the broker must stop.
 */
export function toUnexpectedError(caught: unknown): Error {
  if (caught instanceof AssertionError) throw caught
  return caught instanceof Error ? caught : new Error(String(caught))
}

export function unexpectedErrorLog(clock: Clock, logger: Logger): LogUnexpected {
  let quietUntilMs = -Infinity
  return (remote, error) => {
    const isQuiet = clock.monotonicMs() < quietUntilMs
    if (!isQuiet) quietUntilMs = clock.monotonicMs() + ERROR_INTERVAL_MS
    logger[isQuiet ? 'debug' : 'error']('Cannot serve a connection: unexpected error; closing it', {
      event: 'network.connection_failed',
      remote,
      error,
    })
  }
}
