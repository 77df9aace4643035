/** Responses of a classic group that wait for the log or for other members. */
import type { ErrorName } from '../../../../protocol/errors.ts'
import { CoordinatorFailure } from '../../../../coordinator/shard-context.ts'
import type { GroupContext } from '../group-context.ts'
import type { Waiter } from './classic-member.ts'

/** Resolves with `response` once all earlier writes are committed, or with an error response if that cannot be confirmed. */
export async function whenCommitted<Response>(
  context: GroupContext,
  response: Response,
  fail: (error: ErrorName) => Response,
): Promise<Response> {
  try {
    await context.write([])
    return response
  } catch (failure) {
    if (failure instanceof CoordinatorFailure) return fail(failure.error)
    throw failure
  }
}

/** Creates a waiter, passes it to `begin`, and resolves with the response that completes the waiter. */
export function waitFor<Response>(
  apiVersion: number,
  begin: (waiter: Waiter<Response>) => void,
): Promise<Response> {
  return new Promise((resolve) => begin({ apiVersion, answer: resolve }))
}
