/**
 * RestoreBatches (API key 1033): appends the batches of a backup at their original offsets.
 *
 * It needs ALTER_CONFIGS besides WRITE, because it bypasses the topic's timestamp and compression rules and can raise the
 * log start offset. Control plane.
 */
import { outcomeOf } from '../../controller/operation.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import type { ApiDeclaration } from '../../broker/handlers/api-declaration.ts'
import { toLeader } from '../../broker/handlers/routes.ts'
import { TOPIC_DENIED } from '../../broker/handlers/rule.ts'
import { FIXED } from '../../broker/handlers/api-limits.ts'
import { appendAtOffsets, timeoutOf } from './append-at-offsets.ts'

export const restoreBatchesApi: ApiDeclaration<'RestoreBatches'> = {
  authorize: ({ access }, request, next) =>
    access.check('WRITE', 'TOPIC', request.topic) && access.check('ALTER_CONFIGS', 'TOPIC', request.topic)
      ? next(request)
      : TOPIC_DENIED,
  handle: (services, request, context) =>
    appendAtOffsets(
      services,
      context,
      request,
      { kind: 'restore' },
      services.clock.monotonicMs() + timeoutOf(request),
    ).catch((error: unknown) => outcomeOf(storageErrorOf(services.logger, error), null)),
  quota: 'produced-bytes',
  pipelining: 'none',
  limits: FIXED,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: ({ topic, partition, startOffset, endOffset }, { errorCode }) => [
    { topic, partition, startOffset, endOffset, errorCode },
  ],
  forwarding: {
    route: (ports, { topic, partition }) => toLeader(ports, [{ name: topic, indexes: [partition] }]),
    errorResponse: () => outcomeOf('REQUEST_TIMED_OUT', 'the leader does not respond'),
    maxWaitMs: timeoutOf,
    isLongPoll: false,
    fanOut: null,
  },
}
