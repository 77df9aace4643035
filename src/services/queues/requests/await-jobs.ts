/** AwaitJobs, on the broker that has the watch. It needs no permission, because FindJobs has authorized each job of the watch. */
import { READ_ONLY, type ApiDeclaration } from '../../../broker/handlers/api-declaration.ts'
import { FIXED } from '../../../broker/handlers/api-limits.ts'
import { toBroker } from '../../../broker/handlers/routes.ts'
import type { ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../../protocol/errors.ts'
import type { QueueServices } from '../parts.ts'

export const awaitJobsApi: ApiDeclaration<'AwaitJobs', QueueServices> = {
  authorize: (_, request, next) => next(request),
  async handle({ config, shares }, { watchId, brokerId, maxWaitMs }, { connection }) {
    if (brokerId !== config.nodeId) return failure('BROKER_NOT_AVAILABLE', `this is not broker ${brokerId}`)
    // The client closes this connection and polls, which leaves the connection to a client that has no alternative.
    if (connection.isNearConnectionLimit === true)
      return failure('POLICY_VIOLATION', 'few connections are left')
    const notices = await shares.watches.wait(watchId, Math.max(0, maxWaitMs), connection)
    return notices === null
      ? failure('POLICY_VIOLATION', "the broker's memory for awaited jobs is full")
      : { errorCode: errorCode('NONE'), notices }
  },
  pipelining: 'none',
  limits: FIXED,
  retryError: 'REQUEST_TIMED_OUT',
  ...READ_ONLY,
  forwarding: {
    route: (ports, { brokerId }) => toBroker(ports, brokerId),
    errorResponse: ({ brokerId }) => failure('BROKER_NOT_AVAILABLE', `broker ${brokerId} does not respond`),
    maxWaitMs: ({ maxWaitMs }) => maxWaitMs,
    isLongPoll: true,
    fanOut: null,
  },
}

function failure(error: ErrorName, cause: string): ResponseInputOf<'AwaitJobs'> {
  return { errorCode: errorCode(error), errorMessage: `Cannot wait for jobs: ${cause}`, notices: [] }
}
