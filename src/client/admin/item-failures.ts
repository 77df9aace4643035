/** The error of an administrative call in which items have failed. Control plane. */
import { ClientError, locationOf, throwFailures } from '../client-error.ts'
import type { ItemFailure } from '../client-error.ts'

/** The failures that a message names. A call may have hundreds of thousands. */
const NAMED_FAILURES_MAX = 100

/** As `throwFailures`, with a message of bounded length. The error's `failures` has every item. */
export function throwAdminFailures(attempted: string, failures: readonly ItemFailure[]): void {
  if (failures.length <= NAMED_FAILURES_MAX) {
    throwFailures(attempted, failures)
    return
  }
  const named = failures.slice(0, NAMED_FAILURES_MAX).map(({ item, error }) => `${item}: ${error.message}`)
  const message = `${attempted}: ${failures.length} failed: ${named.join('; ')}; and ${failures.length - named.length} more`
  const cause = failures[0]!.error
  const retriable = failures.every(({ error }) => error.retriable)
  throw new ClientError(cause.code, message, { retriable, failures, cause, ...locationOf(cause) })
}
